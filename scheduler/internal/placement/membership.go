package placement

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// The heap workerGroup.open contains all workers of a group that have capacity, so the choice of a
// worker does not depend on their number. It may also contain workers that have lost their capacity
// through Exclusive or StopAhead. They leave it when they reach its top.

// membership records that a worker belongs to one group.
type membership struct {
	*Worker
	group       *workerGroup
	taker       bool          // the worker counts in group.takers
	reservation *requirement  // the reservation that counts in group.reserved
	position    int32         // in group.index
	heapIndex   heap.Position // in group.open
}

func (m *membership) Before(o *membership) bool { return m.isFreerThan(o.Worker, m.group.pool) }

// isFreerThan orders workers by their free slots in a pool, the most first, and then by ID.
func (w *Worker) isFreerThan(o *Worker, pool Pool) bool {
	if mine, other := w.freeIn(pool), o.freeIn(pool); mine != other {
		return mine > other
	}
	return w.ID < o.ID
}

func (m *membership) Position() *heap.Position { return &m.heapIndex }

// set updates the group of a membership.
func (m *membership) set(takes, hasCapacity bool, reserved *requirement) {
	if m.reservation != nil {
		m.group.reserved[m.reservation.class]--
	}
	m.reservation = reserved
	if reserved != nil {
		m.group.reserved[reserved.class]++
	}
	switch {
	case takes && !m.taker:
		m.group.takers++
	case m.taker && !takes:
		m.group.takers--
	}
	m.taker = takes
	heap.Update(&m.group.open, m, hasCapacity)
}

func (m *membership) update() {
	m.set(m.takes(), m.hasCapacityIn(m.group.pool), m.reserved)
	if m.group.index != nil {
		m.updateIndex()
	}
}

// updateMemberships must follow each change of a worker's load or capacity.
func (w *Worker) updateMemberships() {
	for _, m := range w.memberships {
		m.update()
	}
}

// membershipIn returns the membership of the worker in a group, or nil.
func (w *Worker) membershipIn(g *workerGroup) *membership {
	for _, m := range w.memberships {
		if m.group == g {
			return m
		}
	}
	return nil
}

// indexOf returns the position of a worker in a list that is sorted by ID, and whether it is there.
func indexOf(list []*Worker, w *Worker) (int, bool) {
	return slices.BinarySearchFunc(list, w.ID, func(o *Worker, id string) int { return strings.Compare(o.ID, id) })
}

func (g *workerGroup) add(w *Worker) {
	i, _ := indexOf(g.workers, w)
	g.workers, g.index = slices.Insert(g.workers, i, w), nil
	m := &membership{Worker: w, group: g}
	w.memberships = append(w.memberships, m)
	m.update()
}

func (g *workerGroup) remove(w *Worker) {
	i, _ := indexOf(g.workers, w)
	g.workers, g.index = slices.Delete(g.workers, i, i+1), nil
	m := w.membershipIn(g)
	w.memberships = without(w.memberships, m)
	m.set(false, false, nil)
}

// has reports whether a worker belongs to the group.
func (g *workerGroup) has(w *Worker) bool { return w.membershipIn(g) != nil }

// freest returns the worker with the most free slots among those that have capacity, or nil.
func (g *workerGroup) freest() *Worker {
	for len(g.open) > 0 {
		m := g.open[0]
		if m.hasCapacityIn(g.pool) {
			return m.Worker
		}
		heap.Remove(&g.open, m)
	}
	return nil
}

// leastLoaded returns the worker with the lowest load among those that have capacity, or nil. It
// examines each of them, because few tasks must run alone.
func (g *workerGroup) leastLoaded() (best *Worker) {
	for _, m := range g.open {
		isLess := best == nil || cmp.Or(cmp.Compare(m.LoadIn(g.pool), best.LoadIn(g.pool)), cmp.Compare(m.ID, best.ID)) < 0
		if isLess && m.hasCapacityIn(g.pool) {
			best = m.Worker
		}
	}
	return best
}
