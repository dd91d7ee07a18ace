package placement

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// needsSet is a set of needs that live tasks have.
type needsSet struct {
	needs     []string
	subqueues []*subqueue // one for each queue with such tasks
	group     *workerGroup
	served    bool // a worker of the group takes work, see UpdateServed
}

// workerGroup is a set of workers that satisfy the same sets of needs.
type workerGroup struct {
	workers   []*Worker // by ID
	needsSets int
	ready     heap.Heap[*subqueue]
	turns     heap.Heap[byTurn[*subqueue]]
	full      bool          // no worker had room at the last attempt to assign a task, and none has gained room since
	heapIndex heap.Position // position in Placement.readyGroups
	turnIndex heap.Position // position in Placement.turns
}

func needsKey(needs []string) string { return strings.Join(needs, "\x00") }

func (p *Placement) openNeedsSet(needs []string) *needsSet {
	key := needsKey(needs)
	set := p.needsSets[key]
	if set == nil {
		set = &needsSet{needs: needs}
		p.needsSets[key] = set
		p.needsList = append(p.needsList, set)
		p.joinGroup(set)
		set.served = set.group.takesWork()
	}
	return set
}

func (p *Placement) removeEmptyNeedsSet(set *needsSet) {
	if len(set.subqueues) > 0 {
		return
	}
	delete(p.needsSets, needsKey(set.needs))
	p.needsList = without(p.needsList, set)
	g := set.group
	if g.needsSets--; g.needsSets == 0 {
		p.groups = without(p.groups, g)
		for _, w := range g.workers {
			w.groups = without(w.groups, g)
		}
	}
}

// joinGroup finds or creates the worker group for a set of needs.
func (p *Placement) joinGroup(set *needsSet) {
	var fit []*Worker
	for _, w := range p.workers {
		if w.fits(set.needs) {
			fit = append(fit, w)
		}
	}
	for _, g := range p.groups {
		if slices.Equal(g.workers, fit) {
			g.needsSets++
			set.group = g
			return
		}
	}
	set.group = &workerGroup{workers: fit, needsSets: 1}
	p.groups = append(p.groups, set.group)
	for _, w := range fit {
		w.groups = append(w.groups, set.group)
	}
}

// rebuildGroups creates the worker groups again after workers have changed.
func (p *Placement) rebuildGroups() {
	for _, w := range p.workers {
		w.groups = nil
	}
	p.groups, p.readyGroups, p.turns = nil, heap.Heap[*workerGroup]{}, heap.Heap[byTurn[*workerGroup]]{}
	for _, set := range p.needsList {
		p.joinGroup(set)
		for _, sub := range set.subqueues {
			sub.heapIndex, sub.turnIndex = 0, 0
			p.updateSubqueue(sub)
		}
	}
}

// updateGroups returns the groups of a worker to their heap if the worker has room now.
func (p *Placement) updateGroups(w *Worker) {
	for _, g := range w.groups {
		if g.full && w.hasRoom() {
			g.full = false
			p.updateGroup(g)
		}
	}
}

// has reports whether a worker belongs to the group.
func (g *workerGroup) has(w *Worker) bool { return slices.Contains(w.groups, g) }

// takesWork reports whether a worker of the group accepts tasks, now or when it has a free slot.
func (g *workerGroup) takesWork() bool {
	return slices.ContainsFunc(g.workers, func(w *Worker) bool { return !w.capacity.Drain && w.capacity.Slots > 0 })
}

// UpdateServed updates the result of Task.Served after workers have changed. It reports whether
// that has changed for a set of needs.
func (p *Placement) UpdateServed() (changed bool) {
	for _, set := range p.needsList {
		was := set.served
		set.served = set.group.takesWork()
		changed = changed || set.served != was
	}
	return changed
}
