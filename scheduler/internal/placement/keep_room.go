package placement

import (
	"math"
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/heap"
)

// A loop can keep slots of a worker between its tasks, and is then a tenant of that worker (see
// keep.go). The functions in this file count the tasks that fit on a worker beside its bookings and
// kept slots. That number is the room on the worker. They add up an occupancy, and then ask it with
// roomOn. They change nothing, so the caller can use them to plan what each loop keeps.

// occupancy is a real or an assumed load of one worker.
type occupancy struct {
	slots int
	sum   resources.Sum // resources of the tasks in these slots
}

// slotSelector returns how many of the slots that a tenant keeps count for a question.
type slotSelector func(*loopTenant) int

// selectNone selects no kept slot.
func selectNone(*loopTenant) int { return 0 }

// lowestPriority is the lowest priority of a task. Loops keep the most slots from such a task.
const lowestPriority = math.MinInt32

// selectKeptFrom selects the slots that other loops withhold from a task with the given priority
// and loop.
func selectKeptFrom(priority int32, loop Loop) slotSelector {
	return func(tenant *loopTenant) int {
		if tenant.loop == loop {
			return 0
		}
		return tenant.slotsKeptFrom(priority)
	}
}

// hasKept reports whether any tenant of the worker keeps a selected slot.
func (w *Worker) hasKept(kept slotSelector) bool {
	return slices.ContainsFunc(w.tenants(), func(t *loopTenant) bool { return kept(t) > 0 })
}

// bookings returns the bookings of a worker.
func (w *Worker) bookings() occupancy { return occupancy{slots: w.load, sum: w.resourceSum} }

// plusTasks adds a number of tasks, each of which asks for the given resources. A negative number
// adds nothing.
func (o occupancy) plusTasks(each resources.Amounts, count int) occupancy {
	if count <= 0 {
		return o
	}
	return occupancy{slots: o.slots + count, sum: o.sum.Plus(each, count)}
}

func (o occupancy) plus(other occupancy) occupancy {
	if other.slots == 0 {
		return o
	}
	return occupancy{slots: o.slots + other.slots, sum: o.sum.With(&other.sum)}
}

// plusIdle adds the selected slots that no task of their loop has booked.
func (o occupancy) plusIdle(worker *Worker, kept slotSelector) occupancy {
	for _, tenant := range worker.tenants() {
		o = o.plusTasks(tenant.Each, kept(tenant)-tenant.usedSlots)
	}
	return o
}

// plusKept adds all selected slots, whether they are booked or idle.
func (o occupancy) plusKept(worker *Worker, kept slotSelector) occupancy {
	for _, tenant := range worker.tenants() {
		o = o.plusTasks(tenant.Each, kept(tenant))
	}
	return o
}

// roomOn returns the number of further tasks with the given resources that could run at once on a
// worker with this occupancy.
func (o occupancy) roomOn(worker *Worker, each resources.Amounts) int {
	slots := int(worker.capacity.Slots)
	return max(min(slots-o.slots, o.sum.Room(worker.offer.Amounts, slots, each)), 0)
}

// Room has the number of a loop's tasks that could run on a worker at once, under four assumptions
// about the other work.
type Room struct {
	Open     int // beside the loops of higher priorities
	Unshared int // beside those loops, and the shares of the other loops with the same priority
	Vacant   int // beside the booked tasks of all other work
	Free     int // beside those tasks, and the idle slots that are kept from the loop

	Excess int // by how many slots the shares of the other loops exceed the worker
}

// RoomFor returns the room for a loop whose tasks have the given priority, and ask for the given
// resources.
func (w *Worker) RoomFor(loop Loop, priority int32, each resources.Amounts) Room {
	kept := selectKeptFrom(priority, loop)
	keptByHigher := func(t *loopTenant) int {
		if t.Priority == priority {
			return 0
		}
		return kept(t)
	}
	keptByHigherOrShared := func(t *loopTenant) int {
		if t.Priority == priority && t.loop != loop {
			return t.Share
		}
		return kept(t)
	}
	otherShares := occupancy{}.plusKept(w, keptByHigherOrShared)
	room := Room{
		Open:     occupancy{}.plusKept(w, keptByHigher).roomOn(w, each),
		Unshared: otherShares.roomOn(w, each),
		Excess:   otherShares.slots - int(w.capacity.Slots),
	}
	// Under the rules for anchors, the tasks that only wait on the worker do not count.
	if w.placement.tenancy.holdsAnchors {
		room.Vacant = w.runningNonLoopBookings(lowestPriority).plus(w.takenByLoops(loop, selectNone)).roomOn(w, each)
		room.Free = w.runningNonLoopBookings(priority).plus(w.takenFromNonLoopTasks(priority, loop)).roomOn(w, each)
		return room
	}
	otherBookings := w.bookings()
	if tenant := w.placement.tenancy.find(w.ID, loop); tenant != nil {
		otherBookings = occupancy{slots: max(w.load-tenant.usedSlots, 0), sum: w.resourceSum.Minus(&tenant.booked)}
	}
	room.Vacant = otherBookings.roomOn(w, each)
	room.Free = otherBookings.plusIdle(w, kept).roomOn(w, each)
	return room
}

// RoomBeside returns the number of a loop's tasks that leave room on the worker for a candidate
// with the same priority, and for the other loops.
func (w *Worker) RoomBeside(task *Task, loop Loop, each resources.Amounts) int {
	ofCandidate := occupancy{}.plusTasks(task.requirement().Amounts, 1)
	return ofCandidate.plusKept(w, selectKeptFrom(task.priority, loop)).roomOn(w, each)
}

// Peers returns the loops with the given priority that keep slots of the worker, in no particular
// order.
func (w *Worker) Peers(priority int32) (loops []Loop) {
	for _, tenant := range w.tenants() {
		if tenant.Slots > 0 && tenant.Priority == priority {
			loops = append(loops, tenant.loop)
		}
	}
	return loops
}

// Claimants is like Peers, but returns only the loops that have a share of the worker or belong to
// its crowd. The others only use slots that nobody else wants.
func (w *Worker) Claimants(priority int32) (loops []Loop) {
	for _, tenant := range w.tenants() {
		if tenant.Priority == priority && (tenant.Share > 0 || tenant.Crowded) {
			loops = append(loops, tenant.loop)
		}
	}
	return loops
}

// hasRoomOnceEmpty reports whether the kept slots leave room for a candidate once all other tasks
// have ended, and the loops of lower priorities have left.
func (w *Worker) hasRoomOnceEmpty(task *Task, loop Loop) bool {
	taken := occupancy{}.plusKept(w, selectKeptFrom(task.priority, loop))
	// A crowd consists of loops that outnumber their slots, and keep some in common.
	if member, crowdSlots := w.crowd(task.priority); member != nil && loop == noLoop {
		taken = taken.plusTasks(member.Each, crowdSlots)
	}
	return taken.slots == 0 || w.hasShareOf(loop) || taken.roomOn(w, task.requirement().Amounts) > 0
}

// hasShareOf reports whether a loop keeps slots of the worker for itself, even from its own
// priority.
func (w *Worker) hasShareOf(loop Loop) bool {
	tenant := w.placement.tenancy.find(w.ID, loop)
	return tenant != nil && tenant.Share > 0 && !tenant.Crowded
}

// IsShutOut reports whether the kept slots leave no room for a candidate on any worker that could
// run it.
func (t *Task) IsShutOut(loop Loop) bool {
	return !slices.ContainsFunc(t.group().workers, func(w *Worker) bool { return w.Suits(t) && w.hasRoomOnceEmpty(t, loop) })
}

// ---- the candidates that want the slots of loops ----

// Competitor stands for the candidates of one subqueue that compete with a loop: they lack only an
// ordinary slot or resources.
type Competitor struct {
	First *Task // the best candidate
	Count int   // number of the candidates
}

// Competitors returns the competitors with at least the given priority, the best one first. Each
// Count stops at the given limit.
func (p *Placement) Competitors(priority int32, limit int) (list []Competitor) {
	for _, set := range p.orderedSets {
		for _, sub := range set.subqueues {
			if sub.wantsSlot() && sub.best().Task.priority >= priority {
				list = append(list, Competitor{First: sub.best().Task, Count: sub.countAtLeast(priority, limit)})
			}
		}
	}
	slices.SortFunc(list, func(a, b Competitor) int { return compareCandidates(a.First, b.First) })
	return list
}

// countAtLeast returns the number of ready candidates with at least the given priority, up to a
// limit. Nothing below a candidate in a heap has a higher priority, so both walks can stop early.
func (sub *subqueue) countAtLeast(priority int32, limit int) (count int) {
	isCounted := func(c candidate) bool { return count < limit && c.Task.priority >= priority }
	heap.Walk(sub.ready, func(b *bucket) (descend bool) {
		if !isCounted(b.best()) {
			return false
		}
		heap.Walk(b.candidates, func(c candidate) (descend bool) {
			if !isCounted(c) {
				return false
			}
			count++
			return true
		})
		return true
	})
	return count
}

// HasCompetitors reports whether a candidate has a worker, and lacks only an ordinary slot or
// resources.
func (p *Placement) HasCompetitors() bool {
	return p.hasSubqueue(func(sub *subqueue) bool { return sub.wantsSlot() && sub.best().Task.Served() })
}

// wantsSlot reports whether the limits let a candidate of the subqueue start in an ordinary slot.
func (sub *subqueue) wantsSlot() bool { return sub.waitsOnlyForWorker() && sub.pool().IsOrdinary() }
