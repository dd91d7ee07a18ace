//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/run/sandbox/confine"
)

// launchOrder tells a launcher what to become. Without Args, it only tries the confinement.
type launchOrder struct {
	Rules     confine.ProgramRules
	Args, Env []string
	// Plain leaves out the confinement. The launcher then sets the Limits, because no broker does.
	Plain  bool
	Limits []kernelLimit
}

// kernelLimit is a resource limit of the kernel.
type kernelLimit struct {
	Resource int
	Value    int64 // 0: as high as possible
	Final    bool  // the hard limit has the same value
}

// setLimits sets the limits of a process, as far as the worker's own ones permit. pid is 0 for this process.
func setLimits(pid int, limits []kernelLimit) error {
	for _, limit := range limits {
		var l unix.Rlimit
		if err := unix.Prlimit(pid, limit.Resource, nil, &l); err != nil {
			return os.NewSyscallError("prlimit", err)
		}
		l.Cur = l.Max
		if limit.Value > 0 {
			l.Cur = min(uint64(limit.Value), l.Max)
		}
		if limit.Final {
			l.Max = l.Cur
		}
		if err := unix.Prlimit(pid, limit.Resource, &l, nil); err != nil {
			return os.NewSyscallError("prlimit", err)
		}
	}
	return nil
}

// launch confines this process and replaces it with a program. It answers twice: with the listener for the broker, and
// then with a fault or, if the program runs, by closing the link.
func launch(fd int) {
	l := openLink(fd)
	var order launchOrder
	if l.receive(&order) != nil {
		return
	}
	listeners, err := order.enter()
	if err != nil {
		_ = l.send(faultOf(err))
		return
	}
	if l.send(fault{}, listeners...) != nil || len(order.Args) == 0 {
		return
	}
	err = whileBusy(func() error { return syscall.Exec(order.Rules.Executable, order.Args, order.Env) })
	errno, _ := errors.AsType[syscall.Errno](err)
	_ = l.send(fault{Start: errno})
}

// enter prepares this process for the program. It returns the listener for the broker, unless the order is plain.
func (o launchOrder) enter() (listeners []int, err error) {
	if err := os.Chdir(o.Rules.Write[0]); err != nil {
		return nil, err
	}
	if o.Plain {
		return nil, setLimits(0, o.Limits)
	}
	listener, err := confine.EnterProgram(o.Rules)
	return []int{listener}, err
}
