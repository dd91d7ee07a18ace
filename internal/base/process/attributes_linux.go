package process

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ChildAttr returns attributes that give a child its own process group, and kill it when the
// thread that started it ends.
func ChildAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// PreventCoreDumps keeps the memory of this process and its children out of core dumps.
//
// It sets the size limit to 1: if the system pipes dumps to a program, the kernel ignores a limit
// of 0, but skips the dump at a limit of 1. Where the limit cannot be 1 or has no effect,
// coredump_filter leaves the memory out of the dump. PR_SET_DUMPABLE is not used, because it would
// also hide /proc/PID from the user's own tools.
func PreventCoreDumps() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &limit); err != nil {
		return err
	}
	limit.Cur = min(1, limit.Max)
	return errors.Join(unix.Setrlimit(unix.RLIMIT_CORE, &limit), os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0))
}
