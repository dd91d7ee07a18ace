//go:build amd64 || arm64

package host

import (
	"syscall"
	"unsafe"
)

// ignoresStops reports whether the process ignores SIGHUP, SIGINT and SIGTERM. It asks the kernel,
// because code in C can install handlers too. That is much cheaper than the worker's look into
// /proc.
func ignoresStops() bool {
	const ignored, maskBytes = 1, 8 // SIG_IGN
	for _, signal := range [...]syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		var action struct{ handler, flags, restorer, mask uintptr }
		_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(signal), 0, uintptr(unsafe.Pointer(&action)), maskBytes, 0, 0)
		if errno != 0 || action.handler != ignored {
			return false
		}
	}
	return true
}
