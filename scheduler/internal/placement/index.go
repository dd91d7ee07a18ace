package placement

import (
	"math"
	"slices"

	"farm/internal/work/resources"
)

// extent is what a requirement needs or a worker has, in a form that is quick to compare. It does
// not tell counted resources apart, so a worker with a sufficient extent can still lack something.
type extent [axes]int64

const (
	cpuAxis         = iota // as in resources.Capacity
	memoryAxis             // bytes
	spareMemoryAxis        // bytes that remain after an attempt that does not ask for memory
	countedAxis            // units of all counted resources
	endAxis                // log time
	axes
)

// noExtent covers no requirement.
var noExtent = extent{math.MinInt64, math.MinInt64, math.MinInt64, math.MinInt64, math.MinInt64}

func (e *extent) covers(needs *extent) bool {
	for i := range e {
		if e[i] < needs[i] {
			return false
		}
	}
	return true
}

func (e *extent) widen(other *extent) {
	for i := range e {
		e[i] = max(e[i], other[i])
	}
}

// index is a binary tree over the workers of a group. Each node has the greatest extents of the
// workers below it, so a search skips the parts without a suitable one. A group only has an index
// while requirements use it.
type index struct {
	workers []*Worker
	nodes   []node // the children of i are 2i and 2i+1, and the second half has the workers
	unused  int    // updates since the last use
}

type node struct {
	free       extent         // for a task that starts now
	offered    extent         // when the worker is empty
	unreserved extent         // the same without reserved workers
	busyUntil  [classes]int64 // the earliest Worker.Busy among the unreserved workers
}

var noNode = node{noExtent, noExtent, noExtent, [classes]int64{math.MaxInt64, math.MaxInt64}}

// node returns the leaf of a worker.
func (w *Worker) node() node {
	n := noNode
	if !w.takes() {
		return n
	}
	offer, slots := w.offer.Amounts, int(w.capacity.Slots)
	units := offer.Units()
	n.offered = extent{int64(offer.CPUs) * resources.WholeCPU, offer.Memory, 0, units, w.end()}
	if w.reserved == nil {
		n.unreserved, n.busyUntil = n.offered, [classes]int64{w.Busy.All, w.Busy.Counted}
	} else {
		// A reserved worker has no counted resources for other tasks.
		units = 0
	}
	if share, free := resources.Share(offer, slots), w.sum.Free(offer, slots); w.hasSlot() && free.CPU >= share.CPU {
		n.free = extent{free.CPU, free.Memory, free.Memory - share.Memory, max(units-w.sum.Asked().Units(), 0), w.end()}
	}
	return n
}

// openIndex returns the index of a group, and builds it if necessary.
func (g *workerGroup) openIndex() *index {
	if g.index == nil {
		leaves := 1
		for leaves < len(g.workers) {
			leaves *= 2
		}
		x := &index{workers: g.workers, nodes: slices.Repeat([]node{noNode}, 2*leaves)}
		for i, w := range g.workers {
			x.nodes[leaves+i], w.membershipIn(g).position = w.node(), int32(i)
		}
		for i := leaves - 1; i > 0; i-- {
			x.nodes[i] = x.merged(i)
		}
		g.index = x
	}
	g.index.unused = 0
	return g.index
}

func (x *index) root() *node { return &x.nodes[1] }

func (x *index) leaves() int { return len(x.nodes) / 2 }

func (x *index) merged(i int) node {
	n, other := x.nodes[2*i], &x.nodes[2*i+1]
	n.free.widen(&other.free)
	n.offered.widen(&other.offered)
	n.unreserved.widen(&other.unreserved)
	for c := range classes {
		n.busyUntil[c] = min(n.busyUntil[c], other.busyUntil[c])
	}
	return n
}

// minUnused is the number of updates without a use that every index outlasts.
const minUnused = 64

// updateIndex follows a change of the worker. It drops an index whose updates have cost more than a
// new one.
func (m *membership) updateIndex() {
	x := m.group.index
	x.unused++
	if x.unused > max(minUnused, len(x.workers)) {
		m.group.index = nil
		return
	}
	// Go from the leaf to the root, until a node stays the same.
	for i, n := x.leaves()+int(m.position), m.node(); x.nodes[i] != n; n = x.merged(i) {
		x.nodes[i] = n
		i /= 2
		if i == 0 {
			return
		}
	}
}

// firstFree returns the first worker below node i on which a task with the requirement can start,
// or nil.
func (x *index) firstFree(i int, needs *extent, r *requirement, now int64) *Worker {
	switch {
	case !x.nodes[i].free.covers(needs):
	case i < x.leaves():
		if w := x.firstFree(2*i, needs, r, now); w != nil {
			return w
		}
		return x.firstFree(2*i+1, needs, r, now)
	case x.workers[i-x.leaves()].canStart(r, now):
		return x.workers[i-x.leaves()]
	}
	return nil
}

// search describes the worker that cheapest looks for.
type search struct {
	needs  extent
	extent func(*node) *extent // must cover needs
	cost   func(*node) int64   // of a worker, or the lowest one below a node
	accept func(*Worker) bool

	found int // the best leaf so far, or 0
}

// cheapest returns the suitable worker with the lowest cost, and the first by ID among equals. It
// returns nil if there is none.
func (x *index) cheapest(s *search) *Worker {
	x.visit(s, 1, x.leaves())
	if s.found == 0 {
		return nil
	}
	return x.workers[s.found-x.leaves()]
}

// visit searches below node i, which has width leaves.
func (x *index) visit(s *search, i, width int) {
	n := &x.nodes[i]
	if !s.extent(n).covers(&s.needs) {
		return
	}
	if s.found > 0 {
		// i*width is the first leaf below the node. At an equal cost only an earlier leaf can win.
		if cost, best := s.cost(n), s.cost(&x.nodes[s.found]); cost > best || cost == best && i*width > s.found {
			return
		}
	}
	if width == 1 {
		if s.accept(x.workers[i-x.leaves()]) {
			s.found = i
		}
		return
	}
	first, second := 2*i, 2*i+1
	if s.cost(&x.nodes[second]) < s.cost(&x.nodes[first]) {
		first, second = second, first
	}
	x.visit(s, first, width/2)
	x.visit(s, second, width/2)
}
