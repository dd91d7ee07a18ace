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

// A part must not see the messages of its own step, so the step buffers them outside all namespace
// queues. A buffered message waits at a gate, which is a heap in the order of release. A plain step
// has one gate for each member, which opens when that member's part is ahead in the namespace
// queue. A loop has a single gate, which lets one superstep through at a time. State.buffersMessage
// and State.releaseMessage move the tasks.

// bufferedMessage is an entry in the heap of a gate.
type bufferedMessage struct{ task *record.Task }

// Before orders the messages of a plain step by their sending. Those of a loop go by their
// superstep, then by the position of their sender, and then by their sending.
func (m bufferedMessage) Before(o bufferedMessage) bool {
	a, b := m.task.Link(), o.task.Link()
	if !a.InLoop {
		return a.Sent < b.Sent
	}
	return cmp.Or(cmp.Compare(a.Superstep, b.Superstep), cmp.Compare(a.Sender, b.Sender), cmp.Compare(a.Parent, b.Parent), cmp.Compare(a.Sent, b.Sent)) < 0
}

// Position returns the index of the message in its heap.
func (m bufferedMessage) Position() *heap.Position { return &m.task.Link().GateIndex }

// loopGate is the key in Step.buffered for all messages of a loop. A plain step uses positions.
const loopGate = -1

// gateOf returns the key in Step.buffered of the gate at which a message waits.
func (x *Step) gateOf(t *record.Task) int {
	if x.IsLoop() {
		return loopGate
	}
	return x.Positions[t.Namespace]
}

// KeepOrderOfSending puts a new message of a loop behind the earlier messages of its superstep on
// its route, that is, with the same sending and receiving namespace. To do so, it copies the sort
// keys of the last of them. The new message could otherwise be ahead in two cases. Its sender has
// waited in farm.Wait, and the senders of the earlier messages have passed that task. Or the
// earlier messages are the replies to requests that have expired while its sender was ahead of them
// in the namespace queue. Below the level OrderedMessages, the routes are empty.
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

// MustBuffer reports whether a task of a step that could enter its namespace queues must first wait
// at a gate. All messages of a loop do. A message that misses its part (see MissesPart) waits too,
// and its gate is checked at once, where it fails.
func (f *DeferredTasks) MustBuffer(x *Step, t *record.Task, level uint64) bool {
	if t.IsPart() || x.IsLoop() {
		return !t.IsPart()
	}
	position, inGroup := x.Positions[t.Namespace]
	switch {
	case !inGroup:
		return false
	case x.buffered[position] != nil || !f.steps.GateIsOpen(x, position, f.tasks, f.namespaces, level):
		return true
	case f.steps.MissesPart(x, t, f.tasks):
		x.Gates = append(x.Gates, position)
		return true
	}
	return false
}

// EnterGate puts a message at its gate. LeaveGate is the opposite.
func (f *DeferredTasks) EnterGate(x *Step, t *record.Task) {
	gate := x.gateOf(t)
	if x.buffered[gate] == nil {
		x.buffered[gate] = &heap.Heap[bufferedMessage]{}
		if !x.IsLoop() {
			f.gates[t.Namespace] = append(f.gates[t.Namespace], x)
		}
	}
	heap.Push(x.buffered[gate], bufferedMessage{task: t})
	f.steps.CountBuffered(t, 1)
	switch {
	case !x.IsLoop():
		f.ofSteps.add(t)
	case t.Sending().InSuperstep:
		f.ofLoops.add(t)
	}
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

// BufferedFor returns the number of messages that loops buffer for a namespace.
func (l *Store) BufferedFor(namespace string) int { return l.bufferedFor[namespace] }

// FirstBuffered returns the next message at a gate, or nil.
func (x *Step) FirstBuffered(gate int) *record.Task {
	if h := x.buffered[gate]; h != nil {
		return (*h)[0].task
	}
	return nil
}

// NextOfLoop returns the buffered message that a loop releases next, or nil.
func (x *Step) NextOfLoop() *record.Task { return x.FirstBuffered(loopGate) }

// GateIsOpen reports whether a plain step can release its messages to the member at a position.
// That needs partReleases. The messages of a step with a chosen ID also wait for the end of a part
// that is in the namespace queue. That part can still fail, and the messages behind it would then
// run without it.
func (l *Store) GateIsOpen(x *Step, position int, tasks active.Tasks, namespaces *namespaces.Store, level uint64) bool {
	if !x.partReleases(position, tasks, namespaces, level) {
		return false
	}
	if !l.HoldsBackMessages(x) {
		return true
	}
	part := x.livePart(position, tasks, level)
	// The part is not live, or waits in farm.Wait. Link returns nil for a nil task.
	return part.Link() == nil || part.IsOfOtherStep(x.ID) || part.Blocked()
}

// partReleases reports whether a message of a plain step can enter the queue of a namespace of the
// group.
func (x *Step) partReleases(position int, tasks active.Tasks, namespaces *namespaces.Store, level uint64) bool {
	part := x.livePart(position, tasks, level)
	if part.Link() == nil || part.IsOfOtherStep(x.ID) {
		// The step has no live part here, so the gate is closed only while the client may still
		// submit one.
		return x.Sealed || x.Members[position]&partExpected == 0
	}
	n := namespaces.Get(part.Home()) // nil for a transaction, which can leave its namespace queues
	return part.Blocked() || (n != nil && n.Has(part))
}

// livePart returns the live task with the ID of a plain step's part, or nil.
//
// Code can choose the ID of a subtask, so a message can have the ID of a part which has expired or
// was never submitted. Only the events of real parts open a gate. Below the level GenuineParts,
// messages that waited for such a task could therefore wait for ever.
func (x *Step) livePart(position int, tasks active.Tasks, level uint64) *record.Task {
	t := tasks.Live(x.PartID(0, position))
	if level >= since.GenuineParts && !t.IsPart() {
		return nil
	}
	return t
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

// Seal ends the wait for parts that the client has not submitted.
func (x *Step) Seal() {
	x.Sealed = true
	x.CheckAllGates()
}

// CheckAllGates lets the next State.advanceStep look at each gate, and not only at those that an
// event has named.
func (x *Step) CheckAllGates() {
	for gate := range x.buffered { // sorted below
		x.Gates = append(x.Gates, gate)
	}
	slices.Sort(x.Gates)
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
		// The time 0 would mean never.
		l.SetWake(l.open[id], max(now, 1))
		l.Touch(l.open[id])
	}
}

// maxUrgentParts is the number of live parts up to which a step with buffered messages can add
// parts to a full memory budget.
const maxUrgentParts = 64

// NeedsPart reports whether only further parts can free the memory that a step's messages take.
func (l *Store) NeedsPart(id string) bool {
	x := l.open[id]
	return x != nil && len(x.buffered) > 0 && x.Parts < maxUrgentParts
}
