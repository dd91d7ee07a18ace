//go:build !linux || !(amd64 || arm64) || portable

package sandbox

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the functions of sys_linux.go with the calls of POSIX. The build tag "portable"
// selects it on Linux too.

// self is the file of this binary.
var self, _ = os.Executable() // after an error, no process starts

// Flags for the socket of a link. Sending needs none, because Go ignores SIGPIPE on sockets.
// Receiving needs none, because link.Read marks the descriptors as close-on-exec.
const (
	hangUpEvent  = unix.POLLHUP
	sendFlags    = 0
	receiveFlags = 0
)

// socketPair returns two connected sockets that children do not inherit.
func socketPair() ([2]int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(fds[0])
		unix.CloseOnExec(fds[1])
	}
	return fds, err
}

// childAttr returns no attributes, because this system has no signal for the death of a parent.
func childAttr(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// notifyGuardDeath sends guardEnded to the channel of a supervisor when its guard has died.
func notifyGuardDeath(c chan<- os.Signal) {
	const interval = 250 * time.Millisecond
	guard, _ := unix.Getsid(0) // the guard leads the session; the call cannot fail for this process
	go func() {
		for os.Getppid() == guard {
			time.Sleep(interval)
		}
		c <- guardEnded
	}()
}

// newFamily returns the family of this process. Without a subreaper, that is always its session.
func newFamily(bool) (family, error) { return newSession() }

// dieOfEndingSignals ends this process after the first of the EndingSignals.
func dieOfEndingSignals() error {
	received := make(chan os.Signal, 1)
	for s := range EndingSignals.All() {
		signal.Notify(received, s)
	}
	go func() {
		s, _ := (<-received).(syscall.Signal)
		os.Exit(signalledCode + int(s))
	}()
	return nil
}

// reapAfter reaps a child, and then calls ended.
func reapAfter(cmd *exec.Cmd, ended func()) {
	_ = cmd.Wait() // the caller reads cmd.ProcessState
	ended()
}

// permitsExec assumes that the file system of a folder lets its files run. Only sys_linux.go checks
// the mount option noexec.
func permitsExec(string) bool { return true }
