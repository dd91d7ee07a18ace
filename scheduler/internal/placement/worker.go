package placement

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
)

// Worker is the part of a worker that a Placement keeps. The caller embeds it.
type Worker struct {
	Owner any // for the caller, which gets the Worker back from Take
	ID    string
	Has   []string // labels and handlers, sorted; a change takes effect with AddWorkers
	// Exclusive means that the worker has a task that runs alone, so it gets no other. A change to
	// false takes effect when a slot is released or the capacity is set.
	Exclusive bool
	// Busy is for the choice of a worker to reserve. A change takes effect like one of Exclusive,
	// or with Book.
	Busy Busy
	// SeeksFolders means that the worker satisfies the needs for all folders except the Unseen
	// ones. A change of either takes effect like one of Has.
	SeeksFolders bool
	Unseen       []Unseen

	in           *Placement // nil before AddWorkers and after RemoveWorker
	capacity     Capacity
	offer        Offer
	sum          resources.Sum // of the booked slots, and of reserved
	requirements int           // booked attempts with a requirement
	reserved     *requirement  // of the candidate that has reserved it in this round, or nil
	load         int           // booked slots, including those in advance
	memberships  []*membership // one for each group to which it belongs
	marks        []Mark        // as given to SetMarks
	hasHandlers  bool          // offers handlers, so it runs no cells

	isAwaitedByLarger bool // a candidate with a requirement waits for it in this round

	pools map[string]poolUse // by name
}

// Capacity is the amount of work that a worker takes.
type Capacity struct {
	Slots uint32 // attempts that it runs at the same time
	Ahead int    // attempts that it gets in advance for each slot
	Drain bool   // it gets no new tasks
	Away  bool   // it has Drain only because it is silent, and is expected back

	Divides bool // it follows the Allowance of each attempt
}

// Load returns the number of booked slots. It exceeds Capacity.Slots if the worker has work in
// advance.
func (w *Worker) Load() int { return w.load }

// Booked returns what the booked attempts have asked for. The next change of the Placement modifies
// its map.
func (w *Worker) Booked() resources.Amounts { return w.sum.Asked() }

// HasHandlers reports whether the worker runs handlers instead of cells.
func (w *Worker) HasHandlers() bool { return w.hasHandlers }

// ---- whether a task fits ----

// fits reports whether a worker can run tasks with these needs. A worker with handlers is a
// process of the user: it runs calls of its handlers, and no cells.
func (w *Worker) fits(needs []string) bool {
	for _, n := range needs {
		if _, has := slices.BinarySearch(w.Has, n); !has && !w.maySee(n) && !w.servesAllocation(n) {
			return false
		}
	}
	return !w.hasHandlers || kinds.Hosted(needs)
}

// takes reports whether the worker takes tasks, now or when it has capacity.
func (w *Worker) takes() bool { return !w.capacity.Drain && w.capacity.Slots > 0 }

// accepts reports whether the worker takes new tasks at all.
func (w *Worker) accepts() bool { return !w.capacity.Drain && !w.Exclusive }

// hasCapacity reports whether one more slot of the worker can be booked for a task without a
// requirement, perhaps in advance. Any tasks without requirements fit into the offer together.
// Beside a task with a requirement they may not, so nothing is booked in advance then.
func (w *Worker) hasCapacity() bool {
	if w.hasPlainCapacity() {
		return true
	}
	return w.requirements == 0 && w.reserved == nil && w.accepts() && w.hasDividedCapacity()
}

// hasPlainCapacity is hasCapacity for a task that would wait on the worker behind all others.
func (w *Worker) hasPlainCapacity() bool {
	if w.requirements > 0 || w.reserved != nil {
		// nothing is the empty requirement. It has no duration, so the time does not matter.
		return w.canStart(nothing, 0)
	}
	return w.accepts() && w.load < int(w.capacity.Slots)*(1+w.capacity.Ahead)
}

func (w *Worker) freeSlots() int { return int(w.capacity.Slots) - w.load }

// CanFollow reports whether a task can share a slot that is booked on the worker, and run there
// after the earlier attempts. The task does not wait for its turn as a candidate, so no limit may
// apply to it, and it must not keep the slot from a candidate with a requirement. Neither it nor
// the others in the slot can have a requirement.
func (w *Worker) CanFollow(t *Task) bool {
	unlimited := !t.Limited() && !t.HasClaim()
	return unlimited && w.accepts() && t.group().has(w) && t.requirement() == nothing && !w.keepsFromRequirement(t)
}

// keepsFromRequirement reports whether a candidate with a requirement may want the slot of a task.
func (w *Worker) keepsFromRequirement(t *Task) bool {
	return t.Pool().IsOrdinary() && w.in.wanted(w)
}

// CanQueue reports whether a task that Take has dequeued can wait on the worker for a slot and for
// its requirement, as one of at most ahead tasks for each slot.
func (w *Worker) CanQueue(t *Task, ahead int) bool {
	return w.Suits(t) && w.reserved == nil && w.LoadIn(t.Pool()) < w.SlotsIn(t.Pool())*(1+ahead)
}

// Suits is like CanQueue, whatever the load of the worker.
func (w *Worker) Suits(t *Task) bool {
	return t.group().has(w) && w.serves(t.requirement(), w.in.now) && w.accepts()
}

// SuitsDespiteDrain is like Suits, whatever Capacity.Drain is.
func (w *Worker) SuitsDespiteDrain(t *Task) bool {
	r := t.requirement()
	isLargeEnough := w.capacity.Slots > 0 && w.offer.Covers(r.Amounts)
	return t.group().has(w) && isLargeEnough && w.outlives(r, w.in.now) && !w.Exclusive
}

// Meets reports whether the worker can run tasks with these needs.
func (w *Worker) Meets(needs []string) bool { return w.fits(needs) }

// ---- changes ----

// AddWorkers adds workers with different IDs. For one that it already has, it applies a change of
// Has.
func (p *Placement) AddWorkers(workers ...*Worker) {
	for _, w := range workers {
		w.in, w.hasHandlers = p, kinds.Hosted(w.Has)
		if i, found := indexOf(p.workers, w); !found {
			p.workers = slices.Insert(p.workers, i, w)
		}
		p.leaveGroups(w)
		p.joinGroups(w)
		p.recordGain(w)
		p.markOfferChanged(w)
	}
	p.reopenGroups()
}

// RemoveWorker removes a worker without bookings.
func (p *Placement) RemoveWorker(w *Worker) {
	if i, found := indexOf(p.workers, w); found {
		p.workers = slices.Delete(p.workers, i, i+1)
	}
	w.in = nil
	p.leaveGroups(w)
	p.markOfferChanged(w)
	p.reopenGroups()
}

// SetCapacity changes the capacity of a worker, before or after AddWorkers. Its bookings remain.
func (p *Placement) SetCapacity(w *Worker, c Capacity) {
	took, wasAway := w.takes(), w.capacity.Away
	w.capacity = c
	if w.takes() != took || c.Away != wasAway {
		p.markOfferChanged(w)
	}
	p.updateWorker(w)
}

// SetOffer is like SetCapacity for the offer of a worker.
func (p *Placement) SetOffer(w *Worker, o Offer) {
	w.offer = o
	p.markOfferChanged(w)
	p.updateWorker(w)
}

// updateWorker follows a change that may have given a worker capacity.
func (p *Placement) updateWorker(w *Worker) {
	w.updateMemberships()
	p.updateGroups(w)
	p.recordGain(w)
}

// StopAhead sets Capacity.Ahead to 0.
func (w *Worker) StopAhead() { w.capacity.Ahead = 0 }
