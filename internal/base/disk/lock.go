package disk

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// This file locks files between processes, and tells a lock that is held from a file system without
// locks. Closing a file releases its lock.

// ErrLocked means that another open file has the lock.
var ErrLocked = errors.New("another process has the lock")

// LockMode says whether others can have the lock at the same time.
type LockMode int

// The modes of a lock.
const (
	ExclusiveLock LockMode = iota
	SharedLock
)

// lockRetryInterval is the pause between two tries of AwaitLock.
const lockRetryInterval = 10 * time.Millisecond

// The values of the parameter wait of flock.
const blocking, nonBlocking = true, false

// TryLock locks f without waiting. The error is ErrLocked, or names the file and a remedy.
func TryLock(f *os.File, mode LockMode) error { return explainLock(f, flock(f, mode, nonBlocking)) }

// WaitLock is like TryLock, but waits until no other lock is in the way.
func WaitLock(f *os.File, mode LockMode) error { return explainLock(f, flock(f, mode, blocking)) }

// ReleaseLock unlocks and closes f. Closing alone is not enough: a child process that is forked,
// but has not called exec yet, shares the lock.
func ReleaseLock(f *os.File) error { return errors.Join(unlock(f), f.Close()) }

func explainLock(f *os.File, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EWOULDBLOCK):
		return ErrLocked
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
		return fmt.Errorf("cannot lock %s, because its file system has no locks (%w): "+
			"use a folder on a local disk, or mount Lustre with the option flock and NFS with its lock service", f.Name(), err)
	}
	return fmt.Errorf("cannot lock %s: %w", f.Name(), err)
}

// AwaitLock is like TryLock for an exclusive lock, but tries again for some time while the lock is
// held.
func AwaitLock(f *os.File, limit time.Duration) error {
	end := time.Now().Add(limit)
	for {
		err := TryLock(f, ExclusiveLock)
		if !errors.Is(err, ErrLocked) || time.Now().After(end) {
			return err
		}
		time.Sleep(lockRetryInterval)
	}
}

// IsLocked reports whether another open file has the exclusive lock. If not, f may have a shared
// lock afterwards.
func IsLocked(f *os.File) bool { return errors.Is(TryLock(f, SharedLock), ErrLocked) }
