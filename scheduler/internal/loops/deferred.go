package loops

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A step buffers messages outside all namespace queues, so later tasks could pass them. From the
// level OrderedMessages on, such a task is deferred: it also waits outside the namespace queues,
// until the messages that it must not pass have entered theirs.
//
// Suppose that a sends the price 100 to b, and the step buffers it until b's part has come. Then a
// sends 200, in another step or in none. That message follows, or b would end with the older price.
// A client then submits a cell that reads the price. It follows too, because without the buffering
// it would have run behind both messages. So a task that would enter a namespace queue follows:
//
//   - an earlier buffered message on its route, that is, with the same sender and receiver;
//   - an earlier buffered message that is due: only the next portion, or the end of the receiver's
//     part, keeps it out of that namespace queue;
//   - an earlier deferred task for that namespace queue.
//
// Each deferred task has a place, which is its rank among them: a value of Counters.Order, usually
// its own Order. A part inherits the place of the first message that waits for it. So it is ahead
// of all deferred tasks of that message, and no cycle can form.
//
// Other work in the group of a running loop waits here too, until the GroupGate lets it in.
//
// A loop can buffer a message for hours, and after a failure until its repair, which may need the
// receiver. So the later messages on that route wait aside, where they delay no other task.

// DeferredTasks has the deferred tasks and the messages that they can wait for. All of it follows
// from the records of the tasks.
type DeferredTasks struct {
	steps      *Store
	tasks      active.Tasks
	namespaces *namespaces.Store

	byNamespace map[string][]*record.Task // by their place, without those that wait aside
	gates       map[string][]*Step        // the plain steps that buffer messages to a namespace

	ofSteps routeList // the buffered messages of plain steps
	ofLoops routeList // loop messages that have entered no namespace queue yet, and the deferred tasks that wait aside for them

	changed []string // namespace queues whose first deferred task may have its turn; empty between commands
}

// NewDeferredTasks returns an empty list. The state fills it while it loads the live tasks.
func NewDeferredTasks(steps *Store, tasks active.Tasks, namespaces *namespaces.Store) DeferredTasks {
	return DeferredTasks{steps: steps, tasks: tasks, namespaces: namespaces,
		byNamespace: map[string][]*record.Task{}, gates: map[string][]*Step{}, ofSteps: routeList{}, ofLoops: routeList{}}
}

// RecordRoute records the sender of a new subtask outside all steps, if that subtask may have to
// follow a buffered message of the same sender.
func (f *DeferredTasks) RecordRoute(t, parent *record.Task) {
	r := record.Route{From: parent.Namespace, To: t.Namespace}
	hasBuffered := len(f.ofSteps[r])+len(f.ofLoops[r]) > 0
	// StartsLate means a delay or a start time. Named timers and replies are Bound.
	if hasBuffered && t.Link() == nil && !t.StartsLate() && !t.Source().Bound() {
		t.EnsureOptions().Sending = &record.Sending{From: r.From}
	}
}

// PlaceOf returns the place that a task which is not buffered would have among the deferred tasks.
func (l *Store) PlaceOf(t *record.Task) uint64 {
	if x := l.StepOf(t); x != nil && t.IsPart() && !x.IsLoop() {
		if first := x.FirstBuffered(x.gateOf(t)); first != nil {
			return min(first.Link().Sent, t.Order)
		}
	}
	return t.Order
}

// MustFollow reports whether a task with the given place must be deferred. It would otherwise pass
// a buffered message or a deferred task, or interrupt the round or the store interval of a loop.
func (f *DeferredTasks) MustFollow(t *record.Task, place, level uint64) bool {
	switch {
	case f.steps.storeIntervalBefore(t) != nil, f.steps.roundBefore(t) != nil:
		return true
	case level < since.OrderedMessages, f.isIdle(), f.steps.StoreIntervalOf(t) != nil:
		return false
	}
	if f.waitsAside(t) || f.ofSteps.hasEarlier(t) {
		return true
	}
	return slices.ContainsFunc(t.OrderedNamespaces(), func(name string) bool {
		return f.hasEarlierIn(name, t, place) || f.hasDueMessage(name, place, level)
	})
}

// isIdle reports whether no task could have to follow.
func (f *DeferredTasks) isIdle() bool { return len(f.byNamespace)+len(f.gates)+len(f.ofLoops) == 0 }

// waitsAside reports whether a task is behind the message of a loop. Loops order their own
// messages.
func (f *DeferredTasks) waitsAside(t *record.Task) bool {
	return !t.Sending().OfLoop && f.ofLoops.hasEarlier(t)
}

// hasEarlierIn reports whether a task with the given place must follow a deferred task for a
// namespace queue.
func (f *DeferredTasks) hasEarlierIn(name string, t *record.Task, place uint64) bool {
	for _, earlier := range f.byNamespace[name] {
		if earlier.Sending().Place >= place {
			break
		}
		if !f.steps.mayPass(t, earlier) {
			return true
		}
	}
	return false
}

// hasDueMessage reports whether a plain step buffers a due message to a namespace before a place.
func (f *DeferredTasks) hasDueMessage(name string, place, level uint64) bool {
	return slices.ContainsFunc(f.gates[name], func(x *Step) bool {
		position := x.Positions[name]
		if x.FirstBuffered(position).Link().Sent >= place {
			return false
		}
		part := x.livePart(position, f.tasks, level)
		// Places has the namespaces in whose queues a transaction stands.
		isTransactionInNamespaceQueues := f.steps.StepOf(part) == x && len(part.Places) > 0
		return isTransactionInNamespaceQueues || x.partReleases(position, f.tasks, f.namespaces, level)
	})
}

// HasFoldFor reports whether a fold task must follow earlier ones that have waited for a store.
func (f *DeferredTasks) HasFoldFor(t *record.Task) bool {
	isFold := func(t *record.Task) bool { return t.FoldOf != "" }
	return isFold(t) && slices.ContainsFunc(f.byNamespace[t.Namespace], isFold)
}

// Insert lists a task that has just been deferred, or is being loaded. It must have its
// Sending.Place.
func (f *DeferredTasks) Insert(t *record.Task) {
	f.add(t)
	f.steps.countLatePart(t, 1)
}

// add lists a task that has its place.
func (f *DeferredTasks) add(t *record.Task) {
	isAside := f.waitsAside(t)
	if isAside || t.Sending().InSuperstep {
		f.ofLoops.add(t)
	}
	if isAside {
		return
	}
	for _, name := range t.OrderedNamespaces() {
		insertSorted(f.byNamespace, name, t, comparePlaces)
	}
}

// countLatePart adds by to Step.lateParts if a deferred task is the part of a plain step.
func (l *Store) countLatePart(t *record.Task, by int) {
	if t.IsPart() && !t.Link().InLoop {
		l.StepOf(t).lateParts += by
	}
}

// MarkChanged lets the first deferred task for a namespace queue ask for its turn before the
// command ends.
func (f *DeferredTasks) MarkChanged(name string) {
	if len(f.byNamespace[name]) > 0 {
		f.changed = append(f.changed, name)
	}
}

// HasChanged reports whether the first deferred task for some namespace may have its turn.
func (f *DeferredTasks) HasChanged() bool { return len(f.changed) > 0 }

// TakeChanged returns such a namespace, in the order of MarkChanged.
func (f *DeferredTasks) TakeChanged() string { return active.TakeFirst(&f.changed) }

// Leave takes a task that waits no longer from its gate, the deferred tasks and its route.
func (f *DeferredTasks) Leave(t *record.Task) {
	if t.IsBuffered() {
		f.LeaveGate(t)
	}
	if t.IsDeferredTask() {
		f.Remove(t)
		f.steps.countLatePart(t, -1)
	}
	f.leaveRoute(t)
}

// Remove takes a deferred task off its lists, and clears its place.
func (f *DeferredTasks) Remove(t *record.Task) {
	for _, name := range t.OrderedNamespaces() {
		removeSorted(f.byNamespace, name, t, comparePlaces)
		f.MarkChanged(name)
	}
	t.Options.Sending.Place = 0
}

// leaveRoute removes a task from ofLoops, if it is there. The deferred tasks that have waited aside
// only for that task then join the others.
func (f *DeferredTasks) leaveRoute(t *record.Task) {
	r := t.Route()
	removeSorted(f.ofLoops, r, t, compareOrders)
	for len(f.ofLoops[r]) > 0 && !f.ofLoops[r][0].Sending().InSuperstep {
		next := f.ofLoops[r][0]
		removeSorted(f.ofLoops, r, next, compareOrders)
		f.add(next)
		f.MarkChanged(r.To)
	}
}

// In returns the deferred tasks for a namespace in their order, without those that wait aside. The
// caller must not change the list.
func (f *DeferredTasks) In(namespace string) []*record.Task { return f.byNamespace[namespace] }

// HasWaiting reports whether a deferred task, or a buffered message of a plain step, waits for a
// namespace.
func (f *DeferredTasks) HasWaiting(namespace string) bool {
	return len(f.byNamespace[namespace])+len(f.gates[namespace]) > 0
}

// ReceiversAside returns a map that is true for each namespace for which a deferred task waits
// aside.
func (f *DeferredTasks) ReceiversAside() map[string]bool {
	names := map[string]bool{}
	for r, list := range f.ofLoops { // only maxima
		names[r.To] = names[r.To] || slices.ContainsFunc(list, f.waitsAside)
	}
	return names
}

// IsEmpty reports whether no task is deferred, and no route has a buffered message.
func (f *DeferredTasks) IsEmpty() bool { return f.isIdle() && len(f.ofSteps) == 0 }

// routeList has tasks by their route, and then by their Order.
type routeList map[record.Route][]*record.Task

func (l routeList) add(t *record.Task) {
	if r := t.Route(); r.From != "" {
		insertSorted(l, r, t, compareOrders)
	}
}

// hasEarlier reports whether an earlier task has the route of t.
func (l routeList) hasEarlier(t *record.Task) bool {
	list := l[t.Route()]
	return len(list) > 0 && list[0].Order < t.Order
}

func compareOrders(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) }

func comparePlaces(a, b *record.Task) int {
	return cmp.Or(cmp.Compare(a.Sending().Place, b.Sending().Place), compareOrders(a, b))
}

// insertSorted adds a task to one of the sorted lists, unless it is there.
func insertSorted[K comparable](lists map[K][]*record.Task, key K, t *record.Task, order func(a, b *record.Task) int) {
	if at, found := slices.BinarySearchFunc(lists[key], t, order); !found {
		lists[key] = slices.Insert(lists[key], at, t)
	}
}

// removeSorted removes a task from one of the sorted lists, if it is there.
func removeSorted[K comparable](lists map[K][]*record.Task, key K, t *record.Task, order func(a, b *record.Task) int) {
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
