package placement

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// The needs of a task, such as labels and handlers, decide which workers can run it. The tasks with
// the same needs share a needsSet, and the sets that the same workers satisfy share a workerGroup.
// So the choice of a worker compares no needs. Groups split and merge as workers come and go.

// needsSet is a set of needs that live tasks have, or a spare one.
type needsSet struct {
	needs     []string
	avoidance *avoidance  // nil unless its tasks avoid workers
	pool      Pool        // slots that its tasks use
	key       string      // identifies the pool, the needs and the rules
	subqueues []*subqueue // of the tasks with these needs; none in a spare set
	group     *workerGroup
	served    bool // a worker of the group is in service, as of the last UpdateServed
}

// maxSpareSets is the number of sets of needs that are kept after their last task. A new set must
// examine every worker, and tasks that run one after the other would each need a new one.
const maxSpareSets = 16

// workerGroup is a set of workers that satisfy the same sets of needs. No two groups have the same
// workers and pool.
type workerGroup struct {
	pool             Pool                   // of all its sets
	workers          []*Worker              // sorted by ID
	withCapacity     heap.Heap[*membership] // the workers with capacity, the freest first
	workersInService int                    // number of the workers that take tasks, now or later
	reservedWorkers  [numClasses]int        // number of the workers that requirements have reserved
	index            *workerIndex           // nil unless requirements search the group
	sets             []*needsSet
	ready            heap.Heap[*subqueue]         // the subqueues of the sets that wait only for a worker
	keyTurns         heap.Heap[byTurn[*subqueue]] // the ready subqueues with keys; see turn.go
	// full means that Take has found no worker with capacity, and none has gained capacity since.
	full      bool
	heapIndex heap.Position // position in Placement.readyGroups
	turnIndex heap.Position // position in Placement.keyTurns
}

func needsKey(needs []string) string { return strings.Join(needs, "\x00") }

// openNeedsSet returns a set, and reuses a spare one or creates it if necessary. avoiding is nil
// unless the tasks avoid workers.
func (p *Placement) openNeedsSet(needs []string, avoiding *avoidance, pool Pool) *needsSet {
	key := pool.key() + needsKey(needs) + avoiding.key()
	set := p.needsSets[key]
	if set != nil {
		return set
	}
	if i := slices.IndexFunc(p.spareSets, func(s *needsSet) bool { return s.key == key }); i >= 0 {
		set = p.spareSets[i]
		p.spareSets = slices.Delete(p.spareSets, i, i+1)
	} else {
		set = &needsSet{needs: needs, avoidance: avoiding, pool: pool, key: key}
		p.moveSet(set, p.groupFor(set))
	}
	if avoiding != nil {
		p.avoidingSets = append(p.avoidingSets, set)
	}
	p.needsSets[key] = set
	p.orderedSets = append(p.orderedSets, set)
	set.served = set.group.workersInService > 0
	return set
}

// removeEmptyNeedsSet turns a set into a spare one if it has no tasks. An empty set that avoids
// workers is removed instead, because only sets with tasks follow the changes of their rules.
func (p *Placement) removeEmptyNeedsSet(set *needsSet) {
	if len(set.subqueues) > 0 {
		return
	}
	delete(p.needsSets, set.key)
	p.orderedSets = without(p.orderedSets, set)
	hasTasks := func(s *needsSet) bool { return len(s.subqueues) > 0 }
	if !slices.ContainsFunc(set.group.sets, hasTasks) {
		set.group.full = false // like a new group, so that spare sets influence no decision
	}
	if set.avoidance != nil {
		p.avoidingSets = without(p.avoidingSets, set)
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
	if set.avoidance != nil {
		set.avoidance.chooseActiveRules(set.needs, p.workers)
	}
	var admitted []*Worker
	for _, worker := range p.workers {
		if set.admits(worker) {
			admitted = append(admitted, worker)
		}
	}
	if i := slices.IndexFunc(p.groups, func(g *workerGroup) bool { return g.hasExactly(admitted, set.pool) }); i >= 0 {
		return p.groups[i]
	}
	return p.newGroup(admitted, set.pool)
}

func (g *workerGroup) hasExactly(workers []*Worker, pool Pool) bool {
	return g.pool == pool && slices.Equal(g.workers, workers)
}

// newGroup creates a group of workers, which must be sorted by ID. The caller must move a set of
// needs into the group.
func (p *Placement) newGroup(workers []*Worker, pool Pool) *workerGroup {
	group := &workerGroup{pool: pool}
	for _, worker := range workers {
		group.add(worker)
	}
	p.groups = append(p.groups, group)
	return group
}

// moveSet moves a set of needs with its candidates to another group.
func (p *Placement) moveSet(set *needsSet, to *workerGroup) {
	if set.group != nil {
		p.leaveGroup(set)
	}
	set.group = to
	to.sets = append(to.sets, set)
	for _, sub := range set.subqueues {
		p.updateSubqueue(sub)
	}
}

// leaveGroup takes a set of needs out of its group, and removes the group if it has no other set.
func (p *Placement) leaveGroup(set *needsSet) {
	group := set.group
	for _, sub := range set.subqueues {
		if sub.requirement == nil {
			heap.Remove(&group.ready, sub)
			heap.Remove(&group.keyTurns, byTurn[*subqueue]{sub})
		}
	}
	p.updateGroup(group)
	group.sets = without(group.sets, set)
	if len(group.sets) > 0 {
		return
	}
	p.groups = without(p.groups, group)
	for _, worker := range group.workers {
		worker.memberships = without(worker.memberships, worker.membershipIn(group))
	}
}

// joinGroups adds a worker to the groups whose needs it satisfies. If it satisfies only some sets
// of a group, the group splits: these sets get a new group, which also has the worker.
func (p *Placement) joinGroups(worker *Worker) {
	for _, group := range p.groups { // without the groups that the loop appends
		satisfied := slices.DeleteFunc(slices.Clone(group.sets), func(set *needsSet) bool { return !set.admits(worker) })
		if len(satisfied) == 0 {
			continue
		}
		if len(satisfied) < len(group.sets) {
			group = p.newGroup(group.workers, group.pool)
			for _, set := range satisfied {
				p.moveSet(set, group)
			}
		}
		group.add(worker)
	}
}

// leaveGroups takes a worker out of its groups, and merges each of them with a group that differed
// from it only in this worker.
func (p *Placement) leaveGroups(worker *Worker) {
	for len(worker.memberships) > 0 {
		group := worker.memberships[0].group
		group.remove(worker)
		isTwin := func(other *workerGroup) bool { return other != group && other.hasExactly(group.workers, group.pool) }
		i := slices.IndexFunc(p.groups, isTwin)
		if i < 0 {
			continue
		}
		twin := p.groups[i]
		for len(group.sets) > 0 { // the group goes away with its last set
			p.moveSet(group.sets[0], twin)
		}
	}
}

// reopenAllGroups forgets which groups are full, so that Next offers their candidates again.
func (p *Placement) reopenAllGroups() {
	for _, group := range p.groups {
		if group.full {
			group.full = false
			p.updateGroup(group)
		}
	}
}

// reopenGroupsOf ends the state "full" of the groups in which a worker has capacity now.
func (p *Placement) reopenGroupsOf(worker *Worker) {
	for _, m := range worker.memberships {
		if group := m.group; group.full && worker.hasCapacityIn(group.pool) {
			group.full = false
			p.updateGroup(group)
		}
	}
}

// UpdateServed updates the results of Task.Served after workers have changed. It reports whether
// the result has changed for any set of needs or requirement.
func (p *Placement) UpdateServed() (changed bool) {
	changed = p.updateAvoidance()
	changed = p.updateServers() || changed
	for _, set := range p.orderedSets {
		wasServed := set.served
		set.served = set.group.workersInService > 0
		changed = changed || set.served != wasServed
	}
	return changed
}
