package quietpipe

import (
	"os"
	"syscall"
	"unsafe"
)

// calls makes the system calls of a Pipe.
type calls struct {
	raw syscall.RawConn
	try func(fd uintptr) (done bool) // is tryOnce; it is created once, to save allocations

	// These fields describe the present call.
	trap   uintptr // number of the system call
	data   unsafe.Pointer
	length int
	count  int // bytes that it has transferred
	errno  syscall.Errno

	vectors [64]syscall.Iovec // memory for writeSome
	waited  bool              // see hasWaited
}

func (p *Pipe) prepare() (err error) {
	p.try = p.tryOnce
	p.raw, err = p.SyscallConn()
	return err
}

// inherit returns the pipe for a descriptor. If that is invalid, each use fails.
func inherit(fd int) *Pipe {
	_ = syscall.SetNonblock(fd, true)
	p, _ := Open(os.NewFile(uintptr(fd), "pipe")) // only a nil file causes an error
	return p
}

func (c *calls) read(b []byte) (int, error) {
	return c.transfer(c.raw.Read, syscall.SYS_READ, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}

func (c *calls) write(b []byte) (int, error) {
	return c.transfer(c.raw.Write, syscall.SYS_WRITE, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}

// writeSome writes the beginning of several slices.
func (c *calls) writeSome(parts [][]byte) (int, error) {
	vectors := c.vectors[:min(len(parts), len(c.vectors))]
	defer clear(vectors)
	for i := range vectors {
		vectors[i].Base = unsafe.SliceData(parts[i])
		vectors[i].SetLen(len(parts[i]))
	}
	return c.transfer(c.raw.Write, syscall.SYS_WRITEV, unsafe.Pointer(&vectors[0]), len(vectors))
}

// transfer repeats the system call with the number trap until it has transferred something or
// failed, or the deadline has passed. whenReady is the method Read or Write of the RawConn, which
// waits in the poller between the tries.
func (c *calls) transfer(whenReady func(func(uintptr) bool) error, trap uintptr, data unsafe.Pointer, length int) (int, error) {
	c.trap, c.data, c.length = trap, data, length
	err := whenReady(c.try)
	c.data = nil
	switch {
	case err != nil:
		return 0, err
	case c.errno != 0:
		return 0, c.errno
	}
	return c.count, nil
}

// tryOnce makes the present call with RawSyscall, which the runtime does not notice. It returns
// false if the pipe is not ready, so that the RawConn waits in the poller.
func (c *calls) tryOnce(fd uintptr) (done bool) {
	for {
		n, _, errno := syscall.RawSyscall(c.trap, fd, uintptr(c.data), uintptr(c.length))
		c.count, c.errno = int(n), errno
		if errno == syscall.EAGAIN {
			c.waited = true
			return false
		}
		if errno != syscall.EINTR {
			return true
		}
	}
}

// hasWaited reports whether a transfer has had to wait since the last call.
func (c *calls) hasWaited() bool {
	waited := c.waited
	c.waited = false
	return waited
}

// wakeMonitor wakes the monitor thread of the runtime (sysmon), by making a system call that the
// runtime knows about.
func wakeMonitor() { _, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) }

// IsEmpty reports whether a descriptor is an end of a pipe that certainly has no data.
func IsEmpty(fd int) bool {
	var unread int32
	_, _, errno := syscall.RawSyscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TIOCINQ, uintptr(unsafe.Pointer(&unread))) // FIONREAD
	return errno == 0 && unread == 0
}
