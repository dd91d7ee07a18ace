//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"os"
	"syscall"

	"farm/internal/sandbox/confine"
)

// launchOrder tells a launcher what to become. Without Args, it only tries the confinement.
type launchOrder struct {
	Rules     confine.ProgramRules
	Args, Env []string
}

// launch confines this process and replaces it with a program. It answers twice: with the listener for the broker, and
// then with a fault or, if the program runs, by closing the link.
func launch(fd int) {
	l := openLink(fd)
	var order launchOrder
	if l.receive(&order) != nil {
		return
	}
	var listener int
	err := os.Chdir(order.Rules.Write[0])
	if err == nil {
		listener, err = confine.EnterProgram(order.Rules)
	}
	if err != nil {
		_ = l.send(faultOf(err))
		return
	}
	if l.send(fault{}, listener) != nil || len(order.Args) == 0 {
		return
	}
	err = whileBusy(func() error { return syscall.Exec(order.Rules.Executable, order.Args, order.Env) })
	errno, _ := errors.AsType[syscall.Errno](err)
	_ = l.send(fault{Start: errno})
}
