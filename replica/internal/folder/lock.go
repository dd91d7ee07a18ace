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

// folderLock is the exclusive lock of a data folder.
type folderLock struct {
	file  *os.File
	Dir   string
	owner disk.Owner // the user who runs the node, if this process runs as root; see KeepOwner
}

// lockDir locks a data folder for this process.
func lockDir(dir string) (*folderLock, error) {
	// If the folder belongs to root, as a mount point can, the owner of node.json is its owner.
	l := &folderLock{Dir: dir, owner: disk.OwnerOf(dir, identityPath(dir))}
	var err error
	if l.file, err = os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600); err != nil {
		return nil, err
	}
	err = disk.AwaitLock(l.file, lockWait)
	if err == nil {
		return l, nil
	}
	_ = l.file.Close() // nothing was written
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%w: %s", ErrDataInUse, dir)
	}
	return nil, err
}

// KeepOwner gives farm's files in the folder to the folder's owner, who runs the node. That is
// necessary after root has run a command such as a restore. For other users, KeepOwner does
// nothing.
func (l *folderLock) KeepOwner() error {
	belongsToFarm := func(name string) bool {
		return isWrittenByRestore(name) || name == lockFile || name == restoringFile || name == raftSubfolder
	}
	return l.owner.Give(l.Dir, belongsToFarm)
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
