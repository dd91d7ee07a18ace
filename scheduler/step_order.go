package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A part must not see the messages of its own step. In a stencil, c0 computes and sends its new
// value to c1. If that arrived first, c1 would mix the values of two iterations. So a step buffers
// messages, which then wait outside all namespace queues, like tasks with an open dependency.
//
// A plain step buffers a message until the receiver's part is ahead of it in the namespace queue,
// or has ended. A part that is blocked releases messages too, because it may be waiting for them.
//
// A loop must give the same result however it is interrupted, and a sum of floats depends on its
// order. So a round runs in supersteps: first all parts, then their messages, then the messages of
// those. A superstep enters the namespace queues by the position of the senders, and then in the
// order of sending. After a failure, the loop releases nothing, and buffers the later messages of
// that receiver again.
//
// A message from a task outside the group gets the position of its nearest ancestor in the group.
// If c0 asks two such tasks, either can answer first. So their answers get the order of the
// questions.
//
// [loops.DeferredTasks] keeps later tasks behind the buffered messages.

// buffersMessage decides about a task that could enter its namespace queues, and reports whether it
// must wait.
func (s *State) buffersMessage(t *record.Task) bool {
	x := s.steps.StepOf(t)
	if x == nil {
		return false
	}
	if s.deferredTasks.MustBuffer(x, t, s.Level) {
		s.bufferMessage(x, t)
		s.steps.Changed(x, s.Clock)
		return true
	}
	t.Link().Phase = record.Released
	x.Released++ // counts the live tasks that the step does not buffer
	return false
}

// bufferMessage puts a queued message that waits nowhere else at its gate, where the step's
// buffered messages wait for their release.
func (s *State) bufferMessage(x *loops.Step, t *record.Task) {
	t.Link().Phase, t.Awaiting = record.Buffered, true
	s.namespaces.CountAwaiting(t, 1)
	s.deferredTasks.EnterGate(x, t)
}

// superstepAllows checks that the receiver's queue can take a further message, if the sender
// belongs to a loop. b has the earlier submissions of the report. Messages that multiply in each
// superstep would otherwise fill the queue of all users. Other senders count only the namespace
// queue. So the buffered messages of a failed loop refuse neither a repair nor the work of others.
func superstepAllows(l *loops.Store, sender *record.Task, c *record.Submit, b *batch, queue []*record.Task, level uint64) record.Result {
	isInLoop := sender.Link() != nil && sender.Link().InLoop
	waiting := len(queue) + l.BufferedFor(c.Namespace) + b.queued[c.Namespace]
	if level < since.CountedSupersteps || !isInLoop || waiting < record.MaxNamespaceQueue {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Limit, "%d messages wait for namespace %s, which is the limit: unless they multiply by mistake, "+
		"spread them over more receivers or rounds, or join them", record.MaxNamespaceQueue, c.Namespace)
}

// releaseBehindParts releases a portion of the messages of a plain step.
func (s *State) releaseBehindParts(x *loops.Step) {
	for _, position := range x.Gates { // the members whose parts may release messages now
		for x.FirstBuffered(position) != nil && s.mayDo(record.Stepping) && s.steps.GateIsOpen(x, position, s.tasks, &s.namespaces, s.Level) {
			t := x.FirstBuffered(position)
			// If the receiver's part has not succeeded, the message fails. The next command of the
			// step revives it.
			if !s.steps.MissesPart(x, t, s.tasks) {
				s.releaseMessage(t)
				continue
			}
			s.entry.Spend(record.Stepping, t)
			s.fail(t, source.Dependency, fmt.Sprintf("step %s has not succeeded in %s, so its messages wait for the command that completes it", x.ID, t.Namespace))
		}
	}
}

// releaseMessage queues a buffered message behind all other tasks. If it would pass other work
// there, it becomes a deferred task instead, and place orders it among those.
//
// In a plain step, the place is the message's Order. StepLink.Sent would not do: it differs after a
// retry or a dependency, and only the Order puts the message behind the parts of all messages that
// it must follow. A loop releases its messages in their order, so each gets the last place.
func (s *State) releaseMessage(t *record.Task) {
	s.entry.Spend(record.Stepping, t)
	place := t.Order
	if t.Link().InLoop {
		place = s.Order + 1
	}
	if !s.deferredTasks.MustFollow(t, place, s.Level) {
		s.endBuffering(t)
		return
	}
	s.Order = max(s.Order, place)
	s.deferredTasks.LeaveGate(t)
	s.follow(t, place)
	// T itself may have been the message for which it is deferred.
	s.deferredTasks.MarkChanged(t.Namespace)
}

// endBuffering queues a buffered message or a deferred task behind all other tasks.
func (s *State) endBuffering(t *record.Task) {
	s.stopWaiting(t)
	s.renew(t)
	if k := t.Link(); k != nil && !t.IsPart() {
		k.Rank = cmp.Or(k.Rank, t.Order) // only its first Order counts
	}
	if x := t.Options.Sending; x != nil {
		x.InSuperstep = false
	}
	s.touch(t)
	s.enqueue(t)
}

// bufferStalled buffers the messages behind those that have just failed. x.Stalled has the
// namespaces of these failures.
func (s *State) bufferStalled(x *loops.Step) {
	for len(x.Stalled) > 0 {
		s.bufferAgain(x, active.TakeFirst(&x.Stalled))
	}
}

// bufferAgain takes the messages of a loop out of the queue of a namespace, because an earlier one
// has failed.
func (s *State) bufferAgain(x *loops.Step, name string) {
	isOther := func(t *record.Task) bool { return s.steps.StepOf(t) != x || t.IsPart() || t.Namespace != name }
	for _, t := range slices.DeleteFunc(slices.Clone(s.deferredTasks.In(name)), isOther) {
		s.entry.Spend(record.Stepping, t)
		s.deferredTasks.Remove(t)
		s.namespaces.CountAwaiting(t, -1)
		x.Released--
		s.bufferMessage(x, t)
		s.touch(t)
	}
	n := s.namespaces.Get(name)
	if n == nil {
		return
	}
	later := slices.DeleteFunc(slices.Clone(n.Tasks), isOther)
	if len(later) > 0 && n.Running > 0 {
		s.revokeNamespace(n)
	}
	n.Delayed++ // keeps the record while its namespace queue is empty
	for _, t := range slices.Backward(later) {
		if t.State == record.Running {
			s.revokeTransaction(t)
		}
		if t.State.Final() {
			continue
		}
		s.entry.Spend(record.Stepping, t)
		s.dequeue(t)
		t.DropResumable()
		s.memory.Waits.Remove(t)
		t.NotBefore = 0
		x.Released--
		s.bufferMessage(x, t)
		s.touch(t)
	}
	n.Delayed--
	s.removeIfUnused(n)
}

// linkReply makes a waiting reply a message of its request's open step. reply can be nil.
func (s *State) linkReply(reply, request *record.Task) {
	x := s.steps.StepOf(request)
	if x == nil || reply == nil || reply.Link() != nil {
		return
	}
	s.Order++
	reply.Options.Step = x.LinkFrom(request, s.Order)
	// The asking object wants the reply.
	reply.RecordSending(request.Namespace, x.SenderStays(request, s.tasks), s.Level)
	s.steps.CountLive(reply, 1)
	if x.IsLoop() {
		s.changeDemand(reply, func() { x.LendOptions(reply, s.Level) })
	}
	s.touch(reply)
}

// changeDemand lets a function change the needs and resources of a task that waits for others.
func (s *State) changeDemand(t *record.Task, change func()) {
	s.namespaces.CountAwaiting(t, -1)
	s.placement.SetAvoided(&t.Placing, nil) // SetRequirement needs a task that avoids no worker
	change()
	t.UpdateRequirement(s.placement)
	s.updateBars(t)
	if s.Level >= since.RevisedShares { // a replica that loads the task derives its share from the new demand
		s.updateSide(t)
	}
	s.namespaces.CountAwaiting(t, 1)
}

// deferTask lets a queued task that waits nowhere else wait outside its namespace queues, so that
// it passes no buffered message, round or store. place orders it among these deferred tasks.
func (s *State) deferTask(t *record.Task, place uint64) {
	t.Awaiting = true
	s.namespaces.CountAwaiting(t, 1)
	s.follow(t, place)
}

// follow defers a task that is already counted as awaiting.
func (s *State) follow(t *record.Task, place uint64) {
	if t.EnsureOptions().Sending == nil {
		t.Options.Sending = &record.Sending{}
	}
	t.Options.Sending.Place = place
	s.deferredTasks.Insert(t)
	s.steps.StepEvent(t, s.Clock)
	s.touch(t)
}

// releaseDeferredTask lets the first deferred task for a namespace queue enter its namespace
// queues, if it has its turn. Beyond the work budget, it leaves that to a later entry.
func (s *State) releaseDeferredTask(name string) {
	list := s.deferredTasks.In(name)
	if len(list) == 0 || s.deferredTasks.MustFollow(list[0], list[0].Sending().Place, s.Level) {
		return
	}
	if !s.mayReleaseDeferredTask() {
		if !s.pending.Followed.Has(name) {
			s.pending.Followed.Push(active.PendingEvent{Name: name})
		}
		return
	}
	t := list[0]
	s.entry.Spend(record.Stepping, t)
	s.endBuffering(t)
	s.steps.StepEvent(t, s.Clock)
}

func (s *State) mayReleaseDeferredTask() bool { return s.mayDo(record.Stepping) && !s.pause.on }
