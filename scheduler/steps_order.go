package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
)

// A part must not see the messages of its own step. In a stencil, c0 computes and sends its new
// value to c1. If that arrived first, c1 would mix the values of two iterations. So a step withholds
// messages, which then wait outside all lines, like tasks with an open dependency.
//
// A plain step withholds a message until the receiver's part is ahead of it in the line, or has
// ended. A part that is blocked admits messages too, because it may be waiting for them.
//
// A loop must give the same result however it is interrupted, and a sum of floats depends on its
// order. So a round runs in waves: first all parts, then their messages, then the messages of those.
// A wave enters the lines by the position of the senders, and then in the order of sending. After a
// failure, the loop admits nothing, and withholds the later messages of that receiver again.
//
// A task outside the group sends with the position of the group's last namespace on its way. If c0 asks two
// such tasks, either can answer first. So their answers get the order of the questions.
//
// task_latecomer.go keeps later tasks behind the withheld messages.

// maxAdmitted is the number of a loop's messages that are in lines. It limits the work after a failure.
const maxAdmitted = 4096

// loopGate is the key in stepRecord.held for all messages of a loop. A plain step uses positions.
const loopGate = -1

type heldMessage struct{ task *TaskRecord }

func (m heldMessage) Before(o heldMessage) bool {
	a, b := m.task.link(), o.task.link()
	if !a.inLoop {
		return a.sent < b.sent
	}
	return cmp.Or(cmp.Compare(a.wave, b.wave), cmp.Compare(a.sender, b.sender), cmp.Compare(a.parent, b.parent), cmp.Compare(a.sent, b.sent)) < 0
}

func (m heldMessage) Position() *heap.Position { return &m.task.link().heldIndex }

// keepOrderOfSending puts a new message of a loop behind the earlier ones of its wave on its route. Its
// place would be ahead of them only if their senders have passed its own, which has waited in farm.Wait, or
// if they are the replies to requests that have expired while its sender was ahead of them in the line.
// Below the level orderedMessages, the routes are empty.
func (f *latecomers) keepOrderOfSending(t *TaskRecord, steps *stepStore) {
	k := t.link()
	for _, earlier := range slices.Backward(f.ofLoops[t.route()]) {
		if steps.of(earlier) != steps.of(t) {
			continue
		}
		last := earlier.link()
		if last.wave == k.wave && (heldMessage{t}).Before(heldMessage{earlier}) {
			k.sender, k.parent = last.sender, last.parent
		}
		return
	}
}

func (x *stepRecord) gateOf(t *TaskRecord) int {
	if x.isLoop() {
		return loopGate
	}
	return x.positions[t.Namespace]
}

// firstHeld returns the next message at a gate, or nil.
func (x *stepRecord) firstHeld(gate int) *TaskRecord {
	if h := x.held[gate]; h != nil {
		return (*h)[0].task
	}
	return nil
}

// withholds decides about a task that could enter its lines, and reports whether it must wait.
func (s *State) withholds(t *TaskRecord) bool {
	x := s.steps.of(t)
	if x == nil {
		return false
	}
	mustWait := !t.isPart()
	if mustWait && !x.isLoop() {
		position, inGroup := x.positions[t.Namespace]
		mustWait = inGroup && (x.held[position] != nil || !s.steps.gateIsOpen(x, position, s.tasks, &s.namespaces, s.Level))
		if inGroup && !mustWait && s.steps.missesPart(x, t, s.tasks) {
			mustWait, x.gates = true, append(x.gates, position)
		}
	}
	if mustWait {
		s.withhold(x, t)
		s.steps.changed(x, s.Clock)
		return true
	}
	t.link().phase = admitted
	x.admitted++
	return false
}

// withhold puts a queued message that waits nowhere else at its gate.
func (s *State) withhold(x *stepRecord, t *TaskRecord) {
	t.link().phase, t.awaiting = withheld, true
	s.namespaces.countAwaiting(t, 1)
	gate := x.gateOf(t)
	f := &s.latecomers
	if x.held[gate] == nil {
		x.held[gate] = &heap.Heap[heldMessage]{}
		if !x.isLoop() {
			f.gates[t.Namespace] = append(f.gates[t.Namespace], x)
		}
	}
	heap.Push(x.held[gate], heldMessage{t})
	s.steps.countWithheld(t, 1)
	switch {
	case !x.isLoop():
		f.ofSteps.add(t)
	case t.sending().inWave:
		f.ofLoops.add(t)
	}
}

// countWithheld adds a withheld message to the number of its receiver (by is 1), or subtracts it (-1).
func (l *stepStore) countWithheld(t *TaskRecord, by int) {
	if !t.link().inLoop || t.Namespace == "" {
		return
	}
	if l.withheldFor == nil {
		l.withheldFor = map[string]int{}
	}
	addToCount(l.withheldFor, t.Namespace, by)
}

// roomInWave checks that the receiver of a message has room for it, if the sender belongs to a loop. b has the
// earlier submissions of the report.
//
// Messages that multiply in each wave would otherwise fill the queue of all users. Other senders count only the
// line. So the withheld messages of a failed loop refuse neither a repair nor the work of others.
func (l *stepStore) roomInWave(sender *TaskRecord, c *Submit, b *batch, line []*TaskRecord, level uint64) Result {
	isInLoop := sender.link() != nil && sender.link().inLoop
	waiting := len(line) + l.withheldFor[c.Namespace] + b.queued[c.Namespace]
	if level < countedWaves || !isInLoop || waiting < MaxNamespaceQueue {
		return Result{Code: OK}
	}
	return refuse(Limit, "%d messages wait for namespace %s, which is the limit: unless they multiply by mistake, "+
		"spread them over more receivers or rounds, or join them", MaxNamespaceQueue, c.Namespace)
}

// leaveGate takes a withheld message from its gate.
func (f *latecomers) leaveGate(t *TaskRecord, steps *stepStore) {
	x := steps.of(t)
	gate := x.gateOf(t)
	heap.Remove(x.held[gate], heldMessage{t})
	steps.countWithheld(t, -1)
	if len(*x.held[gate]) == 0 {
		delete(x.held, gate)
		f.closeGate(t.Namespace, x)
	}
	if !x.isLoop() {
		removeSorted(f.ofSteps, t.route(), t, compareOrders)
		f.markChanged(t.Namespace)
	}
	t.link().phase = admitted
	x.admitted++
}

// closeGate records that a step withholds no more messages to a namespace.
func (f *latecomers) closeGate(name string, x *stepRecord) {
	f.gates[name] = slices.DeleteFunc(f.gates[name], func(y *stepRecord) bool { return y == x })
	if len(f.gates[name]) == 0 {
		delete(f.gates, name)
	}
}

// admit queues a withheld message behind all other tasks, or makes it a latecomer. In a plain step,
// its place is then its Order. That differs from stepLink.sent after a retry or a dependency, and
// only the Order puts it behind the parts of all messages that it must follow. A loop admits its
// messages in their order, so each gets the last place.
func (s *State) admit(t *TaskRecord) {
	s.entry.spend(stepping, t)
	place := t.Order
	if t.link().inLoop {
		place = s.Order + 1
	}
	if !s.mustFollow(t, place) {
		s.endWithholding(t)
		return
	}
	s.Order = max(s.Order, place)
	s.latecomers.leaveGate(t, &s.steps)
	s.follow(t, place)
	s.latecomers.markChanged(t.Namespace) // the due message ahead of its place may have been itself
}

// endWithholding queues a withheld message or a latecomer behind all other tasks.
func (s *State) endWithholding(t *TaskRecord) {
	s.stopWaiting(t)
	s.renew(t)
	if k := t.link(); k != nil && !t.isPart() {
		k.rank = cmp.Or(k.rank, t.Order)
	}
	if x := t.Options.sending; x != nil {
		x.inWave = false
	}
	s.touch(t)
	s.enqueue(t)
}

// livePart returns the live task with the ID of a plain step's part, or nil.
//
// Code can choose the ID of a subtask, so a message can have that of a part which has expired or was
// never submitted. Only the events of real parts open a gate. Below the level genuineParts, messages
// that waited for such a namesake could therefore wait for ever.
func (x *stepRecord) livePart(position int, tasks taskTable, level uint64) *TaskRecord {
	t := tasks.byID[x.partID(0, position)]
	if level >= genuineParts && !t.isPart() {
		return nil
	}
	return t
}

// wakeWithholding lets each plain step that withholds messages check its gates in the next entry.
func (l *stepStore) wakeWithholding(now int64) {
	var ids []string
	for id, x := range l.open { // sorted below
		if !x.isLoop() && len(x.held) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		l.setWake(l.open[id], max(now, 1))
		l.touch(l.open[id])
	}
}

// partAdmits reports whether a message of a plain step can enter the line of a namespace of the group.
func (x *stepRecord) partAdmits(position int, tasks taskTable, namespaces *namespaceStore, level uint64) bool {
	part := x.livePart(position, tasks, level)
	if part.link() == nil || part.isOfOtherStep(x.id) {
		return x.sealed || x.members[position]&partExpected == 0
	}
	n := namespaces.get(part.Home()) // nil for a transaction, which can leave its lines
	return part.Blocked() || (n != nil && n.has(part))
}

// gateIsOpen is partAdmits, but the messages of a named step also wait for the end of a part that is in
// the line. That part can still fail, and the messages behind it would then run without it.
func (l *stepStore) gateIsOpen(x *stepRecord, position int, tasks taskTable, namespaces *namespaceStore, level uint64) bool {
	if !x.partAdmits(position, tasks, namespaces, level) {
		return false
	}
	if !l.holdsBackMessages(x) {
		return true
	}
	part := x.livePart(position, tasks, level)
	return part.link() == nil || part.isOfOtherStep(x.id) || part.Blocked()
}

// admitBehindParts admits a portion of the messages of a plain step.
func (s *State) admitBehindParts(x *stepRecord) {
	for _, position := range x.gates {
		for x.held[position] != nil && s.mayDo(stepping) && s.steps.gateIsOpen(x, position, s.tasks, &s.namespaces, s.Level) {
			t := x.firstHeld(position)
			if !s.steps.missesPart(x, t, s.tasks) {
				s.admit(t)
				continue
			}
			s.entry.spend(stepping, t)
			s.fail(t, source.Dependency, fmt.Sprintf("step %s has not succeeded in %s, so its messages wait for the command that completes it", x.id, t.Namespace))
		}
	}
}

// holdsBackMessages reports whether a plain step is part of a script, which must give the same result after any interruption.
func (l *stepStore) holdsBackMessages(x *stepRecord) bool {
	return l.adoption.hasBegun() && isChosen(x.id)
}

// missesPart reports whether a message to a member must not run, because the part there has failed, was cancelled
// or has not come. A withheld message would block its namespace for ever. So it fails, and the next command of
// the step revives it. A request or a reply cannot fail without an effect, so it runs.
func (l *stepStore) missesPart(x *stepRecord, t *TaskRecord, tasks taskTable) bool {
	position := x.positions[t.Namespace]
	if x.members[position]&partSucceeded != 0 || t.Source() != source.Message || !l.holdsBackMessages(x) {
		return false
	}
	part := tasks.find(x.partID(0, position))
	return part == nil || part.State == Failed || part.State == Cancelled
}

// hasMissedPart reports whether a message has failed because of missesPart.
func (t *TaskRecord) hasMissedPart() bool {
	return t.State == Failed && t.failure().kind == source.Dependency && len(t.timing().After) == 0
}

// seal ends the wait for parts that the client has not submitted.
func (x *stepRecord) seal() {
	x.sealed = true
	x.checkAllGates()
}

func (x *stepRecord) checkAllGates() {
	for gate := range x.held { // sorted below
		x.gates = append(x.gates, gate)
	}
	slices.Sort(x.gates)
}

// maxUrgentParts is the number of live parts up to which a step with withheld messages can add
// parts to a full account of memory.
const maxUrgentParts = 64

// needsPart reports whether only further parts can free the memory that a step's messages take.
func (l *stepStore) needsPart(id string) bool {
	x := l.open[id]
	return x != nil && len(x.held) > 0 && x.parts < maxUrgentParts
}

// admitWave admits a portion of the messages in the current wave of a loop.
func (s *State) admitWave(x *stepRecord) {
	for x.admitted < maxAdmitted && s.mayDo(stepping) {
		t := x.firstHeld(loopGate)
		if t == nil || t.link().wave > x.wave {
			return
		}
		if x.resumed != 0 { // the message or its sender can be older than the resumption
			s.changeDemand(t, func() { s.reviseMessage(x, t) })
		}
		s.admit(t)
	}
}

// withholdAgain takes the messages of a loop out of the line of a namespace, because an earlier one has failed.
func (s *State) withholdAgain(x *stepRecord, name string) {
	isOther := func(t *TaskRecord) bool { return s.steps.of(t) != x || t.isPart() || t.Namespace != name }
	for _, t := range slices.DeleteFunc(slices.Clone(s.latecomers.byLine[name]), isOther) {
		s.entry.spend(stepping, t)
		s.latecomers.remove(t)
		s.namespaces.countAwaiting(t, -1)
		x.admitted--
		s.withhold(x, t)
		s.touch(t)
	}
	n := s.namespaces.get(name)
	if n == nil {
		return
	}
	later := slices.DeleteFunc(slices.Clone(n.tasks), isOther)
	if len(later) > 0 && n.running > 0 {
		s.revokeNamespace(n)
	}
	n.delayed++ // keeps the record while its line is empty
	for _, t := range slices.Backward(later) {
		if t.State == Running {
			s.revokeTransaction(t)
		}
		if t.State.Final() {
			continue
		}
		s.entry.spend(stepping, t)
		s.dequeue(t)
		t.dropResumable()
		s.memory.waits.remove(t)
		t.NotBefore = 0
		x.admitted--
		s.withhold(x, t)
		s.touch(t)
	}
	n.delayed--
	s.removeIfUnused(n)
}

// describeWithheld returns the text of WaitsFor for a withheld message.
func (l *stepStore) describeWithheld(t *TaskRecord) string {
	switch x := l.of(t); {
	case x.needsRepair():
		return "the repair of loop " + x.id
	case x.isLoop():
		return "the earlier tasks of its round in loop " + x.id
	default:
		return "the cell of step " + x.id + " in its namespace"
	}
}
