//go:build linux && (amd64 || arm64)

package restrict

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"
	"unsafe"
)

// Constants of Linux that package syscall lacks.
const (
	setNoNewPrivileges = 38         // PR_SET_NO_NEW_PRIVS
	capabilityVersion  = 0x20080522 // _LINUX_CAPABILITY_VERSION_3

	setModeFilter    = 1      // SECCOMP_SET_MODE_FILTER
	newListener      = 1 << 3 // SECCOMP_FILTER_FLAG_NEW_LISTENER
	waitKillableRecv = 1 << 5 // SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
)

// sysSeccomp returns the number of the call seccomp.
func sysSeccomp() uintptr {
	if runtime.GOARCH == "arm64" {
		return 277
	}
	return 317 // amd64
}

// capabilities has the effective, permitted and inheritable capabilities, in two halves.
type capabilities [2][3]uint32

// getOrSet makes the call capget or capset for the calling thread.
func (c *capabilities) getOrSet(call uintptr) syscall.Errno {
	header := [2]uint32{capabilityVersion} // the second word is a thread ID, and 0 means the caller
	_, _, errno := syscall.RawSyscall(call, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(c)), 0)
	return errno
}

// HasCapabilities reports whether the calling thread has a capability, or true after an error.
func HasCapabilities() bool {
	var held capabilities
	return held.getOrSet(syscall.SYS_CAPGET) != 0 || held != capabilities{}
}

// EnterUnprivileged takes all capabilities from the calling thread, and applies the rules. With
// no_new_privs, not even root regains a capability by starting an executable.
func (r *Ruleset) EnterUnprivileged() error {
	if _, _, errno := syscall.Syscall6(syscall.SYS_PRCTL, setNoNewPrivileges, 1, 0, 0, 0, 0); errno != 0 {
		return fmt.Errorf("the kernel refuses no_new_privs: %w", errno)
	}
	// farm's systemd units forbid capset, and give no capabilities. So call it only if necessary.
	if HasCapabilities() {
		// Setting the zero value drops all capabilities.
		if errno := new(capabilities).getOrSet(syscall.SYS_CAPSET); errno != 0 {
			return fmt.Errorf("the kernel refuses to drop the capabilities: %w", errno)
		}
	}
	return r.Enter()
}

// Install applies a seccomp filter to the calling thread. With the flag newListener, the result is
// the listener. With TSYNC, it is 0 or the ID of a thread that could not take the filter.
func Install(filter []syscall.SockFilter, flags uintptr) (int, error) {
	p := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	n, _, errno := syscall.Syscall(sysSeccomp(), setModeFilter, flags, uintptr(unsafe.Pointer(&p)))
	runtime.KeepAlive(filter)
	if errno != 0 {
		return 0, fmt.Errorf("seccomp: %w", errno)
	}
	return int(n), nil
}

// Listen applies a seccomp filter to the calling thread, and returns the listener for a
// confine.Broker.
func Listen(filter []syscall.SockFilter) (int, error) {
	listener, err := Install(filter, newListener|waitKillableRecv)
	if errors.Is(err, syscall.EINVAL) {
		// RHEL 9 lacks the second flag. A signal can then also interrupt a call that the Broker has
		// begun to answer, and each answer can be given twice. Before the Broker has received a call,
		// no flag protects it: it fails with EINTR if the handler of the signal lacks SA_RESTART.
		listener, err = Install(filter, newListener)
	}
	if err != nil {
		return 0, fmt.Errorf("the kernel refuses a seccomp filter with user notification: %w", errors.Unwrap(err))
	}
	return listener, nil
}
