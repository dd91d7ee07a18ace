package scheduler

import (
	"math"
	"slices"
)

// The committed items of a member are outdated while it has a draft. So any other task for that member,
// such as a cell, a set or a timer, waits outside the line as a latecomer, and the loop's tasks pass it.
// The stretch then ends with its round, and the rounds are ordinary while a member has such a task.
//
// Below the level RequestedStores, a few tasks enter a line in other ways, for example folds. joinLine
// then gives up the stretch, so a forgotten way costs time but changes no result.

// addMembers lists the group of a loop whose stretch is open.
func (l *stepStore) addMembers(x *stepRecord) {
	for _, name := range x.group {
		l.members[name] = x
	}
}

// releaseMembers lets other tasks into the group of a stretch that ends.
func (s *State) releaseMembers(x *stepRecord) {
	x.stretch.drafts = nil
	for _, name := range x.group {
		delete(s.steps.members, name)
		s.latecomers.markChanged(name)
		if n := s.namespaces.get(name); n != nil {
			s.removeIfUnused(n)
		}
	}
}

// hasOtherWork reports whether other tasks want a member of a loop that has no live task itself.
func (l *stepStore) hasOtherWork(x *stepRecord, name string, lines *namespaceStore, f *latecomers) bool {
	if other := l.members[name]; other != nil && other != x {
		return true
	}
	hasWaiting := len(f.byLine[name])+len(f.gates[name]) > 0
	return lines.head(name) != nil || (hasWaiting && !x.postponesSteering())
}

// stretchBefore returns another loop whose open stretch keeps a task out of its lines, or nil.
func (l *stepStore) stretchBefore(t *TaskRecord) *stepRecord {
	if len(l.members) == 0 {
		return nil
	}
	for _, name := range t.orderedLines() {
		if x := l.members[name]; x != nil && x != l.of(t) {
			return x
		}
	}
	return nil
}

// keepsOut reports whether a task must wait for the store of another loop.
func (l *stepStore) keepsOut(t *TaskRecord, level uint64) bool {
	return (t.FoldOf == "" || level >= RequestedStores) && l.stretchBefore(t) != nil
}

// hasFoldFor reports whether a fold task must follow earlier ones that have waited for a store.
func (f *latecomers) hasFoldFor(t *TaskRecord) bool {
	isFold := func(t *TaskRecord) bool { return t.FoldOf != "" }
	return isFold(t) && slices.ContainsFunc(f.byLine[t.Namespace], isFold)
}

// makeRoomInMember ends the stretch of a namespace before another task than the loop's joins its line.
func (s *State) makeRoomInMember(n *NamespaceRecord, t *TaskRecord) {
	x := s.steps.members[n.Name]
	switch {
	case x == nil || x == s.steps.of(t):
	case x.stretch.phase == committing:
		s.applyStaged(x, math.MaxUint64)
		s.steps.changed(x, s.Clock)
	case s.Level >= RequestedStores && !slices.Contains(t.orderedLines(), n.Name): // it only reads the last store
	default:
		s.steps.loseStretch(x, "task "+t.ID+" needed namespace "+n.Name+" at once", s.Clock)
	}
}

// readsCommitting reports whether a transaction could see a store that is applied only in part.
func (l *stepStore) readsCommitting(t *TaskRecord) bool {
	isCommitting := func(name string) bool {
		x := l.members[name]
		return x != nil && x.stretch.phase == committing
	}
	return len(l.members) > 0 && t.IsTransaction() && slices.ContainsFunc(t.Namespaces(), isCommitting)
}

// conflict is namespaceStore.conflict, but also returns a written namespace that has a draft.
func (s *State) conflict(t *TaskRecord, a *Access) string {
	for i := range a.Writes {
		name := a.Writes[i].Namespace
		if s.steps.members[name] != nil && s.namespaces.head(name) != t {
			return name
		}
	}
	return s.namespaces.conflict(t, a)
}

// loseDeployedStretches gives up the stretches with a member that has just got a deployment. From
// the level RequestedStores on, the leader has waited for their stores.
func (l *stepStore) loseDeployedStretches(deploymentOf func(string) *Deployment, now int64) {
	isDeployed := func(name string) bool { return deploymentOf(name) != nil }
	for _, x := range l.loops {
		if x.stretch.canBeLost() && slices.ContainsFunc(x.group, isDeployed) {
			l.loseStretch(x, "a deployment has taken over one of its namespaces", now)
		}
	}
}
