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
	// ErrNodeID means that the configured ID of the node differs from the ID in the data folder.
	ErrNodeID = errors.New("the data folder belongs to another node")
)

// ErrNoNode means that no node has used the folder.
var ErrNoNode = errors.New("this is not the data folder of a node")

// raftSubfolder is the folder of the log, inside the data folder.
const raftSubfolder = "raft"

// Folder is a data folder that this process has locked. Its field Starts, and the methods that
// change the identity, are not safe for concurrent use.
type Folder struct {
	identity
	*folderLock
	fileSystem func(dir string) (free, size uint64, err error) // FileSystem, except in tests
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
	ident, err := loadIdentity(dir, id)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &Folder{identity: ident, folderLock: lock, fileSystem: fileSystem}, nil
}

// OpenUsed locks the existing data folder of a node that does not run. The error can be ErrNoNode
// or ErrDataInUse.
func OpenUsed(dir string) (*Folder, error) {
	ident, err := readUsedIdentity(dir)
	if err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	return &Folder{identity: ident, folderLock: lock, fileSystem: FileSystem}, nil
}

// Save writes the identity to disk.
func (f *Folder) Save() error { return writeIdentity(identityPath(f.Dir), f.identity) }

// BeginStart gives this start of the node the next number, and saves it as pending. The node then
// asks the leader to record the start in the replicated state, and calls ConfirmStart. See Starts
// for the purpose.
func (f *Folder) BeginStart() error {
	f.Starts.Pending = record.Start{Number: f.Starts.Recorded.Number + 1, Mark: randomHex(startMarkSize)}
	return f.Save()
}

// startMarkSize is the size of the random part of a start, in bytes.
const startMarkSize = 8

// ConfirmStart saves that the state has recorded the pending start.
func (f *Folder) ConfirmStart() error {
	f.Starts = Starts{Recorded: f.Starts.Pending}
	return f.Save()
}

// RenewInstance saves a new instance, the random number of the folder, so that the farm treats the
// folder as a new one.
func (f *Folder) RenewInstance() error {
	f.Instance = randomHex(instanceSize)
	return f.Save()
}

// RaftDir returns the folder of the log.
func (f *Folder) RaftDir() string { return filepath.Join(f.Dir, raftSubfolder) }

// Absolute returns the absolute path of the folder, or Dir if that is unknown.
func (f *Folder) Absolute() string {
	if path, err := filepath.Abs(f.Dir); err == nil {
		return path
	}
	return f.Dir
}

// Check checks that a data folder fits the settings of a node, and reports whether its farm is
// secured. It writes nothing, and the folder need not exist. An empty id or logStore fits each
// folder.
func Check(dir, id, logStore string) (secured bool, err error) {
	if err := checkWritable(dir); err != nil {
		return false, fmt.Errorf("--data: %w", err)
	}
	idErr := checkID(dir, id)
	_, trust, keyErr := security.ReadKeys(dir)
	secured = keyErr == nil && trust.Stage != record.StageOpen
	return secured, errors.Join(idErr, keyErr, consensus.CheckLogStore(filepath.Join(dir, raftSubfolder), logStore))
}

// checkID returns an error if a folder has an unreadable identity, or that of another node.
func checkID(dir, id string) error {
	ident, err := readIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return ident.checkNodeID(dir, id)
}

// checkWritable returns an error unless this user can write into the folder, or can create it.
func checkWritable(dir string) error {
	info, err := os.Stat(dir)
	parent := filepath.Dir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && parent != dir:
		return checkWritable(parent)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", dir)
	}
	if err := checkWriteAccess(dir); err != nil {
		return fmt.Errorf("cannot write into %s: %w", dir, err)
	}
	return nil
}
