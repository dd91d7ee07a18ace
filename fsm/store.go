package fsm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"farm/fsm/overlay"
	"farm/internal/base/disk/boltfile"
	"farm/internal/base/failpoint"
	"farm/internal/base/memory"
	"farm/internal/base/wire"
)

// ErrCorrupt is returned if stored bytes have changed: a record or snapshot does not match its
// checksum, the structure of the file is damaged, or a file is not a state file. The error names
// the record or page.
var ErrCorrupt = errors.New("fsm: corrupt state")

// ErrLocked is returned by Open if another process uses the data folder.
var ErrLocked = errors.New("fsm: the data folder is in use by another process")

const (
	// MaxStateBytes is the greatest size of the state file. The process ends when the file reaches
	// it. Open reserves that much address space, which costs no memory, or less if the system has
	// less. Without the reservation, bbolt would have to map a growing file again, and for that it
	// waits for all readers and blocks new ones.
	MaxStateBytes = 256 << 30
	// maxKeyBytes and maxValueBytes limit a record of a snapshot. The records of the scheduler are
	// much smaller.
	maxKeyBytes   = 16 << 10
	maxValueBytes = 64 << 20

	// checkAtOnceBytes is the greatest size of a file whose structure Open checks before it
	// returns.
	checkAtOnceBytes = 32 << 20

	lockTimeout  = time.Second // how long Open waits for another process to release the file
	storeVersion = 1           // format of the file
)

// The file has two buckets. One contains the records; the CRC32C of the record follows each value.
// The other contains the format of the file, the meta record, and possibly loggedKey.
var (
	recordsBucket = []byte("records")
	metaBucket    = []byte("meta")
	formatKey     = []byte("format")
	metaKey       = []byte("meta")
)

// store is the state file. Reads and one commit can run at the same time.
type store struct {
	db               *bbolt.DB
	path             string
	maxBytes         int                  // greatest size of the file, in bytes
	fail             func(error)          // receives errors of reads while the store is live
	live             atomic.Bool          // the machine uses the store, which is no longer being opened or built
	durable          atomic.Pointer[meta] // the meta record of the newest commit
	logged           atomic.Uint64        // last applied index that the file records for a skipped flush
	structureChecked bool                 // openStore has checked the structure of the file

	mu       sync.Mutex
	idle     []*storeReader    // unused readers of the newest commit
	lastKeys map[string]string // prefix → last key with that prefix in the newest commit; filled on demand
	streams  map[*snapshotStream]struct{}
}

// openStore opens the state file at path, or creates it. It checks the structure of a file of at
// most checkBytes. The caller must call checkStructure before it writes to a larger one.
func openStore(path string, checkBytes uint64, fail func(error)) (*store, error) {
	s := &store{path: path, fail: fail, lastKeys: map[string]string{}, streams: map[*snapshotStream]struct{}{}}
	err := catchFaults(path, func() error {
		if err := s.openFile(); err != nil {
			return err
		}
		s.structureChecked = s.pageBytes() <= checkBytes
		if s.structureChecked {
			if err := s.checkStructure(context.Background()); err != nil {
				return err
			}
		}
		return s.readOrInitialize()
	})
	if err != nil {
		if s.db != nil {
			_ = catchFaults(path, s.db.Close)
		}
		return nil, err
	}
	return s, nil
}

// checkStructure checks bbolt's own data in the file. No commit may run meanwhile.
func (s *store) checkStructure(ctx context.Context) error {
	return fileError(boltfile.Check(ctx, s.path))
}

// fileError converts an error of package boltfile, which can be nil.
func fileError(err error) error {
	switch {
	case boltfile.IsDamage(err):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case err != nil:
		return fmt.Errorf("fsm: open state: %w", err)
	}
	return nil
}

// catchFaults calls fn. It returns ErrCorrupt if fn panics or reads outside the mapped file,
// because bbolt does both if the file is damaged.
func catchFaults(path string, fn func() error) (err error) {
	// Until the return, a fault in the mapped file is a panic, and does not end the process.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: file %s: %v", ErrCorrupt, path, p)
		}
	}()
	return fn()
}

// openFile opens and locks the file with bbolt.
func (s *store) openFile() error {
	var file *os.File // the file that bbolt opens
	var db *bbolt.DB
	var err error
	s.maxBytes, err = reserveAddressSpace(s.path, func(bytes int) (err error) {
		db, err = bbolt.Open(s.path, 0o600, &bbolt.Options{
			Timeout:         lockTimeout,
			InitialMmapSize: bytes,
			MaxSize:         bytes,
			FreelistType:    bbolt.FreelistMapType,
			OpenFile: func(name string, flag int, mode os.FileMode) (f *os.File, err error) {
				file, err = os.OpenFile(name, flag, mode)
				return file, err
			},
		})
		return err
	})
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("%w: %s", ErrLocked, s.path)
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch):
		return fmt.Errorf("%w: file %s: %w", ErrCorrupt, s.path, err)
	case err != nil:
		return fmt.Errorf("fsm: open state: %w", err)
	}
	s.db = db
	// While this process waited for the lock, its owner may have replaced the file by a restored
	// one.
	opened, openedErr := file.Stat()
	atPath, pathErr := os.Stat(s.path)
	if err := errors.Join(openedErr, pathErr); err != nil {
		return fmt.Errorf("fsm: open state: %w", err)
	}
	if !os.SameFile(opened, atPath) {
		return fmt.Errorf("%w: %s", ErrLocked, s.path)
	}
	return nil
}

// readOrInitialize reads the meta record of the file, and creates the buckets of a new file.
func (s *store) readOrInitialize() error {
	var m *meta
	err := s.db.View(func(tx *bbolt.Tx) (err error) {
		m, err = s.readMeta(tx)
		return err
	})
	if err != nil {
		return err
	}
	if m == nil && !s.structureChecked { // only a large file is unchecked, and a new one is small
		return fmt.Errorf("%w: %s is large, but has no records", ErrCorrupt, s.path)
	}
	if m == nil {
		m = &meta{}
		if err := s.db.Update(createBuckets); err != nil {
			return fmt.Errorf("fsm: create state: %w", err)
		}
		if err := syncFolder(filepath.Dir(s.path)); err != nil {
			return err
		}
	}
	s.durable.Store(m)
	return nil
}

// readMeta returns the meta record, or nil if the file is new.
func (s *store) readMeta(tx *bbolt.Tx) (*meta, error) {
	info, records := tx.Bucket(metaBucket), tx.Bucket(recordsBucket)
	if info == nil && records == nil {
		return nil, nil
	}
	if info == nil || records == nil {
		return nil, fmt.Errorf("%w: %s is not a state file of farm", ErrCorrupt, s.path)
	}
	format, err := unseal("format", info.Get(formatKey))
	if err != nil {
		return nil, err
	}
	r := wire.NewReader(format)
	switch version := r.Uint(); {
	case version > storeVersion:
		return nil, newerFormat("the state in "+s.path, version, storeVersion)
	case version == 0 || r.Done() != nil:
		return nil, fmt.Errorf("%w: record %q", ErrCorrupt, "format")
	}
	if err := s.readLogged(info); err != nil {
		return nil, err
	}
	b, err := unseal("meta", info.Get(metaKey))
	if err != nil {
		return nil, err
	}
	m, err := decodeMeta(bytes.Clone(b))
	if errors.Is(err, wire.ErrCorrupt) {
		return nil, fmt.Errorf("%w: record %q", ErrCorrupt, "meta")
	}
	return m, err
}

func createBuckets(tx *bbolt.Tx) error {
	_, err := tx.CreateBucket(recordsBucket)
	if err != nil {
		return err
	}
	info, err := tx.CreateBucket(metaBucket)
	if err != nil {
		return err
	}
	if err := info.Put(formatKey, seal("format", wire.AppendUint(nil, storeVersion))); err != nil {
		return err
	}
	return putMeta(tx, &meta{})
}

func putMeta(tx *bbolt.Tx, m *meta) error {
	return tx.Bucket(metaBucket).Put(metaKey, seal("meta", m.encode()))
}

// seal returns the stored form of a value: the value and the record's checksum.
func seal(key string, value []byte) []byte {
	return appendSealed(make([]byte, 0, len(value)+crcBytes), key, value)
}

func appendSealed[K string | []byte](b []byte, key K, value []byte) []byte {
	return binary.LittleEndian.AppendUint32(append(b, value...), recordCRC(key, value))
}

// unseal verifies the stored form of a value and returns the value, which shares memory with b and
// is never nil. The error is ErrCorrupt.
func unseal[K string | []byte](key K, b []byte) ([]byte, error) {
	n := len(b) - crcBytes
	if n < 0 || binary.LittleEndian.Uint32(b[n:]) != recordCRC(key, b[:n]) {
		return nil, fmt.Errorf("%w: record %q does not match its checksum", ErrCorrupt, key)
	}
	return b[:n:n], nil
}

func recordCRC[K string | []byte](key K, value []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, value)
}

// progressBytes is the amount of earlier values that a commit reads between two reports of its
// progress. Even the slowest disk reads it well within commitLimit.
const progressBytes = 1 << 20

// commit writes changed records and the position that they reach in one synced transaction. After
// an error the content of the file is unknown, so the machine must stop. The state hash needs each
// removed value, so commit calls progress after each progressBytes of them.
func (s *store) commit(p position, changed *overlay.Generation, progress func()) error {
	records := changed.Sorted()
	m := &meta{position: p, totals: s.durable.Load().totals}
	if err := failpoint.Err("state.before-commit"); err != nil {
		return fmt.Errorf("fsm: write state: %w", err)
	}
	var scratch memory.Scratch
	defer scratch.Release()
	err := s.db.Update(func(tx *bbolt.Tx) error {
		w := newWriter(tx.Bucket(recordsBucket), &m.totals, p.Level, &scratch)
		for _, r := range records {
			// The overlay can hold a value in two pieces (see Overlay.PutJoined). Heads then has
			// the first piece.
			if err := w.write(r.Key, changed.Heads[r.Key], r.Value); err != nil {
				return err
			}
			if w.oldBytesRead >= progressBytes {
				w.oldBytesRead = 0
				progress()
			}
		}
		return putMeta(tx, m)
	})
	if errors.Is(err, berrors.ErrMaxSizeReached) {
		return fmt.Errorf("fsm: write state: %s cannot grow beyond the %d MiB of address space reserved for it", s.path, s.maxBytes>>20)
	}
	if err != nil {
		return fmt.Errorf("fsm: write state: %w", err)
	}
	failpoint.Here("state.after-commit")
	s.durable.Store(m)
	return nil
}

// close closes all readers and the file. Open streams return ErrClosed from then on.
func (s *store) close() error {
	s.closeReaders()
	s.mu.Lock()
	open := s.streams
	s.streams = nil
	s.mu.Unlock()
	for stream := range open {
		stream.abort()
	}
	return s.db.Close()
}

func syncFolder(dir string) error {
	d, err := os.Open(dir)
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if err != nil {
		return fmt.Errorf("fsm: sync folder: %w", err)
	}
	return nil
}
