package consensus

import (
	"errors"
	"fmt"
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
	needed func() uint64 // returns the oldest entry that a follower needs
	grown  chan struct{} // receives a value after each cutStep bytes

	cutting sync.Mutex // held during a cut; lock it before mu

	mu    sync.Mutex
	base  uint64
	total []uint64 // total[i] - total[0] is the size of the i entries after base
}

// newestSnapshot describes the state on disk. Its index is 0 if there is none.
func newestSnapshot(state raft.SnapshotStore) (*raft.SnapshotMeta, error) {
	list, err := state.List()
	if err != nil || len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], nil
}

// openSizedLog reads the sizes of the newest entries. It deletes older entries that the state
// contains, so that a long log does not delay the start: those beyond the given number of bytes,
// and those that remain from the time before a snapshot.
func openSizedLog(s store, state *raft.SnapshotMeta, keep uint64) (*sizedLog, error) {
	first, err1 := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	l := &sizedLog{store: s, grown: make(chan struct{}, 1), base: last, total: []uint64{0}}
	if last == 0 {
		l.base = state.Index
		return l, nil
	}
	var sizes []uint64
	// Read backwards from the last entry: down to the index of the state in any case, and further
	// while the entries fit into keep.
	for bytes := uint64(0); l.base >= first && (l.base >= state.Index || bytes < keep); l.base-- {
		var e raft.Log
		err := s.GetLog(l.base, &e)
		gap := errors.Is(err, raft.ErrLogNotFound) && l.base <= state.Index
		// This entry and the older ones are left from before a snapshot.
		if gap || err == nil && e.Index == state.Index && e.Term != state.Term {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("consensus: reading entry %d: %w", l.base, missingIsCorrupt(err))
		}
		sizes = append(sizes, sizeOf(&e))
		bytes += sizeOf(&e)
	}
	for _, size := range slices.Backward(sizes) {
		l.add(size)
	}
	if l.base < first { // there is nothing to delete
		return l, nil
	}
	return l, s.DeleteRange(first, l.base)
}

func sizeOf(e *raft.Log) uint64 { return uint64(len(e.Data)) + entryOverhead }

// add, end and last need mu. end is the total after the last entry.
func (l *sizedLog) add(size uint64) { l.total = append(l.total, l.end()+size) }
func (l *sizedLog) end() uint64     { return l.total[len(l.total)-1] }
func (l *sizedLog) last() uint64    { return l.base + uint64(len(l.total)-1) }

// totalAt returns the total after an entry, or after the nearest one that exists. It needs mu.
func (l *sizedLog) totalAt(index uint64) uint64 {
	return l.total[min(max(index, l.base), l.last())-l.base]
}

// bounds returns base and the index of the last entry. They are equal if the log is empty.
func (l *sizedLog) bounds() (base, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.base, l.last()
}

// bytes returns the size of the entries after one index, up to and including another.
func (l *sizedLog) bytes(after, through uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totalAt(max(after, through)) - l.totalAt(after)
}

// before returns the lowest index after which the log has at most the given bytes.
func (l *sizedLog) before(bytes uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.base + uint64(sort.Search(len(l.total), func(i int) bool { return l.end()-l.total[i] <= bytes }))
}

// IsMonotonic returns false, because raft would otherwise delete the whole log after a snapshot,
// and continue to believe in its last entry. See Raft.cutAtSnapshot.
func (l *sizedLog) IsMonotonic() bool { return false }

// GetLog implements raft.LogStore. The WAL would still return deleted entries of its last segment.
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
	before := l.end()
	for _, e := range logs {
		l.add(sizeOf(e))
	}
	if l.end()/cutStep != before/cutStep {
		select {
		case l.grown <- struct{}{}:
		default:
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore. raft deletes the end of the log after a conflict, and old
// entries after a snapshot. Of these, DeleteRange keeps those that a follower needs.
func (l *sizedLog) DeleteRange(from, to uint64) error {
	base, last := l.bounds()
	if to <= base || to < last { // old entries, and not the end of the log
		return l.cut(min(to, l.needed()-1))
	}
	l.cutting.Lock()
	defer l.cutting.Unlock()
	if err := l.store.DeleteRange(from, to); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total = l.total[:max(from-1, l.base)-l.base+1]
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
		l.total, l.base = l.total[to-l.base:], through
	}
	l.mu.Unlock()
	if from > to {
		return nil
	}
	return l.store.DeleteRange(from, to)
}
