//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file has the calls that differ between systems. sys_other.go has them for POSIX.

// self is the file that this process executes, even if a new version has replaced it.
const self = "/proc/self/exe"

// Flags for the socket of a link.
const (
	hangUpEvent  = unix.POLLRDHUP
	sendFlags    = unix.MSG_NOSIGNAL
	receiveFlags = unix.MSG_CMSG_CLOEXEC
)

// socketPair returns two connected sockets that children do not inherit.
func socketPair() ([2]int, error) {
	return unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
}

// childAttr returns the attributes of a child that gets the signal when its parent thread ends.
func childAttr(s syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: s} }

// notifyGuardDeath makes the channel of a supervisor receive guardEnded.
func notifyGuardDeath(c chan<- os.Signal) { signal.Notify(c, guardEnded) }

// newFamily returns the family of this process: its descendants, which it adopts as a subreaper. If
// that fails, plain commands, which run without the sandbox, make do with the session.
func newFamily(plain bool) (family, error) {
	f, err := newDescendants()
	if err != nil && plain {
		return newSession()
	}
	return f, err
}

// dieOfEndingSignals restores the kernel's default action for the EndingSignals, which ends the
// process.
func dieOfEndingSignals() error {
	// Some of the signals would dump core. A limit of 1 also stops dumps to a pipe. The call fails
	// only if the hard limit is 0.
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{Cur: 1, Max: 1})
	var err error
	for s := range EndingSignals.All() {
		// Package signal cannot remove the handlers of the runtime, so this calls the kernel.
		const maskBytes = 8
		var defaultAction [4]uint64 // a struct sigaction of zeros means SIG_DFL
		_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(&defaultAction)), 0, maskBytes, 0, 0)
		if errno != 0 && s != unix.SIGKILL { // the action of SIGKILL cannot be set
			err = os.NewSyscallError("rt_sigaction", errno)
		}
	}
	return err
}

// reapAfter waits for the end of a child, calls ended, and reaps the child.
func reapAfter(cmd *exec.Cmd, ended func()) {
	awaitEnd(cmd.Process.Pid)
	ended()
	_ = cmd.Wait() // the caller reads cmd.ProcessState
}

// awaitEnd waits for the end of a child without reaping it.
func awaitEnd(pid int) {
	for errors.Is(unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
}

// permitsExec reports whether the file system of a folder lets its files run.
func permitsExec(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Flags&unix.ST_NOEXEC == 0
}
