package placement

import "slices"

// A loop can keep slots of a worker between its tasks, and is then a tenant of that worker (see
// keep.go). The rules in this file decide whether a candidate fits beside the kept slots, once
// HoldAnchors has been called. admitsBesideKeeps decides for most candidates, and admitsBound for
// those that can run on only one worker. Both add up an occupancy (see keep_room.go), and look
// whether the candidate still has room. A loop's share (Keep.Share) is the slots that it keeps even
// from tasks of its own priority. The rules rest on three ideas.
//
// Anchors. A loop with working copies on a worker has an anchor there: a slot and the resources for
// one of its tasks, which no other candidate gets, whatever its priority. The caller ends the
// anchor when the loop has stored these copies.
//
// Divided slots. A worker with Capacity.Divides enforces these decisions itself, because each
// attempt tells it how many slots the tasks outside loops, the non-loop tasks, may use
// ([Allowance]). Suppose that a loop keeps two of six slots. The worker can then get hundreds of
// short non-loop tasks in advance, and still runs only four at once. It can also get all tasks of
// an anchored loop, and still gives the next free slot to a non-loop task. So the tasks that merely
// wait on such a worker do not count as load.
//
// Crowds. If loops outnumber their slots, a slot of its own would favour one loop over the others.
// The loops then form a crowd, which keeps its slots in common, and whose members take turns in
// them like any other owners.

// NonLoopPool is the name under which SetAheadIn sets the number of non-loop tasks that a worker
// with kept slots gets in advance. No pool has a space in its name.
const NonLoopPool = "beside loops"

// HoldAnchors makes all further decisions follow the rules for anchors. No loop may keep a slot
// yet.
func (p *Placement) HoldAnchors() { p.tenancy.holdsAnchors = true }

// HasKeeps reports whether any loop keeps a slot of the worker.
func (w *Worker) HasKeeps() bool {
	return w.placement.KeepsSlots() && slices.ContainsFunc(w.tenants(), func(t *loopTenant) bool { return t.Slots > 0 })
}

// DividesSlots reports whether the worker separates non-loop tasks from the slots that loops keep
// there.
func (w *Worker) DividesSlots() bool {
	return w.capacity.Divides && w.placement.tenancy.holdsAnchors && w.HasKeeps()
}

// ---- whether a candidate may use a worker ----

// admitsBesideKeeps reports whether the kept slots allow a candidate on a worker that has capacity.
func (w *Worker) admitsBesideKeeps(task *Task, prefer Preference) bool {
	if prefer.Alone && w.hasAnchorBeside(prefer.Loop) {
		return false // while the task runs alone, the other loop could not store
	}
	if prefer.Loop == noLoop {
		return !w.isAwaitedByLarger && w.admitsNonLoopTask(task)
	}
	return w.admitsLoopTask(task, w.tenantOrEmpty(prefer.Loop))
}

// admitsNonLoopTask is admitsBesideKeeps for a candidate outside loops.
func (w *Worker) admitsNonLoopTask(task *Task) bool {
	hasRequirement := task.requirement() != noRequirement
	if !w.keepsSlotsFrom(task.priority, noLoop) {
		// The worker will not hold this task back, so it gets only the usual number in advance. For
		// a requirement, the caller has checked that the task can start at once.
		return hasRequirement || w.hasUndividedCapacity()
	}
	loops := w.takenFromNonLoopTasks(task.priority, noLoop)
	nonLoop := w.nonLoopBookings()
	if loops.plus(nonLoop).roomOn(w, task.requirement().Amounts) > 0 {
		return true
	}
	// The task cannot start at once, but a worker that divides its slots can let it wait.
	ahead := w.nonLoopTasksAhead()
	nonLoopSlots := int(w.capacity.Slots) - loops.slots
	return ahead > 0 && !hasRequirement && nonLoop.slots < nonLoopSlots*(1+ahead)
}

// admitsLoopTask is admitsBesideKeeps for a candidate of the given tenant.
func (w *Worker) admitsLoopTask(task *Task, tenant loopTenant) bool {
	switch {
	case !w.leavesAnchors(task, tenant):
		return false
	case tenant.usedSlots < tenant.anchors():
		return true // nobody else can use the anchor, and only the loop's store frees it
	case tenant.usedSlots < tenant.Share && !tenant.Crowded:
		return true // within its share, a loop always gets the slot
	case w.isAwaitedByLarger:
		return false // a candidate with a requirement waits for this worker to become emptier
	case w.hasRoomBesideKeeps(task, tenant, w.nonLoopBookings()):
		return true // there is room even beside the non-loop tasks that only wait on the worker
	}
	// While other work wants the worker, the task needs a slot that the non-loop tasks of its
	// priority cannot use, or must wait for its turn on the worker.
	if w.isWantedByOthers(task, func(*subqueue) bool { return true }) {
		return w.hasRoomBesideKeeps(task, tenant, w.runningNonLoopBookings(task.priority)) || w.givesTurnInAdvance(task, tenant)
	}
	// Otherwise the task may wait on the worker unless it could then take a kept slot. It may also
	// use any slot that non-loop tasks of the lowest priority cannot use.
	mayWaitOnWorker := !w.keepsSlotsFrom(task.priority, tenant.loop) && w.hasUndividedCapacity()
	return mayWaitOnWorker || w.hasRoomBesideKeeps(task, tenant, w.runningNonLoopBookings(lowestPriority))
}

// givesTurnInAdvance reports whether the task of a loop that has no share on any worker may wait on
// a worker that other work wants. Short tasks that are assigned in advance would otherwise never
// leave that loop a free slot. The loop gets at most half of the slots in this way.
func (w *Worker) givesTurnInAdvance(task *Task, tenant loopTenant) bool {
	mayWaitOnWorker := !w.keepsSlotsFrom(task.priority, noLoop) && w.hasUndividedCapacity()
	halfOfSlots := max(int(w.capacity.Slots)/2, 1)
	return mayWaitOnWorker && w.placement.tenancy.shareSlots[tenant.loop] == 0 && tenant.usedSlots < halfOfSlots
}

// admitsBound reports whether a task that can run nowhere else may be booked on the worker now.
// Beyond its loop's share, it waits on the worker only if it cannot take a slot there that other
// work needs.
func (w *Worker) admitsBound(task *Task, prefer Preference) bool {
	tenant := w.tenantOrEmpty(prefer.Loop)
	switch {
	// A task that runs no code delays nobody, and a loop always gets one slot.
	case prefer.Instant, tenant.usedSlots == 0:
		return true
	case !w.leavesAnchors(task, tenant):
		return false
	case tenant.usedSlots < tenant.Share:
		return true
	case w.keepsSlotsFrom(task.priority, tenant.loop):
		return w.hasRoomBesideKeeps(task, tenant, w.runningNonLoopBookings(task.priority))
	}
	// The task delays only the work that cannot pass it on the worker.
	cannotPass := func(sub *subqueue) bool { return !w.letsNonLoopTasksPass(&tenant) || sub.requirement != nil }
	if !w.isWantedByOthers(task, cannotPass) {
		return true
	}
	return !w.isAwaitedByLarger && w.hasRoomBesideKeeps(task, tenant, w.nonLoopBookings())
}

// tenantOrEmpty returns a copy of the tenant for a loop. If the loop is no tenant of the worker,
// the result keeps and uses nothing.
func (w *Worker) tenantOrEmpty(loop Loop) loopTenant {
	if tenant := w.placement.tenancy.find(w.ID, loop); tenant != nil {
		return *tenant
	}
	return loopTenant{loop: loop}
}

// hasRoomBesideKeeps reports whether a further task of a tenant could start at once beside the
// other loops and the given non-loop tasks.
func (w *Worker) hasRoomBesideKeeps(task *Task, tenant loopTenant, nonLoop occupancy) bool {
	otherLoops := w.takenByLoops(tenant.loop, selectKeptFrom(task.priority, tenant.loop))
	return otherLoops.plus(nonLoop).plus(tenant.bookings()).roomOn(w, task.requirement().Amounts) > 0
}

// leavesAnchors reports whether a further task of a tenant leaves room for the anchors of the other
// loops.
func (w *Worker) leavesAnchors(task *Task, tenant loopTenant) bool {
	if !w.hasAnchorBeside(tenant.loop) {
		return true
	}
	otherLoops := w.takenByLoops(tenant.loop, selectNone)
	taken := otherLoops.plus(w.runningNonLoopBookings(lowestPriority)).plus(tenant.bookings())
	return taken.roomOn(w, task.requirement().Amounts) > 0
}

// isWantedByOthers reports whether a selected subqueue of other work waits for the worker, with at
// least the priority of a loop's candidate. The loop's own subqueues do not count, and on a worker
// with a crowd no loop counts.
func (w *Worker) isWantedByOthers(task *Task, selects func(*subqueue) bool) bool {
	taskSub := task.bucket.subqueue
	crowdMember, _ := w.crowd(task.priority)
	return w.placement.hasSubqueue(func(sub *subqueue) bool {
		if sub == taskSub || len(sub.ready) == 0 || !sub.pool().IsOrdinary() {
			return false
		}
		isBlocked := sub.queue.limiter.blocked || sub.isBlockedByJob()
		isExemptLoop := sub.shares.role == OfLoop && (crowdMember != nil || sub.shares.hasOwnerOf(taskSub.shares))
		first := sub.best().Task
		if isBlocked || isExemptLoop || first.priority < task.priority {
			return false
		}
		return selects(sub) && w.Suits(first) && w.hasRoomOnceEmpty(first, noLoop)
	})
}

// ---- what loops and non-loop tasks occupy ----

// hasAnchorBeside reports whether any loop but the given one has an anchor on the worker.
func (w *Worker) hasAnchorBeside(loop Loop) bool {
	isOtherAnchor := func(t *loopTenant) bool { return t.Anchored && t.loop != loop }
	return w.placement.tenancy.holdsAnchors && slices.ContainsFunc(w.tenants(), isOtherAnchor)
}

// keepsSlotsFrom reports whether other loops keep anything from a task with the given priority and
// loop. A crowd keeps its slots only from non-loop tasks.
func (w *Worker) keepsSlotsFrom(priority int32, loop Loop) bool {
	_, crowdSlots := w.crowd(priority)
	return w.hasKept(selectKeptFrom(priority, loop)) || w.hasAnchorBeside(loop) || (loop == noLoop && crowdSlots > 0)
}

// crowd returns the member with the lowest Loop of the crowd with a priority, or nil, and the slots
// that the crowd keeps. The requirement of that member stands for those of all members.
func (w *Worker) crowd(priority int32) (member *loopTenant, slots int) {
	limit := int(w.capacity.Slots)
	for _, tenant := range w.tenants() {
		if !tenant.isInCrowd(priority) {
			continue
		}
		if member == nil || tenant.loop < member.loop {
			member = tenant
		}
		if tenant.Share > 0 {
			slots += tenant.Share
			limit = min(limit, tenant.CrowdSlots)
		}
	}
	return member, min(slots, limit)
}

// letsNonLoopTasksPass reports whether the worker starts a non-loop task before the booked tasks of
// a tenant that still wait there.
func (w *Worker) letsNonLoopTasksPass(tenant *loopTenant) bool {
	return w.capacity.Divides && tenant.Anchored && tenant.Each.None()
}

// takenByLoops returns what all loops but one take of a worker: their bookings, their anchors, and
// the selected slots.
func (w *Worker) takenByLoops(except Loop, kept slotSelector) (taken occupancy) {
	for _, tenant := range w.tenants() {
		if tenant.loop == except {
			continue
		}
		slots := max(kept(tenant), tenant.anchors())
		if w.letsNonLoopTasksPass(tenant) { // bookings beyond these slots delay nobody
			taken = taken.plusTasks(tenant.Each, slots)
		} else {
			taken = taken.plus(tenant.bookings()).plusTasks(tenant.Each, slots-tenant.usedSlots)
		}
	}
	return taken
}

// takenFromNonLoopTasks returns what loops take of a worker from the non-loop tasks with a
// priority, including the idle slots of a crowd. The slots of one loop, the lender, are open to
// these tasks. The lender can be noLoop.
func (w *Worker) takenFromNonLoopTasks(priority int32, lender Loop) occupancy {
	taken := w.takenByLoops(lender, selectKeptFrom(priority, lender))
	crowdMember, idleCrowdSlots := w.crowd(priority)
	if crowdMember == nil {
		return taken
	}
	for _, tenant := range w.tenants() {
		// A member of the crowd can also run on a worker of which it keeps nothing.
		if tenant.isInCrowd(priority) || tenant.Slots == 0 {
			idleCrowdSlots -= tenant.usedSlots
		}
	}
	return taken.plusTasks(crowdMember.Each, idleCrowdSlots)
}

// nonLoopBookings returns the bookings of the tasks outside loops.
func (w *Worker) nonLoopBookings() occupancy {
	rest := w.bookings()
	for _, tenant := range w.tenants() {
		rest.slots -= tenant.usedSlots
		rest.sum = rest.sum.Minus(&tenant.booked)
	}
	return rest
}

// nonLoopTasksAhead returns the number of non-loop tasks that the worker gets in advance for each
// of their slots. It is 0 beside any requirement, because the worker divides only slots.
func (w *Worker) nonLoopTasksAhead() int {
	asksForResources := func(t *loopTenant) bool { return !t.Each.None() }
	if !w.DividesSlots() || w.bookedWithRequirement > 0 || slices.ContainsFunc(w.tenants(), asksForResources) {
		return 0
	}
	return w.pools[NonLoopPool].ahead
}

// runningNonLoopBookings is nonLoopBookings without the tasks that only wait on the worker,
// assuming that all have the given priority.
func (w *Worker) runningNonLoopBookings(priority int32) occupancy {
	booked := w.nonLoopBookings()
	if w.nonLoopTasksAhead() == 0 {
		return booked
	}
	running := min(booked.slots, w.nonLoopSlots(priority))
	return occupancy{}.plusTasks(noRequirement.Amounts, running)
}

// nonLoopSlots returns the number of non-loop tasks with a priority that a worker with divided
// slots runs at once. It is at least 1, so that a booked task cannot starve there.
func (w *Worker) nonLoopSlots(priority int32) int {
	return max(int(w.capacity.Slots)-w.takenFromNonLoopTasks(priority, noLoop).slots, 1)
}

// hasDividedCapacity reports whether a worker that divides its slots can take a booking beyond
// Capacity.Ahead. The bookings of a tenant that non-loop tasks can pass count as one slot.
func (w *Worker) hasDividedCapacity() bool {
	if w.placement == nil || !w.DividesSlots() {
		return false
	}
	load := w.load
	for _, tenant := range w.tenants() {
		if w.letsNonLoopTasksPass(tenant) {
			load -= max(tenant.usedSlots-1, 0)
		}
	}
	return load < int(w.capacity.Slots)*(1+max(w.capacity.Ahead, w.nonLoopTasksAhead()))
}

// ---- queries for the caller ----

// AwaitsAnchor reports whether anchors are all that keeps a candidate from the worker. It assumes
// that the given loop has an anchor there, with the priority and the resources of the given Keep.
// Anchors with a higher priority than that Keep or the candidate count like other kept slots.
func (w *Worker) AwaitsAnchor(task *Task, loop Loop, keep Keep) bool {
	kept := selectKeptFrom(task.priority, noLoop)
	anchors := occupancy{}.plusTasks(keep.Each, 1)
	rest := w.nonLoopBookings()
	for _, tenant := range w.tenants() {
		if tenant.loop == loop {
			continue
		}
		if tenant.Anchored && tenant.Priority <= keep.Priority && tenant.Priority <= task.priority {
			anchors = anchors.plusTasks(tenant.Each, 1)
		} else {
			rest = rest.plus(tenant.bookings()).plusTasks(tenant.Each, kept(tenant)-tenant.usedSlots)
		}
	}
	asked := task.requirement().Amounts
	return rest.roomOn(w, asked) > 0 && rest.plus(anchors).roomOn(w, asked) == 0
}

// Allowance tells a worker how an attempt shares its slots with loops. The zero value sets no
// limit.
type Allowance struct {
	NonLoopSlots int // for a non-loop task: it starts only while fewer non-loop tasks run
	Anchors      int // slots that the attempt must leave to the loops with anchors
}

// AllowanceFor returns the Allowance of a booked task that belongs to no anchored loop. The task
// can use the kept slots of the given loop.
func (w *Worker) AllowanceFor(task *Task, priority int32, loop Loop) (allowance Allowance) {
	if !w.DividesSlots() || !task.Pool().IsOrdinary() {
		return Allowance{}
	}
	for _, tenant := range w.tenants() {
		if tenant.loop != loop {
			allowance.Anchors += tenant.anchors()
		}
	}
	if loop == noLoop && w.keepsSlotsFrom(priority, noLoop) {
		allowance.NonLoopSlots = w.nonLoopSlots(priority)
	}
	return allowance
}
