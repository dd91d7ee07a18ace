package loops

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The rounds of a store interval are lost unless its round ends and its store follows, and both
// need a slot on each worker with a working copy. So from the level FirmAnchors on, one rule
// outranks all others: as long as a working copy is open, the loop keeps one slot on that worker,
// which is its anchor. No priority takes that slot or its resources, no review gives it up, and no
// other task starts within the limits of the loop's queues.
//
// In return, the loop stores and leaves the worker when other work waits for its anchor
// (slotReservation.mustLeave). Suppose that an urgent job arrives at a worker with four slots. It
// gets three at once, and the next review sees that it waits for the fourth. The loop ends its
// round in that slot and stores. It begins no further store interval there for as long as the job
// waits.
//
// Two loops never share an anchor. If loops outnumber their slots, they run ordinary rounds.
//
// A review decides the slot reservation of one loop: how many slots the loop keeps on each of its
// sites, the workers that suit it. reservation_review.go explains reviews and the share of a loop.

// HoldsAnchors reports whether a loop has working copies, or begins some, that only a store can
// save.
func (s *Step) HoldsAnchors(level uint64) bool {
	return level >= since.FirmAnchors && s.StoreInterval.CanBeLost()
}

// enableAnchors tells the placement to follow the rules for anchors, if the farm has their level.
// It is called when the level rises, and when the state is loaded.
func (r *SlotReservations) enableAnchors() {
	if r.counters.Level >= since.FirmAnchors {
		r.placement.HoldAnchors()
	}
}

// AfterAssignment anchors a working copy that begins on a worker which the last review has not
// foreseen.
func (r *SlotReservations) AfterAssignment(task *record.Task) {
	step := r.steps.StoreIntervalOf(task)
	if step == nil || task.State != record.Running || !step.HoldsAnchors(r.counters.Level) {
		return
	}
	if step.SlotReservation.AllocationOn(task.Worker).anchored {
		return
	}
	// replace adds the missing anchor.
	r.replace(step, step.SlotReservation.clone())
}

// anchorWorkingCopies adds an anchor to a new slot reservation for each worker with a working copy
// of the loop.
func (r *SlotReservations) anchorWorkingCopies(step *Step, reservation *slotReservation) {
	if !step.HoldsAnchors(r.counters.Level) {
		return
	}
	_, workingCopies := r.countMembers(step)
	for _, worker := range r.workers.All() {
		if workingCopies[worker] > 0 {
			reservation.anchor(step, worker.ID)
		}
	}
}

// anchor adds an anchor to the allocation on a worker, which it creates if necessary.
func (sr *slotReservation) anchor(step *Step, workerID string) {
	if len(sr.Allocations) == 0 {
		sr.Priority = step.Task.Priority
		sr.perPart = step.Task.Options.Requires.ForPlacement().Amounts
	}
	i, found := sr.search(workerID)
	if !found {
		sr.Allocations = slices.Insert(sr.Allocations, i, allocation{Worker: workerID})
	}
	alloc := &sr.Allocations[i]
	alloc.anchored = true
	alloc.Slots = max(alloc.Slots, 1)
}

// liftAnchors ends the anchors of a loop whose store interval has ended.
func (r *SlotReservations) liftAnchors(step *Step, at record.Moment) {
	isAnchored := func(alloc allocation) bool { return alloc.anchored }
	if at.Level < since.FirmAnchors || step.StoreInterval.CanBeLost() || !slices.ContainsFunc(step.SlotReservation.Allocations, isAnchored) {
		return
	}
	reservation := step.SlotReservation.clone()
	for i := range reservation.Allocations {
		reservation.Allocations[i].anchored = false
	}
	r.replace(step, reservation)
}

// awaitsResumption reports whether a paused queue has stopped a loop within a round. No slot would
// bring its store nearer, and anchors would block the work for which somebody has paused the queue.
func (r *SlotReservations) awaitsResumption(step *Step) bool {
	return r.settingsOf(step).Paused && r.placement.UsedBy(step.AsTenant()) == 0 && !step.StoreInterval.IsIn(OnFastPath)
}

// keepOnlyAnchors gives up all other allocations of a loop. No share then decides when the loop
// must leave, so it leaves for any waiting task that has at least its priority.
func (r *SlotReservations) keepOnlyAnchors(step *Step, at record.Moment) {
	r.replace(step, slotReservation{reviewedAt: at.Now})
	step.SlotReservation.mustLeave = r.anchorsHinderCompetitor(step)
}

// anchorsHinderCompetitor reports whether an anchor of a loop keeps a competitor waiting. A
// competitor stands for similar tasks that lack only a slot, and have at least the priority of the
// loop.
func (r *SlotReservations) anchorsHinderCompetitor(step *Step) bool {
	if !step.HoldsAnchors(r.counters.Level) {
		return false
	}
	keep := placement.Keep{Priority: step.SlotReservation.Priority, Each: step.SlotReservation.perPart}
	// Only the first task of each competitor matters here, so the count can stop at 1.
	for _, competitor := range r.placement.Competitors(step.Task.Priority, 1) {
		task := competitor.First.Owner.(*record.Task)
		hinders := func(alloc allocation) bool {
			worker := r.workers.Get(alloc.Worker)
			if !alloc.anchored || worker == nil || !worker.Place.Suits(competitor.First) {
				return false
			}
			// A suspect task must run alone, so any anchor on the worker hinders it.
			return task.Suspect(r.counters.Level) || worker.Place.AwaitsAnchor(competitor.First, step.AsTenant(), keep)
		}
		if task.Tenant() != step.AsTenant() && slices.ContainsFunc(step.SlotReservation.Allocations, hinders) {
			return true
		}
	}
	return false
}

// vacateForCompetitors gives up whole workers for the waiting tasks that an anchor would hinder
// even if the worker has slots to spare. These are urgent tasks that need much of a worker, and
// suspect tasks, which must run alone. Each such task gets one of the review's sites, from the last
// one on.
func (r *Review) vacateForCompetitors() {
	keep := placement.Keep{Priority: r.loop.Task.Priority, Each: r.perPart}
	for _, competitor := range r.competitors {
		task := competitor.First.Owner.(*record.Task)
		unserved := competitor.Count
		for _, s := range slices.Backward(r.sites) {
			if unserved == 0 || !s.suits(competitor.First) {
				continue
			}
			isOutranked := task.Priority > keep.Priority && s.worker.Place.AwaitsAnchor(competitor.First, r.loop.AsTenant(), keep)
			if isOutranked || task.Suspect(r.level) {
				s.Usable = 0
				s.outranked = true
				unserved--
			}
		}
	}
}

// KeepsLimitFrom reports whether a candidate must wait for a store, because it would use up a limit
// that the rest of the store interval needs. The loop then stores after its round.
func (r *SlotReservations) KeepsLimitFrom(task *record.Task) (mustWait bool) {
	if len(r.steps.intervalByMember) == 0 || !task.Placing.Limited() || r.steps.StoreIntervalOf(task) != nil {
		return false
	}
	for _, step := range r.steps.loops {
		options := step.Task.Options
		// The parts count in the queue of the loop, and messages without options in the default
		// queue.
		sharesLimit := task.Placing.SharesLimitWith(options.QueueName(), options.Key) || task.Placing.SharesLimitWith(record.DefaultQueue, "")
		if !sharesLimit || !step.HoldsAnchors(r.counters.Level) || len(step.SlotReservation.Allocations) == 0 {
			continue
		}
		mustWait = true
		if step.StoreInterval.Wanted == NoCause {
			step.StoreInterval.Wanted = byTurn
			r.steps.Touch(step)
		}
	}
	return mustWait
}

// leaveLimitToOthers keeps the next round of a loop ordinary if other tasks wait under the limits
// of its queues. A store interval would keep these tasks waiting until its store (see
// KeepsLimitFrom).
func (r *SlotReservations) leaveLimitToOthers(step *Step, at record.Moment) {
	options := step.Task.Options
	isAwaited := func(queue, key string) bool { return r.placement.Queue(queue).HasCandidatesUnderLimit(key) }
	if at.Level >= since.FirmAnchors && (isAwaited(options.QueueName(), options.Key) || isAwaited(record.DefaultQueue, "")) {
		step.SlotReservation.mustLeave = true
		r.steps.Touch(step)
	}
}
