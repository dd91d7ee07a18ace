package placement

import "slices"

// These rules decide whether a candidate fits beside kept slots, once HoldAnchors has been called.
//
// A loop with working copies on a worker has an anchor there: a slot and the resources for one of
// its tasks, which no other candidate gets, whatever its priority. The caller ends the anchor when
// the loop has stored these copies.
//
// A worker with Capacity.Divides enforces these decisions itself, because each attempt tells it how
// many slots the tasks outside loops, the non-loop tasks, may use ([Allowance]). Suppose that a
// loop keeps two of six slots. The worker can then get hundreds of short non-loop tasks in advance,
// and still runs only four at once. It can also get all tasks of an anchored loop, and still gives
// the next free slot to a non-loop task. So the tasks that merely wait on such a worker do not
// count as load.
//
// If loops outnumber their slots, a slot of its own would favour one loop over the others. They
// then form a crowd, which keeps its slots in common, and whose members take turns in them like any
// other owners.

// NonLoopPool is the name under which SetAheadIn sets the number of non-loop tasks that a worker
// with kept slots gets in advance. No pool has a space in its name.
const NonLoopPool = "beside loops"

// HoldAnchors makes all further decisions follow the rules for anchors. No loop may keep a slot
// yet.
func (p *Placement) HoldAnchors() { p.tenancy.holdsAnchors = true }

// HasKeeps reports whether any loop keeps a slot of the worker.
func (w *Worker) HasKeeps() bool {
	return w.in.tenancy.keeps > 0 && slices.ContainsFunc(w.tenants(), func(k *tenant) bool { return k.Slots > 0 })
}

// DividesSlots reports whether the worker separates non-loop tasks from the slots that loops keep
// there.
func (w *Worker) DividesSlots() bool {
	return w.capacity.Divides && w.in.tenancy.holdsAnchors && w.HasKeeps()
}

func (w *Worker) hasAnchorBeside(loop Loop) bool {
	return w.in.tenancy.holdsAnchors && slices.ContainsFunc(w.tenants(), func(k *tenant) bool { return k.Anchored && k.loop != loop })
}

// keepsFrom reports whether other loops keep anything from a task with the given priority and loop.
func (w *Worker) keepsFrom(priority int32, loop Loop) bool {
	_, common := w.crowd(priority)
	return w.hasKept(keptFrom(priority, loop)) || w.hasAnchorBeside(loop) || (loop == 0 && common > 0)
}

// crowd returns a member of the crowd with a priority, or nil, and the slots that the crowd keeps.
func (w *Worker) crowd(priority int32) (member *tenant, slots int) {
	most := int(w.capacity.Slots)
	for _, k := range w.tenants() {
		if !k.isInCrowd(priority) {
			continue
		}
		if member == nil || k.loop < member.loop {
			member = k
		}
		if k.Share > 0 {
			slots, most = slots+k.Share, min(most, k.CrowdSlots)
		}
	}
	return member, min(slots, most)
}

// turnAt returns served, the order that the end of a booking records as the last turn of its
// shares, or 0 if it uses no turn. The parts of a loop's first round take turns as single tasks.
// Beside a crowd they use no turn, or all new loops of a token would share the turns of one.
func (b Booking) turnAt(served uint64) uint64 {
	if b.Loop == 0 || b.Task.shares().role != Single {
		return served
	}
	if slices.ContainsFunc(b.Worker.tenants(), func(k *tenant) bool { return k.Crowded }) {
		return 0
	}
	return served
}

// SkipAlike is Skip for the selected candidates that need the same workers and resources as one
// that Take has refused.
func (p *Placement) SkipAlike(t *Task, selects func(*Task) bool) {
	own := t.bucket.subqueue
	for _, sub := range own.needs.subqueues {
		if !sub.wantsSlot() || sub.requirement != own.requirement {
			continue
		}
		if first := sub.best().Task; first.priority == t.priority && selects(first) {
			p.Skip(first)
		}
	}
}

func (k *Keep) isInCrowd(priority int32) bool { return k.Crowded && k.Priority == priority }

func (k *Keep) anchors() int {
	if k.Anchored {
		return 1
	}
	return 0
}

// yields reports whether the worker lets a non-loop task pass the booked tasks of a tenant.
func (w *Worker) yields(k *tenant) bool { return w.capacity.Divides && k.Anchored && k.Each.None() }

// takenByLoops returns what the other loops take of a worker: their bookings, their anchors, and
// the selected slots.
func (w *Worker) takenByLoops(loop Loop, kept keptSlots) (o occupancy) {
	for _, k := range w.tenants() {
		slots := max(kept(k), k.anchors())
		switch {
		case k.loop == loop:
		case w.yields(k):
			o = o.plus(k.Each, slots)
		default:
			o = o.with(k.bookings()).plus(k.Each, slots-k.used)
		}
	}
	return o
}

func nothingKept(*tenant) int { return 0 }

// takenFromNonLoopTasks is takenByLoops for the non-loop tasks with a priority. These tasks can use
// the slots of the loop lender, which is 0 for none.
func (w *Worker) takenFromNonLoopTasks(priority int32, lender Loop) occupancy {
	o := w.takenByLoops(lender, keptFrom(priority, lender))
	member, idle := w.crowd(priority)
	if member == nil {
		return o
	}
	for _, k := range w.tenants() {
		if k.isInCrowd(priority) || k.Slots == 0 { // a member can run where it has no allocation
			idle -= k.used
		}
	}
	return o.plus(member.Each, idle)
}

// nonLoopTasks returns the bookings of the tasks outside loops.
func (w *Worker) nonLoopTasks() occupancy {
	o := w.present()
	for _, k := range w.tenants() {
		o = occupancy{o.slots - k.used, o.sum.Minus(&k.booked)}
	}
	return o
}

// nonLoopTasksAhead returns the number of non-loop tasks that the worker gets in advance for each
// of their slots.
func (w *Worker) nonLoopTasksAhead() int {
	asksForResources := func(k *tenant) bool { return !k.Each.None() }
	if !w.DividesSlots() || w.requirements > 0 || slices.ContainsFunc(w.tenants(), asksForResources) {
		return 0
	}
	return w.pools[NonLoopPool].ahead
}

// runningNonLoopTasks is nonLoopTasks without those that wait on the worker, assuming that they
// have the given priority.
func (w *Worker) runningNonLoopTasks(priority int32) occupancy {
	o := w.nonLoopTasks()
	if w.nonLoopTasksAhead() == 0 {
		return o
	}
	open := int(w.capacity.Slots) - w.takenFromNonLoopTasks(priority, 0).slots
	return occupancy{}.plus(nothing.Amounts, min(o.slots, max(open, 1)))
}

// hasDividedCapacity reports whether a worker that divides its slots can take a booking beyond
// Capacity.Ahead. The tasks of a loop that yields count as one slot.
func (w *Worker) hasDividedCapacity() bool {
	if w.in == nil || !w.DividesSlots() {
		return false
	}
	load := w.load
	for _, k := range w.tenants() {
		if w.yields(k) {
			load -= max(k.used-1, 0)
		}
	}
	return load < int(w.capacity.Slots)*(1+max(w.capacity.Ahead, w.nonLoopTasksAhead()))
}

// admits reports whether the kept slots allow a candidate on a worker that has capacity.
func (w *Worker) admits(t *Task, prefer Preference) bool {
	own := w.tenantOrNone(prefer.Loop)
	switch {
	case prefer.Alone && w.hasAnchorBeside(prefer.Loop):
		return false
	case prefer.Loop == 0:
		return !w.isAwaitedByLarger && w.admitsNonLoopTask(t)
	case !w.leavesAnchors(t, own):
		return false
	// Within its share, a loop always gets the slot.
	case own.used < own.Share && !own.Crowded:
		return true
	// A candidate with a requirement waits for this worker to become emptier.
	case w.isAwaitedByLarger:
		return false
	}
	if w.hasRoomBesideKeeps(t, own, w.nonLoopTasks()) {
		return true
	}
	if w.isWantedByOthers(t, func(*subqueue) bool { return true }) {
		return w.hasRoomBesideKeeps(t, own, w.runningNonLoopTasks(t.priority)) || w.givesTurnInAdvance(t, own)
	}
	mayQueue := !w.keepsFrom(t.priority, own.loop) && w.hasPlainCapacity()
	// With the priority lowest, all kept slots count as taken.
	return mayQueue || w.hasRoomBesideKeeps(t, own, w.runningNonLoopTasks(lowest))
}

// givesTurnInAdvance reports whether a loop without a share can queue on a worker that others want.
// Short tasks would never leave it a free slot there. It gets at most the share that a loop can
// have.
func (w *Worker) givesTurnInAdvance(t *Task, own tenant) bool {
	isOpen := !w.keepsFrom(t.priority, 0) && w.hasPlainCapacity()
	return isOpen && w.in.tenancy.shares[own.loop] == 0 && own.used < max(int(w.capacity.Slots)/2, 1)
}

// tenantOrNone returns a tenant of the worker. For a loop that is none, the result keeps and uses
// nothing.
func (w *Worker) tenantOrNone(loop Loop) tenant {
	if k := w.in.tenancy.find(w.ID, loop); k != nil {
		return *k
	}
	return tenant{loop: loop}
}

func (w *Worker) admitsNonLoopTask(t *Task) bool {
	if !w.keepsFrom(t.priority, 0) {
		return t.requirement() != nothing || w.hasPlainCapacity()
	}
	loops, nonLoopTasks := w.takenFromNonLoopTasks(t.priority, 0), w.nonLoopTasks()
	if loops.with(nonLoopTasks).roomOn(w, t.requirement().Amounts) > 0 {
		return true
	}
	ahead, open := w.nonLoopTasksAhead(), int(w.capacity.Slots)-loops.slots
	return ahead > 0 && t.requirement() == nothing && nonLoopTasks.slots < open*(1+ahead)
}

// hasRoomBesideKeeps reports whether a further task of a loop could start at once beside the given
// non-loop tasks.
func (w *Worker) hasRoomBesideKeeps(t *Task, own tenant, nonLoopTasks occupancy) bool {
	others := w.takenByLoops(own.loop, keptFrom(t.priority, own.loop))
	return others.with(nonLoopTasks).with(own.bookings()).roomOn(w, t.requirement().Amounts) > 0
}

// leavesAnchors reports whether a further task of a loop leaves room for the anchors of the other
// loops.
func (w *Worker) leavesAnchors(t *Task, own tenant) bool {
	if !w.hasAnchorBeside(own.loop) {
		return true
	}
	o := w.takenByLoops(own.loop, nothingKept).with(w.runningNonLoopTasks(lowest)).with(own.bookings())
	return o.roomOn(w, t.requirement().Amounts) > 0
}

// isWantedByOthers reports whether a selected subqueue of other work waits for the worker, with at
// least the priority of a loop's candidate. The loops of a crowd do not count.
func (w *Worker) isWantedByOthers(t *Task, selects func(*subqueue) bool) bool {
	own := t.bucket.subqueue
	member, _ := w.crowd(t.priority)
	isCompetitor := func(sub *subqueue) bool {
		if sub == own || len(sub.ready) == 0 || !sub.pool().IsOrdinary() {
			return false
		}
		isLimited := sub.queue.limiter.blocked || sub.heldByJob()
		isPeer := sub.share.role == OfLoop && (member != nil || sub.share.hasOwnerOf(own.share))
		first := sub.best().Task
		competes := !isLimited && !isPeer && first.priority >= t.priority
		return competes && selects(sub) && w.Suits(first) && w.couldTake(first, 0)
	}
	return slices.ContainsFunc(w.in.needsList, func(set *needsSet) bool { return slices.ContainsFunc(set.subqueues, isCompetitor) })
}

func (s shares) hasOwnerOf(other shares) bool {
	return s.ofOwner != nil && other.ofOwner != nil && s.ofOwner.owner == other.ofOwner.owner
}

// admitsBound reports whether a task that can run nowhere else may be booked on the worker now.
// Beyond its loop's share, it waits on the worker only if it cannot take a slot there that other
// work needs.
func (w *Worker) admitsBound(t *Task, prefer Preference) bool {
	own := w.tenantOrNone(prefer.Loop)
	switch {
	// A task that runs no code delays nobody, and a loop always gets one slot.
	case prefer.Instant, own.used == 0:
		return true
	case !w.leavesAnchors(t, own):
		return false
	case own.used < own.Share:
		return true
	case w.keepsFrom(t.priority, own.loop):
		return w.hasRoomBesideKeeps(t, own, w.runningNonLoopTasks(t.priority))
	}
	cannotPass := func(sub *subqueue) bool { return !w.yields(&own) || sub.requirement != nil }
	return !w.isWantedByOthers(t, cannotPass) || (!w.isAwaitedByLarger && w.hasRoomBesideKeeps(t, own, w.nonLoopTasks()))
}

// AwaitsAnchor reports whether a candidate would fit on the worker if loops gave up their anchors
// there. It counts an anchor of the size keep for the given loop, even if that loop has none yet.
func (w *Worker) AwaitsAnchor(t *Task, loop Loop, keep Keep) bool {
	kept := keptFrom(t.priority, 0)
	without, anchors := w.nonLoopTasks(), occupancy{}.plus(keep.Each, 1)
	for _, k := range w.tenants() {
		switch {
		case k.loop == loop:
		case k.Anchored && k.Priority <= keep.Priority && k.Priority <= t.priority:
			anchors = anchors.plus(k.Each, 1)
		default:
			without = without.with(k.bookings()).plus(k.Each, kept(k)-k.used)
		}
	}
	each := t.requirement().Amounts
	return without.roomOn(w, each) > 0 && without.with(anchors).roomOn(w, each) == 0
}

// Allowance tells a worker how an attempt shares its slots with loops. The zero value sets no
// limit.
type Allowance struct {
	NonLoopSlots int // for a non-loop task: it starts only while fewer non-loop tasks run
	Anchors      int // slots that it must leave to the loops with anchors
}

// AllowanceFor returns the Allowance of a booked task that belongs to no anchored loop. The task
// can use the kept slots of the given loop.
func (w *Worker) AllowanceFor(t *Task, priority int32, loop Loop) (a Allowance) {
	if !w.DividesSlots() || !t.Pool().IsOrdinary() {
		return a
	}
	for _, k := range w.tenants() {
		if k.loop != loop {
			a.Anchors += k.anchors()
		}
	}
	if loop == 0 && w.keepsFrom(priority, 0) {
		a.NonLoopSlots = max(int(w.capacity.Slots)-w.takenFromNonLoopTasks(priority, 0).slots, 1)
	}
	return a
}

// SharesLimitWith reports whether a limit applies both to a task and to the tasks with a queue and
// a key.
func (t *Task) SharesLimitWith(queue, key string) bool {
	q, k := t.bucket.subqueue.queue, t.bucket.key
	hasSameKey := k != nil && k.name == key && !q.settings.KeyLimits.none()
	return q.name == queue && (hasSameKey || !q.settings.Limits.none())
}

// HasCandidatesUnderLimit reports whether a candidate shares a limit with the queue's tasks that
// have a key. The key can be empty, and the queue can be nil.
func (q *Queue) HasCandidatesUnderLimit(key string) bool {
	if q == nil {
		return false
	}
	if !q.settings.Limits.none() {
		return q.limiter.waiting > 0
	}
	k := q.keys[key]
	return k != nil && !q.settings.KeyLimits.none() && k.limiter.waiting > 0
}
