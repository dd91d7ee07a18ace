package reads

import (
	"hash/crc32"
	"slices"
	"time"

	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// stableTime is the time without a change after which it pays to decode an object on further
// workers.
const stableTime = 10 * time.Second

// chooseWorker returns the worker for a read, or nil if no worker is suitable.
//
// The home of an object is the worker on which it lives, whose process has the decoded fields. If
// that worker cannot run the read, a hash of the object's name chooses a substitute. A read goes to
// the home, with two exceptions:
//
//   - A tiny object prefers the leader's own worker, which saves two messages.
//   - If the home is busy, a much less busy worker takes the read. That does not apply to a large
//     object, which no second worker should load. Nor does it apply to an object of medium size
//     that has changed recently, because the other worker would decode each version.
func (t *Table) chooseWorker(state *scheduler.State, ns *record.Namespace, r *read) *Worker {
	isTiny := ns.Bytes <= kinds.TinyObjectBytes
	isLarge := ns.Bytes > kinds.SmallObjectBytes
	local := t.ifSuitable(state, state.Worker(t.store.ID), r) // a node's worker has the node's ID
	if local != nil && isTiny && local.hasFreeSlot() {
		return local
	}
	home := t.ifSuitable(state, state.Worker(ns.Worker), r)
	if home == nil {
		home = t.firstSuitable(state, uint64(crc32.ChecksumIEEE([]byte(ns.Name))), r)
	}
	if home == nil || isLarge || home.hasFreeSlot() {
		return home
	}
	isChanging := time.Duration(t.store.Clock.LogTime()-ns.Changed) < stableTime
	if !isTiny && isChanging {
		return home
	}
	// Prefer the other worker if it has less than half as many reads for each slot. lastNumber only
	// varies the start of the search.
	other := t.firstSuitable(state, t.lastNumber, r) // not nil, because the home is suitable
	if 2*len(other.reads)*home.slots < len(home.reads)*other.slots {
		return other
	}
	return home
}

// hasFreeSlot reports whether the worker can start a read of any object at once. A worker gives one
// object at most half of its slots, so that is certain only while it uses less than half.
func (w *Worker) hasFreeSlot() bool { return 2*len(w.reads) < w.slots }

// firstSuitable returns the first worker that may run a read, or nil. The search starts at the
// given position and wraps around.
func (t *Table) firstSuitable(state *scheduler.State, from uint64, r *read) *Worker {
	workers := state.Workers()
	for i := range uint64(len(workers)) {
		stored := workers[(from+i)%uint64(len(workers))]
		if worker := t.ifSuitable(state, stored, r); worker != nil {
			return worker
		}
	}
	return nil
}

// ifSuitable returns the stream of a worker if that worker may run a read, and nil otherwise.
// stored is the worker's record in the state, and can be nil.
func (t *Table) ifSuitable(state *scheduler.State, stored *record.Worker, r *read) *Worker {
	worker := t.streamOf(stored)
	if worker == nil || slices.Contains(r.avoided, worker) || !state.TakesRead(stored, r.version.Deployment, r.Namespace) {
		return nil
	}
	return worker
}

// streamOf returns the stream of a worker that still answers, or nil. stored can be nil.
func (t *Table) streamOf(stored *record.Worker) *Worker {
	if stored == nil || stored.Silent() { // a silent worker has lost its lease
		return nil
	}
	if worker := t.workers[stored.ID]; worker != nil && worker.incarnation == stored.Incarnation {
		return worker
	}
	return nil
}
