package loops

import (
	"cmp"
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
// The loop pays for this by leaving. Suppose that an urgent job arrives at a worker with four
// slots. It gets three at once, and the next review sees that it waits for the fourth. The loop
// ends its round in that slot and stores. It begins no further store interval there for as long as
// the job waits.
//
// Two loops never share an anchor. If loops outnumber their slots, they run ordinary rounds.

// HoldsAnchors reports whether a loop has working copies, or begins some, that only a store can
// save.
func (x *Step) HoldsAnchors(level uint64) bool {
	return level >= since.FirmAnchors && x.StoreInterval.CanBeLost()
}

// followLevel begins the rules of this file when the farm has reached their level, or has loaded
// its state.
func (f *SlotReservations) followLevel() {
	if f.counters.Level >= since.FirmAnchors {
		f.placement.HoldAnchors()
	}
}

// FollowAssignment anchors a working copy that begins on a worker which the last review has not
// foreseen.
func (f *SlotReservations) FollowAssignment(t *record.Task) {
	x := f.steps.StoreIntervalOf(t)
	if x == nil || t.State != record.Running || !x.HoldsAnchors(f.counters.Level) {
		return
	}
	if x.SlotReservation.AllocationOn(t.Worker).anchored {
		return
	}
	// set adds the missing anchor.
	f.set(x, x.SlotReservation.clone())
}

// anchorWorkingCopies completes a new slot reservation of a loop, whatever has decided about its
// other allocations.
func (f *SlotReservations) anchorWorkingCopies(x *Step, h *slotReservation) {
	if !x.HoldsAnchors(f.counters.Level) {
		return
	}
	_, workingCopies := f.countMembers(x)
	for _, w := range f.workers.All() {
		if workingCopies[w] > 0 {
			h.anchor(x, w.ID)
		}
	}
}

// anchor adds an anchor to the allocation on a worker, which it creates if necessary.
func (h *slotReservation) anchor(x *Step, worker string) {
	if len(h.Allocations) == 0 {
		h.Priority, h.each = x.Task.Priority, x.Task.Options.Requires.ForPlacement().Amounts
	}
	i, found := slices.BinarySearchFunc(h.Allocations, worker, func(s allocation, id string) int { return cmp.Compare(s.Worker, id) })
	if !found {
		h.Allocations = slices.Insert(h.Allocations, i, allocation{Worker: worker})
	}
	h.Allocations[i].anchored, h.Allocations[i].Slots = true, max(h.Allocations[i].Slots, 1)
}

// liftAnchors ends the anchors of a loop whose store interval has ended.
func (f *SlotReservations) liftAnchors(x *Step, at record.Moment) {
	isAnchored := func(s allocation) bool { return s.anchored }
	if at.Level < since.FirmAnchors || x.StoreInterval.CanBeLost() || !slices.ContainsFunc(x.SlotReservation.Allocations, isAnchored) {
		return
	}
	h := x.SlotReservation.clone()
	for i := range h.Allocations {
		h.Allocations[i].anchored = false
	}
	f.set(x, h)
}

// awaitsResumption reports whether a paused queue has stopped a loop within a round. No slot would
// bring its store nearer, and anchors would block the work for which somebody has paused the queue.
func (f *SlotReservations) awaitsResumption(x *Step) bool {
	return f.settingsOf(x).Paused && f.placement.UsedBy(x.AsTenant()) == 0 && !x.StoreInterval.IsIn(OnFastPath)
}

// keepOnlyAnchors gives up all other allocations of a loop. No share then decides when the loop
// must leave, so it leaves for any waiting task that has at least its priority.
func (f *SlotReservations) keepOnlyAnchors(x *Step, at record.Moment) {
	f.set(x, slotReservation{reviewed: at.Now})
	x.SlotReservation.mustLeave = f.anchorsHinderCompetitor(x)
}

// anchorsHinderCompetitor reports whether an anchor of a loop keeps a task with at least its
// priority waiting.
func (f *SlotReservations) anchorsHinderCompetitor(x *Step) bool {
	if !x.HoldsAnchors(f.counters.Level) {
		return false
	}
	keep := placement.Keep{Priority: x.SlotReservation.Priority, Each: x.SlotReservation.each}
	// Only the first task of each competitor matters here, so the count can stop at 1.
	for _, r := range f.placement.Competitors(x.Task.Priority, 1) {
		t := r.First.Owner.(*record.Task)
		hinders := func(s allocation) bool {
			w := f.workers.Get(s.Worker)
			if !s.anchored || w == nil || !w.Place.Suits(r.First) {
				return false
			}
			// A suspect task must run alone, so any anchor on the worker hinders it.
			return t.Suspect(f.counters.Level) || w.Place.AwaitsAnchor(r.First, x.AsTenant(), keep)
		}
		if t.Tenant() != x.AsTenant() && slices.ContainsFunc(x.SlotReservation.Allocations, hinders) {
			return true
		}
	}
	return false
}

// vacateForCompetitors gives up whole sites, which are the workers that suit the loop, for the
// tasks that an anchor would hinder, although the site has slots to spare. These are urgent tasks
// that need much of a worker, and tasks that must run alone.
func (d *Review) vacateForCompetitors() {
	keep := placement.Keep{Priority: d.loop.Task.Priority, Each: d.each}
	for _, r := range d.competitors {
		t, left := r.First.Owner.(*record.Task), r.Count
		for _, s := range slices.Backward(d.sites) {
			if left == 0 || !s.suits(r.First) {
				continue
			}
			isOutranked := t.Priority > keep.Priority && s.on.Place.AwaitsAnchor(r.First, d.loop.AsTenant(), keep)
			if isOutranked || t.Suspect(d.level) {
				s.Usable, s.outranked = 0, true
				left--
			}
		}
	}
}

// KeepsLimitFrom reports whether a candidate must wait for a store, because it would use up a limit
// that the rest of the store interval needs. The loop then stores after its round.
func (f *SlotReservations) KeepsLimitFrom(t *record.Task) (keeps bool) {
	if len(f.steps.members) == 0 || !t.Placing.Limited() || f.steps.StoreIntervalOf(t) != nil {
		return false
	}
	for _, x := range f.steps.loops {
		o := x.Task.Options
		sharesLimit := t.Placing.SharesLimitWith(o.QueueName(), o.Key) || t.Placing.SharesLimitWith(record.DefaultQueue, "")
		if !sharesLimit || !x.HoldsAnchors(f.counters.Level) || len(x.SlotReservation.Allocations) == 0 {
			continue
		}
		keeps = true
		if x.StoreInterval.Wanted == NoCause {
			x.StoreInterval.Wanted = byTurn
			f.steps.Touch(x)
		}
	}
	return keeps
}

// leaveLimitToOthers lets a loop without tasks run an ordinary round if other tasks wait within its
// limits.
func (f *SlotReservations) leaveLimitToOthers(x *Step, at record.Moment) {
	o := x.Task.Options
	isAwaited := func(queue, key string) bool { return f.placement.Queue(queue).HasCandidatesUnderLimit(key) }
	if at.Level >= since.FirmAnchors && (isAwaited(o.QueueName(), o.Key) || isAwaited(record.DefaultQueue, "")) {
		x.SlotReservation.mustLeave = true
		f.steps.Touch(x)
	}
}
