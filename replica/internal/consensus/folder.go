package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"farm/internal/base/disk"
)

const (
	// walSegmentSize is the size of a WAL segment in bytes. Each segment is allocated in advance,
	// so a node needs at least that much disk space.
	walSegmentSize = 16 << 20

	// lockTimeout is the longest wait for the folder's lock, and then for bbolt's lock. A killed
	// process can hold them for another moment.
	lockTimeout = time.Second

	kindFile = "log-store" // contains the kind of the log store
	lockFile = "lock"

	// anyKind requests the kind of log store that the folder contains, or LogStoreWAL for a new
	// folder.
	anyKind = ""
)

// folder is an open and locked Config.Dir, with its log store.
type folder struct {
	store
	kind string // LogStoreWAL or LogStoreBoltDB
	lock *os.File
}

// openFolder creates dir if necessary, locks it and opens its log store. kind can be anyKind.
func openFolder(dir, kind string, log hclog.Logger) (*folder, error) {
	if err := disk.MkdirAllSynced(dir); err != nil {
		return nil, fmt.Errorf("consensus: %w", err)
	}
	lock, err := lockFolder(dir)
	if err != nil {
		return nil, err
	}
	if kind, err = resolveKind(dir, kind); err != nil {
		_ = lock.Close()
		return nil, err
	}
	s, err := openStore(dir, kind, log)
	if err != nil {
		_ = lock.Close()
		return nil, fmt.Errorf("consensus: opening the %s log store in %s: %w", kind, dir, err)
	}
	return &folder{store: s, kind: kind, lock: lock}, nil
}

// Close closes the store and then releases the lock.
func (f *folder) Close() error {
	return errors.Join(f.store.Close(), f.lock.Close())
}

// lockFolder locks the folder until the returned file is closed. The locks of the stores are not
// sufficient: the lock of the WAL's bbolt file does not protect the segments, and the WAL waits
// for it without a timeout.
func lockFolder(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("consensus: %w", err)
	}
	err = disk.AwaitLock(f, lockTimeout)
	if err == nil {
		return f, nil
	}
	_ = f.Close() // nothing was written
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%w: %s", ErrLocked, dir)
	}
	return nil, fmt.Errorf("consensus: %w", err)
}

// resolveKind returns the kind of log store that dir contains, which must be the requested kind
// unless that is anyKind. For a new folder it records the kind durably before anything else is
// stored.
func resolveKind(dir, requested string) (string, error) {
	path := filepath.Join(dir, kindFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		setDefault(&requested, LogStoreWAL)
		return requested, disk.WriteSynced(path, []byte(requested+"\n"))
	}
	if err != nil {
		return "", fmt.Errorf("consensus: %w", err)
	}
	recorded := strings.TrimSpace(string(data))
	if recorded != LogStoreWAL && recorded != LogStoreBoltDB {
		return "", fmt.Errorf("%w: %s names %q", ErrCorrupt, path, recorded)
	}
	if requested != anyKind && requested != recorded {
		return "", fmt.Errorf("%w: %s contains %q, but %q was requested", ErrLogStore, dir, recorded, requested)
	}
	return recorded, nil
}

func openStore(dir, kind string, log hclog.Logger) (store, error) {
	if kind == LogStoreBoltDB {
		return openBoltDB(filepath.Join(dir, "raft.db"))
	}
	return openWAL(filepath.Join(dir, "wal"), walSegmentSize, log)
}
