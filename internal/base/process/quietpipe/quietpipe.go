// Package quietpipe reads and writes the pipes between a worker and its children without waking the
// monitor thread of the Go runtime, sysmon.
//
// An ordinary system call after a short idle time wakes that thread, which then looks for blocked
// calls every 20 µs. For a process with many short requests, this costs more than the requests. So
// a Pipe never blocks in the kernel, hides its calls from the runtime, and waits in the runtime's
// poller.
//
// Programs contain this package, so it can only use the standard library.
package quietpipe

import (
	"io"
	"os"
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
func (p *Pipe) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = p.write(b[written:])
		written += n
	}
	return written, err
}

// WriteAll is like Write for the bytes of several slices. It changes the list.
func (p *Pipe) WriteAll(parts [][]byte) (written int, err error) {
	for len(parts) > 1 && err == nil {
		var n int
		n, err = p.writeSome(parts)
		written += n
		// Drop what has been written.
		for len(parts) > 1 && n >= len(parts[0]) {
			n, parts = n-len(parts[0]), parts[1:]
		}
		parts[0] = parts[0][n:]
	}
	if len(parts) == 0 || err != nil {
		return written, err
	}
	n, err := p.Write(parts[0])
	return written + n, err
}
