package consensus

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"farm/internal/base/disk"
	"farm/internal/base/disk/boltfile"
)

// boltStore keeps the log and the stable values in one bbolt file. Each write is synced.
type boltStore struct {
	path string

	mu sync.RWMutex // locked for writing while shrink replaces db
	db *raftboltdb.BoltStore
}

// copySuffix ends the name of the file that shrink is writing.
const copySuffix = ".copy"

// openBoltDB checks the file at path and opens it. It creates a missing file.
func openBoltDB(path string) (store, error) {
	// A crash during shrink can have left an incomplete copy.
	if err := os.Remove(path + copySuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := boltfile.Prepare(path); err != nil {
		return nil, boltError(err)
	}
	checks := bucketChecks{boltLogBucket: checkEntryKey, boltStableBucket: checkStableValue}
	if err := checkBolt(path, checks); err != nil {
		return nil, err
	}
	s := &boltStore{path: path}
	if err := s.open(); err != nil {
		return nil, err
	}
	return s, nil
}

func boltOptions() *bbolt.Options {
	return &bbolt.Options{
		Timeout: lockTimeout,
		// The free list is rebuilt at open instead of written with each commit.
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}

func (s *boltStore) open() error {
	db, err := raftboltdb.New(raftboltdb.Options{Path: s.path, BoltOptions: boltOptions(), MsgpackUseNewTimeFormat: true})
	if err == nil {
		s.db = db
	}
	return err
}

// fileBytes returns the size of the file, or 0 if it is unknown.
func (s *boltStore) fileBytes() uint64 {
	info, err := os.Stat(s.path)
	if err != nil {
		return 0
	}
	return uint64(info.Size())
}

// shrink replaces the file by a copy without free pages, because bbolt never makes a file smaller.
// All other calls wait meanwhile. A crash leaves one of the two files, which have the same content.
// If the copy fails, shrink keeps the file and passes the reason to onSkip. After an error the
// store is unusable.
func (s *boltStore) shrink(onSkip func(error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.db.Close(); err != nil {
		return err
	}
	temporary := s.path + copySuffix
	if err := copyBolt(temporary, s.path); err != nil {
		onSkip(errors.Join(err, os.Remove(temporary)))
		return s.open()
	}
	if err := os.Rename(temporary, s.path); err != nil {
		return err
	}
	if err := disk.SyncFolder(filepath.Dir(s.path)); err != nil {
		return err
	}
	return s.open()
}

// copyBolt copies the content of a bbolt file to a new file, in one synced transaction.
func copyBolt(to, from string) error {
	source, err := bbolt.Open(from, 0o600, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
	if err != nil {
		return err
	}
	target, err := bbolt.Open(to, 0o600, boltOptions())
	if err != nil {
		return errors.Join(err, source.Close())
	}
	const unlimitedTransaction = 0
	return errors.Join(bbolt.Compact(target, source, unlimitedTransaction), target.Close(), source.Close())
}

// IsMonotonic implements raft.MonotonicLogStore. The store permits gaps between indexes.
func (s *boltStore) IsMonotonic() bool { return false }

// Get implements store. It returns nil for a key that does not exist.
func (s *boltStore) Get(key []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	v, err := s.db.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, nil
	}
	return v, err
}

// The remaining methods only pass the call on to db, under the lock.

func (s *boltStore) Set(key, value []byte) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.Set(key, value)
}

func (s *boltStore) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.FirstIndex()
}

func (s *boltStore) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.LastIndex()
}

func (s *boltStore) GetLog(index uint64, l *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.GetLog(index, l)
}

func (s *boltStore) StoreLog(l *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.StoreLog(l)
}

func (s *boltStore) StoreLogs(logs []*raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.StoreLogs(logs)
}

func (s *boltStore) DeleteRange(from, to uint64) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.DeleteRange(from, to)
}

func (s *boltStore) Close() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.Close()
}
