package procfs

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The functions of this file hide their system calls from the Go runtime. Otherwise a call after a
// short idle time wakes the runtime's monitor thread, which then uses more processor time than a
// tiny cell.

// readStart reads the beginning of a file that never blocks, and returns the number of bytes.
func readStart(fd int, b []byte) int {
	n, _, errno := unix.RawSyscall6(unix.SYS_PREAD64, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

// processorTime returns the processor time of a child, or 0 if it has been reaped.
func processorTime(pid int) time.Duration {
	const exactClock = 2 // as in clock_getcpuclockid
	var t unix.Timespec
	// Linux encodes the ID of a process's CPU clock as ^pid<<3, plus the kind of the clock.
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(^pid<<3|exactClock), uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}

// PeakOf returns the peak of resident memory in bytes.
func PeakOf(u *syscall.Rusage) int64 { return int64(u.Maxrss) << 10 } //nolint:unconvert // it has 32 bits on some systems
