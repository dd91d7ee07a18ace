package procfs

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Reader measures one child of this process. Its methods are safe for concurrent use. They return zeros if the
// reader is nil or closed.
type Reader struct {
	mu     sync.Mutex
	pid    int // 0 after Close, because another process can get the ID
	status int // descriptor of its status, or -1
}

// Open returns the reader of a child that has not been reaped. After an error, the reader shows only processor time.
func Open(pid int) (*Reader, error) {
	fd, err := unix.Open(Path(pid, "status"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &Reader{pid: pid, status: -1}, err
	}
	return &Reader{pid: pid, status: fd}, nil
}

// lock takes the lock and returns true, unless the reader is nil or closed.
func (r *Reader) lock() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	if r.pid == 0 {
		r.mu.Unlock()
		return false
	}
	return true
}

// Status returns the present status of the child.
func (r *Reader) Status() Status {
	if !r.lock() {
		return Status{}
	}
	defer r.mu.Unlock()
	var b [usualBytes]byte
	n := readStart(r.status, b[:])
	if n == len(b) {
		return parseStatus(readAll(r.status))
	}
	return parseStatus(b[:n])
}

// CPU returns the processor time of the child's whole life. The kernel may not have added the last milliseconds of a
// thread that still runs.
func (r *Reader) CPU() time.Duration {
	if !r.lock() {
		return 0
	}
	defer r.mu.Unlock()
	return processorTime(r.pid)
}

// ResetPeak lowers Status.Peak to Status.Resident. It reports whether the system permits that.
func (r *Reader) ResetPeak() bool {
	if !r.lock() {
		return false
	}
	defer r.mu.Unlock()
	return os.WriteFile(Path(r.pid, "clear_refs"), []byte("5"), 0) == nil
}

// Close releases the reader. Further calls have no effect.
func (r *Reader) Close() {
	if !r.lock() {
		return
	}
	defer r.mu.Unlock()
	_ = unix.Close(r.status) // it was only read
	r.pid, r.status = 0, -1
}
