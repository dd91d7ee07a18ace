package subprocess

import (
	"bytes"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// The output of a child takes two ways. Its first and last bytes are kept for the report of the
// attempt. Meanwhile it is streamed to the leader, at a limited rate, for clients that follow the
// task.
//
// Output also watches standard error for a crash message of the Go runtime, which explains the
// death of the child. The stack trace after that message is removed from the output.

const (
	sendSize        = 4 << 10            // bytes of output that are sent without delay
	streamInterval  = agent.TickInterval // time that less output waits for more
	streamBudget    = 64 << 10           // bytes that each stream of an attempt can send per streamInterval
	maxCrashMessage = 4 << 10            // maximum size of a crash message in bytes
	crashDelay      = time.Second        // time that a possible crash message waits for its end
	maxTraced       = 100                // goroutines in the stack trace of a fatal error after which Output.OnLongTrace is called
	pipeReadSize    = 32 << 10           // bytes that one call reads from a pipe
	endBytes        = 32 << 10           // the last bytes of each stream that a failed attempt keeps
)

// The indexes of the two streams in the arrays of Output.
const (
	stdoutStream = 0
	stderrStream = 1
)

// OutputFunc sends output of an attempt to the leader. offset is the position of data in
// the stream. The function must not block, and must not use data after it returns.
type OutputFunc func(stderr bool, offset int64, data []byte)

// OutputOf returns the function that sends the output of an attempt through its agent.
func OutputOf(workerAgent *agent.Agent, attempt *attempts.Attempt) OutputFunc {
	if attempt.OnFastPath { // the leader does not know it
		return func(bool, int64, []byte) {}
	}
	return func(stderr bool, offset int64, data []byte) {
		// At counts from 1, so that 0 means an unknown position.
		workerAgent.Output(&api.Output{Task: attempt.Task, Attempt: attempt.Number, Stderr: stderr, At: uint64(offset) + 1, Data: bytes.Clone(data)})
	}
}

// OutcomeOf returns an outcome with the output of an attempt.
func OutcomeOf(stdout, stderr Capture) *api.Outcome {
	return &api.Outcome{
		Stdout: stdout.Kept, StdoutCut: stdout.Total > int64(len(stdout.Kept)), StdoutBytes: uint64(stdout.Total),
		Stderr: stderr.Kept, StderrCut: stderr.Total > int64(len(stderr.Kept)), StderrBytes: uint64(stderr.Total),
	}
}

// Capture collects the output of one attempt to one stream. Offsets count from the
// first byte of the attempt.
type Capture struct {
	Kept          []byte // the first bytes of the output, up to the limit
	Total         int64  // bytes that the attempt has written
	overflow      []byte // the newest bytes that did not fit into Kept
	pending       []byte // output that is not sent yet
	pendingOffset int64  // offset of pending
	omitted       bool   // output was omitted from the stream; sending resumes when Kept is full, because Kept has the rest
	sendBudget    int    // bytes that can be added to pending before the next call of SendPending

	// Standard error can contain a crash message of the runtime. The stack trace after it
	// describes the engine and does not help users, so it is removed.
	crashMessage     []byte    // possible crash message, up to maxCrashMessage bytes; nil if there is none
	crashOffset      int64     // offset of crashMessage
	crashTime        time.Time // time when crashMessage began; output waits for crashDelay, because a stack trace can follow
	tracedGoroutines int       // goroutines in the stack trace after crashMessage
	crashInLine      bool      // the current line contains the beginning of a crash message
}

// Output reads standard output and standard error of a child and attributes them to
// the current attempt. It holds mu during each read. So a goroutine that holds mu knows
// that all data is either in a pipe or in a capture.
type Output struct {
	// Observe, if set, gets each piece of both streams during an attempt, and must not keep it. The
	// output is then not searched for crash messages of Go. Set it before Begin.
	Observe func(stderr bool, data []byte)
	// OnLongTrace, if set, must kill the child. After a fatal error, such as full memory, the
	// runtime prints the stacks of all goroutines, whatever GOTRACEBACK says. For 100,000
	// goroutines that takes minutes. Set it before Begin.
	OnLongTrace func()

	keepBytes int // limit of Capture.Kept

	mu      sync.Mutex
	send    OutputFunc // nil between attempts, when output is dropped
	streams [2]Capture
	pipes   [2]*os.File
	raw     [2]syscall.RawConn
	pollFDs [2]unix.PollFd
	hold    readHold
	readers sync.WaitGroup
}

// NewOutput starts to read two pipes, which Close closes. It keeps limit bytes of each for an
// attempt.
func NewOutput(stdout, stderr *os.File, limit int) (*Output, error) {
	r := &Output{keepBytes: limit, pipes: [2]*os.File{stdout, stderr}}
	for i, f := range r.pipes {
		raw, err := f.SyscallConn()
		if err != nil {
			return nil, err
		}
		r.raw[i] = raw
		if err := raw.Control(func(fd uintptr) { r.pollFDs[i] = unix.PollFd{Fd: int32(fd), Events: unix.POLLIN} }); err != nil {
			return nil, err
		}
	}
	for i := range r.pipes {
		r.readers.Go(func() { r.read(i) })
	}
	return r, nil
}

// read reads from a pipe until its end.
func (o *Output) read(stream int) {
	_ = o.raw[stream].Read(func(fd uintptr) bool { return o.readAvailable(stream, int(fd)) })
}

// readAvailable reads the available data. It reports whether the pipe has ended.
func (o *Output) readAvailable(stream, fd int) (end bool) {
	for {
		o.mu.Lock()
		if !o.awaitEndOfHold() {
			o.mu.Unlock()
			return false
		}
		end, more := o.readOnce(stream, fd)
		o.mu.Unlock()
		if !more {
			return end
		}
	}
}

var readBuffers = sync.Pool{New: func() any { return new([pipeReadSize]byte) }}

// readOnce reads once. end reports whether the pipe has ended, and more whether another
// read makes sense. The caller must hold mu.
func (o *Output) readOnce(stream, fd int) (end, more bool) {
	buf := readBuffers.Get().(*[pipeReadSize]byte)
	defer readBuffers.Put(buf)
	n, errno := readNow(fd, buf[:])
	switch {
	case errno == syscall.EINTR:
		return false, true
	case errno == syscall.EAGAIN:
		return false, false
	case errno != 0 || n <= 0:
		return true, false
	}
	o.add(stream, buf[:n])
	return false, true
}

// drain reads the data that is in the pipes now. It reads at most the capacity of each
// pipe, because a child can write without end. The caller must hold mu.
func (o *Output) drain() {
	if allEmpty(o.pollFDs[:]) {
		return // most cells print nothing, and this takes only one system call
	}
	for i, raw := range o.raw {
		_ = raw.Control(func(fd uintptr) {
			for range maxDrainReads {
				if _, more := o.readOnce(i, int(fd)); !more {
					return
				}
			}
		})
	}
}

// maxDrainReads is the number of reads that empty a full pipe of 1 MiB, the usual maximum.
const maxDrainReads = 1<<20/pipeReadSize + 1

// add adds data to the current attempt. The caller must hold mu.
func (o *Output) add(stream int, data []byte) {
	if o.send == nil {
		return
	}
	capture := &o.streams[stream]
	if o.Observe != nil {
		o.Observe(stream == stderrStream, data)
	}
	if stream == stderrStream && o.Observe == nil {
		o.addStderr(capture, data)
	} else {
		capture.add(data, o.keepBytes)
	}
	if len(capture.pending) >= sendSize && !capture.awaitsStackTrace() {
		o.flush(stream)
	}
}

// addStderr adds data and looks for a crash message. The message can begin in the middle of
// a line, because the cell may not have ended its own line. Only the first match in a line
// counts.
func (o *Output) addStderr(capture *Capture, data []byte) {
	for len(data) > 0 {
		line := data
		if end := bytes.IndexByte(data, '\n'); end >= 0 {
			line = data[:end+1]
		}
		data = data[len(line):]
		if at := findCrash(line); at >= 0 && !capture.crashInLine {
			capture.crashInLine = true
			if !capture.continuesCrash(line[:at]) {
				capture.add(line[:at], o.keepBytes)
				o.flush(stderrStream)
				// The message is empty but not nil, so Capture.add appends to it.
				capture.crashMessage = []byte{}
				capture.crashOffset = capture.Total
				capture.crashTime = time.Now()
				capture.tracedGoroutines = 0
				line = line[at:]
			}
		}
		capture.add(line, o.keepBytes)
		o.countTraced(capture, line)
		if line[len(line)-1] == '\n' {
			capture.crashInLine = false
		}
	}
}

// tracedMark is in the first line of each goroutine that the runtime prints after a fatal error.
var tracedMark = []byte(" gp=")

// countTraced counts the goroutine whose stack begins in a line of standard error.
func (o *Output) countTraced(capture *Capture, line []byte) {
	// A panic prints only one stack. But a cell can log a panic that it has recovered, and then
	// print any text.
	isFatal := capture.crashMessage != nil && !bytes.HasPrefix(capture.crashMessage, panicPrefix)
	if o.OnLongTrace == nil || !isFatal || !bytes.Contains(line, tracedMark) {
		return
	}
	capture.tracedGoroutines++
	if capture.tracedGoroutines == maxTraced {
		o.OnLongTrace()
	}
}

// continuesCrash reports whether a crash message belongs to the previous one, given the text before
// it in its line. That is true of a panic during a panic, of the signal that caused a crash, and of
// further threads that find no memory.
func (c *Capture) continuesCrash(before []byte) bool {
	if c.crashMessage == nil {
		return false
	}
	if string(before) == "\t" || string(before) == "[signal " {
		return true
	}
	return c.awaitsStackTrace() && lacksMemory(slices.Concat(c.crashMessage, before, []byte{'\n'}))
}

// add appends data to the kept output, which has at most limit bytes, to the output that waits to
// be sent, and to a possible crash message.
func (c *Capture) add(data []byte, limit int) {
	if len(data) == 0 {
		return
	}
	offset := c.Total
	c.Total += int64(len(data))
	fit := min(len(data), limit-len(c.Kept))
	c.Kept = append(c.Kept, data[:fit]...)
	c.overflow = append(c.overflow, data[fit:]...)
	// Only the last endBytes matter. They move to the front seldom, to keep the copying cheap.
	if len(c.overflow) > 4*endBytes {
		c.overflow = c.overflow[:copy(c.overflow, c.overflow[len(c.overflow)-endBytes:])]
	}
	if len(c.pending) == 0 {
		c.pendingOffset = offset
		if offset >= int64(limit) { // Kept is full, so sending resumes after a gap
			c.omitted = false
		}
	}
	if !c.omitted {
		n := min(len(data), c.sendBudget)
		c.pending = append(c.pending, data[:n]...)
		c.sendBudget -= n
		c.omitted = n < len(data)
	}
	if c.crashMessage != nil {
		c.crashMessage = append(c.crashMessage, data[:min(len(data), maxCrashMessage-len(c.crashMessage))]...)
	}
}

// End returns up to endBytes last bytes of the output, but none of the output's first skip bytes.
// It returns nil if there are no such bytes, or if removeStackTrace has dropped them.
func (c *Capture) End(skip int) []byte {
	n := int(min(c.Total-int64(skip), endBytes))
	endIsUnknown := c.overflow == nil && c.Total > int64(len(c.Kept))
	if n <= 0 || endIsUnknown {
		return nil
	}
	end := slices.Concat(c.Kept[max(len(c.Kept)-n, 0):], c.overflow)
	return end[max(len(end)-n, 0):]
}

// awaitsStackTrace reports whether pending output must wait, because it can be the beginning of a
// crash.
func (c *Capture) awaitsStackTrace() bool {
	return c.crashMessage != nil && time.Since(c.crashTime) < crashDelay
}

// findCrash returns the position of the first crash message in a line, or -1.
func findCrash(line []byte) int {
	at := -1
	for _, prefix := range crashPrefixes {
		if i := bytes.Index(line, prefix); i >= 0 && (at < 0 || i < at) {
			at = i
		}
	}
	return at
}

func (o *Output) flush(stream int) {
	if capture := &o.streams[stream]; len(capture.pending) > 0 && o.send != nil {
		o.send(stream == stderrStream, capture.pendingOffset, capture.pending)
		capture.pending = capture.pending[:0]
	}
}

// SendPending renews the budgets of both streams, and sends the waiting output, unless that can be
// the beginning of a crash.
func (o *Output) SendPending() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.streams {
		o.streams[i].sendBudget = streamBudget
		if !o.streams[i].awaitsStackTrace() {
			o.flush(i)
		}
	}
}

// Annotate adds a line to standard error if the attempt has written anything.
func (o *Output) Annotate(line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drain()
	if o.streams[stdoutStream].Total+o.streams[stderrStream].Total > 0 {
		o.streams[stderrStream].add([]byte(line+"\n"), o.keepBytes)
	}
}

// AfterObserved calls f under the lock, after Observe has got all that the child has written.
func (o *Output) AfterObserved(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drain()
	f()
}

// Append adds a line to standard error, as if the child had written it.
func (o *Output) Append(line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if kept := o.streams[stderrStream].Kept; len(kept) > 0 && kept[len(kept)-1] != '\n' {
		line = "\n" + line
	}
	o.add(stderrStream, []byte(line+"\n"))
}

// Begin starts to collect the output of a new attempt.
func (o *Output) Begin(out OutputFunc) { o.Resume(out, Capture{}, Capture{}) }

// Resume is like Begin for an attempt that has begun in another child. stdout and stderr are the
// results of End there.
func (o *Output) Resume(out OutputFunc, stdout, stderr Capture) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drain() // output that remains from earlier attempts belongs to no attempt
	stdout.sendBudget, stderr.sendBudget = streamBudget, streamBudget
	stderr.crashMessage = nil
	o.streams = [2]Capture{stdout, stderr}
	o.send = out
}

// End returns the output of the attempt. dead means that the child ended by itself. Then
// the stack trace of its runtime is removed.
func (o *Output) End(dead bool) (stdout, stderr Capture) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.hold.end()
	o.drain()
	if capture := &o.streams[stderrStream]; dead && capture.crashMessage != nil {
		capture.removeStackTrace(o.keepBytes)
	}
	o.flush(stdoutStream)
	o.flush(stderrStream)
	o.send = nil
	stdout, stderr = o.streams[stdoutStream], o.streams[stderrStream]
	o.streams = [2]Capture{}
	return stdout, stderr
}

// removeStackTrace ends the output with its crash message. Kept can have at most limit bytes.
func (c *Capture) removeStackTrace(limit int) {
	c.crashMessage = plainCrash(c.crashMessage)
	if c.awaitsStackTrace() { // nothing of the crash has been sent yet
		c.pending = append(c.pending[:0], c.crashMessage...)
		c.pendingOffset = c.crashOffset
	}
	if c.crashOffset <= int64(len(c.Kept)) {
		fit := min(len(c.crashMessage), limit-int(c.crashOffset))
		c.Kept = append(cutPreface(c.Kept[:c.crashOffset]), c.crashMessage[:fit]...)
	}
	c.overflow = nil // it has the stack trace
	c.Total = min(c.Total, c.crashOffset+int64(len(c.crashMessage)))
}

// CrashMessage returns the crash message of a dead child, nil if there is none.
func (o *Output) CrashMessage() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drain()
	return o.streams[stderrStream].crashMessage
}

// Close closes the pipes and waits for the goroutines that read them.
func (o *Output) Close() {
	for _, p := range o.pipes {
		_ = p.Close()
	}
	o.readers.Wait()
}

// plainCrash returns a crash message as the user sees it. A fault for lack of memory is no mistake
// in the code, so it appears as that lack.
func plainCrash(message []byte) []byte {
	if bytes.Contains(message, faultPrefix) && lacksMemory(message) {
		return []byte("fatal error: runtime: out of memory\n")
	}
	return cutTrace(message)
}

// cutTrace removes the stack trace after a crash message.
func cutTrace(message []byte) []byte {
	for _, mark := range [][]byte{[]byte("\n\nruntime stack:"), []byte("\n\ngoroutine "), []byte("\nSIGABRT")} {
		if i := bytes.Index(message, mark); i >= 0 {
			message = message[:i+1]
		}
	}
	return message
}

// cutPreface removes the lines with addresses that the runtime writes before a crash
// message.
func cutPreface(b []byte) []byte {
	for {
		lastLine := bytes.LastIndexByte(bytes.TrimSuffix(b, []byte{'\n'}), '\n') + 1
		if !bytes.HasPrefix(b[lastLine:], []byte("runtime: ")) {
			return b
		}
		b = b[:lastLine]
	}
}
