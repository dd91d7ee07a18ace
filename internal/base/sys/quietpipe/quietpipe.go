// Package quietpipe reads and writes the pipes between a worker and its children without waking the
// monitor thread of the Go runtime.
//
// An ordinary system call after a short idle time wakes that thread, which then looks for blocked
// calls every 20 µs. For a process with many short requests, this costs more than the requests.
// So a Pipe never blocks in the kernel, hides its calls from the runtime, and waits in the runtime's poller.
//
// Programs contain this package, so it can only use the standard library.
package quietpipe

import (
	"errors"
	"io"
	"os"
	"time"
)

// Pipe is one end of a pipe. Only one goroutine can read or write at a time.
type Pipe struct {
	*os.File
	calls
}

// Open takes over a file from os.Pipe. Its deadlines work as usual.
func Open(f *os.File) (*Pipe, error) {
	p := &Pipe{File: f}
	return p, p.prepare()
}

// Read implements io.Reader.
func (p *Pipe) Read(b []byte) (int, error) {
	n, err := p.read(b)
	if n == 0 && err == nil && len(b) > 0 {
		err = io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (p *Pipe) Write(b []byte) (done int, err error) {
	for done < len(b) && err == nil {
		var n int
		n, err = p.write(b[done:])
		done += n
	}
	return done, err
}

// WriteAll is like Write for the bytes of several slices. It changes the list.
func (p *Pipe) WriteAll(parts [][]byte) (done int, err error) {
	for len(parts) > 1 && err == nil {
		var n int
		n, err = p.writeSome(parts)
		done += n
		for len(parts) > 1 && n >= len(parts[0]) {
			n, parts = n-len(parts[0]), parts[1:]
		}
		parts[0] = parts[0][n:]
	}
	if len(parts) == 0 || err != nil {
		return done, err
	}
	n, err := p.Write(parts[0])
	return done + n, err
}

// The monitor thread also preempts goroutines. In an idle process it sleeps until the next timer, for up
// to a minute, and the poller does not wake it. A tight loop in the user's code would then keep its
// processor from all other goroutines and timers. So a child never continues after a wait unless the
// monitor is awake or has a timer:
//
//   - While requests keep coming, the Reader has a deadline. It is only there to wake the monitor.
//   - After a whole napTime without data, the Reader drops its deadline, so that an idle child costs
//     nothing. It wakes the monitor itself when data arrives.
//   - The Writer seldom waits, and wakes the monitor after each wait.

// napTime is the longest time for which the monitor can sleep while a child works.
const napTime = 50 * time.Millisecond

// Reader is the pipe from which a child reads.
type Reader struct {
	pipe        *Pipe
	hasDeadline bool
	hasRead     bool // since the deadline was set
}

// NewReader takes over an inherited descriptor.
func NewReader(fd int) *Reader { return &Reader{pipe: inherit(fd)} }

// Read implements io.Reader.
func (r *Reader) Read(b []byte) (int, error) {
	n, err := r.pipe.Read(b)
	for errors.Is(err, os.ErrDeadlineExceeded) {
		r.setDeadline(r.hasRead)
		n, err = r.pipe.Read(b)
	}
	if !r.hasDeadline {
		wakeMonitor()
		r.setDeadline(true)
	}
	r.hasRead = true
	return n, err
}

func (r *Reader) setDeadline(wanted bool) {
	var deadline time.Time
	if wanted {
		deadline = time.Now().Add(napTime)
	}
	_ = r.pipe.SetReadDeadline(deadline) // a file without deadlines blocks, which wakes the monitor
	r.hasDeadline, r.hasRead = wanted, false
}

// Writer is the pipe to which a child writes.
type Writer struct{ pipe *Pipe }

// NewWriter takes over an inherited descriptor.
func NewWriter(fd int) *Writer { return &Writer{pipe: inherit(fd)} }

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (int, error) {
	defer w.afterWrite()
	return w.pipe.Write(b)
}

// WriteAll is like the method of Pipe.
func (w *Writer) WriteAll(parts [][]byte) (int, error) {
	defer w.afterWrite()
	return w.pipe.WriteAll(parts)
}

func (w *Writer) afterWrite() {
	if w.pipe.hasWaited() {
		wakeMonitor()
	}
}
