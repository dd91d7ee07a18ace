package placement

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// A worker belongs to each workerGroup whose needs it satisfies, and has a membership for each of
// these groups. Through its memberships, a change of the worker reaches the counters, the heap and
// the index of each group.
//
// The heap workerGroup.withCapacity contains all workers of a group that have capacity, so the time
// to choose a worker hardly depends on their number. It may also contain workers that have lost
// their capacity through Exclusive or StopAhead. They leave the heap when they reach its top.

// membership records that a worker belongs to one group.
type membership struct {
	*Worker
	group              *workerGroup
	countedInService   bool          // the worker counts in group.workersInService
	countedReservation *requirement  // the reservation that counts in group.reservedWorkers, or nil
	leafIndex          int32         // position among the leaves of group.index
	heapIndex          heap.Position // position in group.withCapacity
}

func (m *membership) Before(other *membership) bool { return m.isFreerThan(other.Worker, m.group.pool) }

func (m *membership) Position() *heap.Position { return &m.heapIndex }

// isFreerThan orders workers by their free slots in a pool, the most first, and then by ID.
func (w *Worker) isFreerThan(other *Worker, pool Pool) bool {
	if mine, other := w.freeSlotsIn(pool), other.freeSlotsIn(pool); mine != other {
		return mine > other
	}
	return w.ID < other.ID
}

// memberState is what a group knows about one of its workers. With the zero value, the worker
// counts nowhere.
type memberState struct {
	inService   bool
	hasCapacity bool
	reservedFor *requirement
}

// setState replaces what the worker contributes to the counters and the heap of the group.
func (m *membership) setState(state memberState) {
	if m.countedReservation != nil {
		m.group.reservedWorkers[m.countedReservation.class]--
	}
	m.countedReservation = state.reservedFor
	if state.reservedFor != nil {
		m.group.reservedWorkers[state.reservedFor.class]++
	}
	if m.countedInService {
		m.group.workersInService--
	}
	m.countedInService = state.inService
	if state.inService {
		m.group.workersInService++
	}
	heap.Update(&m.group.withCapacity, m, state.hasCapacity)
}

// update applies the present state of the worker to the group.
func (m *membership) update() {
	m.setState(memberState{inService: m.isInService(), hasCapacity: m.hasCapacityIn(m.group.pool), reservedFor: m.reservedFor})
	if m.group.index != nil {
		m.updateIndex()
	}
}

// updateMemberships must be called after each change of a worker's load or capacity.
func (w *Worker) updateMemberships() {
	for _, m := range w.memberships {
		m.update()
	}
}

// membershipIn returns the membership of the worker in a group, or nil.
func (w *Worker) membershipIn(group *workerGroup) *membership {
	for _, m := range w.memberships {
		if m.group == group {
			return m
		}
	}
	return nil
}

// searchWorkers returns the position of a worker in a list that is sorted by ID, and whether it is
// there.
func searchWorkers(list []*Worker, worker *Worker) (position int, found bool) {
	return slices.BinarySearchFunc(list, worker.ID, func(other *Worker, id string) int { return strings.Compare(other.ID, id) })
}

func (g *workerGroup) add(worker *Worker) {
	i, _ := searchWorkers(g.workers, worker)
	g.workers = slices.Insert(g.workers, i, worker)
	g.index = nil // the positions have changed, so openIndex must build it again
	m := &membership{Worker: worker, group: g}
	worker.memberships = append(worker.memberships, m)
	m.update()
}

func (g *workerGroup) remove(worker *Worker) {
	i, _ := searchWorkers(g.workers, worker)
	g.workers = slices.Delete(g.workers, i, i+1)
	g.index = nil
	m := worker.membershipIn(g)
	worker.memberships = without(worker.memberships, m)
	m.setState(memberState{})
}

// has reports whether a worker belongs to the group.
func (g *workerGroup) has(worker *Worker) bool { return worker.membershipIn(g) != nil }

// freest returns the worker with the most free slots among those that have capacity, or nil.
func (g *workerGroup) freest() *Worker {
	for len(g.withCapacity) > 0 {
		m := g.withCapacity[0]
		if m.hasCapacityIn(g.pool) {
			return m.Worker
		}
		heap.Remove(&g.withCapacity, m)
	}
	return nil
}

// leastLoaded returns the worker with the lowest load among those that have capacity, and the first
// by ID among equals, or nil. A linear search is enough, because only the few tasks that must run
// alone need it.
func (g *workerGroup) leastLoaded() (best *Worker) {
	for _, m := range g.withCapacity {
		if !m.hasCapacityIn(g.pool) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(m.LoadIn(g.pool), best.LoadIn(g.pool)), cmp.Compare(m.ID, best.ID)) < 0 {
			best = m.Worker
		}
	}
	return best
}
