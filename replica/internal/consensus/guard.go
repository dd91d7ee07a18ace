package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/base/failpoint"
	"farm/internal/base/process"
)

const (
	// maxStoredEntry is the size of the largest entry that is written, in bytes. It is larger than
	// any entry that Config allows, and smaller than the WAL's limit of 64 MiB.
	maxStoredEntry = 32 << 20

	// checksumFormat is the first byte of a stored checksum. Another format would begin with
	// another value.
	checksumFormat = 1
	checksumSize   = 5 // format byte and CRC32C
	uint64Size     = 8

	// deleteStep is the greatest number of old entries that one write deletes. New entries wait for
	// that write, and a few large entries can fill a whole file that must be removed.
	deleteStep = 256
	// deleteTimePerEntry is the additional time that a deletion may take for each entry, and
	// maxDeleteTime is the limit of the sum.
	deleteTimePerEntry = 10 * time.Millisecond
	maxDeleteTime      = 5 * time.Minute
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errStoreEnded is returned by a guardedStore after its first failure and after Close.
var errStoreEnded = errors.New("consensus: the log store is closed or has failed")

// store contains the methods that raft needs for its log and its stable values.
type store interface {
	raft.LogStore
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error) // nil, nil if the key does not exist
	IsMonotonic() bool
	Close() error
}

// guardedStore is a layer between raft and its disk. It adds a checksum to each entry and each
// stable value, and verifies the checksum when raft reads them. It ends the process through fatal
// if a write fails, as soon as a write has taken longer than stallLimit, or if stored data is
// damaged. raft itself would step down and continue, although a later read could show the failed
// write.
//
// The checksum of an entry is in its Extensions, a field that raft reserves for such layers, so the
// data need not be copied. It covers the index, term, type and data, so an intact entry at the
// wrong index is detected too. The checksum of a stable value is stored before the value.
//
// A guardedStore is safe for concurrent use.
type guardedStore struct {
	store
	stallLimit time.Duration
	onWrite    func(time.Duration) // see Config.OnWrite

	mu           sync.Mutex
	fatal        func(error) // nil until setFatal is called: Start returns errors instead
	firstFailure error
	closed       bool
}

var (
	_ raft.LogStore          = (*guardedStore)(nil)
	_ raft.StableStore       = (*guardedStore)(nil)
	_ raft.MonotonicLogStore = (*guardedStore)(nil)
)

func newGuardedStore(s store, limit time.Duration) *guardedStore {
	return &guardedStore{store: s, stallLimit: limit}
}

// setFatal makes failures end the process from now on. If a failure has already happened, setFatal
// calls fatal at once.
func (g *guardedStore) setFatal(fatal func(error)) {
	g.mu.Lock()
	g.fatal = fatal
	failed := g.firstFailure
	g.mu.Unlock()
	if failed != nil {
		fatal(failed)
	}
}

// fail calls fatal if this is the first failure. It returns err.
func (g *guardedStore) fail(err error) error {
	g.mu.Lock()
	isFirst := g.firstFailure == nil && !g.closed
	if isFirst {
		g.firstFailure = err
	}
	fatal := g.fatal
	g.mu.Unlock()
	if isFirst && fatal != nil {
		fatal(err)
	}
	return err
}

// checkUsable returns an error after a failure or after Close, and nil while the store works.
func (g *guardedStore) checkUsable() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.firstFailure != nil:
		return fmt.Errorf("%w: %w", errStoreEnded, g.firstFailure)
	case g.closed:
		return errStoreEnded
	}
	return nil
}

// failure returns the first failure, or nil.
func (g *guardedStore) failure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.firstFailure
}

// write calls do, which writes to the store, and treats an error or a stall as a failure. extraTime
// is added to stallLimit. format and args describe the write in errors.
func (g *guardedStore) write(extraTime time.Duration, do func() error, format string, args ...any) error {
	if err := g.checkUsable(); err != nil {
		return err
	}
	limit := g.stallLimit + extraTime
	stopWatching := process.WatchCall(limit, func() {
		_ = g.fail(fmt.Errorf("%w: %s took longer than %v", ErrStalled, fmt.Sprintf(format, args...), limit))
	})
	err := do()
	stopWatching()
	if err != nil {
		return g.fail(fmt.Errorf("%w: %s: %w", ErrWrite, fmt.Sprintf(format, args...), err))
	}
	return g.checkUsable() // the write may have stalled before it succeeded
}

func (g *guardedStore) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It stores copies of the entries with their checksums, and
// leaves the originals unchanged.
func (g *guardedStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	copies := make([]raft.Log, len(logs))
	withChecksums := make([]*raft.Log, len(logs))
	bytes := 0
	for i, l := range logs {
		if len(l.Data) > maxStoredEntry || len(l.Extensions) > 0 {
			return g.fail(fmt.Errorf("%w: entry %d has %d bytes of data and %d of extensions", ErrWrite, l.Index, len(l.Data), len(l.Extensions)))
		}
		copies[i] = *l
		copies[i].Extensions = entryChecksum(l)
		withChecksums[i] = &copies[i]
		bytes += len(l.Data)
	}
	if g.onWrite != nil {
		defer func(start time.Time) { g.onWrite(time.Since(start)) }(time.Now())
	}
	return g.write(process.WriteAllowance(bytes), func() error {
		if err := failpoint.Err("log.before-write"); err != nil {
			return err
		}
		err := g.store.StoreLogs(withChecksums)
		failpoint.Here("log.after-write")
		return err
	}, "storing entries %d to %d", logs[0].Index, logs[len(logs)-1].Index)
}

// DeleteRange implements raft.LogStore. It deletes a long range of the oldest entries in steps, so
// that raft can store new entries in between. It deletes the end of the log in one write, so that a
// crash cannot leave a gap.
func (g *guardedStore) DeleteRange(from, to uint64) error {
	for to >= from+deleteStep {
		first, last, err := storedRange(g)
		if err != nil {
			return err
		}
		deletesOnlyOldest := from <= first && to < last
		fitsOneStep := to < first+deleteStep
		if !deletesOnlyOldest || fitsOneStep {
			break
		}
		from = first + deleteStep
		if err := g.deleteAtOnce(first, from-1); err != nil {
			return err
		}
	}
	return g.deleteAtOnce(from, to)
}

// deleteAtOnce deletes a range of entries in one write, whose time limit grows with the range.
func (g *guardedStore) deleteAtOnce(from, to uint64) error {
	entries := max(to, from) - from
	// Limit the count before the multiplication, which could overflow.
	entries = min(entries, uint64(maxDeleteTime/deleteTimePerEntry))
	extraTime := time.Duration(entries) * deleteTimePerEntry
	return g.write(extraTime, func() error { return g.store.DeleteRange(from, to) }, "deleting entries %d to %d", from, to)
}

// storedRange returns the indexes of the first and the last entry of a log. Both are 0 if the log
// is empty.
func storedRange(log raft.LogStore) (first, last uint64, err error) {
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()
	return first, last, errors.Join(firstErr, lastErr)
}

// GetLog returns the unwrapped raft.ErrLogNotFound if the entry does not exist, because raft
// compares it with ==.
func (g *guardedStore) GetLog(index uint64, l *raft.Log) error {
	var read raft.Log
	err := g.store.GetLog(index, &read)
	if errors.Is(err, raft.ErrLogNotFound) {
		return raft.ErrLogNotFound
	}
	if err != nil {
		return g.readFailed(fmt.Errorf("%w: entry %d cannot be read: %w", ErrCorrupt, index, err))
	}
	if read.Index != index || !isEntryIntact(&read) {
		return g.readFailed(fmt.Errorf("%w: entry %d does not match its checksum", ErrCorrupt, index))
	}
	read.Extensions = nil
	*l = read
	return nil
}

// readFailed is like fail, but if the store is closed or has already failed, it returns that error
// instead.
func (g *guardedStore) readFailed(err error) error {
	if endErr := g.checkUsable(); endErr != nil {
		return endErr
	}
	return g.fail(err)
}

func (g *guardedStore) FirstIndex() (uint64, error) {
	i, err := g.store.FirstIndex()
	if err != nil {
		return 0, g.readFailed(fmt.Errorf("%w: first index: %w", ErrCorrupt, err))
	}
	return i, nil
}

func (g *guardedStore) LastIndex() (uint64, error) {
	i, err := g.store.LastIndex()
	if err != nil {
		return 0, g.readFailed(fmt.Errorf("%w: last index: %w", ErrCorrupt, err))
	}
	return i, nil
}

// Set stores a stable value: the term or a vote.
func (g *guardedStore) Set(key, value []byte) error {
	stored := append(checksumOf(key, value), value...)
	const noExtraTime = 0
	return g.write(noExtraTime, func() error {
		failpoint.Here("vote.before-write")
		return g.store.Set(key, stored)
	}, "storing %q", key)
}

// Get returns nil for a key that was never set.
func (g *guardedStore) Get(key []byte) ([]byte, error) {
	stored, err := g.store.Get(key)
	if err != nil {
		return nil, g.readFailed(fmt.Errorf("%w: %q cannot be read: %w", ErrCorrupt, key, err))
	}
	if stored == nil {
		return nil, nil
	}
	if !isValueIntact(key, stored) {
		return nil, g.readFailed(fmt.Errorf("%w: %q does not match its checksum", ErrCorrupt, key))
	}
	return stored[checksumSize:], nil
}

func (g *guardedStore) SetUint64(key []byte, value uint64) error {
	return g.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns 0 for a key that was never set.
func (g *guardedStore) GetUint64(key []byte) (uint64, error) {
	value, err := g.Get(key)
	if err != nil || value == nil {
		return 0, err
	}
	if len(value) != uint64Size {
		return 0, g.readFailed(fmt.Errorf("%w: %q is not a number", ErrCorrupt, key))
	}
	return binary.BigEndian.Uint64(value), nil
}

// Close closes the store. Later calls return errors, but these do not count as failures.
func (g *guardedStore) Close() error {
	g.mu.Lock()
	wasClosed := g.closed
	g.closed = true
	g.mu.Unlock()
	if wasClosed {
		return nil
	}
	return g.store.Close()
}

// entryChecksum returns the format byte and the CRC32C of the index, term, type and data.
func entryChecksum(l *raft.Log) []byte {
	var head [2*uint64Size + 1]byte
	binary.BigEndian.PutUint64(head[:], l.Index)
	binary.BigEndian.PutUint64(head[uint64Size:], l.Term)
	head[2*uint64Size] = byte(l.Type)
	return checksumOf(head[:], l.Data)
}

func isEntryIntact(l *raft.Log) bool {
	return string(l.Extensions) == string(entryChecksum(l))
}

// isValueIntact reports whether a stable value, as it is stored, matches its checksum.
func isValueIntact(key, stored []byte) bool {
	if len(stored) < checksumSize {
		return false
	}
	checksum, value := stored[:checksumSize], stored[checksumSize:]
	return string(checksum) == string(checksumOf(key, value))
}

// checksumOf returns the format byte and the CRC32C of head followed by body.
func checksumOf(head, body []byte) []byte {
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, body)
	return binary.BigEndian.AppendUint32([]byte{checksumFormat}, sum)
}
