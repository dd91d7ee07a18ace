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
// queue. A loop has a single gate, which lets one superstep through at a time. MustBuffer decides
// whether a message waits, EnterGate and LeaveGate change the heaps, and GateIsOpen tells when a
// plain step can release a message. The scheduler calls these functions, and moves the tasks.

// bufferedMessage is an entry in the heap of a gate.
type bufferedMessage struct{ task *record.Task }

// Before orders the messages of a plain step by their sending. The messages of a loop must run in
// the same order whichever worker is faster. They go by their superstep, by the position of their
// sender, by the rank of the task that has sent them, and only then by their sending.
func (m bufferedMessage) Before(other bufferedMessage) bool {
	a, b := m.task.Link(), other.task.Link()
	if !a.InLoop {
		return a.Sent < b.Sent
	}
	return cmp.Or(
		cmp.Compare(a.Superstep, b.Superstep),
		cmp.Compare(a.Sender, b.Sender),
		cmp.Compare(a.Parent, b.Parent),
		cmp.Compare(a.Sent, b.Sent),
	) < 0
}

// Position returns the index of the message in its heap.
func (m bufferedMessage) Position() *heap.Position { return &m.task.Link().GateIndex }

// loopGate is the key in Step.bufferedByGate for all messages of a loop. A plain step uses
// positions.
const loopGate = -1

// gateOf returns the key in Step.bufferedByGate of the gate at which a message waits.
func (s *Step) gateOf(task *record.Task) int {
	if s.IsLoop() {
		return loopGate
	}
	return s.Positions[task.Namespace]
}

// KeepOrderOfSending puts a new message of a loop behind the earlier messages of its superstep on
// its route, that is, with the same sending and receiving namespace. To do so, it copies the sort
// keys of the last of these messages. The new message could otherwise be ahead in two cases:
//
//   - Its sender has waited in farm.Wait, and the senders of the earlier messages have passed it.
//   - The earlier messages are the replies to requests that have expired while its sender was ahead
//     of them in the namespace queue.
//
// Below the level OrderedMessages, the routes are empty, and nothing changes.
func (d *DeferredTasks) KeepOrderOfSending(task *record.Task) {
	link := task.Link()
	for _, earlier := range slices.Backward(d.loopRoutes[task.Route()]) {
		if d.steps.StepOf(earlier) != d.steps.StepOf(task) {
			continue
		}
		last := earlier.Link()
		if last.Superstep == link.Superstep && (bufferedMessage{task}).Before(bufferedMessage{earlier}) {
			link.Sender, link.Parent = last.Sender, last.Parent
		}
		return
	}
}

// MustBuffer reports whether a task of a step that could enter its namespace queues must first wait
// at a gate. All messages of a loop do. A message that misses its part (see MissesPart) waits too,
// and its gate is checked at once, where it fails.
func (d *DeferredTasks) MustBuffer(step *Step, task *record.Task, level uint64) bool {
	if task.IsPart() {
		return false
	}
	if step.IsLoop() {
		return true
	}
	position, inGroup := step.Positions[task.Namespace]
	switch {
	case !inGroup:
		return false
	case step.bufferedByGate[position] != nil: // it must not pass the messages that wait there
		return true
	case !d.steps.GateIsOpen(step, position, d.tasks, d.namespaces, level):
		return true
	case d.steps.MissesPart(step, task, d.tasks):
		step.Gates = append(step.Gates, position)
		return true
	}
	return false
}

// EnterGate puts a message at its gate. LeaveGate is the opposite.
func (d *DeferredTasks) EnterGate(step *Step, task *record.Task) {
	gate := step.gateOf(task)
	if step.bufferedByGate[gate] == nil {
		step.bufferedByGate[gate] = &heap.Heap[bufferedMessage]{}
		if !step.IsLoop() {
			d.bufferingSteps[task.Namespace] = append(d.bufferingSteps[task.Namespace], step)
		}
	}
	heap.Push(step.bufferedByGate[gate], bufferedMessage{task: task})
	d.steps.CountBuffered(task, 1)
	// Later tasks on the same route must not pass the message, see deferred.go.
	switch {
	case !step.IsLoop():
		d.stepRoutes.add(task)
	case task.Sending().InSuperstep:
		d.loopRoutes.add(task)
	}
}

// CountBuffered adds a buffered message of a loop to the count of its receiver (change is 1), or
// subtracts it (-1). It ignores the messages of plain steps.
func (s *Store) CountBuffered(task *record.Task, change int) {
	if !task.Link().InLoop || task.Namespace == "" {
		return
	}
	if s.bufferedFor == nil {
		s.bufferedFor = map[string]int{}
	}
	record.AddToCount(s.bufferedFor, task.Namespace, change)
}

// BufferedFor returns the number of messages that loops buffer for a namespace.
func (s *Store) BufferedFor(namespace string) int { return s.bufferedFor[namespace] }

// FirstBuffered returns the next message at a gate, or nil.
func (s *Step) FirstBuffered(gate int) *record.Task {
	if messages := s.bufferedByGate[gate]; messages != nil {
		return (*messages)[0].task
	}
	return nil
}

// NextOfLoop returns the buffered message that a loop releases next, or nil.
func (s *Step) NextOfLoop() *record.Task { return s.FirstBuffered(loopGate) }

// GateIsOpen reports whether a plain step can release its messages to the member at a position.
//
// For most steps it suffices that the part there is in the namespace queue. The messages of a step
// with a chosen ID also wait for the end of that part, because the part can still fail, and the
// messages behind it would then run without it.
func (s *Store) GateIsOpen(step *Step, position int, tasks active.Tasks, nsStore *namespaces.Store, level uint64) bool {
	if !step.partAllowsMessages(position, tasks, nsStore, level) {
		return false
	}
	if !s.HoldsBackMessages(step) {
		return true
	}
	part := step.livePart(position, tasks, level)
	return !step.hasTask(part) || part.Blocked()
}

// hasTask reports whether a task, which can be nil, belongs to the step.
func (s *Step) hasTask(task *record.Task) bool {
	return task.Link() != nil && !task.IsOfOtherStep(s.ID)
}

// partAllowsMessages reports whether a message of a plain step can enter the queue of a member
// without passing the part there. A part that is blocked in farm.Wait lets the messages pass,
// because it may need them.
func (s *Step) partAllowsMessages(position int, tasks active.Tasks, nsStore *namespaces.Store, level uint64) bool {
	part := s.livePart(position, tasks, level)
	if !s.hasTask(part) {
		// The step has no live part here, so the gate is closed only while the client may still
		// submit one.
		return s.Sealed || s.Members[position]&partExpected == 0
	}
	ns := nsStore.Get(part.Home()) // nil for a transaction, which can leave its namespace queues
	return part.Blocked() || (ns != nil && ns.Has(part))
}

// livePart returns the live task with the ID of a plain step's part, or nil.
//
// Code can choose the ID of a subtask, so a message can have the ID of a part which has expired or
// was never submitted. Only the events of real parts open a gate. Below the level GenuineParts,
// messages that waited for such a task could therefore wait for ever.
func (s *Step) livePart(position int, tasks active.Tasks, level uint64) *record.Task {
	task := tasks.Live(s.PartID(noRound, position))
	if level >= since.GenuineParts && !task.IsPart() {
		return nil
	}
	return task
}

// HoldsBackMessages reports whether the messages of a plain step run only after the part of their
// receiver has succeeded. That applies to a step with a chosen ID, once steps leave receipts. Such
// a step belongs to a script, which must give the same result after any interruption.
func (s *Store) HoldsBackMessages(step *Step) bool {
	return s.Adoption.HasBegun() && record.IsChosen(step.ID)
}

// MissesPart reports whether a message to a member must not run, because the part there has failed,
// was cancelled or has not come. If the message stayed buffered, it would block its namespace for
// ever. So it fails, and runs again when the client repeats the step. A request or a reply runs
// anyway, because its failure would have an effect too.
func (s *Store) MissesPart(step *Step, task *record.Task, tasks active.Tasks) bool {
	position := step.Positions[task.Namespace]
	if step.Members[position]&PartSucceeded != 0 || task.Source() != source.Message || !s.HoldsBackMessages(step) {
		return false
	}
	part := tasks.Find(step.PartID(noRound, position))
	hasCome := part != nil && !part.IsOfOtherStep(step.ID) // another step can have taken the ID
	return !hasCome || part.State == record.Failed || part.State == record.Cancelled
}

// LeaveGate takes a buffered message from its gate. The message of a loop stays in loopRoutes until
// it enters a namespace queue.
func (d *DeferredTasks) LeaveGate(task *record.Task) {
	step := d.steps.StepOf(task)
	gate := step.gateOf(task)
	heap.Remove(step.bufferedByGate[gate], bufferedMessage{task})
	d.steps.CountBuffered(task, -1)
	if len(*step.bufferedByGate[gate]) == 0 {
		delete(step.bufferedByGate, gate)
		d.forgetGate(task.Namespace, step)
	}
	if !step.IsLoop() {
		removeSorted(d.stepRoutes, task.Route(), task, compareOrders)
		d.MarkChanged(task.Namespace)
	}
	task.Link().Phase = record.Released
	step.Released++
}

// forgetGate records that a step buffers no more messages to a namespace.
func (d *DeferredTasks) forgetGate(name string, step *Step) {
	d.bufferingSteps[name] = slices.DeleteFunc(d.bufferingSteps[name], func(other *Step) bool { return other == step })
	if len(d.bufferingSteps[name]) == 0 {
		delete(d.bufferingSteps, name)
	}
}

// Seal ends the wait for parts that the client has not submitted.
func (s *Step) Seal() {
	s.Sealed = true
	s.CheckAllGates()
}

// CheckAllGates lets the next State.advanceStep look at each gate, and not only at those that an
// event has named.
func (s *Step) CheckAllGates() {
	for gate := range s.bufferedByGate { // sorted below
		s.Gates = append(s.Gates, gate)
	}
	slices.Sort(s.Gates)
}

// WakeBuffering lets each plain step that buffers messages check its gates in the next entry.
func (s *Store) WakeBuffering(now int64) {
	var ids []string
	for id, step := range s.open { // sorted below
		if !step.IsLoop() && len(step.bufferedByGate) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		// The time 0 would mean never.
		s.SetWake(s.open[id], max(now, 1))
		s.Touch(s.open[id])
	}
}

// maxUrgentParts limits the live parts of a step that NeedsPart admits to a full memory budget.
const maxUrgentParts = 64

// NeedsPart reports whether a step may submit a part although the memory budget is full. Only
// further parts can free the memory that its buffered messages take.
func (s *Store) NeedsPart(id string) bool {
	step := s.open[id]
	return step != nil && len(step.bufferedByGate) > 0 && step.Parts < maxUrgentParts
}
