package placement

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
)

// A task can run on a worker if the worker fits its needs, such as labels, and has capacity. For a
// task without a requirement, capacity is a free slot, or a place among the attempts that the
// worker gets in advance, which wait there for a slot. requirement.go has the rules for the other
// tasks. "This round" is the present round of assignments, which ends when Next returns nil.

// Worker is the part of a worker that a Placement keeps. The caller embeds it.
type Worker struct {
	Owner any // for the caller, which gets the Worker back from Take
	ID    string
	Has   []string // labels and handlers, sorted; a change takes effect with AddWorkers
	// Exclusive means that the worker has a task that runs alone, so it gets no other. A change to
	// false takes effect when a slot is released or the capacity is set.
	Exclusive bool
	// Busy says when the worker will be empty, which decides whether a large task reserves it. A
	// change takes effect with Book, Release or SetCapacity.
	Busy Busy
	// SeeksFolders means that the worker satisfies the needs for all folders except the Unseen
	// ones. A change of either field takes effect with AddWorkers.
	SeeksFolders bool
	Unseen       []Unseen

	placement             *Placement // nil before AddWorkers and after RemoveWorker
	capacity              Capacity
	offer                 Offer
	resourceSum           resources.Sum // of the booked slots, and of reservedFor
	bookedWithRequirement int           // booked attempts with a requirement
	reservedFor           *requirement  // of the candidate that has reserved it in this round, or nil
	load                  int           // booked slots, including those in advance
	memberships           []*membership // one for each group to which it belongs
	marks                 []Mark        // as given to SetMarks
	hasHandlers           bool          // offers handlers, so it runs no cells

	isAwaitedByLarger bool // a candidate with a requirement waits for it in this round; see waitForRoom

	pools map[string]poolUse // by name
}

// Capacity is the amount of work that a worker takes.
type Capacity struct {
	Slots uint32 // attempts that it runs at the same time
	Ahead int    // attempts that it gets in advance for each slot
	Drain bool   // it gets no new tasks
	Away  bool   // it has Drain only because it is silent, and is expected back

	Divides bool // it separates the slots of loops from those of other tasks; see Allowance
}

// Load returns the number of booked slots. It exceeds Capacity.Slots if the worker has work in
// advance.
func (w *Worker) Load() int { return w.load }

// Booked returns what the booked attempts have asked for. The next change of the Placement modifies
// its map.
func (w *Worker) Booked() resources.Amounts { return w.resourceSum.Asked() }

// HasHandlers reports whether the worker runs handlers instead of cells.
func (w *Worker) HasHandlers() bool { return w.hasHandlers }

// isRemoved reports whether the worker is outside the Placement.
func (w *Worker) isRemoved() bool { return w.placement == nil }

// ---- whether a task fits ----

// fits reports whether a worker can run tasks with these needs. A worker with handlers is a
// process of the user: it runs calls of its handlers, and no cells.
func (w *Worker) fits(needs []string) bool {
	for _, need := range needs {
		// Two kinds of needs can be met without an entry in Has: a folder, and a label for Slurm.
		_, isListed := slices.BinarySearch(w.Has, need)
		if !isListed && !w.maySee(need) && !w.servesAllocation(need) {
			return false
		}
	}
	return !w.hasHandlers || kinds.HasHandlers(needs)
}

// isInService reports whether the worker takes tasks, now or when it has capacity.
func (w *Worker) isInService() bool { return !w.capacity.Drain && w.capacity.Slots > 0 }

// acceptsTasks reports whether the worker may get a further task at present, whatever its load.
func (w *Worker) acceptsTasks() bool { return !w.capacity.Drain && !w.Exclusive }

// hasCapacity reports whether one more slot of the worker can be booked for a task without a
// requirement, perhaps in advance. A worker that divides its slots between loops and other tasks
// can take more in advance than others (see keep_anchor.go).
func (w *Worker) hasCapacity() bool {
	if w.hasUndividedCapacity() {
		return true
	}
	return !w.hasRequirements() && w.acceptsTasks() && w.hasDividedCapacity()
}

// hasUndividedCapacity is hasCapacity for a task that would wait on the worker behind all others.
func (w *Worker) hasUndividedCapacity() bool {
	// Tasks without requirements always fit into the worker's resources together. Beside a task with
	// a requirement they may not, so nothing is booked in advance then.
	if w.hasRequirements() {
		const anyTime = 0 // noRequirement has no duration
		return w.canStart(noRequirement, anyTime)
	}
	return w.acceptsTasks() && w.load < int(w.capacity.Slots)*(1+w.capacity.Ahead)
}

// hasRequirements reports whether a task with a requirement is booked on the worker, or has
// reserved it.
func (w *Worker) hasRequirements() bool { return w.bookedWithRequirement > 0 || w.reservedFor != nil }

func (w *Worker) freeSlots() int { return int(w.capacity.Slots) - w.load }

// CanFollow reports whether a task can share a slot that is booked on the worker, and run there
// after the earlier attempts. The task does not wait for its turn as a candidate, so no limit may
// apply to it, and it must not keep the slot from a candidate with a requirement. The task can have
// no requirement, and the caller must check the same for the earlier attempts.
func (w *Worker) CanFollow(task *Task) bool {
	if task.Limited() || task.HasClaim() || task.requirement() != noRequirement {
		return false
	}
	if !w.acceptsTasks() || !task.group().has(w) {
		return false
	}
	// Requirements use only ordinary slots.
	return !task.Pool().IsOrdinary() || !w.placement.isWantedForRequirement(w)
}

// CanQueue reports whether a task that Take has dequeued can wait on the worker for a slot and for
// its requirement. ahead is the number of tasks that may wait there for each slot.
func (w *Worker) CanQueue(task *Task, ahead int) bool {
	return w.Suits(task) && w.reservedFor == nil && w.LoadIn(task.Pool()) < w.SlotsIn(task.Pool())*(1+ahead)
}

// Suits reports whether the worker accepts tasks, and could run the given task if it had no other
// work.
func (w *Worker) Suits(task *Task) bool {
	return task.group().has(w) && w.serves(task.requirement(), w.placement.now) && w.acceptsTasks()
}

// SuitsDespiteDrain is like Suits, whatever Capacity.Drain is.
func (w *Worker) SuitsDespiteDrain(task *Task) bool {
	req := task.requirement()
	isLargeEnough := w.capacity.Slots > 0 && w.offer.Covers(req.Amounts)
	return task.group().has(w) && isLargeEnough && w.outlives(req, w.placement.now) && !w.Exclusive
}

// Meets reports whether the worker can run tasks with these needs.
func (w *Worker) Meets(needs []string) bool { return w.fits(needs) }

// ---- changes ----

// AddWorkers adds workers with different IDs. For a worker that the Placement already has, it
// applies the changes of Worker.Has.
func (p *Placement) AddWorkers(workers ...*Worker) {
	for _, worker := range workers {
		worker.placement = p
		worker.hasHandlers = kinds.HasHandlers(worker.Has)
		if i, found := searchWorkers(p.workers, worker); !found {
			p.workers = slices.Insert(p.workers, i, worker)
		}
		p.leaveGroups(worker)
		p.joinGroups(worker)
		p.recordGain(worker)
		p.markOfferChanged(worker)
	}
	p.reopenAllGroups()
}

// RemoveWorker removes a worker without bookings.
func (p *Placement) RemoveWorker(worker *Worker) {
	if i, found := searchWorkers(p.workers, worker); found {
		p.workers = slices.Delete(p.workers, i, i+1)
	}
	worker.placement = nil
	p.leaveGroups(worker)
	p.markOfferChanged(worker)
	p.reopenAllGroups()
}

// SetCapacity changes the capacity of a worker, before or after AddWorkers. Its bookings remain.
func (p *Placement) SetCapacity(worker *Worker, capacity Capacity) {
	wasInService, wasAway := worker.isInService(), worker.capacity.Away
	worker.capacity = capacity
	if worker.isInService() != wasInService || capacity.Away != wasAway {
		p.markOfferChanged(worker)
	}
	p.updateWorker(worker)
}

// SetOffer is like SetCapacity for the offer of a worker.
func (p *Placement) SetOffer(worker *Worker, offer Offer) {
	worker.offer = offer
	p.markOfferChanged(worker)
	p.updateWorker(worker)
}

// updateWorker must be called after each change that may have given a worker capacity.
func (p *Placement) updateWorker(worker *Worker) {
	worker.updateMemberships()
	p.reopenGroupsOf(worker)
	p.recordGain(worker)
}

// StopAhead sets Capacity.Ahead to 0, so that the worker gets no further attempts in advance.
func (w *Worker) StopAhead() { w.capacity.Ahead = 0 }
