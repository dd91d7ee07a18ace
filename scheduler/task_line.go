package scheduler

import "slices"

// The line of a namespace is NamespaceRecord.tasks: first the running tasks, then the queued ones by
// TaskRecord.Order. A task that has left a line and returns keeps its Order, so it gets ahead of
// younger tasks and cannot starve.
//
// Running tasks wait for nothing, and all lines order the others in the same way. So the oldest
// queued task becomes the first in all of its lines, and a deadlock is impossible.

// holdsPlaces reports whether no task can pass t in its lines.
func (t *TaskRecord) holdsPlaces() bool { return t.State == Running || t.Granted() }

// compareInLine orders the tasks of a line.
func compareInLine(a, b *TaskRecord) int {
	switch {
	case a.holdsPlaces() == b.holdsPlaces():
		return compare(a.Order, b.Order)
	case a.holdsPlaces():
		return -1
	}
	return 1
}

// insert adds a task to the line.
func (n *NamespaceRecord) insert(t *TaskRecord) {
	at := len(n.tasks)
	if at > 0 && compareInLine(t, n.tasks[at-1]) < 0 {
		at, _ = slices.BinarySearchFunc(n.tasks, t, compareInLine)
	}
	n.tasks = slices.Insert(n.tasks, at, t)
}

// remove removes a task from the line, if it is there.
func (n *NamespaceRecord) remove(t *TaskRecord) {
	switch i := slices.Index(n.tasks, t); {
	case i == 0:
		n.tasks[0] = nil
		n.tasks = n.tasks[1:]
	case i > 0:
		n.tasks = slices.Delete(n.tasks, i, i+1)
	}
}

// sortRequeued moves the first queued task, which has just been running, behind older ones.
func (n *NamespaceRecord) sortRequeued() {
	for i := n.running; i+1 < len(n.tasks) && n.tasks[i+1].Order < n.tasks[i].Order; i++ {
		n.tasks[i], n.tasks[i+1] = n.tasks[i+1], n.tasks[i]
	}
}

// joinLine adds a queued task to a line. A task that it overtakes is no longer a candidate.
func (s *State) joinLine(n *NamespaceRecord, t *TaskRecord) {
	if len(n.tasks) > 0 && compareInLine(t, n.tasks[0]) < 0 {
		s.delayed.remove(n.tasks[0]) // see delayNamespace
		s.placement.Dequeue(&n.tasks[0].placing)
	}
	n.insert(t)
}

// placeNames returns the namespaces in whose lines a transaction stands.
func (t *TaskRecord) placeNames() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	x := t.Options.Sharing
	for _, im := range x.Imports {
		if (im.Written || x.Conflicts >= MaxConflicts) && !im.absent {
			names = append(names, im.Name)
		}
	}
	return names
}

// takePlaces adds a queued transaction to its lines, unless it is stranded.
func (s *State) takePlaces(t *TaskRecord) {
	for i, im := range t.Options.imports() {
		t.Options.Sharing.Imports[i].absent = s.namespaces.get(im.Name) == nil
	}
	s.touch(t)
	t.stranded = t.strands(s.Level)
	if t.stranded {
		s.blocked.dropCondition(t)
		return
	}
	for _, name := range t.placeNames() {
		n := s.namespaces.open(name, s.Clock)
		s.joinLine(n, t)
		t.places = append(t.places, n)
	}
	s.enqueueIfFirst(t)
	if len(t.places) > 0 {
		s.noteSeries(t.places[0])
	}
}

// leavePlaces removes a transaction from its lines. It must not be a candidate.
func (s *State) leavePlaces(t *TaskRecord) {
	places := t.places
	t.places, t.stranded = nil, false
	if t.Granted() {
		t.Options.Sharing.granted = false
	}
	for _, n := range places {
		n.remove(t)
	}
	for _, n := range places {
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
	default:
		s.addCandidate(t)
	}
}
