//go:build amd64 || arm64

package host

import (
	"runtime"
	"syscall"
	"unsafe"
)

// These functions run after each call. Like package quietpipe, they make raw system calls, which
// save the work of Go's scheduler.

func lstat(path string, s *syscall.Stat_t) (ok bool) {
	const workingDirectory, noFollow = ^uintptr(99), 0x100 // AT_FDCWD, which is -100, and AT_SYMLINK_NOFOLLOW
	const onAMD64, onARM64 = 262, 79                       // newfstatat has no common name in package syscall
	trap := uintptr(onAMD64)
	if runtime.GOARCH == "arm64" {
		trap = onARM64
	}
	name, err := syscall.BytePtrFromString(path)
	if err != nil {
		return false
	}
	_, _, errno := syscall.RawSyscall6(trap, workingDirectory, uintptr(unsafe.Pointer(name)), uintptr(unsafe.Pointer(s)), noFollow, 0, 0)
	return errno == 0
}

func fstat(fd int, s *syscall.Stat_t) (ok bool) {
	_, _, errno := syscall.RawSyscall(syscall.SYS_FSTAT, uintptr(fd), uintptr(unsafe.Pointer(s)), 0)
	return errno == 0
}
