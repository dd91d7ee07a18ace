package procfs

import (
	"bytes"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Reader measures one child of this process. Its methods are safe for concurrent use. They return
// zeros if the reader is nil or closed.
type Reader struct {
	mu     sync.Mutex
	pid    int // 0 after Close, because another process can get the ID
	statm  int // descriptor of /proc/PID/statm, or -1
	status int // descriptor of /proc/PID/status, or -1; only KeepStatus opens it
	buf    [usualBytes]byte
}

// Open returns the reader of a child that has not been reaped. After an error the reader is still
// usable, but Size and Shares return zeros.
func Open(pid int) (*Reader, error) {
	r := &Reader{pid: pid, status: -1}
	var err error
	r.statm, err = open(Path(pid, "statm"))
	return r, err
}

// KeepStatus spends a second descriptor, so that Status is faster and works when this process can
// open no more files. Call it directly after Open.
func (r *Reader) KeepStatus() (err error) {
	r.status, err = open(Path(r.pid, "status"))
	return err
}

// lockIfOpen takes the lock and returns true, unless the reader is nil or closed.
func (r *Reader) lockIfOpen() bool {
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

// Size returns Status.Resident and Status.Mapped. It is several times faster than Status.
func (r *Reader) Size() (resident, mapped int64) {
	sizes := r.sizes()
	return sizes[statmResident], sizes[statmData]
}

// Shares divides Status.Resident into the memory that only the child has, and the pages of files.
func (r *Reader) Shares() (private, files int64) {
	sizes := r.sizes()
	return sizes[statmResident] - sizes[statmShared], sizes[statmShared]
}

// Positions of fields in statm.
const (
	statmResident = 1
	statmShared   = 2
	statmData     = 5 // includes the stack
)

// sizes returns the fields of statm up to statmData, in bytes.
func (r *Reader) sizes() (sizes [statmData + 1]int64) {
	if !r.lockIfOpen() {
		return sizes
	}
	defer r.mu.Unlock()
	rest := r.buf[:readStart(r.statm, r.buf[:])]
	for i := range sizes {
		sizes[i] = number(rest) * int64(os.Getpagesize())
		_, rest, _ = bytes.Cut(rest, []byte{' '})
	}
	return sizes
}

// Status returns the present status of the child.
func (r *Reader) Status() Status {
	if !r.lockIfOpen() {
		return Status{}
	}
	defer r.mu.Unlock()
	if r.status < 0 {
		return StatusOf(r.pid)
	}
	n := readStart(r.status, r.buf[:])
	if n == len(r.buf) { // the buffer may have cut the text
		return parseStatus(readAll(r.status))
	}
	return parseStatus(r.buf[:n])
}

// CPU returns the processor time of the child's whole life. The kernel may not have added the last
// milliseconds of a thread that still runs.
func (r *Reader) CPU() time.Duration {
	if !r.lockIfOpen() {
		return 0
	}
	defer r.mu.Unlock()
	return processorTime(r.pid)
}

// Sleeps reports whether no thread of the child runs, or waits for a processor or a disk.
func (r *Reader) Sleeps() bool {
	if !r.lockIfOpen() {
		return false
	}
	pid := r.pid
	r.mu.Unlock() // the other methods must not wait for so many files
	before := r.CPU()
	for _, thread := range Numbers(Path(pid, "task")) {
		stat := Read(Path(pid, "task/"+strconv.Itoa(thread)+"/stat"))
		// The state follows the name, which can contain anything. S means sleeping.
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		if !bytes.HasPrefix(state, []byte(" S")) {
			return false
		}
	}
	// If the child has run meanwhile, a thread may have woken after the loop had seen it sleep.
	return before > 0 && r.CPU() == before
}

// ResetPeak lowers Status.Peak to Status.Resident. It reports whether the system permits that.
func (r *Reader) ResetPeak() bool {
	if !r.lockIfOpen() {
		return false
	}
	defer r.mu.Unlock()
	// "5" is the kernel's command for that.
	return os.WriteFile(Path(r.pid, "clear_refs"), []byte("5"), 0) == nil
}

// Close releases the reader. Further calls have no effect.
func (r *Reader) Close() {
	if !r.lockIfOpen() {
		return
	}
	defer r.mu.Unlock()
	_ = unix.Close(r.statm) // both were only read, and -1 is harmless
	_ = unix.Close(r.status)
	r.pid = 0
}
