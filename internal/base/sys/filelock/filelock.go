// Package filelock locks files between processes, and tells a lock that is held from a file system without locks.
// Closing a file releases its lock.
package filelock

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// ErrHeld means that another open file has the lock.
var ErrHeld = errors.New("another process has the lock")

// Mode says whether others can have the lock at the same time.
type Mode int

// The modes of a lock.
const (
	Exclusive Mode = iota
	Shared
)

// retry is the pause between two tries of Await.
const retry = 10 * time.Millisecond

// Try locks f without waiting. The error is ErrHeld, or names the file and a remedy.
func Try(f *os.File, mode Mode) error { return explain(f, flock(f, mode, false)) }

// Wait is like Try, but waits until no other lock is in the way.
func Wait(f *os.File, mode Mode) error { return explain(f, flock(f, mode, true)) }

// Release unlocks and closes f. Closing alone is not enough while a child has not executed its program yet, because it shares the lock.
func Release(f *os.File) error { return errors.Join(unlock(f), f.Close()) }

func explain(f *os.File, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EWOULDBLOCK):
		return ErrHeld
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
		return fmt.Errorf("cannot lock %s, because its file system has no locks (%w): "+
			"use a folder on a local disk, or mount Lustre with the option flock and NFS with its lock service", f.Name(), err)
	}
	return fmt.Errorf("cannot lock %s: %w", f.Name(), err)
}

// Await is like Try for an exclusive lock, but tries again for some time while the lock is held.
func Await(f *os.File, limit time.Duration) error {
	end := time.Now().Add(limit)
	for {
		err := Try(f, Exclusive)
		if !errors.Is(err, ErrHeld) || time.Now().After(end) {
			return err
		}
		time.Sleep(retry)
	}
}

// IsHeld reports whether another open file has the exclusive lock. If not, f may have a shared lock afterwards.
func IsHeld(f *os.File) bool { return errors.Is(Try(f, Shared), ErrHeld) }
