package subprocess

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readNow reads from a non-blocking descriptor. Like the functions below, it hides the
// system call from the Go runtime. Otherwise a call after a short idle time wakes the
// runtime's monitor thread, which then checks for blocked calls every 20 to 70 µs for some
// milliseconds. In a worker with one namespace, this used a third of the processor time.
func readNow(fd int, b []byte) (int, syscall.Errno) { return rawCall(unix.SYS_READ, fd, b) }

// writeNow writes to a non-blocking descriptor.
func writeNow(fd int, b []byte) (int, syscall.Errno) { return rawCall(unix.SYS_WRITE, fd, b) }

func rawCall(call uintptr, fd int, b []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// readStart reads the beginning of a file in /proc.
func readStart(fd int, b []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall6(unix.SYS_PREAD64, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// allEmpty reports whether none of the descriptors has data or has ended.
func allEmpty(fds []unix.PollFd) bool {
	var at unix.Timespec
	n, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(fds))), uintptr(len(fds)), uintptr(unsafe.Pointer(&at)), 0, 0, 0)
	return n == 0 && errno == 0
}

// EndsWithin reports whether a child of this process ends within the timeout. It does not
// reap the child.
func EndsWithin(pid int, within time.Duration) bool {
	for deadline := time.Now().Add(within); ; time.Sleep(time.Millisecond) {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil)
		if err == nil && info.Signo != 0 {
			return true
		}
		if err != nil && err != unix.EINTR || time.Now().After(deadline) {
			return false
		}
	}
}

// ProcessorTime returns the processor time of a child, or 0 if it has been reaped. The kernel may not have added
// the last milliseconds of a thread that still runs.
func ProcessorTime(pid int) time.Duration {
	const exactClock = 2 // as in clock_getcpuclockid
	var t unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(^pid<<3|exactClock), uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}

// peakOf returns the peak of resident memory in bytes.
func peakOf(u *syscall.Rusage) int64 { return int64(u.Maxrss) << 10 } //nolint:unconvert // it has 32 bits on some systems
