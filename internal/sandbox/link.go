package sandbox

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// link is a Unix socket that carries gob values and descriptors between two of farm's own
// processes. Only one goroutine may receive.
type link struct {
	file     *os.File
	raw      syscall.RawConn
	decoder  *gob.Decoder
	received []int // descriptors that takeDescriptor has not returned

	sending sync.Mutex
	encoder *gob.Encoder
	encoded bytes.Buffer
}

const (
	maxDescriptors = 4 // in one message
	noDescriptor   = -1
)

// newLink returns a link, and its other end for a child.
func newLink() (*link, *os.File, error) {
	fds, err := socketPair()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	return openLink(fds[0]), os.NewFile(uintptr(fds[1]), "link"), nil
}

func openLink(fd int) *link {
	unix.CloseOnExec(fd)
	_ = unix.SetNonblock(fd, true) // an invalid descriptor fails at its first use
	l := &link{file: os.NewFile(uintptr(fd), "link")}
	l.raw, _ = l.file.SyscallConn() // it fails only for nil
	l.resetStreams()
	return l
}

// resetStreams begins new gob streams, for a new process at the other end. A stream describes each
// type only once.
func (l *link) resetStreams() {
	l.encoder = gob.NewEncoder(&l.encoded)
	l.decoder = gob.NewDecoder(l)
}

func (l *link) close() { _ = l.file.Close() }

// connected reports whether both ends are open.
func (l *link) connected() (open bool) {
	_ = l.raw.Control(func(fd uintptr) {
		state := []unix.PollFd{{Fd: int32(fd), Events: hangUpEvent}}
		n, err := unix.Poll(state, 0)
		for err == unix.EINTR {
			n, err = unix.Poll(state, 0)
		}
		open = n == 0 && err == nil // no event: nobody has hung up
	})
	return open
}

func (l *link) send(value any, descriptors ...int) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	l.encoded.Reset()
	if err := l.encoder.Encode(value); err != nil {
		return err
	}
	return l.write(l.encoded.Bytes(), descriptors...)
}

// write sends bytes as they are.
func (l *link) write(unsent []byte, descriptors ...int) error {
	var rights []byte // the control message SCM_RIGHTS, which passes descriptors
	if len(descriptors) > 0 {
		rights = unix.UnixRights(descriptors...)
	}
	var sendErr error
	err := l.raw.Write(func(fd uintptr) (done bool) {
		for sendErr == nil && len(unsent) > 0 {
			switch n, err := unix.SendmsgN(int(fd), unsent, rights, nil, sendFlags); err {
			case nil:
				unsent, rights = unsent[n:], nil // the descriptors go with the first bytes only
			case unix.EAGAIN:
				return false // Write calls this function again when the socket has space
			case unix.EINTR: // try again
			default:
				sendErr = err
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	return sendErr
}

func (l *link) receive(value any) error { return l.decoder.Decode(value) }

// takeDescriptor returns the next descriptor that has arrived, or noDescriptor. The kernel drops
// descriptors if this process has too many open files.
func (l *link) takeDescriptor() int {
	if len(l.received) == 0 {
		return noDescriptor
	}
	fd := l.received[0]
	l.received = l.received[1:]
	return fd
}

// Read implements io.Reader for the decoder. It keeps the descriptors that arrive with the bytes.
func (l *link) Read(b []byte) (int, error) {
	const descriptorBytes = 4
	rights := make([]byte, unix.CmsgSpace(descriptorBytes*maxDescriptors))
	var n, rightsBytes int
	var receiveErr error
	err := l.raw.Read(func(fd uintptr) (done bool) {
		for {
			n, rightsBytes, _, _, receiveErr = unix.Recvmsg(int(fd), b, rights, receiveFlags)
			if !errors.Is(receiveErr, unix.EINTR) {
				return !errors.Is(receiveErr, unix.EAGAIN)
			}
		}
	})
	switch {
	case err != nil:
		return 0, err
	case receiveErr != nil:
		return 0, receiveErr
	case n == 0:
		return 0, io.EOF
	}
	messages, _ := unix.ParseSocketControlMessage(rights[:rightsBytes]) // takeDescriptor reports missing ones
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			unix.CloseOnExec(fd) // not every system has receiveFlags for that
		}
		l.received = append(l.received, fds...)
	}
	return n, nil
}

// sendUnlessFull sends a small value, unless the socket's buffer is full because the other end has
// stopped reading.
func (l *link) sendUnlessFull(value any) {
	ready := 0
	_ = l.raw.Control(func(fd uintptr) {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
	})
	if ready > 0 {
		_ = l.send(value) // the receiving goroutine notices the end of the link
	}
}
