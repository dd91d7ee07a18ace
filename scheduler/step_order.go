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

// buffersMessage buffers a task that could enter its namespace queues, if its step must hold it
// back, and reports whether it has done so.
func (s *State) buffersMessage(task *record.Task) bool {
	step := s.steps.StepOf(task)
	if step == nil {
		return false
	}
	if s.deferredTasks.MustBuffer(step, task, s.Level) {
		s.bufferMessage(step, task)
		s.steps.Changed(step, s.Clock)
		return true
	}
	task.Link().Phase = record.Released
	step.Released++ // counts the live tasks that the step does not buffer
	return false
}

// bufferMessage buffers a queued message that waits nowhere else. The step keeps such messages in
// heaps, its gates, until their release.
func (s *State) bufferMessage(step *loops.Step, message *record.Task) {
	message.Link().Phase = record.Buffered
	message.Awaiting = true
	s.namespaces.CountAwaiting(message, 1)
	s.deferredTasks.EnterGate(step, message)
}

// superstepAllows checks that the receiver's namespace queue can take a further message of a loop,
// together with the buffered messages and the earlier submissions of the report. Messages that
// multiply in each superstep would otherwise fill the memory for all users. For senders outside
// loops, buffered messages do not count. So those of a failed loop refuse neither a repair nor the
// work of others.
func superstepAllows(steps *loops.Store, sender *record.Task, message *record.Submit, batch *submitBatch, queue []*record.Task, level uint64) record.Result {
	isInLoop := sender.Link() != nil && sender.Link().InLoop
	waiting := len(queue) + steps.BufferedFor(message.Namespace) + batch.queued[message.Namespace]
	if level < since.CountedSupersteps || !isInLoop || waiting < record.MaxNamespaceQueue {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Limit, "%d messages wait for namespace %s, which is the limit: unless they multiply by mistake, "+
		"spread them over more receivers or rounds, or join them", record.MaxNamespaceQueue, message.Namespace)
}

// releaseBehindParts releases a portion of the messages of a plain step that can no longer pass the
// part of their receiver.
func (s *State) releaseBehindParts(step *loops.Step) {
	for _, position := range step.Gates { // the members whose parts may release messages now
		for step.FirstBuffered(position) != nil && s.hasBudgetFor(record.Stepping) && s.steps.GateIsOpen(step, position, s.tasks, &s.namespaces, s.Level) {
			message := step.FirstBuffered(position)
			// If the receiver's part has not succeeded, the message fails. The next command of the
			// step revives it.
			if !s.steps.MissesPart(step, message, s.tasks) {
				s.releaseMessage(message)
				continue
			}
			s.entryWork.Spend(record.Stepping, message)
			s.fail(message, source.Dependency, fmt.Sprintf("step %s has not succeeded in %s, so its messages wait for the command that completes it", step.ID, message.Namespace))
		}
	}
}

// releaseMessage queues a buffered message behind all other tasks. If it would pass other work
// there, it becomes a deferred task instead. Its place then orders it among the deferred tasks.
//
// In a plain step, the place is the message's Order. StepLink.Sent would not do: it differs after a
// retry or a dependency, and only the Order puts the message behind the parts of all messages that
// it must follow. A loop releases its messages in their order, so each gets the last place.
func (s *State) releaseMessage(message *record.Task) {
	s.entryWork.Spend(record.Stepping, message)
	place := message.Order
	if message.Link().InLoop {
		place = s.Order + 1
	}
	if !s.deferredTasks.MustFollow(message, place, s.Level) {
		s.endBuffering(message)
		return
	}
	s.Order = max(s.Order, place)
	s.deferredTasks.LeaveGate(message)
	s.addDeferredTask(message, place)
	// The message may have had to follow only itself, while it was still buffered. So look at the
	// deferred tasks of its namespace again.
	s.deferredTasks.MarkChanged(message.Namespace)
}

// endBuffering queues a buffered message or a deferred task behind all other tasks.
func (s *State) endBuffering(task *record.Task) {
	s.stopWaiting(task)
	s.renewOrder(task)
	if link := task.Link(); link != nil && !task.IsPart() {
		link.Rank = cmp.Or(link.Rank, task.Order) // the rank is the first Order that it gets here
	}
	if sending := task.Options.Sending; sending != nil {
		sending.InSuperstep = false
	}
	s.touch(task)
	s.enqueue(task)
}

// bufferStalled buffers the messages behind those that have just failed. step.Stalled has the
// namespaces of these failures.
func (s *State) bufferStalled(step *loops.Step) {
	for len(step.Stalled) > 0 {
		s.bufferAgain(step, active.TakeFirst(&step.Stalled))
	}
}

// bufferAgain takes the messages of a loop out of the queue of a namespace, because an earlier one
// has failed.
func (s *State) bufferAgain(step *loops.Step, name string) {
	// isOther selects all tasks but the loop's messages to this namespace, which are either
	// deferred tasks or in the namespace queue.
	isOther := func(task *record.Task) bool {
		return s.steps.StepOf(task) != step || task.IsPart() || task.Namespace != name
	}
	for _, task := range slices.DeleteFunc(slices.Clone(s.deferredTasks.In(name)), isOther) {
		s.entryWork.Spend(record.Stepping, task)
		s.deferredTasks.Remove(task)
		s.namespaces.CountAwaiting(task, -1)
		step.Released--
		s.bufferMessage(step, task)
		s.touch(task)
	}
	ns := s.namespaces.Get(name)
	if ns == nil {
		return
	}
	later := slices.DeleteFunc(slices.Clone(ns.Tasks), isOther)
	if len(later) > 0 && ns.Running > 0 {
		s.revokeNamespace(ns)
	}
	ns.Delayed++ // keeps the namespace from being removed while its queue is empty
	for _, task := range slices.Backward(later) {
		if task.State == record.Running {
			s.revokeTransaction(task)
		}
		if task.State.Final() {
			continue
		}
		s.entryWork.Spend(record.Stepping, task)
		s.dequeue(task)
		task.DropResumable()
		s.memory.Waits.Remove(task)
		task.NotBefore = 0
		step.Released--
		s.bufferMessage(step, task)
		s.touch(task)
	}
	ns.Delayed--
	s.removeIfUnused(ns)
}

// linkReply makes a waiting reply a message of its request's open step. reply can be nil.
func (s *State) linkReply(reply, request *record.Task) {
	step := s.steps.StepOf(request)
	if step == nil || reply == nil || reply.Link() != nil {
		return
	}
	s.Order++
	reply.Options.Step = step.LinkFrom(request, s.Order)
	// An undo of the step treats the reply like its request.
	reply.RecordSending(request.Namespace, step.SenderStays(request, s.tasks), s.Level)
	s.steps.CountLive(reply, 1)
	if step.IsLoop() {
		s.changeDemand(reply, func() { step.LendOptions(reply, s.Level) })
	}
	s.touch(reply)
}

// changeDemand lets a function change the needs and resources of a task that waits for others.
func (s *State) changeDemand(task *record.Task, change func()) {
	s.namespaces.CountAwaiting(task, -1)
	s.placement.SetAvoided(&task.Placing, nil) // UpdateRequirement needs a task that avoids no worker
	change()
	task.UpdateRequirement(s.placement)
	s.updateBars(task)
	if s.Level >= since.RevisedShares { // a replica that loads the task derives its share from the new demand
		s.updateShares(task)
	}
	s.namespaces.CountAwaiting(task, 1)
}

// deferTask lets a queued task that waits nowhere else wait outside its namespace queues, so that
// it passes no buffered message, round or store. place orders it among these deferred tasks.
func (s *State) deferTask(task *record.Task, place uint64) {
	task.Awaiting = true
	s.namespaces.CountAwaiting(task, 1)
	s.addDeferredTask(task, place)
}

// addDeferredTask is deferTask for a task that is already counted as awaiting.
func (s *State) addDeferredTask(task *record.Task, place uint64) {
	if task.EnsureOptions().Sending == nil {
		task.Options.Sending = &record.Sending{}
	}
	task.Options.Sending.Place = place
	s.deferredTasks.Insert(task)
	s.steps.MarkStepPending(task, s.Clock)
	s.touch(task)
}

// releaseDeferredTask lets the first deferred task of a namespace enter its namespace queues, if it
// has its turn. Beyond the work budget, or while a restored farm is paused, it leaves that to a
// later entry.
func (s *State) releaseDeferredTask(name string) {
	deferred := s.deferredTasks.In(name)
	if len(deferred) == 0 || s.deferredTasks.MustFollow(deferred[0], deferred[0].Sending().Place, s.Level) {
		return
	}
	if !s.mayReleaseDeferredTask() {
		if !s.pending.Followed.Has(name) {
			s.pending.Followed.Push(active.PendingEvent{Name: name})
		}
		return
	}
	task := deferred[0]
	s.entryWork.Spend(record.Stepping, task)
	s.endBuffering(task)
	s.steps.MarkStepPending(task, s.Clock)
}

func (s *State) mayReleaseDeferredTask() bool { return s.hasBudgetFor(record.Stepping) && !s.pause.on }
