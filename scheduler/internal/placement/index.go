package placement

import (
	"math"
	"slices"

	"farm/internal/work/resources"
)

// A task with a requirement needs a worker with enough CPUs, memory, counted resources and
// lifetime. To find one among thousands, each worker group can have an index: a segment tree whose
// leaves are the workers. Each inner node has the maxima of its leaves, so a search skips every
// subtree in which no worker can have enough. firstFree and cheapest are the two searches.

// extent is what a requirement needs or a worker has, in a form that is quick to compare. It does
// not tell counted resources apart, so a worker with a sufficient extent can still lack something.
type extent [numAxes]int64

// The axes of an extent.
const (
	cpuAxis         = iota // in parts of a CPU; see resources.WholeCPU
	memoryAxis             // bytes
	spareMemoryAxis        // bytes that remain after an attempt that does not ask for memory
	countedAxis            // units of all counted resources
	endAxis                // log time until which the worker lives, or must live
	numAxes
)

// noExtent covers no requirement.
var noExtent = extent{math.MinInt64, math.MinInt64, math.MinInt64, math.MinInt64, math.MinInt64}

// covers reports whether the extent is at least as large as another one on every axis.
func (e *extent) covers(other *extent) bool {
	for i := range e {
		if e[i] < other[i] {
			return false
		}
	}
	return true
}

// widen raises each axis to at least the value of another extent.
func (e *extent) widen(other *extent) {
	for i := range e {
		e[i] = max(e[i], other[i])
	}
}

// workerIndex is the tree over the workers of a group. A group has an index only while requirements
// use it.
type workerIndex struct {
	workers []*Worker
	// nodes has the tree, with the children of node i at 2i and 2i+1. Its second half are the leaves,
	// in the order of the workers. Position 0 is unused.
	nodes         []indexNode
	unusedUpdates int // updates since the last search
}

// rootNode is the position of the root in workerIndex.nodes.
const rootNode = 1

// indexNode has the best values among the workers below it.
type indexNode struct {
	free       extent            // for a task that starts now
	offered    extent            // when the worker is empty
	unreserved extent            // like offered, but without reserved workers
	busyUntil  [numClasses]int64 // the earliest Worker.Busy among the unreserved workers
}

// emptyNode is a node that no search accepts.
var emptyNode = indexNode{
	free:       noExtent,
	offered:    noExtent,
	unreserved: noExtent,
	busyUntil:  [numClasses]int64{math.MaxInt64, math.MaxInt64},
}

// leaf returns the node for the present state of a worker.
func (w *Worker) leaf() indexNode {
	node := emptyNode
	if !w.isInService() {
		return node
	}
	offer, slots := w.offer.Amounts, int(w.capacity.Slots)
	units := offer.Units()
	node.offered = extent{
		cpuAxis:     int64(offer.CPUs) * resources.WholeCPU,
		memoryAxis:  offer.Memory,
		countedAxis: units,
		endAxis:     w.endTime(),
	}
	if w.reservedFor == nil {
		node.unreserved = node.offered
		node.busyUntil = [numClasses]int64{uncounted: w.Busy.All, counted: w.Busy.Counted}
	} else {
		units = 0 // a reserved worker has no counted resources for other tasks
	}
	// An attempt that asks for no CPUs or no memory is charged a default amount of them.
	defaults := resources.Share(offer, slots)
	free := w.resourceSum.Free(offer, slots)
	if w.hasSlot() && free.CPU >= defaults.CPU {
		node.free = extent{
			cpuAxis:         free.CPU,
			memoryAxis:      free.Memory,
			spareMemoryAxis: free.Memory - defaults.Memory,
			countedAxis:     max(units-w.resourceSum.Asked().Units(), 0),
			endAxis:         w.endTime(),
		}
	}
	return node
}

// openIndex returns the index of a group, and builds it if necessary.
func (g *workerGroup) openIndex() *workerIndex {
	if g.index == nil {
		leaves := 1
		for leaves < len(g.workers) {
			leaves *= 2
		}
		index := &workerIndex{workers: g.workers, nodes: slices.Repeat([]indexNode{emptyNode}, 2*leaves)}
		for i, worker := range g.workers {
			index.nodes[leaves+i] = worker.leaf()
			worker.membershipIn(g).leafIndex = int32(i)
		}
		for i := leaves - 1; i >= rootNode; i-- {
			index.nodes[i] = index.mergeChildren(i)
		}
		g.index = index
	}
	g.index.unusedUpdates = 0
	return g.index
}

func (idx *workerIndex) root() *indexNode { return &idx.nodes[rootNode] }

// leafCount returns the number of leaves, which is also the position of the first leaf.
func (idx *workerIndex) leafCount() int { return len(idx.nodes) / 2 }

func (idx *workerIndex) workerAt(leaf int) *Worker { return idx.workers[leaf-idx.leafCount()] }

// mergeChildren computes node i from its two children.
func (idx *workerIndex) mergeChildren(i int) indexNode {
	merged, right := idx.nodes[2*i], &idx.nodes[2*i+1]
	merged.free.widen(&right.free)
	merged.offered.widen(&right.offered)
	merged.unreserved.widen(&right.unreserved)
	for c := range numClasses {
		merged.busyUntil[c] = min(merged.busyUntil[c], right.busyUntil[c])
	}
	return merged
}

// minUnusedUpdates is the number of updates without a search that even a small index survives.
const minUnusedUpdates = 64

// updateIndex applies a change of the worker to the index of its group. It drops the index instead
// if the updates since the last search have cost more than a new index.
func (m *membership) updateIndex() {
	index := m.group.index
	index.unusedUpdates++
	if index.unusedUpdates > max(minUnusedUpdates, len(index.workers)) {
		m.group.index = nil
		return
	}
	// Go from the leaf to the root, until a node stays the same.
	i := index.leafCount() + int(m.leafIndex)
	node := m.leaf()
	for index.nodes[i] != node {
		index.nodes[i] = node
		if i == rootNode {
			return
		}
		i /= 2
		node = index.mergeChildren(i)
	}
}

// firstFree returns the first worker below node i on which a task with the requirement can start,
// or nil. minExtent is the extent of that requirement.
func (idx *workerIndex) firstFree(i int, minExtent *extent, req *requirement, now int64) *Worker {
	if !idx.nodes[i].free.covers(minExtent) {
		return nil
	}
	if i < idx.leafCount() { // an inner node
		if worker := idx.firstFree(2*i, minExtent, req, now); worker != nil {
			return worker
		}
		return idx.firstFree(2*i+1, minExtent, req, now)
	}
	if worker := idx.workerAt(i); worker.canStart(req, now) {
		return worker
	}
	return nil
}

// workerSearch describes the worker that cheapest looks for.
type workerSearch struct {
	minExtent extent
	extentOf  func(*indexNode) *extent // selects the extent that must cover minExtent
	cost      func(*indexNode) int64   // of a worker, or the lowest one below a node
	accept    func(*Worker) bool       // the exact test, because extents are only approximate

	bestLeaf int // position of the best leaf so far, or 0
}

// cheapest returns the suitable worker with the lowest cost, and the first by ID among equals. It
// returns nil if there is none.
func (idx *workerIndex) cheapest(search *workerSearch) *Worker {
	idx.visit(search, rootNode, idx.leafCount())
	if search.bestLeaf == 0 {
		return nil
	}
	return idx.workerAt(search.bestLeaf)
}

// visit searches below node i, which has the given number of leaves.
func (idx *workerIndex) visit(search *workerSearch, i, leaves int) {
	node := &idx.nodes[i]
	if !search.extentOf(node).covers(&search.minExtent) {
		return
	}
	if search.bestLeaf > 0 {
		// Skip a subtree that cannot win. At an equal cost, only an earlier leaf wins.
		cost, bestCost := search.cost(node), search.cost(&idx.nodes[search.bestLeaf])
		firstLeaf := i * leaves
		if cost > bestCost || (cost == bestCost && firstLeaf > search.bestLeaf) {
			return
		}
	}
	if leaves == 1 {
		if search.accept(idx.workerAt(i)) {
			search.bestLeaf = i
		}
		return
	}
	// The cheaper child comes first, so that its result can rule out the other child.
	cheaper, dearer := 2*i, 2*i+1
	if search.cost(&idx.nodes[dearer]) < search.cost(&idx.nodes[cheaper]) {
		cheaper, dearer = dearer, cheaper
	}
	idx.visit(search, cheaper, leaves/2)
	idx.visit(search, dearer, leaves/2)
}
