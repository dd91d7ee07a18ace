package quietpipe

import (
	"os"
	"runtime"
	"time"
)

// This file has the ends of the pipes that a child process uses. "The monitor" is the runtime's
// thread sysmon, which preempts goroutines that run or block for long.

// yieldInterval is the time after which a Reader calls the Go scheduler. If a goroutine runs for 10
// ms without such a call, the monitor takes away its processor in each read, and then uses much
// processor time itself.
const yieldInterval = 5 * time.Millisecond

// Reader is the pipe from which a child for cells reads. Unlike a Pipe, it blocks in the kernel,
// because the poller would need three more system calls for each request.
type Reader struct {
	file      *os.File
	lastYield time.Time
}

// NewReader takes over an inherited descriptor.
func NewReader(fd int) *Reader { return &Reader{file: os.NewFile(uintptr(fd), "requests")} }

// Read implements io.Reader.
func (r *Reader) Read(b []byte) (int, error) {
	if now := time.Now(); now.Sub(r.lastYield) > yieldInterval {
		runtime.Gosched()
		r.lastYield = now
	}
	return r.file.Read(b)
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

// afterWrite wakes the monitor if the write has waited. The monitor of an idle process sleeps for
// up to a minute, and the poller does not wake it. Until then, nothing would preempt a tight loop
// in the user's code.
func (w *Writer) afterWrite() {
	if w.pipe.hasWaited() {
		wakeMonitor()
	}
}
