package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/internal/base/disk"
	"farm/replica/internal/consensus"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

var (
	// ErrDataInUse means that another process uses the data folder.
	ErrDataInUse = errors.New("the data folder is in use by another process")
	// ErrNodeID means that Config.ID differs from the ID in the data folder.
	ErrNodeID = errors.New("the data folder belongs to another node")
)

// ErrNoNode means that no node has used the folder.
var ErrNoNode = errors.New("this is not the data folder of a node")

// Folder is a data folder that this process has locked. Its Starts are not safe for concurrent use.
type Folder struct {
	identity
	*folderLock
	fileSystem func(dir string) (free, size uint64, err error)
}

// Open locks a data folder for a node. If the folder or its identity is missing, Open creates it,
// with the given ID or with a random one. Only tests pass another function than FileSystem.
func Open(dir, id string, fileSystem func(dir string) (free, size uint64, err error)) (*Folder, error) {
	if err := disk.MkdirAllSynced(dir); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	me, err := loadIdentity(dir, id)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &Folder{me, lock, fileSystem}, nil
}

// OpenUsed locks the data folder of a node that does not run. The error can be ErrNoNode.
func OpenUsed(dir string) (*Folder, error) {
	me, err := readUsedIdentity(dir)
	if err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	return &Folder{me, lock, FileSystem}, nil
}

// Save writes the identity to disk.
func (f *Folder) Save() error { return writeIdentity(identityPath(f.Dir), f.identity) }

// BeginStart saves a new pending start.
func (f *Folder) BeginStart() error {
	f.Starts.Pending = record.Start{Number: f.Starts.Recorded.Number + 1, Mark: randomHex(startMark)}
	return f.Save()
}

// startMark is the size of the random part of a start, in bytes.
const startMark = 8

// ConfirmStart saves that the state has recorded the pending start.
func (f *Folder) ConfirmStart() error {
	f.Starts = Starts{Recorded: f.Starts.Pending}
	return f.Save()
}

// RenewInstance saves a new instance, so that the farm takes the folder for another one.
func (f *Folder) RenewInstance() error {
	f.Instance = randomHex(instanceSize)
	return f.Save()
}

// RaftDir returns the folder of the log.
func (f *Folder) RaftDir() string { return filepath.Join(f.Dir, "raft") }

// Absolute returns the path of the folder for messages.
func (f *Folder) Absolute() string {
	if path, err := filepath.Abs(f.Dir); err == nil {
		return path
	}
	return f.Dir
}

// Check checks that a data folder fits the settings of a node, and reports whether its farm is
// secured.
func Check(dir, id, logStore string) (secured bool, err error) {
	if err := checkWritable(dir); err != nil {
		return false, fmt.Errorf("--data: %w", err)
	}
	me, idErr := readIdentity(dir)
	if errors.Is(idErr, fs.ErrNotExist) {
		idErr = nil
	} else if idErr == nil && id != "" && id != me.ID {
		idErr = fmt.Errorf("%w: %s is the folder of node %s, not %s", ErrNodeID, dir, me.ID, id)
	}
	_, trust, keyErr := security.ReadKeys(dir)
	secured = keyErr == nil && trust.Stage != record.StageOpen
	return secured, errors.Join(idErr, keyErr, consensus.CheckLogStore(filepath.Join(dir, "raft"), logStore))
}

// checkWritable returns an error unless this user can write into the folder, or can create it.
func checkWritable(dir string) error {
	switch info, err := os.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir:
		return checkWritable(filepath.Dir(dir))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", dir)
	}
	if err := mayWrite(dir); err != nil {
		return fmt.Errorf("cannot write into %s: %w", dir, err)
	}
	return nil
}
