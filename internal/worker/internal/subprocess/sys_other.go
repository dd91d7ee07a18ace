//go:build !linux

package subprocess

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readNow reads from a non-blocking descriptor.
func readNow(fd int, b []byte) (int, syscall.Errno) {
	n, err := syscall.Read(fd, b)
	errno, _ := err.(syscall.Errno)
	return max(n, 0), errno
}

// allEmpty reports whether none of the descriptors has data or has ended.
func allEmpty(fds []unix.PollFd) bool {
	n, err := unix.Poll(fds, 0)
	return n == 0 && err == nil
}

// EndsWithin waits for the timeout, because this system cannot report whether the child has
// ended.
func EndsWithin(_ int, within time.Duration) bool {
	time.Sleep(within)
	return true
}

// OutputPipe returns a pipe for the output of a child.
func OutputPipe() (ours, theirs *os.File, err error) { return os.Pipe() }

// resizePipe does nothing on this system.
func resizePipe(*os.File, int) (ok bool) { return false }
