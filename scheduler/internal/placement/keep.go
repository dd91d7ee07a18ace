package placement

import (
	"slices"

	"farm/internal/work/resources"
)

// A loop has no task between two supersteps, but it needs its slots again a moment later. So it can
// keep slots of a worker, with the resources of its tasks. The caller decides how many (Keep), and
// names the loop of each booking and of each candidate. A kept slot is idle while no task of the
// loop is booked on it.
//
// Idle slots count as load for the tasks from which they are kept. These tasks also get nothing in
// advance on a worker that would start them in the next free slot. A worker with Capacity.Divides
// can hold such tasks back itself.
//
// The heaps know nothing of this, so a farm without such loops pays nothing. Take looks for a
// worker on which the candidate leaves the kept slots free. If there is none, Next skips the
// candidate's subqueue for the rest of the round. [Worker.RoomFor] has the numbers from which the
// caller divides the slots.

// Loop names a loop. The zero value stands for the tasks outside loops.
type Loop uint64

// Keep is the part of a worker that a loop keeps. Tasks of a higher priority can use all but the
// anchor, which is the one slot that the loop needs to store its working copies there.
type Keep struct {
	Priority int32
	Each     resources.Amounts // what each task of the loop asks for
	Slots    int               // kept from lower priorities
	Share    int               // the part of Slots that is also kept from the same priority
	// Anchored keeps one slot from the same priority even if Share is 0, and after HoldAnchors from
	// all priorities. Other loops can plan with that slot, because this loop is ready to leave it.
	Anchored bool
	// Crowded means that the loop keeps its Share in common with the other such loops of its
	// priority. Together they keep at most CrowdSlots.
	Crowded    bool
	CrowdSlots int
}

// from returns the number of slots that are kept from the tasks with a priority.
func (k *Keep) from(priority int32) int {
	switch {
	case priority < k.Priority:
		return k.Slots
	case priority > k.Priority, k.Crowded:
		return 0
	case k.Anchored:
		return max(k.Share, 1)
	}
	return k.Share
}

// tenant is a loop that keeps or uses slots of one worker, with these slots.
type tenant struct {
	Keep
	loop   Loop
	used   int            // booked slots
	booked resources.Sum  // of these slots
	lines  map[string]int // booked attempts by Booking.Line
}

func (k *tenant) bookings() occupancy { return occupancy{k.used, k.booked} }

// tenancy has the tenants of all workers.
type tenancy struct {
	// byWorker has the IDs of workers as keys. So a Keep outlasts its worker, like the caller's
	// record of it.
	byWorker map[string][]*tenant
	keeps    int          // tenants that keep slots
	used     map[Loop]int // booked slots on all workers
	shares   map[Loop]int // slots that a loop keeps for itself from its own priority, on all workers
	awaited  []*Worker    // those with isAwaitedByLarger

	holdsAnchors bool // HoldAnchors has been called
}

func (w *Worker) tenants() []*tenant { return w.in.tenancy.byWorker[w.ID] }

// find returns a tenant, or nil.
func (y *tenancy) find(worker string, loop Loop) *tenant {
	for _, k := range y.byWorker[worker] {
		if k.loop == loop {
			return k
		}
	}
	return nil
}

func (y *tenancy) open(worker string, loop Loop) *tenant {
	k := y.find(worker, loop)
	if k == nil {
		k = &tenant{loop: loop, lines: map[string]int{}}
		y.byWorker[worker] = append(y.byWorker[worker], k)
	}
	return k
}

func (y *tenancy) removeIfUnused(worker string, k *tenant) {
	if k.Slots > 0 || k.used > 0 {
		return
	}
	y.byWorker[worker] = without(y.byWorker[worker], k)
	if len(y.byWorker[worker]) == 0 {
		delete(y.byWorker, worker)
	}
}

// SetKeep replaces what a loop keeps of a worker, which need not exist. The zero Keep keeps
// nothing.
func (p *Placement) SetKeep(worker string, loop Loop, keep Keep) {
	y := &p.tenancy
	k := y.open(worker, loop)
	// min is 1 if the tenant keeps any slot, so this counts a tenant that begins or ceases to do
	// so.
	y.keeps += min(keep.Slots, 1) - min(k.Slots, 1)
	addTo(y.shares, loop, keep.from(keep.Priority)-k.from(k.Priority))
	k.Keep = keep
	y.removeIfUnused(worker, k)
	if i, found := indexOf(p.workers, &Worker{ID: worker}); found && y.holdsAnchors {
		p.updateWorker(p.workers[i]) // its capacity can depend on the kept slots
	}
}

// count adds a booking to its loop, or removes it if by is -1. Booking.Shared is of no use here,
// because the tasks in one slot can belong to different loops.
func (y *tenancy) count(b Booking, by int) {
	if b.Loop == 0 || !b.Task.Pool().IsOrdinary() {
		return
	}
	k := y.open(b.Worker.ID, b.Loop)
	if b.Line != "" {
		before := k.lines[b.Line]
		addTo(k.lines, b.Line, by)
		// The attempts of one namespace share a slot, so only the first and the last one count.
		if before > 0 && before+by > 0 {
			return
		}
	}
	k.used += by
	k.booked = k.booked.Plus(b.Task.requirement().Amounts, by)
	addTo(y.used, b.Loop, by)
	y.removeIfUnused(b.Worker.ID, k)
}

func addTo[K comparable](counts map[K]int, key K, by int) {
	counts[key] += by
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// KeepsSlots reports whether any loop keeps a slot.
func (p *Placement) KeepsSlots() bool { return p.tenancy.keeps > 0 }

// UsedBy returns the number of slots that the tasks of a loop have booked on all workers.
func (p *Placement) UsedBy(loop Loop) int { return p.tenancy.used[loop] }

// IsUsedBy reports whether a task of a loop has booked a slot of the worker, or shares one.
func (w *Worker) IsUsedBy(loop Loop) bool {
	k := w.in.tenancy.find(w.ID, loop)
	return k != nil && k.used > 0
}

// LoopsKeepingFrom returns the loops that keep slots of the worker from the tasks with a priority,
// in ascending order.
func (w *Worker) LoopsKeepingFrom(priority int32) (loops []Loop) {
	for _, k := range w.tenants() {
		isKept := k.from(priority) > 0 || (k.isInCrowd(priority) && k.Share > 0)
		if isKept || (k.Anchored && w.in.tenancy.holdsAnchors) {
			loops = append(loops, k.loop)
		}
	}
	slices.Sort(loops)
	return loops
}

// OwesKeptSlot reports whether a loop waits for a slot that it keeps from the tasks with a
// priority. No such task may then follow in a booked slot.
func (w *Worker) OwesKeptSlot(priority int32) bool {
	if w.in.tenancy.keeps == 0 {
		return false
	}
	// The loop 0 stands for a task outside all loops.
	if !w.keepsFrom(priority, 0) {
		return false
	}
	if w.in.tenancy.holdsAnchors {
		return w.takenFromNonLoopTasks(priority, 0).slots+w.runningNonLoopTasks(priority).slots > int(w.capacity.Slots)
	}
	return w.present().withIdle(w, keptFrom(priority, 0)).slots > int(w.capacity.Slots)
}
