package reads

import (
	"hash/crc32"
	"slices"
	"time"

	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// calmTime is the time without a change after which it pays to decode an object on further workers.
const calmTime = 10 * time.Second

// choose returns the worker for a read, or nil.
//
// The home of an object is the worker on which it lives, whose process has the decoded fields. If
// that worker cannot run the read, a hash of the object's name chooses the home. A large object is
// read only there, so that no second worker loads it. A tiny object prefers the leader's own
// worker, which saves two messages. An object between these sizes prefers its home, and stays there
// while it changes, because another worker would decode each version. Other reads leave a home that
// is much busier than another worker.
func (t *Table) choose(s *scheduler.State, n *record.Namespace, r *read) *Worker {
	isTiny, isLarge := n.Bytes <= kinds.TinyObjectBytes, n.Bytes > kinds.SmallObjectBytes
	if own := t.suited(s, s.Worker(t.store.ID), r); own != nil && isTiny && own.hasFreeSlot() {
		return own
	}
	home := t.suited(s, s.Worker(n.Worker), r)
	if home == nil {
		home = t.firstSuited(s, uint64(crc32.ChecksumIEEE([]byte(n.Name))), r)
	}
	if home == nil || isLarge || home.hasFreeSlot() {
		return home
	}
	isChanging := time.Duration(t.store.Clock.LogTime()-n.Changed) < calmTime
	if !isTiny && isChanging {
		return home
	}
	// Prefer the other worker if it has less than half as many reads for each slot. lastNumber only
	// varies the start of the search.
	if other := t.firstSuited(s, t.lastNumber, r); 2*len(other.reads)*home.slots < len(home.reads)*other.slots {
		return other
	}
	return home
}

// hasFreeSlot reports whether the worker can start a read of any object. It gives one object half
// of its slots.
func (w *Worker) hasFreeSlot() bool { return 2*len(w.reads) < w.slots }

// firstSuited returns the first worker that may run a read, or nil. The search starts at the given
// position and wraps around.
func (t *Table) firstSuited(s *scheduler.State, from uint64, r *read) *Worker {
	all := s.Workers()
	for i := range uint64(len(all)) {
		if w := t.suited(s, all[(from+i)%uint64(len(all))], r); w != nil {
			return w
		}
	}
	return nil
}

// suited returns the stream of a worker that may run a read, or nil. The record can be nil.
func (t *Table) suited(s *scheduler.State, entry *record.Worker, r *read) *Worker {
	w := t.connected(entry)
	if w == nil || slices.Contains(r.avoided, w) || !s.TakesRead(entry, r.version.Deployment, r.Namespace) {
		return nil
	}
	return w
}

// connected returns the stream of a worker that still answers, or nil. The record can be nil.
func (t *Table) connected(entry *record.Worker) *Worker {
	if entry == nil || entry.Silent() { // a silent worker has lost its lease
		return nil
	}
	if w := t.workers[entry.ID]; w != nil && w.incarnation == entry.Incarnation {
		return w
	}
	return nil
}
