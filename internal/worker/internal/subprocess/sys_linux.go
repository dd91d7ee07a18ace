package subprocess

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readNow reads from a non-blocking descriptor. Like allEmpty, it hides the system call from the Go
// runtime; package quietpipe has the reason.
func readNow(fd int, b []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(unix.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// allEmpty reports whether none of the descriptors has data or has ended.
func allEmpty(fds []unix.PollFd) bool {
	var noWait unix.Timespec
	n, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(fds))), uintptr(len(fds)), uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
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
		if (err != nil && err != unix.EINTR) || time.Now().After(deadline) {
			return false
		}
	}
}

// OutputPipe returns a pipe for the output of a child. Only our end joins the runtime's poller,
// which saves half of the system calls of os.Pipe.
func OutputPipe() (ours, theirs *os.File, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, nil, os.NewSyscallError("pipe2", err)
	}
	_, _ = unix.FcntlInt(uintptr(ends[0]), unix.F_SETFL, unix.O_NONBLOCK) // it cannot fail for a new pipe
	return os.NewFile(uintptr(ends[0]), "|0"), os.NewFile(uintptr(ends[1]), "|1"), nil
}

// resizePipe sets the capacity of a pipe, and reports whether the system has permitted that.
func resizePipe(pipe *os.File, bytes int) (ok bool) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		_, err := unix.FcntlInt(fd, unix.F_SETPIPE_SZ, bytes)
		ok = err == nil
	})
	return ok
}
