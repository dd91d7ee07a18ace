package placement

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// needsSet is a set of needs that live tasks have, or a spare one.
type needsSet struct {
	needs     []string
	avoids    *avoidance // nil unless its tasks avoid workers
	pool      Pool
	key       string      // identifies the pool, the needs and the rules
	subqueues []*subqueue // one for each queue, requirement and job with such tasks; none in a spare set
	group     *workerGroup
	served    bool // a worker of the group takes work, as of the last UpdateServed
}

// maxSpareSets is the number of sets of needs that are kept after their last task. A new set must
// examine every worker, and tasks that run one after the other would each need a new one.
const maxSpareSets = 16

// workerGroup is a set of workers that satisfy the same sets of needs. No two groups have the same
// workers and pool.
type workerGroup struct {
	pool      Pool                   // of all its sets
	workers   []*Worker              // by ID
	open      heap.Heap[*membership] // those of them with capacity, the freest first
	takers    int                    // workers that accept tasks, now or when they have a free slot
	reserved  [classes]int           // reserved workers
	index     *index                 // nil unless requirements search the group
	sets      []*needsSet
	ready     heap.Heap[*subqueue]
	turns     heap.Heap[byTurn[*subqueue]]
	full      bool          // no worker had capacity at the last attempt to assign a task, and none has gained capacity since
	heapIndex heap.Position // position in Placement.readyGroups
	turnIndex heap.Position // position in Placement.turns
}

func needsKey(needs []string) string { return strings.Join(needs, "\x00") }

// openNeedsSet returns a set, and creates it if necessary. avoids can be nil.
func (p *Placement) openNeedsSet(needs []string, avoids *avoidance, o Pool) *needsSet {
	key := o.key() + needsKey(needs) + avoids.key()
	set := p.needsSets[key]
	if set != nil {
		return set
	}
	if i := slices.IndexFunc(p.spareSets, func(s *needsSet) bool { return s.key == key }); i >= 0 {
		set = p.spareSets[i]
		p.spareSets = slices.Delete(p.spareSets, i, i+1)
	} else {
		set = &needsSet{needs: needs, avoids: avoids, pool: o, key: key}
		p.moveSet(set, p.groupFor(set))
	}
	if avoids != nil {
		p.avoiding = append(p.avoiding, set)
	}
	p.needsSets[key] = set
	p.needsList = append(p.needsList, set)
	set.served = set.group.takers > 0
	return set
}

// removeEmptyNeedsSet turns a set without tasks into a spare one, or removes it if it avoids
// workers.
func (p *Placement) removeEmptyNeedsSet(set *needsSet) {
	if len(set.subqueues) > 0 {
		return
	}
	delete(p.needsSets, set.key)
	p.needsList = without(p.needsList, set)
	if g := set.group; !slices.ContainsFunc(g.sets, func(s *needsSet) bool { return len(s.subqueues) > 0 }) {
		g.full = false // like a new group, so that spare sets influence no decision
	}
	if set.avoids != nil {
		p.avoiding = without(p.avoiding, set)
		p.leaveGroup(set)
		return
	}
	p.spareSets = append(p.spareSets, set)
	if len(p.spareSets) > maxSpareSets {
		p.leaveGroup(p.spareSets[0])
		p.spareSets = slices.Delete(p.spareSets, 0, 1)
	}
}

// groupFor finds or creates the worker group for a set of needs. It first decides which workers the
// set avoids.
func (p *Placement) groupFor(set *needsSet) *workerGroup {
	if set.avoids != nil {
		set.avoids.heed(set.needs, p.workers)
	}
	var fit []*Worker
	for _, w := range p.workers {
		if set.admits(w) {
			fit = append(fit, w)
		}
	}
	if i := slices.IndexFunc(p.groups, func(g *workerGroup) bool { return g.is(fit, set.pool) }); i >= 0 {
		return p.groups[i]
	}
	return p.newGroup(fit, set.pool)
}

func (g *workerGroup) is(workers []*Worker, o Pool) bool {
	return g.pool == o && slices.Equal(g.workers, workers)
}

// newGroup creates a group of workers, which must be sorted by ID. It must get a set of needs.
func (p *Placement) newGroup(workers []*Worker, o Pool) *workerGroup {
	g := &workerGroup{pool: o}
	for _, w := range workers {
		g.add(w)
	}
	p.groups = append(p.groups, g)
	return g
}

// moveSet moves a set of needs with its candidates to another group.
func (p *Placement) moveSet(set *needsSet, to *workerGroup) {
	if set.group != nil {
		p.leaveGroup(set)
	}
	set.group, to.sets = to, append(to.sets, set)
	for _, sub := range set.subqueues {
		p.updateSubqueue(sub)
	}
}

// leaveGroup takes a set of needs out of its group, and removes the group if it has no other set.
func (p *Placement) leaveGroup(set *needsSet) {
	g := set.group
	for _, sub := range set.subqueues {
		if sub.requirement == nil {
			heap.Remove(&g.ready, sub)
			heap.Remove(&g.turns, byTurn[*subqueue]{sub})
		}
	}
	p.updateGroup(g)
	g.sets = without(g.sets, set)
	if len(g.sets) > 0 {
		return
	}
	p.groups = without(p.groups, g)
	for _, w := range g.workers {
		w.memberships = without(w.memberships, w.membershipIn(g))
	}
}

// joinGroups adds a worker to the groups whose needs it satisfies. If it satisfies only some sets
// of a group, these get a new group.
func (p *Placement) joinGroups(w *Worker) {
	for _, g := range p.groups { // without the groups that the loop appends
		fit := slices.DeleteFunc(slices.Clone(g.sets), func(set *needsSet) bool { return !set.admits(w) })
		if len(fit) == 0 {
			continue
		}
		if len(fit) < len(g.sets) {
			g = p.newGroup(g.workers, g.pool)
			for _, set := range fit {
				p.moveSet(set, g)
			}
		}
		g.add(w)
	}
}

// leaveGroups takes a worker out of its groups, and merges each of them with a group that differed
// from it only in this worker.
func (p *Placement) leaveGroups(w *Worker) {
	for len(w.memberships) > 0 {
		g := w.memberships[0].group
		g.remove(w)
		i := slices.IndexFunc(p.groups, func(o *workerGroup) bool { return o != g && o.is(g.workers, g.pool) })
		if i < 0 {
			continue
		}
		for twin := p.groups[i]; len(g.sets) > 0; {
			p.moveSet(g.sets[0], twin)
		}
	}
}

// reopenGroups forgets which groups are full. Before SetExact, the decisions depend on which groups
// are known to be full.
func (p *Placement) reopenGroups() {
	for _, g := range p.groups {
		if g.full {
			g.full = false
			p.updateGroup(g)
		}
	}
}

// updateGroups returns the groups of a worker to their heap if the worker has capacity now.
func (p *Placement) updateGroups(w *Worker) {
	for _, m := range w.memberships {
		if g := m.group; g.full && w.hasCapacityIn(g.pool) {
			g.full = false
			p.updateGroup(g)
		}
	}
}

// UpdateServed updates the result of Task.Served after workers have changed. It reports whether
// that has changed for a set of needs or a requirement.
func (p *Placement) UpdateServed() (changed bool) {
	changed = p.updateAvoidance()
	changed = p.updateServers() || changed
	for _, set := range p.needsList {
		was := set.served
		set.served = set.group.takers > 0
		changed = changed || set.served != was
	}
	return changed
}
