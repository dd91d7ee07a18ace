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
// A size limit of 0 does not apply if the system passes dumps to a program, but the kernel skips
// these at a limit of 1. Where the limit cannot be 1 or has no effect, the filter leaves a dump
// without memory. PR_SET_DUMPABLE would also hide /proc/PID from the user's own tools.
func PreventCoreDumps() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &limit); err != nil {
		return err
	}
	limit.Cur = min(1, limit.Max)
	return errors.Join(unix.Setrlimit(unix.RLIMIT_CORE, &limit), os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0))
}
