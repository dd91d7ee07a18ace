package scheduler

import (
	"cmp"
	"slices"
)

// The line of a namespace is NamespaceRecord.tasks: first the running tasks, then the queued ones by
// TaskRecord.Order. A task that has left a line and returns keeps its Order, so it gets ahead of
// younger tasks and cannot starve.
//
// Running tasks wait for nothing, and all lines order the others in the same way. So the oldest
// queued task becomes the first in all of its lines, and a deadlock is impossible.

// holdsPlaces reports whether no task can pass t in its lines.
func (t *TaskRecord) holdsPlaces() bool {
	return t.State == Running || t.Granted() || t.standing() == unpassable
}

// compareInLine orders the tasks of a line.
func compareInLine(a, b *TaskRecord) int {
	switch {
	case a.holdsPlaces() == b.holdsPlaces():
		return cmp.Compare(a.Order, b.Order)
	case a.holdsPlaces():
		return -1
	}
	return 1
}

// position returns the index that a task has or would get in the line.
func (n *NamespaceRecord) position(t *TaskRecord) int {
	at := len(n.tasks)
	if at > 0 && compareInLine(t, n.tasks[at-1]) <= 0 {
		at, _ = slices.BinarySearchFunc(n.tasks, t, compareInLine)
	}
	return at
}

// has reports whether a task stands in the line.
func (n *NamespaceRecord) has(t *TaskRecord) bool {
	at := n.position(t)
	return at < len(n.tasks) && n.tasks[at] == t
}

// insert adds a task to the line, and returns its index.
func (n *NamespaceRecord) insert(t *TaskRecord) int {
	at := n.position(t)
	n.tasks = slices.Insert(n.tasks, at, t)
	n.countAwaited(t, 1)
	return at
}

// remove removes a task from the line, if it is there.
func (n *NamespaceRecord) remove(t *TaskRecord) {
	if i := slices.Index(n.tasks, t); i >= 0 {
		copy(n.tasks[1:], n.tasks[:i]) // most tasks leave near the front
		n.tasks[0] = nil
		n.tasks = n.tasks[1:]
		n.countAwaited(t, -1)
	}
}

// sortRequeued moves the first queued task, which has just been running, behind older ones.
func (s *State) sortRequeued(n *NamespaceRecord) {
	i := n.running
	for ; i+1 < len(n.tasks) && n.tasks[i+1].Order < n.tasks[i].Order; i++ {
		n.tasks[i], n.tasks[i+1] = n.tasks[i+1], n.tasks[i]
	}
	s.endClaimsBehind(n, i)
}

// joinLine adds a queued task to a line. A task that it overtakes is no longer a candidate.
func (s *State) joinLine(n *NamespaceRecord, t *TaskRecord) {
	s.makeRoomInMember(n, t)
	if len(n.tasks) > 0 && compareInLine(t, n.tasks[0]) < 0 {
		s.delayed.remove(n.tasks[0]) // see delayNamespace
		s.placement.Dequeue(&n.tasks[0].placing)
	}
	s.endClaimsBehind(n, n.insert(t))
	s.namespaces.countLine(n)
	s.updatePulled(n)
}

// placeNames returns the namespaces in whose lines a transaction stands.
func (t *TaskRecord) placeNames() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.imports() {
		if t.wantsPlace(im) && (t.standing() != aside || t.isOrderedIn(im)) {
			names = append(names, im.Name)
		}
	}
	return names
}

// Places returns the namespaces in whose lines a transaction stands now. It is empty for other tasks.
func (t *TaskRecord) Places() (names []string) {
	for _, n := range t.places {
		names = append(names, n.Name)
	}
	return names
}

// wantsPlace reports whether a transaction stands in the line of an import while it is neither stranded nor aside.
func (t *TaskRecord) wantsPlace(im Import) bool {
	return (im.Written || t.Options.Sharing.Conflicts >= MaxConflicts) && !im.absent
}

// recordAbsent records which imports of a transaction have no line.
func (s *State) recordAbsent(t *TaskRecord) {
	for i, im := range t.Options.imports() {
		absent := s.namespaces.get(im.Name) == nil
		t.Options.Sharing.Imports[i].absent = absent
		if absent != im.absent || s.Level < portions {
			s.touch(t)
		}
	}
}

// takePlaces adds a queued transaction to its lines, unless it is stranded. The coming or going of one worker calls it for
// all transactions, so it touches only those that change.
func (s *State) takePlaces(t *TaskRecord) {
	s.recordAbsent(t)
	t.stranded = t.strands(s.Level)
	if t.stranded {
		if t.condition() != (Condition{}) {
			s.blocked.dropCondition(t)
			s.touch(t)
		}
		return
	}
	if t.needsClaim(s.Level) && !t.placing.BelowLimits(s.Clock) && s.mayDo(turning) { // otherwise it steps aside at its turn
		t.Options.standing = aside
		s.entry.spend(turning, t)
		s.touch(t)
	}
	s.joinLines(t)
}

// joinLines adds a queued transaction to each of its lines in which it does not stand yet.
func (s *State) joinLines(t *TaskRecord) {
	if s.Level >= RequestedStores && s.steps.keepsOut(t, s.Level) { // it has been stranded, or has stood aside
		s.leavePlaces(t)
		s.waitAsLatecomer(t, t.Order)
		return
	}
	had := t.places
	t.places = nil
	for _, name := range t.placeNames() {
		n := s.namespaces.open(name, s.Clock)
		if !slices.Contains(had, n) {
			s.joinLine(n, t)
		}
		t.places = append(t.places, n)
	}
	s.enqueueIfFirst(t)
	if len(t.places) > 0 {
		s.scheduleSeries(t.places[0])
	}
}

// leavePlaces removes a transaction from its lines. It must not be a candidate.
func (s *State) leavePlaces(t *TaskRecord) {
	places := t.places
	t.places, t.stranded = nil, false
	if t.Granted() {
		t.Options.Sharing.granted = false
	}
	if t.standing() != inLines {
		s.setStanding(t, inLines)
	}
	s.leaveLines(t, places)
}

// leaveLines removes a transaction from some lines, and lets these continue.
func (s *State) leaveLines(t *TaskRecord, places []*NamespaceRecord) {
	for _, n := range places {
		n.remove(t)
	}
	for _, n := range places {
		s.latecomers.markChanged(n.Name) // the messages behind a cell that has left are not due
		s.enqueueNamespace(n)
		s.removeIfUnused(n)
	}
}

// behindIn returns a namespace in whose line a transaction is not first, or nil.
func (t *TaskRecord) behindIn() *NamespaceRecord {
	for _, n := range t.places {
		if n.tasks[0] != t {
			return n
		}
	}
	return nil
}

// enqueueIfFirst lets a transaction start if it is first in all of its lines.
func (s *State) enqueueIfFirst(t *TaskRecord) {
	switch {
	case t.State != Queued || t.placing.IsCandidate() || t.behindIn() != nil:
	case t.Reserves() && s.Level >= Reservations:
		s.grant(t)
	case t.Kind == Commit:
		s.commits = append(s.commits, t)
	case t.needsClaim(s.Level) && !t.placing.BelowLimits(s.Clock):
		s.heldBack = append(s.heldBack, t) // the caller may still be changing lines
	default:
		s.secureTurn(t)
		s.addCandidate(t)
	}
}
