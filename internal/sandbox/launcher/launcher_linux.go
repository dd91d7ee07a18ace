//go:build linux && (amd64 || arm64) && !portable

package launcher

import (
	"errors"
	"io"
	"os"
	"syscall"

	"farm/internal/sandbox/role"
)

func init() { role.TakeOver(Role, launch) }

// launch confines this process and replaces it with a program. It answers twice: with the
// descriptor on which the worker's confine.Broker receives system calls (the listener), and then
// with a fault or, if the program runs, by closing the link.
func launch(fd int) {
	syscall.CloseOnExec(fd) // so that a successful exec closes the link
	l := link(fd)
	order, err := readOrder(l)
	if err != nil {
		return
	}
	listeners, err := order.enter()
	if err != nil {
		cause, _ := errors.AsType[syscall.Errno](err)
		_ = l.send(Answer{Text: err.Error(), Cause: cause})
		return
	}
	// An order without Args only tries the confinement.
	if l.send(Answer{}, listeners...) != nil || len(order.Args) == 0 {
		return
	}
	err = role.WhileBusy(func() error { return syscall.Exec(order.Executable, order.Args, order.Env) })
	errno, _ := errors.AsType[syscall.Errno](err) // Exec returns only after an error
	_ = l.send(Answer{Start: errno})
}

// enter prepares this process for the program. It returns the listener for the broker, unless the
// order is plain.
func (o Order) enter() (listeners []int, err error) {
	if err := os.Chdir(o.Folder); err != nil {
		return nil, err
	}
	if o.Plain {
		return nil, setLimits(o.Limits)
	}
	listener, err := o.Plan.Enter()
	return []int{listener}, err
}

func setLimits(limits []Limit) error {
	for _, limit := range limits {
		var l syscall.Rlimit
		if err := syscall.Getrlimit(limit.Resource, &l); err != nil {
			return os.NewSyscallError("getrlimit", err)
		}
		l.Cur, l.Max = limit.Within(l.Max)
		if err := syscall.Setrlimit(limit.Resource, &l); err != nil {
			return os.NewSyscallError("setrlimit", err)
		}
	}
	return nil
}

// link is the socket to the worker. Its calls block.
type link int

// Read implements io.Reader.
func (l link) Read(b []byte) (int, error) {
	for {
		switch n, err := syscall.Read(int(l), b); {
		case errors.Is(err, syscall.EINTR):
			continue
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}

func (l link) send(a Answer, descriptors ...int) error {
	var rights []byte
	if len(descriptors) > 0 {
		rights = syscall.UnixRights(descriptors...)
	}
	for unsent := a.encode(); len(unsent) > 0; {
		switch n, err := syscall.SendmsgN(int(l), unsent, rights, nil, syscall.MSG_NOSIGNAL); {
		case errors.Is(err, syscall.EINTR):
			continue
		case err != nil:
			return err
		default:
			unsent = unsent[n:]
			rights = nil // the descriptors go with the first bytes only
		}
	}
	return nil
}
