//go:build unix

package disk

import (
	"errors"
	"os"
	"syscall"
)

func flock(f *os.File, mode LockMode, wait bool) error {
	how := syscall.LOCK_EX
	if mode == SharedLock {
		how = syscall.LOCK_SH
	}
	if !wait {
		how |= syscall.LOCK_NB
	}
	for {
		if err := syscall.Flock(int(f.Fd()), how); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

func unlock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }
