package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// The rounds of a stretch are lost unless its round ends and its store follows, and both need a slot on
// each worker with a draft. So from the level firmAnchors on, one rule outranks all others: as long as a
// draft is open, its anchor holds. No priority takes that slot or its resources, no review gives it up,
// and no other task takes a place within the limits of the loop's queues.
//
// The loop pays for this by leaving. Suppose that an urgent job arrives at a worker with four slots. It
// gets three at once, and the next review sees that it waits for the fourth. The loop ends its round in
// that slot and stores. It begins no further stretch there for as long as the job waits.
//
// Two loops never share an anchor. If loops outnumber their slots, they run ordinary rounds.

// holdsAnchors reports whether a loop has drafts, or begins some, that only a store can save.
func (x *stepRecord) holdsAnchors(level uint64) bool {
	return level >= firmAnchors && x.stretch.canBeLost()
}

// anchor adds an anchor to the seat on a worker, which it creates if necessary.
func (h *foothold) anchor(x *stepRecord, worker string) {
	if len(h.seats) == 0 {
		h.priority, h.each = x.task.Priority, x.task.Options.Requires.forPlacement().Amounts
	}
	i, found := slices.BinarySearchFunc(h.seats, worker, func(s seat, id string) int { return cmp.Compare(s.worker, id) })
	if !found {
		h.seats = slices.Insert(h.seats, i, seat{worker: worker})
	}
	h.seats[i].anchored, h.seats[i].slots = true, max(h.seats[i].slots, 1)
}

func (h *foothold) clone() foothold {
	c := *h
	c.seats = slices.Clone(h.seats)
	return c
}

// anchorDrafts completes a new foothold of a loop, whatever has decided about its other seats.
func (f *footholds) anchorDrafts(x *stepRecord, h *foothold) {
	if !x.holdsAnchors(f.counters.Level) {
		return
	}
	_, drafts := f.countMembers(x)
	for _, w := range f.workers.list {
		if drafts[w] > 0 {
			h.anchor(x, w.ID)
		}
	}
}

// followAssignment anchors a draft that begins on a worker which the last review has not foreseen.
func (f *footholds) followAssignment(t *TaskRecord) {
	x := f.steps.stretchOf(t)
	if x == nil || t.State != Running || !x.holdsAnchors(f.counters.Level) {
		return
	}
	if x.foothold.seatOn(t.Worker).anchored {
		return
	}
	f.set(x, x.foothold.clone())
}

// liftAnchors ends the anchors of a loop whose stretch has ended.
func (f *footholds) liftAnchors(x *stepRecord, at moment) {
	isAnchored := func(s seat) bool { return s.anchored }
	if at.level < firmAnchors || x.stretch.canBeLost() || !slices.ContainsFunc(x.foothold.seats, isAnchored) {
		return
	}
	h := x.foothold.clone()
	for i := range h.seats {
		h.seats[i].anchored = false
	}
	f.set(x, h)
}

// followLevel begins the rules of this file when the farm has reached their level, or has loaded its state.
func (f *footholds) followLevel() {
	if f.counters.Level >= firmAnchors {
		f.placement.HoldAnchors()
	}
}

// awaitsResumption reports whether a paused queue has stopped a loop within a round. No slot would bring
// its store nearer, and anchors would block the work for which somebody has paused the queue.
func (f *footholds) awaitsResumption(x *stepRecord) bool {
	return f.settingsOf(x).Paused && f.placement.UsedBy(x.asTenant()) == 0 && !x.stretch.isIn(sprinting)
}

// keepOnlyAnchors gives up all other seats of a loop. No share then decides when the loop must leave, so
// it leaves for any waiting task that has at least its priority.
func (f *footholds) keepOnlyAnchors(x *stepRecord, at moment) {
	f.set(x, foothold{reviewed: at.now})
	x.foothold.mustLeave = f.anchorsHinderRival(x)
}

// anchorsHinderRival reports whether an anchor of a loop keeps a task with at least its priority waiting.
func (f *footholds) anchorsHinderRival(x *stepRecord) bool {
	if !x.holdsAnchors(f.counters.Level) {
		return false
	}
	keep := placement.Keep{Priority: x.foothold.priority, Each: x.foothold.each}
	for _, r := range f.placement.Rivals(x.task.Priority, 1) {
		t := r.First.Owner.(*TaskRecord)
		hinders := func(s seat) bool {
			w := f.workers.get(s.worker)
			if !s.anchored || w == nil || !w.place.Suits(r.First) {
				return false
			}
			return t.suspect(f.counters.Level) || w.place.AwaitsAnchor(r.First, x.asTenant(), keep)
		}
		if t.tenant() != x.asTenant() && slices.ContainsFunc(x.foothold.seats, hinders) {
			return true
		}
	}
	return false
}

// vacateForRivals gives up whole sites for the tasks that an anchor would hinder, although the site has
// slots to spare. These are urgent tasks that need much of a worker, and tasks that must run alone.
func (d *division) vacateForRivals() {
	keep := placement.Keep{Priority: d.loop.task.Priority, Each: d.each}
	for _, r := range d.rivals {
		t, left := r.First.Owner.(*TaskRecord), r.Count
		for _, s := range slices.Backward(d.sites) {
			if left == 0 || !s.suits(r.First) {
				continue
			}
			isOutranked := t.Priority > keep.Priority && s.on.place.AwaitsAnchor(r.First, d.loop.asTenant(), keep)
			if isOutranked || t.suspect(d.level) {
				s.usable, s.outranked = 0, true
				left--
			}
		}
	}
}

// keepsLimitFrom reports whether a candidate must wait for a store, because it would take a place within
// a limit that the rest of the stretch needs. The loop then stores after its round.
func (f *footholds) keepsLimitFrom(t *TaskRecord) (keeps bool) {
	if len(f.steps.members) == 0 || !t.placing.Limited() || f.steps.stretchOf(t) != nil {
		return false
	}
	for _, x := range f.steps.loops {
		o := x.task.Options
		sharesLimit := t.placing.SharesLimitWith(o.queue(), o.Key) || t.placing.SharesLimitWith(DefaultQueue, "")
		if !sharesLimit || !x.holdsAnchors(f.counters.Level) || len(x.foothold.seats) == 0 {
			continue
		}
		keeps = true
		if x.stretch.wanted == noCause {
			x.stretch.wanted = byTurn
			f.steps.touch(x)
		}
	}
	return keeps
}

// leaveLimitToOthers lets a loop without tasks run an ordinary round if other tasks wait within its limits.
func (f *footholds) leaveLimitToOthers(x *stepRecord, at moment) {
	o := x.task.Options
	isAwaited := func(queue, key string) bool { return f.placement.Queue(queue).HasCandidatesUnderLimit(key) }
	if at.level >= firmAnchors && (isAwaited(o.queue(), o.Key) || isAwaited(DefaultQueue, "")) {
		x.foothold.mustLeave = true
		f.steps.touch(x)
	}
}

// skipCrowd follows a candidate that has found no worker. If its loop is in a crowd, the other members would
// find none either, and each command would take quadratic time to learn that.
func (f *footholds) skipCrowd(t *TaskRecord) {
	isInCrowd := func(candidate *placement.Task) bool {
		t := candidate.Owner.(*TaskRecord)
		x := f.steps.of(t)
		return x != nil && x.foothold.crowded && !x.stretch.isOpen() && !t.suspect(f.counters.Level)
	}
	if isInCrowd(&t.placing) && t.placing.IsSkipped() {
		f.placement.SkipAlike(&t.placing, isInCrowd)
	}
}

// lenderOf returns the loop whose kept slots a task can use. A loop lends them to a task that is ahead of it
// in a line, and to the work for which it pauses. n is the task's namespace, or nil.
func (l *stepStore) lenderOf(t *TaskRecord, n *NamespaceRecord) placement.Loop {
	if x := l.loopAround(t); x != nil && x.isPausing() {
		return x.asTenant()
	}
	if t.tenant() != 0 || n == nil || len(n.tasks) == 0 {
		return t.tenant()
	}
	return n.tasks[len(n.tasks)-1].tenant()
}

// dividesSlots reports whether the release of a worker follows Draft.GuestSlots, if the farm's level does.
func (w *Worker) dividesSlots() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(firmAnchors))
}

// allowance returns Draft.GuestSlots and Draft.StretchSlots.
func (d *draftHolders) allowance(t *TaskRecord) (guestSlots, stretchSlots int) {
	w := d.workers.get(t.Worker)
	if w == nil || len(d.steps.loops) == 0 || d.steps.stretchOf(t) != nil {
		return 0, 0
	}
	a := w.place.AllowanceFor(&t.placing, t.Priority, d.steps.lenderOf(t, d.namespaces.get(t.Home())))
	return a.GuestSlots, a.Anchors
}
