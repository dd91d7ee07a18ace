package subprocess

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/process/quietpipe"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/worker/internal/outcome"
)

// Pipes connect a worker with a child that is about to start. Sockets would be slower: reading from
// a socket also wakes the threads that wait at the other end, twice for each request.
type Pipes struct {
	Link   *Link
	Output *Output

	Requests, Responses, Stdout, Stderr *os.File // the ends of the child
}

// NewPipes creates the pipes of a child. keepBytes is the number of bytes of each output
// stream that an attempt keeps.
func NewPipes(keepBytes int) (_ *Pipes, err error) {
	const requests, responses, stdout, stderr = 0, 1, 2, 3
	var childEnds, workerEnds [4]*os.File
	defer func() {
		if err != nil {
			CloseAll(childEnds[:]...)
			CloseAll(workerEnds[:]...)
		}
	}()
	for i := range childEnds {
		r, w, err := os.Pipe()
		if err != nil {
			return nil, err
		}
		childEnds[i], workerEnds[i] = w, r
		// The child reads the pipe for requests, and writes the other three.
		if i == requests {
			childEnds[i], workerEnds[i] = r, w
		}
	}
	l := &Link{}
	if l.requests, err = quietpipe.Open(workerEnds[requests]); err != nil {
		return nil, err
	}
	if l.responses, err = quietpipe.Open(workerEnds[responses]); err != nil {
		return nil, err
	}
	l.reader = bufio.NewReaderSize(l.responses, frame.ReadAhead)
	output, err := NewOutput(workerEnds[stdout], workerEnds[stderr], keepBytes)
	if err != nil {
		return nil, err
	}
	return &Pipes{Link: l, Output: output, Requests: childEnds[requests], Responses: childEnds[responses], Stdout: childEnds[stdout], Stderr: childEnds[stderr]}, nil
}

// Started closes the ends of the child. If err, the error of its start, is not nil, it also closes
// the worker's ends. It returns err.
func (p *Pipes) Started(err error) error {
	CloseAll(p.Requests, p.Responses, p.Stdout, p.Stderr)
	if err != nil {
		p.Link.Close()
		p.Output.Close()
	}
	return err
}

// CloseAll closes the files that are not nil.
func CloseAll(files ...*os.File) {
	for _, f := range files {
		if f != nil {
			_ = f.Close()
		}
	}
}

// Interruption is the reason why the worker ends an attempt. A later one in this list replaces an
// earlier one.
type Interruption int

// Interruptions.
const (
	NotInterrupted Interruption = iota
	TimedOut
	Stopped   // the leader has asked for the end
	Discarded // nobody needs a report, so the child is killed at once
)

// Link carries the frames between the worker and a child. An exchange is a request with all frames
// up to its response. One goroutine reads; any goroutine can call Write and Interrupt.
type Link struct {
	// Admit is called before Read allocates a large frame, and can refuse it. It can be nil.
	Admit func(bytes int64) error

	requests  *quietpipe.Pipe
	responses *quietpipe.Pipe
	reader    *bufio.Reader // reads from responses
	writeMu   sync.Mutex    // orders the frames

	requestsSize, responsesSize pipeSize

	mu           sync.Mutex
	interruption Interruption
	exchanging   bool
	deadline     time.Time     // of the exchange
	timeout      time.Duration // of each input
	restartsLeft int           // how often the timeout can still begin again; the worker does not trust the child
}

// SetDeadline sets the deadline of reads and writes outside an exchange.
func (l *Link) SetDeadline(t time.Time) {
	_ = l.requests.SetWriteDeadline(t)
	_ = l.responses.SetReadDeadline(t)
}

// Begin begins an exchange, unless the attempt was already interrupted. It returns the
// interruption. After the timeout or an interruption, reads and writes return
// os.ErrDeadlineExceeded. restarts limits the calls of NextInput.
func (l *Link) Begin(timeout time.Duration, restarts int) Interruption {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interruption == NotInterrupted {
		l.exchanging = true
		l.deadline = time.Now().Add(timeout)
		l.timeout = timeout
		l.restartsLeft = restarts
		l.SetDeadline(l.deadline)
	}
	return l.interruption
}

// NextInput gives the child the whole timeout for its next input.
func (l *Link) NextInput() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.restartsLeft > 0 && l.interruption == NotInterrupted {
		l.restartsLeft--
		l.deadline = time.Now().Add(l.timeout)
		l.SetDeadline(l.deadline)
	}
}

// Deadline returns the time at which the exchange times out.
func (l *Link) Deadline() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.deadline
}

// End ends an exchange, and returns its interruption.
func (l *Link) End() Interruption {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.exchanging = false
	return l.interruption
}

// Reset removes an interruption that arrived after the end of the exchange.
func (l *Link) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.interruption = NotInterrupted
}

// Expired returns the reason why a read or write has met its deadline.
func (l *Link) Expired() Interruption {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interruption == NotInterrupted {
		l.interruption = TimedOut
	}
	return l.interruption
}

// pastDeadline is a deadline that wakes the goroutine that reads or writes.
var pastDeadline = time.Unix(1, 0)

// Interrupt ends the current exchange. Without one, it prevents the next exchange, unless Reset is
// called first.
func (l *Link) Interrupt(reason Interruption) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if reason <= l.interruption {
		return
	}
	l.interruption = reason
	if l.exchanging {
		l.SetDeadline(pastDeadline)
	}
}

// AllowGrace lets an interrupted exchange continue for a grace period, unless its attempt was discarded.
func (l *Link) AllowGrace(grace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interruption != Discarded {
		l.SetDeadline(time.Now().Add(grace))
	}
}

// HangUp closes the pipe for requests, and waits up to a grace period until the child closes its
// end. It discards what the child sends. It does not wait for an attempt that is discarded.
func (l *Link) HangUp(grace time.Duration) {
	l.SetDeadline(pastDeadline)
	l.AllowGrace(grace)
	_ = l.requests.Close()
	_, _ = io.Copy(io.Discard, l.reader)
}

// StartRequest is frame.Start for a request whose values have about size bytes. A small request
// reuses buf. The error is a *headroom.Error.
func StartRequest(buf []byte, frameType byte, size int) (_ []byte, err error) {
	const otherBytes = 1 << 20 // for the source and the small fields
	if size >= headroom.LargeBytes {
		if buf, err = outcome.Allocate(size + otherBytes); err != nil {
			return nil, err
		}
	}
	return frame.Start(buf[:0], frameType), nil
}

// BlobBytes returns the greatest size of some byte slices in a frame.
func BlobBytes(list ...[]byte) (n int) {
	for _, b := range list {
		n += binary.MaxVarintLen32 + len(b)
	}
	return n
}

// Write sends a frame.
func (l *Link) Write(b []byte) (int, error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.requests.Write(b)
}

// WriteAll sends a frame from a frame.Gather.
func (l *Link) WriteAll(parts [][]byte) (int, error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	l.requestsSize.growFor(l.requests.File, size)
	return l.requests.WriteAll(parts)
}

// spareBytes is the free capacity of a large frame. It lets the caller put the head of an item
// before a variable's data without a new allocation.
const spareBytes = 8 << 10

// Read reads a frame of at most limit bytes. For a large frame it first reserves memory, unless
// budget is nil. The caller must release the reserved bytes. After a *headroom.Error the link is
// unusable.
func (l *Link) Read(limit uint32, budget *outcome.Budget) (frameType byte, body []byte, reserved int64, err error) {
	frameType, body, err = frame.ReadWith(l.reader, limit, func(n int) ([]byte, error) {
		l.responsesSize.growFor(l.responses.File, n)
		if n < outcome.LargeResponse {
			return nil, nil // the frame gets an ordinary buffer
		}
		if budget != nil {
			reserved = l.reserve(budget, int64(n))
		}
		if l.Admit != nil {
			if err := l.Admit(int64(n)); err != nil {
				return nil, err
			}
		}
		b, err := outcome.Allocate(n + spareBytes)
		return b[:min(n, len(b))], err // b is nil after an error
	})
	if err != nil {
		budget.Release(reserved)
		reserved = 0
	}
	return frameType, body, reserved, err
}

// IsSilent reports whether the pipe from the child is open and empty. Any goroutine can call it.
func (l *Link) IsSilent() (silent bool) {
	raw, err := l.responses.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		silent = allEmpty([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}})
	})
	return err == nil && silent
}

// ReadFull reads bytes that follow a frame.
func (l *Link) ReadFull(b []byte) error {
	_, err := io.ReadFull(l.reader, b)
	return err
}

// ReserveMore adds memory for further bytes to the reserved bytes of a response, and returns their
// new number.
func (l *Link) ReserveMore(budget *outcome.Budget, reserved, more int64) int64 {
	if more < outcome.LargeResponse || budget == nil {
		return reserved
	}
	budget.Release(reserved) // two responses that keep their bytes could wait for each other
	return l.reserve(budget, reserved+more)
}

// reserve waits until there is memory for a response of n bytes, and returns the number of reserved
// bytes. The wait does not count towards the timeout of the exchange, and an interruption ends it.
func (l *Link) reserve(budget *outcome.Budget, n int64) int64 {
	began := time.Now()
	taken := budget.Reserve(n, l.IsInterrupted)
	l.Extend(time.Since(began))
	return taken
}

// IsInterrupted reports whether the attempt has been interrupted.
func (l *Link) IsInterrupted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.interruption != NotInterrupted
}

// Extend adds a time for which the child has waited for the worker to the deadline of the exchange.
func (l *Link) Extend(waited time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interruption == NotInterrupted && l.exchanging {
		l.deadline = l.deadline.Add(waited)
		l.SetDeadline(l.deadline)
	}
}

// Close closes the worker's ends.
func (l *Link) Close() {
	_ = l.requests.Close()
	_ = l.responses.Close()
	l.requestsSize.release()
	l.responsesSize.release()
}

// DeathTimeout is the time that a child has to end after its link closed. On a busy machine, a
// dying child needs time, and must not be mistaken for one that closed its link and continues.
const DeathTimeout = 2 * time.Second

// HasEnded reports whether the end of a child is the reason for an error of its link. Otherwise the
// child has broken the protocol.
func HasEnded(pid int, err error) bool {
	return !errors.Is(err, frame.ErrInvalid) && !errors.Is(err, wire.ErrCorrupt) && EndsWithin(pid, DeathTimeout)
}
