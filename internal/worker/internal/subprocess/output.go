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

// OutputFunc sends output of an attempt to the leader. offset is the position of data in
// the stream. The function must not block, and must not use data after it returns.
type OutputFunc func(stderr bool, offset int64, data []byte)

// OutputOf returns the function that sends the output of an attempt through its agent.
func OutputOf(g *agent.Agent, a *attempts.Attempt) OutputFunc {
	if a.OnFastPath { // the leader does not know it
		return func(bool, int64, []byte) {}
	}
	return func(stderr bool, at int64, data []byte) {
		g.Output(&api.Output{Task: a.Task, Attempt: a.Number, Stderr: stderr, At: uint64(at) + 1, Data: bytes.Clone(data)})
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
	last          []byte // the newest bytes that did not fit into Kept
	pending       []byte // output that is not sent yet
	pendingOffset int64  // offset of pending
	omitted       bool   // output was omitted from the stream; sending resumes when Kept is full, because Kept has the rest
	budget        int    // bytes that can be added to pending before the next call of SendPending

	// Standard error can contain a crash message of the runtime. The stack trace after it
	// describes the engine and does not help users, so it is removed.
	crashMessage []byte    // possible crash message, up to maxCrashMessage bytes; nil if there is none
	crashOffset  int64     // offset of crashMessage
	crashTime    time.Time // time when crashMessage began; output waits for crashDelay, because a stack trace can follow
	traced       int       // goroutines in the stack trace after crashMessage
	crashInLine  bool      // the current line contains the beginning of a crash message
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

	limit int

	mu      sync.Mutex
	send    OutputFunc // nil between attempts, when output is dropped
	streams [2]Capture // 0 is standard output, and 1 is standard error
	pipes   [2]*os.File
	raw     [2]syscall.RawConn
	polled  [2]unix.PollFd
	hold    hold
	readers sync.WaitGroup
}

// NewOutput starts to read two pipes, which Close closes. It keeps limit bytes of each for an
// attempt.
func NewOutput(stdout, stderr *os.File, limit int) (*Output, error) {
	r := &Output{limit: limit, pipes: [2]*os.File{stdout, stderr}}
	for i, f := range r.pipes {
		raw, err := f.SyscallConn()
		if err != nil {
			return nil, err
		}
		r.raw[i] = raw
		if err := raw.Control(func(fd uintptr) { r.polled[i] = unix.PollFd{Fd: int32(fd), Events: unix.POLLIN} }); err != nil {
			return nil, err
		}
	}
	for i := range r.pipes {
		r.readers.Go(func() { r.read(i) })
	}
	return r, nil
}

// read reads from a pipe until its end.
func (r *Output) read(i int) {
	_ = r.raw[i].Read(func(fd uintptr) bool { return r.readAvailable(i, int(fd)) })
}

// readAvailable reads the available data. It reports whether the pipe has ended.
func (r *Output) readAvailable(i, fd int) (end bool) {
	for {
		r.mu.Lock()
		if !r.awaitEndOfHold() {
			r.mu.Unlock()
			return false
		}
		end, more := r.readOnce(i, fd)
		r.mu.Unlock()
		if !more {
			return end
		}
	}
}

var readBuffers = sync.Pool{New: func() any { return new([pipeReadSize]byte) }}

// readOnce reads once. end reports whether the pipe has ended, and more whether another
// read makes sense. The caller must hold mu.
func (r *Output) readOnce(i, fd int) (end, more bool) {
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
	r.add(i, buf[:n])
	return false, true
}

// drain reads the data that is in the pipes now. It reads at most the capacity of each
// pipe, because a child can write without end. The caller must hold mu.
func (r *Output) drain() {
	if allEmpty(r.polled[:]) {
		return // most cells print nothing, and this takes only one system call
	}
	for i, raw := range r.raw {
		_ = raw.Control(func(fd uintptr) {
			for range maxDrainReads {
				if _, more := r.readOnce(i, int(fd)); !more {
					return
				}
			}
		})
	}
}

// maxDrainReads is the number of reads that empty a full pipe.
const maxDrainReads = 1<<20/pipeReadSize + 1

// add adds data to the current attempt. The caller must hold mu.
func (r *Output) add(i int, data []byte) {
	if r.send == nil {
		return
	}
	c := &r.streams[i]
	if r.Observe != nil {
		r.Observe(i == 1, data)
	}
	if i == 1 && r.Observe == nil {
		r.addStderr(c, data)
	} else {
		c.add(data, r.limit)
	}
	if len(c.pending) >= sendSize && !c.delayed() {
		r.flush(i)
	}
}

// addStderr adds data and looks for a crash message. The message can begin in the middle of
// a line, because the cell may not have ended its own line. Only the first match in a line
// counts.
func (r *Output) addStderr(c *Capture, data []byte) {
	for len(data) > 0 {
		line := data
		if end := bytes.IndexByte(data, '\n'); end >= 0 {
			line = data[:end+1]
		}
		data = data[len(line):]
		if at := findCrash(line); at >= 0 && !c.crashInLine {
			c.crashInLine = true
			if !c.continuesCrash(line[:at]) {
				c.add(line[:at], r.limit)
				r.flush(1)
				// The message is empty but not nil, so Capture.add appends to it.
				c.crashMessage, c.crashOffset, c.crashTime = []byte{}, c.Total, time.Now()
				c.traced = 0
				line = line[at:]
			}
		}
		c.add(line, r.limit)
		r.countTraced(c, line)
		if line[len(line)-1] == '\n' {
			c.crashInLine = false
		}
	}
}

// tracedMark is in the first line of each goroutine that the runtime prints after a fatal error.
var tracedMark = []byte(" gp=")

// countTraced counts the goroutine whose stack begins in a line of standard error.
func (r *Output) countTraced(c *Capture, line []byte) {
	// A panic prints only one stack. But a cell can log a panic that it has recovered, and then
	// print any text.
	isFatal := c.crashMessage != nil && !bytes.HasPrefix(c.crashMessage, panicPrefix)
	if r.OnLongTrace == nil || !isFatal || !bytes.Contains(line, tracedMark) {
		return
	}
	c.traced++
	if c.traced == maxTraced {
		r.OnLongTrace()
	}
}

// continuesCrash reports whether a crash message belongs to the previous one, given the text before
// it in its line. That is true of a panic during a panic, of the signal that caused a crash, and of
// further threads that find no memory.
func (c *Capture) continuesCrash(before []byte) bool {
	return c.crashMessage != nil && (string(before) == "\t" || string(before) == "[signal " || c.delayed() && lacksMemory(slices.Concat(c.crashMessage, before, []byte{'\n'})))
}

func (c *Capture) add(data []byte, limit int) {
	if len(data) == 0 {
		return
	}
	before := c.Total
	c.Total += int64(len(data))
	fit := min(len(data), limit-len(c.Kept))
	c.Kept = append(c.Kept, data[:fit]...)
	c.last = append(c.last, data[fit:]...)
	if len(c.last) > 4*endBytes { // seldom, so that a long output is not copied again and again
		c.last = c.last[:copy(c.last, c.last[len(c.last)-endBytes:])]
	}
	if len(c.pending) == 0 {
		c.pendingOffset = before
		c.omitted = c.omitted && before < int64(limit)
	}
	if !c.omitted {
		n := min(len(data), c.budget)
		c.pending = append(c.pending, data[:n]...)
		c.budget -= n
		c.omitted = n < len(data)
	}
	if c.crashMessage != nil {
		c.crashMessage = append(c.crashMessage, data[:min(len(data), maxCrashMessage-len(c.crashMessage))]...)
	}
}

// End returns the last bytes of the output, without the given number of bytes at its beginning. It
// returns nil if there are none or they are unknown.
func (c *Capture) End(first int) []byte {
	n := int(min(c.Total-int64(first), endBytes))
	if n <= 0 || c.last == nil && c.Total > int64(len(c.Kept)) {
		return nil
	}
	end := slices.Concat(c.Kept[max(len(c.Kept)-n, 0):], c.last)
	return end[max(len(end)-n, 0):]
}

// delayed reports whether pending output must wait, because it can be the beginning of a
// crash.
func (c *Capture) delayed() bool {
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

func (r *Output) flush(i int) {
	if c := &r.streams[i]; len(c.pending) > 0 && r.send != nil {
		r.send(i == 1, c.pendingOffset, c.pending)
		c.pending = c.pending[:0]
	}
}

// SendPending sends the waiting output.
func (r *Output) SendPending() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.streams {
		r.streams[i].budget = streamBudget
		if !r.streams[i].delayed() {
			r.flush(i)
		}
	}
}

// Annotate adds a line to standard error if the attempt has written anything.
func (r *Output) Annotate(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain()
	if r.streams[0].Total+r.streams[1].Total > 0 {
		r.streams[1].add([]byte(line+"\n"), r.limit)
	}
}

// Observed calls f under the lock, after Observe has got all that the child has written.
func (r *Output) Observed(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain()
	f()
}

// Append adds a line to standard error, as if the child had written it.
func (r *Output) Append(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if kept := r.streams[1].Kept; len(kept) > 0 && kept[len(kept)-1] != '\n' {
		line = "\n" + line
	}
	r.add(1, []byte(line+"\n"))
}

// Begin starts to collect the output of a new attempt.
func (r *Output) Begin(out OutputFunc) { r.Resume(out, Capture{}, Capture{}) }

// Resume is like Begin for an attempt that has begun in another child. stdout and stderr are the
// results of End there.
func (r *Output) Resume(out OutputFunc, stdout, stderr Capture) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain() // output that remains from earlier attempts belongs to no attempt
	stdout.budget, stderr.budget, stderr.crashMessage = streamBudget, streamBudget, nil
	r.streams = [2]Capture{stdout, stderr}
	r.send = out
}

// End returns the output of the attempt. dead means that the child ended by itself. Then
// the stack trace of its runtime is removed.
func (r *Output) End(dead bool) (stdout, stderr Capture) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hold.end()
	r.drain()
	if c := &r.streams[1]; dead && c.crashMessage != nil {
		c.crashMessage = plainCrash(c.crashMessage)
		if c.delayed() {
			c.pending, c.pendingOffset = append(c.pending[:0], c.crashMessage...), c.crashOffset
		}
		if c.crashOffset <= int64(len(c.Kept)) {
			c.Kept = append(cutPreface(c.Kept[:c.crashOffset]), c.crashMessage[:min(len(c.crashMessage), r.limit-int(c.crashOffset))]...)
		}
		c.last = nil // it has the stack trace
		c.Total = min(c.Total, c.crashOffset+int64(len(c.crashMessage)))
	}
	r.flush(0)
	r.flush(1)
	r.send = nil
	stdout, stderr = r.streams[0], r.streams[1]
	r.streams = [2]Capture{}
	return stdout, stderr
}

// CrashMessage returns the crash message of a dead child, nil if there is none.
func (r *Output) CrashMessage() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain()
	return r.streams[1].crashMessage
}

// Close closes the pipes and waits for the goroutines that read them.
func (r *Output) Close() {
	for _, p := range r.pipes {
		_ = p.Close()
	}
	r.readers.Wait()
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
		line := b[bytes.LastIndexByte(bytes.TrimSuffix(b, []byte{'\n'}), '\n')+1:]
		if !bytes.HasPrefix(line, []byte("runtime: ")) {
			return b
		}
		b = b[:len(b)-len(line)]
	}
}
