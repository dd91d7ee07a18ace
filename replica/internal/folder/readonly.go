package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/internal/base/disk"
)

// ReadOnly is the data folder of a stopped node. No node can start from it until Close.
type ReadOnly struct {
	identity
	Dir  string
	lock *os.File // nil for a copy without the lock file
}

// OpenReadOnly opens a data folder without any write, so the folder can be on a read-only disk. The
// error can be ErrNoNode or ErrDataInUse.
func OpenReadOnly(dir string) (*ReadOnly, error) {
	ident, err := readUsedIdentity(dir)
	if err != nil {
		return nil, err
	}
	lock, err := os.Open(filepath.Join(dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) { // no node runs here, because it would have created the file
		return &ReadOnly{identity: ident, Dir: dir}, nil
	}
	if err != nil {
		return nil, err
	}
	err = disk.TryLock(lock, disk.SharedLock)
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("%w: stop its node first", ErrDataInUse)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &ReadOnly{identity: ident, Dir: dir, lock: lock}, nil
}

// Close unlocks the folder.
func (f *ReadOnly) Close() error {
	if f.lock == nil {
		return nil
	}
	return disk.ReleaseLock(f.lock)
}
