package loops

import (
	"cmp"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// LoopGate is the key in Step.Held for all messages of a loop. A plain step uses positions.
const loopGate = -1

type bufferedMessage struct{ task *record.Task }

func (m bufferedMessage) Before(o bufferedMessage) bool {
	a, b := m.task.Link(), o.task.Link()
	if !a.InLoop {
		return a.Sent < b.Sent
	}
	return cmp.Or(cmp.Compare(a.Superstep, b.Superstep), cmp.Compare(a.Sender, b.Sender), cmp.Compare(a.Parent, b.Parent), cmp.Compare(a.Sent, b.Sent)) < 0
}

func (m bufferedMessage) Position() *heap.Position { return &m.task.Link().GateIndex }

// KeepOrderOfSending puts a new message of a loop behind the earlier ones of its superstep on its
// route. Its place would be ahead of them only if their senders have passed its own, which has
// waited in farm.Wait, or if they are the replies to requests that have expired while its sender
// was ahead of them in the namespace queue. Below the level OrderedMessages, the routes are empty.
func (f *DeferredTasks) KeepOrderOfSending(t *record.Task) {
	k := t.Link()
	for _, earlier := range slices.Backward(f.ofLoops[t.Route()]) {
		if f.steps.StepOf(earlier) != f.steps.StepOf(t) {
			continue
		}
		last := earlier.Link()
		if last.Superstep == k.Superstep && (bufferedMessage{t}).Before(bufferedMessage{earlier}) {
			k.Sender, k.Parent = last.Sender, last.Parent
		}
		return
	}
}

func (x *Step) gateOf(t *record.Task) int {
	if x.IsLoop() {
		return loopGate
	}
	return x.Positions[t.Namespace]
}

// FirstHeld returns the next message at a gate, or nil.
func (x *Step) FirstBuffered(gate int) *record.Task {
	if h := x.buffered[gate]; h != nil {
		return (*h)[0].task
	}
	return nil
}

// CountBuffered adds a buffered message to the number of its receiver (by is 1), or subtracts it
// (-1).
func (l *Store) CountBuffered(t *record.Task, by int) {
	if !t.Link().InLoop || t.Namespace == "" {
		return
	}
	if l.bufferedFor == nil {
		l.bufferedFor = map[string]int{}
	}
	record.AddToCount(l.bufferedFor, t.Namespace, by)
}

// LeaveGate takes a buffered message from its gate.
func (f *DeferredTasks) LeaveGate(t *record.Task) {
	x := f.steps.StepOf(t)
	gate := x.gateOf(t)
	heap.Remove(x.buffered[gate], bufferedMessage{t})
	f.steps.CountBuffered(t, -1)
	if len(*x.buffered[gate]) == 0 {
		delete(x.buffered, gate)
		f.closeGate(t.Namespace, x)
	}
	if !x.IsLoop() {
		removeSorted(f.ofSteps, t.Route(), t, compareOrders)
		f.MarkChanged(t.Namespace)
	}
	t.Link().Phase = record.Released
	x.Released++
}

// closeGate records that a step buffers no more messages to a namespace.
func (f *DeferredTasks) closeGate(name string, x *Step) {
	f.gates[name] = slices.DeleteFunc(f.gates[name], func(y *Step) bool { return y == x })
	if len(f.gates[name]) == 0 {
		delete(f.gates, name)
	}
}

// LivePart returns the live task with the ID of a plain step's part, or nil.
//
// Code can choose the ID of a subtask, so a message can have that of a part which has expired or
// was never submitted. Only the events of real parts open a gate. Below the level GenuineParts,
// messages that waited for such a namesake could therefore wait for ever.
func (x *Step) livePart(position int, tasks active.Tasks, level uint64) *record.Task {
	t := tasks.Live(x.PartID(0, position))
	if level >= since.GenuineParts && !t.IsPart() {
		return nil
	}
	return t
}

// WakeBuffering lets each plain step that buffers messages check its gates in the next entry.
func (l *Store) WakeBuffering(now int64) {
	var ids []string
	for id, x := range l.open { // sorted below
		if !x.IsLoop() && len(x.buffered) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		l.SetWake(l.open[id], max(now, 1))
		l.Touch(l.open[id])
	}
}

// PartReleases reports whether a message of a plain step can enter the queue of a namespace of the
// group.
func (x *Step) partReleases(position int, tasks active.Tasks, namespaces *namespaces.Store, level uint64) bool {
	part := x.livePart(position, tasks, level)
	if part.Link() == nil || part.IsOfOtherStep(x.ID) {
		return x.Sealed || x.Members[position]&partExpected == 0
	}
	n := namespaces.Get(part.Home()) // nil for a transaction, which can leave its namespace queues
	return part.Blocked() || (n != nil && n.Has(part))
}

// GateIsOpen is PartReleases, but the messages of a named step also wait for the end of a part that
// is in the namespace queue. That part can still fail, and the messages behind it would then run
// without it.
func (l *Store) GateIsOpen(x *Step, position int, tasks active.Tasks, namespaces *namespaces.Store, level uint64) bool {
	if !x.partReleases(position, tasks, namespaces, level) {
		return false
	}
	if !l.HoldsBackMessages(x) {
		return true
	}
	part := x.livePart(position, tasks, level)
	return part.Link() == nil || part.IsOfOtherStep(x.ID) || part.Blocked()
}

// HoldsBackMessages reports whether a plain step is part of a script, which must give the same
// result after any interruption.
func (l *Store) HoldsBackMessages(x *Step) bool {
	return l.Adoption.HasBegun() && record.IsChosen(x.ID)
}

// MissesPart reports whether a message to a member must not run, because the part there has failed,
// was cancelled or has not come. A buffered message would block its namespace for ever. So it
// fails, and the next command of the step revives it. A request or a reply cannot fail without an
// effect, so it runs.
func (l *Store) MissesPart(x *Step, t *record.Task, tasks active.Tasks) bool {
	position := x.Positions[t.Namespace]
	if x.Members[position]&PartSucceeded != 0 || t.Source() != source.Message || !l.HoldsBackMessages(x) {
		return false
	}
	part := tasks.Find(x.PartID(0, position))
	return part == nil || part.State == record.Failed || part.State == record.Cancelled
}

// Seal ends the wait for parts that the client has not submitted.
func (x *Step) Seal() {
	x.Sealed = true
	x.CheckAllGates()
}

func (x *Step) CheckAllGates() {
	for gate := range x.buffered { // sorted below
		x.Gates = append(x.Gates, gate)
	}
	slices.Sort(x.Gates)
}

// maxUrgentParts is the number of live parts up to which a step with buffered messages can add
// parts to a full memory budget.
const maxUrgentParts = 64

// NeedsPart reports whether only further parts can free the memory that a step's messages take.
func (l *Store) NeedsPart(id string) bool {
	x := l.open[id]
	return x != nil && len(x.buffered) > 0 && x.Parts < maxUrgentParts
}

// DescribeBuffered returns the text of WaitsFor for a buffered message.
func (l *Store) DescribeBuffered(t *record.Task) string {
	switch x := l.StepOf(t); {
	case x.NeedsRepair():
		return "the repair of loop " + x.ID
	case x.IsLoop():
		return "the earlier tasks of its round in loop " + x.ID
	default:
		return "the cell of step " + x.ID + " in its namespace"
	}
}

// A step buffers messages outside all namespace queues (scheduler/step_order.go), so later tasks
// could pass them. From the level OrderedMessages on, such a task is deferred: it also waits
// outside the namespace queues, until the messages that it must not pass have entered theirs.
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
// A part takes the place of the first message that waits for it. So it is ahead of all deferred
// tasks of that message, and no cycle can form.
//
// Other work in the group of a running loop waits here too, see steering.go.
//
// A loop can buffer a message for hours, and after a failure until its repair, which may need the
// receiver. So the later messages on that route wait aside, where they delay no other task.

// DeferredTasks has the deferred tasks and the messages that they can wait for. All of it follows
// from the records of the tasks.
type DeferredTasks struct {
	steps      *Store
	tasks      active.Tasks
	namespaces *namespaces.Store

	byNamespace map[string][]*record.Task // by their place; without those that wait aside
	gates       map[string][]*Step        // the plain steps that buffer messages to a namespace

	ofSteps routeList // the buffered messages of plain steps
	ofLoops routeList // the messages with Sending.InSuperstep, and the deferred tasks that wait aside for them

	changed []string // namespace queues whose first deferred task may have its turn; empty between commands
}

// NewDeferredTasks returns an empty list. The state fills it while it loads the live tasks.
func NewDeferredTasks(steps *Store, tasks active.Tasks, namespaces *namespaces.Store) DeferredTasks {
	return DeferredTasks{steps: steps, tasks: tasks, namespaces: namespaces,
		byNamespace: map[string][]*record.Task{}, gates: map[string][]*Step{}, ofSteps: routeList{}, ofLoops: routeList{}}
}

// routeList has tasks by their route, and then by their Order.
type routeList map[record.Route][]*record.Task

func compareOrders(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) }

func (l routeList) add(t *record.Task) {
	if r := t.Route(); r.From != "" {
		insertSorted(l, r, t, compareOrders)
	}
}

// HasEarlier reports whether an earlier task has the route of t.
func (l routeList) hasEarlier(t *record.Task) bool {
	list := l[t.Route()]
	return len(list) > 0 && list[0].Order < t.Order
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

func comparePlaces(a, b *record.Task) int {
	return cmp.Or(cmp.Compare(a.Sending().Place, b.Sending().Place), compareOrders(a, b))
}

// IsIdle reports whether no task could have to follow.
func (f *DeferredTasks) isIdle() bool { return len(f.byNamespace)+len(f.gates)+len(f.ofLoops) == 0 }

// WaitsAside reports whether a task is behind the message of a loop. Loops order their own
// messages.
func (f *DeferredTasks) waitsAside(t *record.Task) bool {
	return !t.Sending().OfLoop && f.ofLoops.hasEarlier(t)
}

// ReceiversAside is true for the namespaces for which a deferred task waits aside.
func (f *DeferredTasks) ReceiversAside() map[string]bool {
	names := map[string]bool{}
	for r, list := range f.ofLoops { // only maxima
		names[r.To] = names[r.To] || slices.ContainsFunc(list, f.waitsAside)
	}
	return names
}

// MarkChanged lets the first deferred task for a namespace queue ask for its turn before the
// command ends.
func (f *DeferredTasks) MarkChanged(name string) {
	if len(f.byNamespace[name]) > 0 {
		f.changed = append(f.changed, name)
	}
}

// Add lists a task that has its place.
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

// Remove takes the place from a deferred task.
func (f *DeferredTasks) Remove(t *record.Task) {
	for _, name := range t.OrderedNamespaces() {
		removeSorted(f.byNamespace, name, t, comparePlaces)
		f.MarkChanged(name)
	}
	t.Options.Sending.Place = 0
}

// LeaveRoute removes a task from OfLoops, if it is there. The deferred tasks that have waited aside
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

// HasEarlierIn reports whether a task with the given place must follow a deferred task for a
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

// PlaceOf returns the place that a task which is not buffered would have among the deferred tasks.
func (l *Store) PlaceOf(t *record.Task) uint64 {
	if x := l.StepOf(t); x != nil && t.IsPart() && !x.IsLoop() {
		if first := x.FirstBuffered(x.gateOf(t)); first != nil {
			return min(first.Link().Sent, t.Order)
		}
	}
	return t.Order
}

// CountLatePart adds by to Step.lateParts if a deferred task is the part of a plain step.
func (l *Store) countLatePart(t *record.Task, by int) {
	if t.IsPart() && !t.Link().InLoop {
		l.StepOf(t).lateParts += by
	}
}

// DescribeDeferredTask returns the text of WaitsFor for a deferred task.
func (f *DeferredTasks) DescribeDeferredTask(t *record.Task) string {
	if x := f.steps.storeIntervalBefore(t); x != nil {
		return "loop " + x.ID + ", which stores its variables after the present round"
	}
	if x := f.steps.roundBefore(t); x != nil {
		return "the end of the present round of loop " + x.ID
	}
	for _, l := range []routeList{f.ofSteps, f.ofLoops} {
		if l.hasEarlier(t) {
			return "the earlier message " + l[t.Route()][0].ID + " of its sender"
		}
	}
	return "earlier messages that a step withholds from its namespace"
}
