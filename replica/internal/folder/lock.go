package folder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"farm/internal/base/disk"
)

const (
	lockFile = "LOCK"

	// lockWait limits the wait for the lock. A child process that a killed node was just starting
	// can hold the lock for a moment, until it executes its own program.
	lockWait = 2 * time.Second
)

// folderLock is the right to change a data folder.
type folderLock struct {
	file  *os.File
	Dir   string
	owner disk.Owner
}

// lockDir locks a data folder for this process.
func lockDir(dir string) (*folderLock, error) {
	// The owner of node.json counts too, because a mount point can belong to root.
	l := &folderLock{Dir: dir, owner: disk.OwnerOf(dir, identityPath(dir))}
	var err error
	if l.file, err = os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600); err != nil {
		return nil, err
	}
	if err = disk.AwaitLock(l.file, lockWait); err == nil {
		return l, nil
	}
	_ = l.file.Close() // nothing was written
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%w: %s", ErrDataInUse, dir)
	}
	return nil, err
}

// KeepOwner gives the files that root has written to the owner of the folder, who runs the node.
func (l *folderLock) KeepOwner() error {
	return l.owner.Give(l.Dir, func(name string) bool {
		// Only the files that belong to farm get the owner.
		return isRestored(name) || name == lockFile || name == restoringFile || name == "raft"
	})
}

// Close calls KeepOwner, and unlocks the folder.
func (l *folderLock) Close() error { return errors.Join(l.KeepOwner(), l.file.Close()) }

// Locked reports whether a process holds the lock of a data folder.
func Locked(dir string) bool {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close()
	return disk.IsLocked(f)
}
