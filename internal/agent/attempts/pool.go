package attempts

import (
	"slices"
	"time"
)

// Pool has the calls of a deployment that has slots of its own, beside the worker's ordinary slots
// (lanes.go). The calls have their own queue, so that they neither wait for other attempts nor
// delay them.
type Pool struct {
	name    string
	slots   int // according to the last call that has joined or left the queue
	running int // including the discarded calls that have not ended
	queue   slotQueue
}

// IsFull reports whether each slot of the pool has a call.
func (p *Pool) IsFull() bool { return p.running >= p.slots }

// Pools returns the pools with waiting or running calls.
func (t *Tracker) Pools() []*Pool {
	isEmpty := func(p *Pool) bool { return p.running == 0 && p.queue.len() == 0 }
	if slices.ContainsFunc(t.pools, isEmpty) {
		t.pools = slices.DeleteFunc(slices.Clone(t.pools), isEmpty) // a caller may still use the old list
	}
	return t.pools
}

// poolOf returns the pool of a waiting attempt that is Pooled, and creates it if necessary.
func (t *Tracker) poolOf(a *Attempt) *Pool {
	for _, p := range t.pools {
		if p.name == a.Assign.Pool {
			return p
		}
	}
	p := &Pool{name: a.Assign.Pool}
	t.pools = append(t.pools, p)
	return p
}

// queueFor returns the queue in which an attempt waits for its slot. For a pooled attempt, it also
// updates the number of slots of the pool.
func (t *Tracker) queueFor(a *Attempt) *slotQueue {
	if !a.Pooled {
		return &t.lanes.laneOf(a).queue
	}
	p := t.poolOf(a)
	p.slots = int(a.Assign.Slots)
	return &p.queue
}

// leaveSlot frees the slot that a running attempt has in its pool or lane.
func (t *Tracker) leaveSlot(a *Attempt) {
	if a.lane != nil {
		t.lanes.addRunning(a, -1)
	}
	if a.pool != nil {
		a.pool.running--
	}
}

// waitingBeside returns the number of candidates for the slots in which an attempt has run.
func (t *Tracker) waitingBeside(a *Attempt) int {
	if a.pool != nil {
		return a.pool.queue.len()
	}
	return t.lanes.laneOf(a).queue.len()
}

// NextIn is Next for the slots of a pool.
func (t *Tracker) NextIn(p *Pool) *Attempt { return t.next(&p.queue) }

// ReturnWaitingIn is ReturnWaiting for the slots of a pool.
func (t *Tracker) ReturnWaitingIn(p *Pool, before time.Time) { t.returnLate(&p.queue, before, 0) }
