package scheduler

import (
	"cmp"
	"slices"
)

// A step withholds messages outside all lines (steps_order.go), so later tasks could pass them. From
// the level orderedMessages on, such a task becomes a latecomer: it also waits outside the lines,
// until the messages that it must not pass have entered theirs.
//
// Suppose that a sends the price 100 to b, and the step withholds it until b's part has come. Then a
// sends 200, in another step or in none. That message follows, or b would end with the older price.
// A client then submits a cell that reads the price. It follows too, because without the withholding
// it would have run behind both messages. So a task that would enter a line follows:
//
//   - an earlier withheld message on its route, that is, with the same sender and receiver;
//   - an earlier withheld message that is due: only the next portion, or the end of the receiver's
//     part, keeps it out of that line;
//   - an earlier latecomer for that line.
//
// A part takes the place of the first message that waits for it. So it is ahead of all latecomers of
// that message, and no cycle can form.
//
// Other work in the group of a running loop waits here too, see steps_steer.go.
//
// A loop can withhold a message for hours, and after a failure until its repair, which may need the
// receiver. So the later messages on that route wait aside, where they delay no other task.

// route names the namespaces of a message's sender and of its receiver.
type route struct{ from, to string }

// latecomers has the latecomers and the messages that they can wait for. All of it follows from the
// records of the tasks.
type latecomers struct {
	byLine map[string][]*TaskRecord // by their place; without those that wait aside
	gates  map[string][]*stepRecord // the plain steps that withhold messages to a namespace

	ofSteps routeList // the withheld messages of plain steps
	ofLoops routeList // the messages with sending.inWave, and the latecomers that wait aside for them

	changed []string // lines whose first latecomer may have its turn; empty between commands
}

func newLatecomers() latecomers {
	return latecomers{byLine: map[string][]*TaskRecord{}, gates: map[string][]*stepRecord{}, ofSteps: routeList{}, ofLoops: routeList{}}
}

// routeList has tasks by their route, and then by their Order.
type routeList map[route][]*TaskRecord

func compareOrders(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) }

func (l routeList) add(t *TaskRecord) {
	if r := t.route(); r.from != "" {
		insertSorted(l, r, t, compareOrders)
	}
}

// hasEarlier reports whether an earlier task has the route of t.
func (l routeList) hasEarlier(t *TaskRecord) bool {
	list := l[t.route()]
	return len(list) > 0 && list[0].Order < t.Order
}

// insertSorted adds a task to one of the sorted lists, unless it is there.
func insertSorted[K comparable](lists map[K][]*TaskRecord, key K, t *TaskRecord, order func(a, b *TaskRecord) int) {
	if at, found := slices.BinarySearchFunc(lists[key], t, order); !found {
		lists[key] = slices.Insert(lists[key], at, t)
	}
}

// removeSorted removes a task from one of the sorted lists, if it is there.
func removeSorted[K comparable](lists map[K][]*TaskRecord, key K, t *TaskRecord, order func(a, b *TaskRecord) int) {
	list := lists[key]
	switch at, found := slices.BinarySearchFunc(list, t, order); {
	case !found:
	case len(list) == 1:
		delete(lists, key)
	case at == 0: // most tasks leave at the front
		list[0] = nil
		lists[key] = list[1:]
	default:
		lists[key] = slices.Delete(list, at, at+1)
	}
}

func comparePlaces(a, b *TaskRecord) int {
	return cmp.Or(cmp.Compare(a.sending().place, b.sending().place), compareOrders(a, b))
}

func (t *TaskRecord) isLatecomer() bool { return t.sending().place != 0 }

// orderedLines returns the namespaces in which a task has its turn by the order of submission.
func (t *TaskRecord) orderedLines() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.imports() {
		if im.Written {
			names = append(names, im.Name)
		}
	}
	return names
}

// isIdle reports whether no task could have to follow.
func (f *latecomers) isIdle() bool { return len(f.byLine)+len(f.gates)+len(f.ofLoops) == 0 }

// waitsAside reports whether a task is behind the message of a loop. Loops order their own messages.
func (f *latecomers) waitsAside(t *TaskRecord) bool {
	return !t.sending().ofLoop && f.ofLoops.hasEarlier(t)
}

// receiversAside is true for the namespaces for which a latecomer waits aside.
func (f *latecomers) receiversAside() map[string]bool {
	names := map[string]bool{}
	for r, list := range f.ofLoops { // only maxima
		names[r.to] = names[r.to] || slices.ContainsFunc(list, f.waitsAside)
	}
	return names
}

// markChanged lets the first latecomer for a line ask for its turn before the command ends.
func (f *latecomers) markChanged(name string) {
	if len(f.byLine[name]) > 0 {
		f.changed = append(f.changed, name)
	}
}

// add lists a task that has its place.
func (f *latecomers) add(t *TaskRecord) {
	isAside := f.waitsAside(t)
	if isAside || t.sending().inWave {
		f.ofLoops.add(t)
	}
	if isAside {
		return
	}
	for _, name := range t.orderedLines() {
		insertSorted(f.byLine, name, t, comparePlaces)
	}
}

// remove takes the place from a latecomer.
func (f *latecomers) remove(t *TaskRecord) {
	for _, name := range t.orderedLines() {
		removeSorted(f.byLine, name, t, comparePlaces)
		f.markChanged(name)
	}
	t.Options.sending.place = 0
}

// leaveRoute removes a task from ofLoops, if it is there. The latecomers that have waited aside only
// for that task then join the others.
func (f *latecomers) leaveRoute(t *TaskRecord) {
	r := t.route()
	removeSorted(f.ofLoops, r, t, compareOrders)
	for len(f.ofLoops[r]) > 0 && !f.ofLoops[r][0].sending().inWave {
		next := f.ofLoops[r][0]
		removeSorted(f.ofLoops, r, next, compareOrders)
		f.add(next)
		f.markChanged(r.to)
	}
}

// mustFollow reports whether a task with the given place would pass a message, a latecomer, a round or a store.
func (s *State) mustFollow(t *TaskRecord, place uint64) bool {
	f := &s.latecomers
	switch {
	case s.steps.stretchBefore(t) != nil, s.steps.roundBefore(t) != nil:
		return true
	case s.Level < orderedMessages, f.isIdle(), s.steps.stretchOf(t) != nil:
		return false
	}
	if f.waitsAside(t) || f.ofSteps.hasEarlier(t) {
		return true
	}
	return slices.ContainsFunc(t.orderedLines(), func(name string) bool {
		return f.hasEarlierIn(name, t, place, &s.steps) || s.hasDueMessage(name, place)
	})
}

// hasEarlierIn reports whether a task with the given place must follow a latecomer for a line.
func (f *latecomers) hasEarlierIn(name string, t *TaskRecord, place uint64, steps *stepStore) bool {
	for _, earlier := range f.byLine[name] {
		if earlier.sending().place >= place {
			break
		}
		if !steps.mayPass(t, earlier) {
			return true
		}
	}
	return false
}

// hasDueMessage reports whether a plain step withholds a due message to a namespace before a place.
func (s *State) hasDueMessage(name string, place uint64) bool {
	return slices.ContainsFunc(s.latecomers.gates[name], func(x *stepRecord) bool {
		position := x.positions[name]
		if x.firstHeld(position).link().sent >= place {
			return false
		}
		part := x.livePart(position, s.tasks, s.Level)
		isTransactionInLines := s.steps.of(part) == x && len(part.places) > 0
		return isTransactionInLines || x.partAdmits(position, s.tasks, &s.namespaces, s.Level)
	})
}

// placeOf returns the place that a task which is not withheld would have among the latecomers.
func (l *stepStore) placeOf(t *TaskRecord) uint64 {
	if x := l.of(t); x != nil && t.isPart() && !x.isLoop() {
		if first := x.firstHeld(x.gateOf(t)); first != nil {
			return min(first.link().sent, t.Order)
		}
	}
	return t.Order
}

// arrive queues a task that enters its lines for the first time, or makes it a latecomer. A fold task
// follows only a store and other fold tasks, because divideFold puts them into their order.
func (s *State) arrive(t *TaskRecord) {
	place := s.steps.placeOf(t)
	follows := s.latecomers.hasFoldFor(t)
	if t.FoldOf == "" {
		follows = s.mustFollow(t, place)
	}
	if !follows {
		s.enqueue(t)
		return
	}
	s.waitAsLatecomer(t, place)
}

// waitAsLatecomer makes a latecomer of a queued task that waits nowhere else.
func (s *State) waitAsLatecomer(t *TaskRecord, place uint64) {
	t.awaiting = true
	s.namespaces.countAwaiting(t, 1)
	s.follow(t, place)
}

// follow makes a latecomer of a task that is counted as awaiting.
func (s *State) follow(t *TaskRecord, place uint64) {
	if t.options().sending == nil {
		t.Options.sending = &sending{}
	}
	t.Options.sending.place = place
	s.latecomers.add(t)
	s.steps.countLatePart(t, 1)
	s.steps.stepEvent(t, s.Clock)
	s.touch(t)
}

// countLatePart adds by to stepRecord.lateParts if a latecomer is the part of a plain step.
func (l *stepStore) countLatePart(t *TaskRecord, by int) {
	if t.isPart() && !t.link().inLoop {
		l.of(t).lateParts += by
	}
}

// releaseLatecomer lets the first latecomer for a line enter its lines, if it has its turn. Beyond the
// portion, it leaves that to a later entry.
func (s *State) releaseLatecomer(name string) {
	list := s.latecomers.byLine[name]
	if len(list) == 0 || s.mustFollow(list[0], list[0].sending().place) {
		return
	}
	if !s.mayReleaseLatecomer() {
		if !s.pending.followed.has(name) {
			s.pending.followed.push(pendingEvent{name: name})
		}
		return
	}
	t := list[0]
	s.entry.spend(stepping, t)
	s.endWithholding(t)
	s.steps.stepEvent(t, s.Clock)
}

func (s *State) mayReleaseLatecomer() bool { return s.mayDo(stepping) && !s.pause.on }

// describeLatecomer returns the text of WaitsFor for a latecomer.
func (f *latecomers) describeLatecomer(t *TaskRecord, steps *stepStore) string {
	if x := steps.stretchBefore(t); x != nil {
		return "loop " + x.id + ", which stores its variables after the present round"
	}
	if x := steps.roundBefore(t); x != nil {
		return "the end of the present round of loop " + x.id
	}
	for _, l := range []routeList{f.ofSteps, f.ofLoops} {
		if l.hasEarlier(t) {
			return "the earlier message " + l[t.route()][0].ID + " of its sender"
		}
	}
	return "earlier messages that a step withholds from its namespace"
}
