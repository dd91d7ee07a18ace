package placement

import (
	"math"
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/heap"
)

// These functions count the tasks that fit on a worker beside its bookings and kept slots. That
// number is the room on the worker. They do not change the Placement, so queries can use them.

// occupancy is a real or an assumed load of one worker.
type occupancy struct {
	slots int
	sum   resources.Sum
}

// keptSlots selects some of the slots that a tenant keeps.
type keptSlots func(*tenant) int

// lowest is a priority from which all slots are kept.
const lowest = math.MinInt32

// keptFrom selects the slots that other loops keep from a task with the given priority and loop.
func keptFrom(priority int32, loop Loop) keptSlots {
	return func(k *tenant) int {
		if k.loop == loop {
			return 0
		}
		return k.from(priority)
	}
}

func (w *Worker) hasKept(kept keptSlots) bool {
	return slices.ContainsFunc(w.tenants(), func(k *tenant) bool { return kept(k) > 0 })
}

// present returns the bookings of a worker.
func (w *Worker) present() occupancy { return occupancy{w.load, w.sum} }

func (o occupancy) plus(each resources.Amounts, count int) occupancy {
	if count <= 0 {
		return o
	}
	return occupancy{o.slots + count, o.sum.Plus(each, count)}
}

func (o occupancy) with(other occupancy) occupancy {
	if other.slots == 0 {
		return o
	}
	return occupancy{o.slots + other.slots, o.sum.With(&other.sum)}
}

// withIdle adds the selected slots that no task of their loop has booked.
func (o occupancy) withIdle(w *Worker, kept keptSlots) occupancy {
	for _, k := range w.tenants() {
		o = o.plus(k.Each, kept(k)-k.used)
	}
	return o
}

// withAll adds all selected slots.
func (o occupancy) withAll(w *Worker, kept keptSlots) occupancy {
	for _, k := range w.tenants() {
		o = o.plus(k.Each, kept(k))
	}
	return o
}

// roomOn returns the number of further tasks that could run on a worker at once.
func (o occupancy) roomOn(w *Worker, each resources.Amounts) int {
	slots := int(w.capacity.Slots)
	return max(min(slots-o.slots, o.sum.Room(w.offer.Amounts, slots, each)), 0)
}

// Room has the numbers of a loop's tasks that could run on a worker at once.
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
	kept := keptFrom(priority, loop)
	higher := func(k *tenant) int {
		if k.Priority == priority {
			return 0
		}
		return kept(k)
	}
	shared := func(k *tenant) int {
		if k.Priority == priority && k.loop != loop {
			return k.Share
		}
		return kept(k)
	}
	others := w.present()
	if own := w.in.tenancy.find(w.ID, loop); own != nil {
		others = occupancy{max(w.load-own.used, 0), w.sum.Minus(&own.booked)}
	}
	shares := occupancy{}.withAll(w, shared)
	room := Room{
		Excess:   shares.slots - int(w.capacity.Slots),
		Open:     occupancy{}.withAll(w, higher).roomOn(w, each),
		Unshared: shares.roomOn(w, each),
		Vacant:   others.roomOn(w, each),
		Free:     others.withIdle(w, kept).roomOn(w, each),
	}
	// Under the rules for anchors, the tasks that only wait on the worker do not count.
	if w.in.tenancy.holdsAnchors {
		nonLoopTasks := w.runningNonLoopTasks(lowest)
		room.Vacant = nonLoopTasks.with(w.takenByLoops(loop, nothingKept)).roomOn(w, each)
		room.Free = w.runningNonLoopTasks(priority).with(w.takenFromNonLoopTasks(priority, loop)).roomOn(w, each)
	}
	return room
}

// RoomBeside returns the number of a loop's tasks that leave room on the worker for a candidate
// with the same priority, and for the other loops.
func (w *Worker) RoomBeside(t *Task, loop Loop, each resources.Amounts) int {
	return occupancy{}.plus(t.requirement().Amounts, 1).withAll(w, keptFrom(t.priority, loop)).roomOn(w, each)
}

// Peers returns the loops with the given priority that keep slots of the worker, in no particular
// order.
func (w *Worker) Peers(priority int32) (loops []Loop) {
	for _, k := range w.tenants() {
		if k.Slots > 0 && k.Priority == priority {
			loops = append(loops, k.loop)
		}
	}
	return loops
}

// Claimants is like Peers, without the loops that only use slots which nobody else wants.
func (w *Worker) Claimants(priority int32) (loops []Loop) {
	for _, k := range w.tenants() {
		if k.Priority == priority && (k.Share > 0 || k.Crowded) {
			loops = append(loops, k.loop)
		}
	}
	return loops
}

// couldTake reports whether the kept slots leave room for a candidate once all other tasks have
// ended, and the loops of lower priorities have left.
func (w *Worker) couldTake(t *Task, loop Loop) bool {
	kept := keptFrom(t.priority, loop)
	o := occupancy{}.withAll(w, kept)
	// A crowd consists of loops that outnumber their slots, and keep some in common.
	if member, common := w.crowd(t.priority); member != nil && loop == 0 {
		o = o.plus(member.Each, common)
	}
	return o.slots == 0 || w.hasShareOf(loop) || o.roomOn(w, t.requirement().Amounts) > 0
}

func (w *Worker) hasShareOf(loop Loop) bool {
	k := w.in.tenancy.find(w.ID, loop)
	return k != nil && k.Share > 0 && !k.Crowded
}

// IsShutOut reports whether the kept slots leave no room for a candidate on any worker that could
// run it.
func (t *Task) IsShutOut(loop Loop) bool {
	return !slices.ContainsFunc(t.group().workers, func(w *Worker) bool { return w.Suits(t) && w.couldTake(t, loop) })
}

// IsExcludedBy reports whether tasks with these rules avoid the worker while they have another one.
func (w *Worker) IsExcludedBy(rules []Avoid) bool { return w.excludedBy(rules) }

// Competitor stands for the candidates of one subqueue that compete with a loop: they lack only an
// ordinary slot or resources.
type Competitor struct {
	First *Task
	Count int
}

// Competitors returns the candidates with at least the given priority, the best ones first. It
// counts at most the given number of candidates for each competitor.
func (p *Placement) Competitors(priority int32, most int) (list []Competitor) {
	for _, set := range p.needsList {
		for _, sub := range set.subqueues {
			if sub.wantsSlot() && sub.best().Task.priority >= priority {
				list = append(list, Competitor{sub.best().Task, sub.countFrom(priority, most)})
			}
		}
	}
	slices.SortFunc(list, func(a, b Competitor) int {
		if (candidate{a.First}).Before(candidate{b.First}) {
			return -1
		}
		return 1
	})
	return list
}

// countFrom returns the number of ready candidates with at least the given priority, up to a limit.
func (sub *subqueue) countFrom(priority int32, most int) (count int) {
	counts := func(c candidate) bool { return count < most && c.Task.priority >= priority }
	heap.Walk(sub.ready, func(b *bucket) bool {
		if !counts(b.best()) {
			return false
		}
		heap.Walk(b.candidates, func(c candidate) bool {
			if !counts(c) {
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
	isCompetitor := func(sub *subqueue) bool { return sub.wantsSlot() && sub.best().Task.Served() }
	return slices.ContainsFunc(p.needsList, func(set *needsSet) bool { return slices.ContainsFunc(set.subqueues, isCompetitor) })
}

// wantsSlot reports whether the limits let a candidate of the subqueue start in an ordinary slot.
func (sub *subqueue) wantsSlot() bool {
	return sub.heapIndex.InHeap() && !sub.queue.limiter.blocked && sub.pool().IsOrdinary()
}
