package placement

import (
	"slices"

	"farm/internal/work/resources"
)

// A loop has no task between two supersteps, but it needs its slots again a moment later. So it can
// keep slots of a worker, with the resources of its tasks. The caller decides how many (a Keep),
// and names the loop of each booking and of each candidate. A loop that keeps or uses slots of a
// worker is a tenant of that worker.
//
// A kept slot is idle while no task of its loop is booked on it. For the tasks from which it is
// kept, an idle slot counts as load. These tasks are also not assigned in advance, because the
// worker would start them in the next free slot, unless it has Capacity.Divides.
//
// The heaps of candidates know nothing of this, so a farm without such loops pays nothing. Take
// looks for a worker on which the candidate leaves the kept slots free. If there is none, Next
// skips the candidate's subqueue for the rest of the round.
//
// This file records what the tenants keep and use. Three other files apply these records:
//
//	keep_room.go    counts the tasks that fit beside kept slots
//	keep_choice.go  chooses the worker of a candidate
//	keep_anchor.go  has the rules that apply after HoldAnchors

// Loop names a loop. The zero value stands for the tasks outside loops.
type Loop uint64

// noLoop is the Loop of the tasks outside loops.
const noLoop Loop = 0

// Keep is the part of a worker that a loop keeps. Tasks of a lower priority get none of its slots,
// and tasks of the same priority only the slots beyond its share. Tasks of a higher priority can
// use all but the anchor, which is the one slot that the loop needs to store its working copies
// there.
type Keep struct {
	Priority int32
	Each     resources.Amounts // what each task of the loop asks for
	Slots    int               // kept from lower priorities
	Share    int               // the part of Slots that is also kept from the same priority
	// Anchored keeps one slot from the same priority even if Share is 0, and after HoldAnchors from
	// all priorities. RoomFor does not count the anchor as a share, because the loop gives it up
	// with its next store.
	Anchored bool
	// Crowded means that the loops of this priority outnumber the slots. These loops form a crowd,
	// which keeps their shares in common: from the tasks outside loops, but not from each other. The
	// crowd keeps at most CrowdSlots.
	Crowded    bool
	CrowdSlots int
}

// slotsKeptFrom returns the number of slots that the loop keeps for itself from the tasks with a
// priority. The slots of a crowd, and an anchor against higher priorities, are counted elsewhere.
func (k *Keep) slotsKeptFrom(priority int32) int {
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

// isInCrowd reports whether the loop belongs to the crowd with a priority.
func (k *Keep) isInCrowd(priority int32) bool { return k.Crowded && k.Priority == priority }

// anchors returns the number of the loop's anchors on the worker.
func (k *Keep) anchors() int {
	if k.Anchored {
		return 1
	}
	return 0
}

// loopTenant is what one loop keeps and uses of one worker.
type loopTenant struct {
	Keep
	loop           Loop
	usedSlots      int            // booked slots
	booked         resources.Sum  // resources of these slots
	attemptsByLine map[string]int // booked attempts in each namespace (Booking.Line)
}

func (t *loopTenant) bookings() occupancy { return occupancy{slots: t.usedSlots, sum: t.booked} }

// tenancy has the tenants of all workers.
type tenancy struct {
	// byWorker has the IDs of workers as keys. So a Keep outlasts its worker, like the caller's
	// record of it.
	byWorker   map[string][]*loopTenant
	keepCount  int          // number of the tenants that keep slots
	usedSlots  map[Loop]int // booked slots on all workers
	shareSlots map[Loop]int // slots that a loop keeps for itself from its own priority, on all workers
	awaited    []*Worker    // workers for which a candidate with a requirement waits (isAwaitedByLarger)

	holdsAnchors bool // HoldAnchors has been called
}

func (w *Worker) tenants() []*loopTenant { return w.placement.tenancy.byWorker[w.ID] }

// find returns a tenant, or nil.
func (t *tenancy) find(workerID string, loop Loop) *loopTenant {
	for _, tenant := range t.byWorker[workerID] {
		if tenant.loop == loop {
			return tenant
		}
	}
	return nil
}

// open returns a tenant, and creates it if necessary.
func (t *tenancy) open(workerID string, loop Loop) *loopTenant {
	tenant := t.find(workerID, loop)
	if tenant == nil {
		tenant = &loopTenant{loop: loop, attemptsByLine: map[string]int{}}
		t.byWorker[workerID] = append(t.byWorker[workerID], tenant)
	}
	return tenant
}

func (t *tenancy) removeIfUnused(workerID string, tenant *loopTenant) {
	if tenant.Slots > 0 || tenant.usedSlots > 0 {
		return
	}
	t.byWorker[workerID] = without(t.byWorker[workerID], tenant)
	if len(t.byWorker[workerID]) == 0 {
		delete(t.byWorker, workerID)
	}
}

// SetKeep replaces what a loop keeps of a worker, which need not exist. The zero Keep keeps
// nothing.
func (p *Placement) SetKeep(workerID string, loop Loop, keep Keep) {
	tenant := p.tenancy.open(workerID, loop)
	old := tenant.Keep
	if old.Slots > 0 {
		p.tenancy.keepCount--
	}
	if keep.Slots > 0 {
		p.tenancy.keepCount++
	}
	addToCount(p.tenancy.shareSlots, loop, keep.slotsKeptFrom(keep.Priority)-old.slotsKeptFrom(old.Priority))
	tenant.Keep = keep
	p.tenancy.removeIfUnused(workerID, tenant)
	if i, found := searchWorkers(p.workers, &Worker{ID: workerID}); found && p.tenancy.holdsAnchors {
		p.updateWorker(p.workers[i]) // its capacity can depend on the kept slots
	}
}

// countBooking adds a booking to its loop if delta is 1, and removes it if delta is -1. It cannot
// rely on Booking.Shared, because the tasks in one slot can belong to different loops.
func (t *tenancy) countBooking(booking Booking, delta int) {
	if booking.Loop == noLoop || !booking.Task.Pool().IsOrdinary() {
		return
	}
	tenant := t.open(booking.Worker.ID, booking.Loop)
	if booking.Line != "" {
		before := tenant.attemptsByLine[booking.Line]
		addToCount(tenant.attemptsByLine, booking.Line, delta)
		// The attempts of one namespace share a slot, so only the first and the last one count.
		if before > 0 && before+delta > 0 {
			return
		}
	}
	tenant.usedSlots += delta
	tenant.booked = tenant.booked.Plus(booking.Task.requirement().Amounts, delta)
	addToCount(t.usedSlots, booking.Loop, delta)
	t.removeIfUnused(booking.Worker.ID, tenant)
}

// addToCount changes a count, and leaves no count of 0 in the map.
func addToCount[K comparable](counts map[K]int, key K, delta int) {
	counts[key] += delta
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// KeepsSlots reports whether any loop keeps a slot.
func (p *Placement) KeepsSlots() bool { return p.tenancy.keepCount > 0 }

// UsedBy returns the number of slots that the tasks of a loop have booked on all workers.
func (p *Placement) UsedBy(loop Loop) int { return p.tenancy.usedSlots[loop] }

// IsUsedBy reports whether a task of a loop has booked a slot of the worker, or shares one.
func (w *Worker) IsUsedBy(loop Loop) bool {
	tenant := w.placement.tenancy.find(w.ID, loop)
	return tenant != nil && tenant.usedSlots > 0
}

// LoopsKeepingFrom returns the loops that keep slots of the worker from the tasks with a priority,
// in ascending order.
func (w *Worker) LoopsKeepingFrom(priority int32) (loops []Loop) {
	for _, tenant := range w.tenants() {
		keepsInCrowd := tenant.isInCrowd(priority) && tenant.Share > 0
		keepsAnchor := tenant.Anchored && w.placement.tenancy.holdsAnchors
		if tenant.slotsKeptFrom(priority) > 0 || keepsInCrowd || keepsAnchor {
			loops = append(loops, tenant.loop)
		}
	}
	slices.Sort(loops)
	return loops
}

// OwesKeptSlot reports whether tasks occupy a slot of the worker that a loop keeps from the given
// priority. The next slot that becomes free then belongs to the loop, so no task with that priority
// may be assigned in advance to follow in a booked slot.
func (w *Worker) OwesKeptSlot(priority int32) bool {
	if !w.placement.KeepsSlots() || !w.keepsSlotsFrom(priority, noLoop) {
		return false
	}
	var wanted int // slots that are booked or kept
	if w.placement.tenancy.holdsAnchors {
		wanted = w.takenFromNonLoopTasks(priority, noLoop).slots + w.runningNonLoopBookings(priority).slots
	} else {
		wanted = w.bookings().plusIdle(w, selectKeptFrom(priority, noLoop)).slots
	}
	return wanted > int(w.capacity.Slots)
}
