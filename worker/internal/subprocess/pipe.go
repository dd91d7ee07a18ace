package subprocess

import (
	"io"
	"os"
	"syscall"
)

// pipe is one end of a pipe to or from a child. Its system calls never block, so the
// runtime does not have to know about them (see readNow). Only one goroutine can use a pipe
// at a time.
type pipe struct {
	*os.File
	raw     syscall.RawConn
	buf     []byte // data of the current call
	count   int
	errno   syscall.Errno
	tryOnce struct{ read, write func(fd uintptr) bool } // created once, to save allocations
}

func newPipe(f *os.File) (*pipe, error) {
	p := &pipe{File: f}
	var err error
	p.raw, err = f.SyscallConn()
	p.tryOnce.read = func(fd uintptr) bool {
		p.count, p.errno = readNow(int(fd), p.buf)
		return p.errno != syscall.EAGAIN
	}
	p.tryOnce.write = func(fd uintptr) bool {
		p.count, p.errno = writeNow(int(fd), p.buf)
		return p.errno != syscall.EAGAIN
	}
	return p, err
}

// Read implements io.Reader.
func (p *pipe) Read(b []byte) (int, error) {
	n, err := p.transfer(b, p.raw.Read, p.tryOnce.read)
	if n == 0 && err == nil && len(b) > 0 {
		err = io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (p *pipe) Write(b []byte) (done int, err error) {
	for done < len(b) && err == nil {
		var n int
		n, err = p.transfer(b[done:], p.raw.Write, p.tryOnce.write)
		done += n
	}
	return done, err
}

// transfer repeats try until it has transferred something or failed. It returns an error
// when the deadline has passed.
func (p *pipe) transfer(b []byte, when func(func(fd uintptr) bool) error, try func(fd uintptr) bool) (int, error) {
	p.buf = b
	defer func() { p.buf = nil }()
	for {
		if err := when(try); err != nil {
			return 0, err
		}
		switch p.errno {
		case 0:
			return p.count, nil
		case syscall.EINTR:
		default:
			return 0, p.errno
		}
	}
}
