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
// A buffered message waits at a gate of its step. A plain step, which is no loop, has a gate for
// each member, and a loop has one for all its messages.
//
// Other work in the group of a running loop is deferred too, until the GroupGate lets it in.
//
// A loop can buffer a message for hours, and after a failure until its repair, which may need the
// receiver. So the later messages on that route wait aside: they are listed only under their route,
// and not under their namespace, so they delay no other task.

// DeferredTasks has the deferred tasks and the messages that they can wait for. All of it follows
// from the records of the tasks.
type DeferredTasks struct {
	steps      *Store
	tasks      active.Tasks
	namespaces *namespaces.Store

	byNamespace    map[string][]*record.Task // the deferred tasks, sorted by place, without those that wait aside
	bufferingSteps map[string][]*Step        // the plain steps that buffer messages to a namespace

	stepRoutes routeList // the buffered messages of plain steps
	loopRoutes routeList // loop messages that have entered no namespace queue yet, and the deferred tasks that wait aside for them

	changed []string // namespace queues whose first deferred task may have its turn; empty between commands
}

// NewDeferredTasks returns an empty list. The state fills it while it loads the live tasks.
func NewDeferredTasks(steps *Store, tasks active.Tasks, nsStore *namespaces.Store) DeferredTasks {
	return DeferredTasks{
		steps:          steps,
		tasks:          tasks,
		namespaces:     nsStore,
		byNamespace:    map[string][]*record.Task{},
		bufferingSteps: map[string][]*Step{},
		stepRoutes:     routeList{},
		loopRoutes:     routeList{},
	}
}

// RecordRoute records the sender of a new subtask outside all steps, if that subtask may have to
// follow a buffered message of the same sender.
func (d *DeferredTasks) RecordRoute(task, parent *record.Task) {
	route := record.Route{From: parent.Namespace, To: task.Namespace}
	hasBuffered := len(d.stepRoutes[route])+len(d.loopRoutes[route]) > 0
	// A task with a delay or a start time has no turn to keep. Neither has a named timer or a
	// reply, whose sources are Bound.
	if hasBuffered && task.Link() == nil && !task.StartsLate() && !task.Source().Bound() {
		task.EnsureOptions().Sending = &record.Sending{From: route.From}
	}
}

// PlaceOf returns the place that a task which is not buffered would have among the deferred tasks.
func (s *Store) PlaceOf(task *record.Task) uint64 {
	if step := s.StepOf(task); step != nil && task.IsPart() && !step.IsLoop() {
		if first := step.FirstBuffered(step.gateOf(task)); first != nil {
			return min(first.Link().Sent, task.Order)
		}
	}
	return task.Order
}

// MustFollow reports whether a task with the given place must be deferred. It would otherwise pass
// a buffered message or a deferred task, or interrupt the round or the store interval of a loop.
func (d *DeferredTasks) MustFollow(task *record.Task, place, level uint64) bool {
	switch {
	case d.steps.intervalBlocking(task) != nil, d.steps.roundBlocking(task) != nil:
		return true
	case level < since.OrderedMessages, d.hasNothingToFollow():
		return false
	case d.steps.StoreIntervalOf(task) != nil: // the deferred tasks wait for the end of its interval
		return false
	}
	if d.waitsAside(task) || d.stepRoutes.hasEarlier(task) {
		return true
	}
	return slices.ContainsFunc(task.OrderedNamespaces(), func(name string) bool {
		return d.hasEarlierIn(name, task, place) || d.hasDueMessage(name, place, level)
	})
}

// hasNothingToFollow reports whether no task is deferred, and no step buffers a message that a
// later task could pass.
func (d *DeferredTasks) hasNothingToFollow() bool {
	return len(d.byNamespace)+len(d.bufferingSteps)+len(d.loopRoutes) == 0
}

// waitsAside reports whether the buffered message of a loop is ahead of a task on its route. The
// messages of loops never wait aside, because their gate orders them.
func (d *DeferredTasks) waitsAside(task *record.Task) bool {
	return !task.Sending().OfLoop && d.loopRoutes.hasEarlier(task)
}

// hasEarlierIn reports whether a task with the given place must follow a deferred task for a
// namespace queue.
func (d *DeferredTasks) hasEarlierIn(name string, task *record.Task, place uint64) bool {
	for _, earlier := range d.byNamespace[name] {
		if earlier.Sending().Place >= place {
			break
		}
		if !d.steps.mayPass(task, earlier) {
			return true
		}
	}
	return false
}

// hasDueMessage reports whether a plain step buffers a message to a namespace that is due, and was
// sent before the given place.
func (d *DeferredTasks) hasDueMessage(name string, place, level uint64) bool {
	return slices.ContainsFunc(d.bufferingSteps[name], func(step *Step) bool {
		position := step.Positions[name]
		if step.FirstBuffered(position).Link().Sent >= place {
			return false
		}
		part := step.livePart(position, d.tasks, level)
		// Places has the namespaces in whose queues a transaction stands.
		isTransactionInNamespaceQueues := d.steps.StepOf(part) == step && len(part.Places) > 0
		return isTransactionInNamespaceQueues || step.partAllowsMessages(position, d.tasks, d.namespaces, level)
	})
}

// HasFoldFor reports whether a task is a fold task, and an earlier fold task for its namespace is
// deferred. That happens during a store interval, and the folds must keep their order.
func (d *DeferredTasks) HasFoldFor(task *record.Task) bool {
	isFold := func(t *record.Task) bool { return t.FoldOf != "" }
	return isFold(task) && slices.ContainsFunc(d.byNamespace[task.Namespace], isFold)
}

// Insert lists a task that has just been deferred, or is being loaded. It must have its
// Sending.Place.
func (d *DeferredTasks) Insert(task *record.Task) {
	d.add(task)
	d.steps.countDeferredPart(task, 1)
}

// add lists a deferred task under its route, under its namespaces, or under both.
// Sending.InSuperstep marks the message of a loop that has not been in a namespace queue yet.
func (d *DeferredTasks) add(task *record.Task) {
	isAside := d.waitsAside(task)
	if isAside || task.Sending().InSuperstep {
		d.loopRoutes.add(task)
	}
	if isAside {
		return
	}
	for _, name := range task.OrderedNamespaces() {
		insertSorted(d.byNamespace, name, task, comparePlaces)
	}
}

// countDeferredPart updates Step.deferredParts if a task that is deferred (change is 1) or ceases
// to be (-1) is the part of a plain step.
func (s *Store) countDeferredPart(task *record.Task, change int) {
	if task.IsPart() && !task.Link().InLoop {
		s.StepOf(task).deferredParts += change
	}
}

// MarkChanged records that the first deferred task for a namespace may have its turn now. The
// scheduler checks that before the command ends.
func (d *DeferredTasks) MarkChanged(name string) {
	if len(d.byNamespace[name]) > 0 {
		d.changed = append(d.changed, name)
	}
}

// HasChanged reports whether TakeChanged has a namespace to return.
func (d *DeferredTasks) HasChanged() bool { return len(d.changed) > 0 }

// TakeChanged removes the oldest namespace that MarkChanged has recorded, and returns it.
func (d *DeferredTasks) TakeChanged() string { return active.TakeFirst(&d.changed) }

// Leave takes a task that waits no longer from its gate, the deferred tasks and its route.
func (d *DeferredTasks) Leave(task *record.Task) {
	if task.IsBuffered() {
		d.LeaveGate(task)
	}
	if task.IsDeferredTask() {
		d.Remove(task)
		d.steps.countDeferredPart(task, -1)
	}
	d.leaveRoute(task)
}

// Remove takes a deferred task off its lists, and clears its place.
func (d *DeferredTasks) Remove(task *record.Task) {
	for _, name := range task.OrderedNamespaces() {
		removeSorted(d.byNamespace, name, task, comparePlaces)
		d.MarkChanged(name)
	}
	task.Options.Sending.Place = 0
}

// leaveRoute removes a task from loopRoutes, if it is there. The deferred tasks that have waited
// aside only for that task then join the others.
func (d *DeferredTasks) leaveRoute(task *record.Task) {
	route := task.Route()
	removeSorted(d.loopRoutes, route, task, compareOrders)
	for len(d.loopRoutes[route]) > 0 && !d.loopRoutes[route][0].Sending().InSuperstep {
		next := d.loopRoutes[route][0]
		removeSorted(d.loopRoutes, route, next, compareOrders)
		d.add(next)
		d.MarkChanged(route.To)
	}
}

// In returns the deferred tasks for a namespace in their order, without those that wait aside. The
// caller must not change the list.
func (d *DeferredTasks) In(namespace string) []*record.Task { return d.byNamespace[namespace] }

// HasWaiting reports whether a deferred task, or a buffered message of a plain step, waits for a
// namespace.
func (d *DeferredTasks) HasWaiting(namespace string) bool {
	return len(d.byNamespace[namespace])+len(d.bufferingSteps[namespace]) > 0
}

// ReceiversAside returns a map that is true for each namespace for which a deferred task waits
// aside.
func (d *DeferredTasks) ReceiversAside() map[string]bool {
	names := map[string]bool{}
	// The random order of the map cannot change the result. The mark on the next line tells that
	// to TestPurity.
	for route, list := range d.loopRoutes { // only maxima
		names[route.To] = names[route.To] || slices.ContainsFunc(list, d.waitsAside)
	}
	return names
}

// IsEmpty reports whether no task is deferred, and no route has a buffered message.
func (d *DeferredTasks) IsEmpty() bool { return d.hasNothingToFollow() && len(d.stepRoutes) == 0 }

// routeList has a list of tasks for each route, sorted by their Order.
type routeList map[record.Route][]*record.Task

// add lists a task under its route, unless its sender has no namespace.
func (l routeList) add(task *record.Task) {
	if route := task.Route(); route.From != "" {
		insertSorted(l, route, task, compareOrders)
	}
}

// hasEarlier reports whether the list has an earlier task with the same route.
func (l routeList) hasEarlier(task *record.Task) bool {
	list := l[task.Route()]
	return len(list) > 0 && list[0].Order < task.Order
}

func compareOrders(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) }

func comparePlaces(a, b *record.Task) int {
	return cmp.Or(cmp.Compare(a.Sending().Place, b.Sending().Place), compareOrders(a, b))
}

// insertSorted adds a task to one of the sorted lists, unless it is there.
func insertSorted[K comparable](lists map[K][]*record.Task, key K, task *record.Task, compare func(a, b *record.Task) int) {
	if i, found := slices.BinarySearchFunc(lists[key], task, compare); !found {
		lists[key] = slices.Insert(lists[key], i, task)
	}
}

// removeSorted removes a task from one of the sorted lists, if it is there.
func removeSorted[K comparable](lists map[K][]*record.Task, key K, task *record.Task, compare func(a, b *record.Task) int) {
	list := lists[key]
	i, found := slices.BinarySearchFunc(list, task, compare)
	if !found {
		return
	}
	switch {
	case len(list) == 1:
		delete(lists, key)
	case i == 0: // most tasks leave at the front, which needs no copying
		list[0] = nil
		lists[key] = list[1:]
	default:
		lists[key] = slices.Delete(list, i, i+1)
	}
}
