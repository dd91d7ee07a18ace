//go:build cgo

package threadstack

import (
	"os"
	"syscall"
)

// init lowers the stack limit and executes this binary again, if Setting asks for that. The new run
// finds the low limit, and goes on. init runs on the main thread, whose settings the new run keeps.
// After an error, the process continues with large stacks.
func init() {
	var stack syscall.Rlimit
	if os.Getenv(variable) == "" || syscall.Getrlimit(syscall.RLIMIT_STACK, &stack) != nil || stack.Cur <= Bytes {
		return
	}
	if syscall.Setrlimit(syscall.RLIMIT_STACK, &syscall.Rlimit{Cur: Bytes, Max: stack.Max}) == nil {
		_ = syscall.Exec("/proc/self/exe", os.Args, os.Environ())
	}
}
