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

	// sealFormat is the first byte of a seal. Another format would begin with another value.
	sealFormat = 1
	sealSize   = 5 // format byte and CRC32C

	// deleteStep is the greatest number of old entries that one write deletes. New entries wait for
	// that write, and a few large entries can fill a whole file that must be removed.
	deleteStep = 256
	// deleteTimePerEntry is the additional time that a deletion may take for each entry, and
	// maxDeleteTime is the limit of the sum.
	deleteTimePerEntry = 10 * time.Millisecond
	maxDeleteTime      = 5 * time.Minute
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errStoreEnded is returned by a guard after its first failure and after Close.
var errStoreEnded = errors.New("consensus: the log store is closed or has failed")

// store contains the methods that raft needs for its log and its stable values.
type store interface {
	raft.LogStore
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error) // nil, nil if the key does not exist
	IsMonotonic() bool
	Close() error
}

// guard is a layer between raft and its disk. It adds a checksum, the seal, to each entry and each
// stable value, and verifies it when raft reads them. It ends the process through fatal if a write
// fails, if a write takes longer than limit (while the write still hangs), or if stored data is
// damaged. raft itself would step down and continue, although a later read could show the failed
// write.
//
// The seal of an entry is in its Extensions, a field that raft reserves for such layers, so the
// data need not be copied. The seal covers the index, term, type and data. So the guard also
// detects an intact entry at the wrong index.
//
// A guard is safe for concurrent use.
type guard struct {
	store
	limit   time.Duration
	onWrite func(time.Duration) // see Config.OnWrite

	mu     sync.Mutex
	fatal  func(error) // nil until arm is called: Start returns errors instead
	failed error       // the first failure
	closed bool
}

var (
	_ raft.LogStore          = (*guard)(nil)
	_ raft.StableStore       = (*guard)(nil)
	_ raft.MonotonicLogStore = (*guard)(nil)
)

func newGuard(s store, limit time.Duration) *guard {
	return &guard{store: s, limit: limit}
}

// arm makes failures end the process from now on. If a failure has already happened, arm calls
// fatal at once.
func (g *guard) arm(fatal func(error)) {
	g.mu.Lock()
	g.fatal = fatal
	failed := g.failed
	g.mu.Unlock()
	if failed != nil {
		fatal(failed)
	}
}

// fail calls fatal if this is the first failure. It returns err.
func (g *guard) fail(err error) error {
	g.mu.Lock()
	first := g.failed == nil && !g.closed
	if first {
		g.failed = err
	}
	fatal := g.fatal
	g.mu.Unlock()
	if first && fatal != nil {
		fatal(err)
	}
	return err
}

// ended returns an error after a failure or after Close, and nil while the guard works.
func (g *guard) ended() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.failed != nil:
		return fmt.Errorf("%w: %w", errStoreEnded, g.failed)
	case g.closed:
		return errStoreEnded
	}
	return nil
}

func (g *guard) failure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failed
}

// write runs the function do, which writes to the store. extra is added to its time limit. The
// format string what and its args describe the write in errors.
func (g *guard) write(extra time.Duration, do func() error, what string, args ...any) error {
	if err := g.ended(); err != nil {
		return err
	}
	limit := g.limit + extra
	stop := process.WatchCall(limit, func() {
		_ = g.fail(fmt.Errorf("%w: %s took longer than %v", ErrStalled, fmt.Sprintf(what, args...), limit))
	})
	err := do()
	stop()
	if err != nil {
		return g.fail(fmt.Errorf("%w: %s: %w", ErrWrite, fmt.Sprintf(what, args...), err))
	}
	return g.ended()
}

func (g *guard) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

func (g *guard) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	copies := make([]raft.Log, len(logs))
	sealed := make([]*raft.Log, len(logs))
	bytes := 0
	for i, l := range logs {
		if len(l.Data) > maxStoredEntry || len(l.Extensions) > 0 {
			return g.fail(fmt.Errorf("%w: entry %d has %d bytes of data and %d of extensions", ErrWrite, l.Index, len(l.Data), len(l.Extensions)))
		}
		copies[i] = *l
		copies[i].Extensions = sealEntry(l)
		sealed[i] = &copies[i]
		bytes += len(l.Data)
	}
	if g.onWrite != nil {
		defer func(start time.Time) { g.onWrite(time.Since(start)) }(time.Now())
	}
	return g.write(process.WriteAllowance(bytes), func() error {
		if err := failpoint.Err("log.before-write"); err != nil {
			return err
		}
		err := g.store.StoreLogs(sealed)
		failpoint.Here("log.after-write")
		return err
	}, "storing entries %d to %d", logs[0].Index, logs[len(logs)-1].Index)
}

// DeleteRange deletes the oldest entries in steps, because raft stores new ones at the same time.
// It deletes the end of the log in one write, so that a crash cannot leave a gap.
func (g *guard) DeleteRange(from, to uint64) error {
	for to >= from+deleteStep {
		first, err1 := g.FirstIndex()
		last, err2 := g.LastIndex()
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		// Use steps only for a long range at the start of the log that leaves the last entry.
		if from > first || to >= last || to < first+deleteStep {
			break
		}
		from = first + deleteStep
		if err := g.deleteAtOnce(first, from-1); err != nil {
			return err
		}
	}
	return g.deleteAtOnce(from, to)
}

func (g *guard) deleteAtOnce(from, to uint64) error {
	// A range can be too long to multiply.
	entries := min(max(to, from)-from, uint64(maxDeleteTime/deleteTimePerEntry))
	return g.write(time.Duration(entries)*deleteTimePerEntry, func() error { return g.store.DeleteRange(from, to) }, "deleting entries %d to %d", from, to)
}

// GetLog returns the unwrapped raft.ErrLogNotFound if the entry does not exist, because raft
// compares it with ==.
func (g *guard) GetLog(index uint64, l *raft.Log) error {
	var read raft.Log
	err := g.store.GetLog(index, &read)
	if errors.Is(err, raft.ErrLogNotFound) {
		return raft.ErrLogNotFound
	}
	if err != nil {
		return g.readFailed(fmt.Errorf("%w: entry %d cannot be read: %w", ErrCorrupt, index, err))
	}
	if read.Index != index || !entrySealed(&read) {
		return g.readFailed(fmt.Errorf("%w: entry %d does not match its checksum", ErrCorrupt, index))
	}
	read.Extensions = nil
	*l = read
	return nil
}

// readFailed is like fail, but errors after the end of the guard do not count as failures.
func (g *guard) readFailed(err error) error {
	if ended := g.ended(); ended != nil {
		return ended
	}
	return g.fail(err)
}

func (g *guard) FirstIndex() (uint64, error) {
	i, err := g.store.FirstIndex()
	if err != nil {
		return 0, g.readFailed(fmt.Errorf("%w: first index: %w", ErrCorrupt, err))
	}
	return i, nil
}

func (g *guard) LastIndex() (uint64, error) {
	i, err := g.store.LastIndex()
	if err != nil {
		return 0, g.readFailed(fmt.Errorf("%w: last index: %w", ErrCorrupt, err))
	}
	return i, nil
}

// Set stores a stable value: the term or a vote.
func (g *guard) Set(key, value []byte) error {
	sealed := append(sealValue(key, value), value...)
	return g.write(0, func() error {
		failpoint.Here("vote.before-write")
		return g.store.Set(key, sealed)
	}, "storing %q", key)
}

// Get returns nil for a key that was never set.
func (g *guard) Get(key []byte) ([]byte, error) {
	sealed, err := g.store.Get(key)
	if err != nil {
		return nil, g.readFailed(fmt.Errorf("%w: %q cannot be read: %w", ErrCorrupt, key, err))
	}
	if sealed == nil {
		return nil, nil
	}
	if !valueSealed(key, sealed) {
		return nil, g.readFailed(fmt.Errorf("%w: %q does not match its checksum", ErrCorrupt, key))
	}
	return sealed[sealSize:], nil
}

func (g *guard) SetUint64(key []byte, value uint64) error {
	return g.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns 0 for a key that was never set.
func (g *guard) GetUint64(key []byte) (uint64, error) {
	value, err := g.Get(key)
	if err != nil || value == nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, g.readFailed(fmt.Errorf("%w: %q is not a number", ErrCorrupt, key))
	}
	return binary.BigEndian.Uint64(value), nil
}

// Close closes the store. Later calls return errors, but these do not count as failures.
func (g *guard) Close() error {
	g.mu.Lock()
	closed := g.closed
	g.closed = true
	g.mu.Unlock()
	if closed {
		return nil
	}
	return g.store.Close()
}

// sealEntry returns the format byte and the CRC32C of the index, term, type and data.
func sealEntry(l *raft.Log) []byte {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	return appendSeal(crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, l.Data))
}

func entrySealed(l *raft.Log) bool {
	return string(l.Extensions) == string(sealEntry(l))
}

// sealValue returns the format byte and the CRC32C of the key and value.
func sealValue(key, value []byte) []byte {
	return appendSeal(crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value))
}

func valueSealed(key, sealed []byte) bool {
	return len(sealed) >= sealSize && string(sealed[:sealSize]) == string(sealValue(key, sealed[sealSize:]))
}

func appendSeal(sum uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{sealFormat}, sum)
}
