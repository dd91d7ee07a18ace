package reads

import (
	"hash/crc32"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler"
)

// choose returns the worker for a read, or nil.
//
// A large object is read at its home, which is its holder if possible, so that no second worker
// loads it. A small object prefers the leader's own worker, which saves two messages. When that
// worker is busy, the read goes home, unless the home is much busier than another worker.
func (t *Table) choose(s *scheduler.State, n *scheduler.NamespaceRecord, r *read) *Worker {
	isSmall := n.Bytes <= kinds.SmallObjectBytes
	if own := t.suited(s, s.Worker(t.store.ID), r); own != nil && isSmall && own.hasFreeSlot() {
		return own
	}
	home := t.suited(s, s.Worker(n.Worker), r)
	if home == nil {
		home = t.firstSuited(s, uint64(crc32.ChecksumIEEE([]byte(n.Name))), r)
	}
	if home == nil || !isSmall || home.hasFreeSlot() {
		return home
	}
	if other := t.firstSuited(s, t.lastNumber, r); 2*len(other.reads)*home.slots < len(home.reads)*other.slots {
		return other
	}
	return home
}

// hasFreeSlot reports whether the worker can start a read of any object. It gives one object half of its slots.
func (w *Worker) hasFreeSlot() bool { return 2*len(w.reads) < w.slots }

// firstSuited searches the workers in a circle, from any position.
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
func (t *Table) suited(s *scheduler.State, record *scheduler.Worker, r *read) *Worker {
	w := t.connected(record)
	if w == nil || slices.Contains(r.avoided, w) || !s.TakesRead(record, r.version.Deployment, r.Namespace) {
		return nil
	}
	return w
}

// connected returns the stream of a worker that still answers, or nil. The record can be nil.
func (t *Table) connected(record *scheduler.Worker) *Worker {
	if record == nil || record.Silent() {
		return nil
	}
	if w := t.workers[record.ID]; w != nil && w.incarnation == record.Incarnation {
		return w
	}
	return nil
}
