//go:build unix

package filelock

import (
	"os"
	"syscall"
)

// flock locks f without waiting.
func flock(f *os.File, mode Mode) error {
	how := syscall.LOCK_EX
	if mode == Shared {
		how = syscall.LOCK_SH
	}
	return syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
}
