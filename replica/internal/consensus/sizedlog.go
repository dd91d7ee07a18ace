package consensus

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/hashicorp/raft"
)

// entryOverhead is about the number of bytes that a store needs for an entry besides its data.
const entryOverhead = 64

// sizedLog is the log that raft uses. It knows the size of each entry, so that the log can be cut
// by bytes. It is safe for concurrent use.
//
// The log has no gaps, and it begins directly after the entry base. All entries up to base are
// committed, and the state on disk contains them.
type sizedLog struct {
	store
	oldestNeeded func() uint64 // returns the oldest entry that a follower needs
	grown        chan struct{} // receives a value after each cutStep bytes

	cutting sync.Mutex // held during a cut; lock it before mu

	mu     sync.Mutex
	base   uint64
	totals []uint64 // running totals: totals[i] - totals[0] is the size of the i entries after base
}

// newestSnapshot describes the state on disk. It never returns nil: without a state, the index is
// 0.
func newestSnapshot(snapshots raft.SnapshotStore) (*raft.SnapshotMeta, error) {
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], nil
}

// openSizedLog reads the sizes of the newest entries, and deletes the older entries, so that a long
// log does not delay the start. readNewestSizes decides where the log begins.
func openSizedLog(s store, state *raft.SnapshotMeta, keep uint64) (*sizedLog, error) {
	first, last, err := storedRange(s)
	if err != nil {
		return nil, err
	}
	l := &sizedLog{store: s, grown: make(chan struct{}, 1), totals: []uint64{0}}
	if last == 0 { // an empty log continues the state
		l.base = state.Index
		return l, nil
	}
	sizes, err := readNewestSizes(s, first, last, state, keep)
	if err != nil {
		return nil, err
	}
	l.base = last - uint64(len(sizes))
	for _, size := range slices.Backward(sizes) {
		l.add(size)
	}
	if l.base < first { // there is nothing to delete
		return l, nil
	}
	return l, s.DeleteRange(first, l.base)
}

// readNewestSizes returns the sizes of the entries that the log keeps, the newest first. It reads
// down to the index of the state in any case, and further while it has fewer than keep bytes. It
// stops at entries that are left from the time before an installed snapshot.
func readNewestSizes(s store, first, last uint64, state *raft.SnapshotMeta, keep uint64) (sizes []uint64, err error) {
	var total uint64
	for index := last; index >= first; index-- {
		if index < state.Index && total >= keep {
			break
		}
		var entry raft.Log
		err := s.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && index <= state.Index {
			break // a snapshot has bridged this gap
		}
		if err != nil {
			return nil, fmt.Errorf("consensus: reading entry %d: %w", index, missingIsCorrupt(err))
		}
		if entry.Index == state.Index && entry.Term != state.Term {
			break // a snapshot has replaced this entry and the older ones
		}
		sizes = append(sizes, sizeOf(&entry))
		total += sizeOf(&entry)
	}
	return sizes, nil
}

func sizeOf(e *raft.Log) uint64 { return uint64(len(e.Data)) + entryOverhead }

// The callers of add, lastTotal, last and totalAt must hold mu.

func (l *sizedLog) add(size uint64)   { l.totals = append(l.totals, l.lastTotal()+size) }
func (l *sizedLog) lastTotal() uint64 { return l.totals[len(l.totals)-1] }
func (l *sizedLog) last() uint64      { return l.base + uint64(len(l.totals)-1) }

// totalAt returns the running total after an entry, or after the nearest entry that the log has.
func (l *sizedLog) totalAt(index uint64) uint64 {
	nearest := min(max(index, l.base), l.last())
	return l.totals[nearest-l.base]
}

// bounds returns base and the index of the last entry. They are equal if the log is empty.
func (l *sizedLog) bounds() (base, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.base, l.last()
}

// bytesBetween returns the size of the entries after one index, up to and including another.
func (l *sizedLog) bytesBetween(after, through uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totalAt(max(after, through)) - l.totalAt(after)
}

// bytesAfter returns the size of all entries after an index.
func (l *sizedLog) bytesAfter(index uint64) uint64 { return l.bytesBetween(index, math.MaxUint64) }

// indexBeforeNewest returns the lowest index after which the log has at most size bytes.
func (l *sizedLog) indexBeforeNewest(size uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	restFits := func(i int) bool { return l.lastTotal()-l.totals[i] <= size }
	return l.base + uint64(sort.Search(len(l.totals), restFits))
}

// IsMonotonic returns false, because raft would otherwise delete the whole log after a snapshot,
// and continue to believe in its last entry. See Raft.cutAtSnapshot.
func (l *sizedLog) IsMonotonic() bool { return false }

// GetLog implements raft.LogStore. It checks the index itself, because the WAL would still return
// deleted entries of its last segment.
func (l *sizedLog) GetLog(index uint64, e *raft.Log) error {
	if base, _ := l.bounds(); index <= base {
		return raft.ErrLogNotFound
	}
	return l.store.GetLog(index, e)
}

// StoreLog implements raft.LogStore.
func (l *sizedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore.
func (l *sizedLog) StoreLogs(logs []*raft.Log) error {
	if _, last := l.bounds(); len(logs) > 0 && logs[0].Index != last+1 {
		return fmt.Errorf("%w: entry %d does not follow entry %d", ErrWrite, logs[0].Index, last)
	}
	if err := l.store.StoreLogs(logs); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	totalBefore := l.lastTotal()
	for _, e := range logs {
		l.add(sizeOf(e))
	}
	if crossedStep := l.lastTotal()/cutStep != totalBefore/cutStep; crossedStep {
		select {
		case l.grown <- struct{}{}:
		default:
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore. raft deletes the end of the log after a conflict, and old
// entries after a snapshot. DeleteRange keeps the old entries that a follower needs.
func (l *sizedLog) DeleteRange(from, to uint64) error {
	base, last := l.bounds()
	if to <= base || to < last { // old entries, and not the end of the log
		return l.cut(min(to, l.oldestNeeded()-1))
	}
	l.cutting.Lock()
	defer l.cutting.Unlock()
	if err := l.store.DeleteRange(from, to); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	newLast := max(from-1, l.base)
	l.totals = l.totals[:newLast-l.base+1]
	return nil
}

// cut deletes all entries up to an index, which the state on disk must contain. The index may be
// beyond the last entry.
func (l *sizedLog) cut(through uint64) error {
	l.cutting.Lock()
	defer l.cutting.Unlock()
	l.mu.Lock()
	from, to := l.base+1, min(through, l.last())
	if through > l.base {
		l.totals = l.totals[to-l.base:]
		l.base = through
	}
	l.mu.Unlock()
	if from > to { // the store has none of these entries
		return nil
	}
	return l.store.DeleteRange(from, to)
}
