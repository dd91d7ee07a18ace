package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The timers of a namespace are its live tasks with a delay or a start time, whoever has submitted
// them. They are no items, so a restore of a version leaves them, and a fork lacks them. The task
// of such a change names them in its remark, a text for people.
//
// A timer that outlasts its namespace creates it again. So each removal ends the timers and
// messages that the namespace has sent to itself. The timers of others may still be wanted, such as
// a delayed payment. A Drop is refused because of them, unless it has a Body, with which it cancels
// them too. A method or a transaction that removes a namespace cannot ask the user, so it only
// names such timers in a remark.

// Timers returns the timers of a namespace, the next one first.
func (s *State) Timers(namespace string) []*record.Task {
	return s.messagesAndTimers(namespace, (*record.Task).IsTimerOfNamespace)
}

// messagesAndTimers returns the selected live messages and timers of a namespace, the next one
// first. It leaves out those that are being cancelled.
func (s *State) messagesAndTimers(namespace string, selects func(*record.Task) bool) []*record.Task {
	list := slices.Concat(s.messages.In(namespace), s.otherTimers.In(namespace))
	list = slices.DeleteFunc(list, func(t *record.Task) bool {
		return !selects(t) || t.Cancelling || s.pending.CancellationOf(t) != nil
	})
	slices.SortFunc(list, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(a.NotBefore, b.NotBefore), cmp.Compare(a.Order, b.Order))
	})
	return list
}

// removalAllowed refuses a new Drop that would leave the timers of others. by is the client's
// token.
func (b *submitBatch) removalAllowed(cmd *record.Submit, by string) record.Result {
	s := b.s
	cancelsTimers := len(cmd.Body) > 0
	if cancelsTimers || s.Level < since.EndedTimers {
		return record.Result{Code: record.OK}
	}
	left := s.messagesAndTimers(cmd.Namespace, func(t *record.Task) bool { return t.IsTimerOfNamespace() && !t.IsOwnMessage() })
	if len(left) == 0 {
		return record.Result{Code: record.OK}
	}
	// The stand-in task only carries the token, which decides the timers that the text may name.
	timers := s.access.TimerList(&record.Task{By: by}, left, s.moment())
	return record.Refuse(record.Conflict, `namespace %s would return because of %s; to cancel its timers too, run "farm ns remove --cancel %[1]s", or use DropWithTimers in Go`,
		cmd.Namespace, timers)
}

// drop carries out a task of the kind Drop.
func (s *State) drop(ns *record.Namespace, task *record.Task) record.Result {
	if s.Level < since.ReportedTimers || len(task.Body) == 0 {
		// The Drop does not cancel the timers of others.
		s.endOwnMessages(ns.Name, task)
		s.clearNamespace(ns, task)
		s.remarkOnRemoval(task, ns.Name)
		return record.Result{Code: record.OK}
	}
	// The Drop cancels all timers, so its token must apply to each of them.
	ending := s.messagesAndTimers(ns.Name, (*record.Task).EndsWithTimers)
	if slices.ContainsFunc(ending, func(t *record.Task) bool { return !s.access.Reaches(task, t, s.moment()) }) {
		return record.Refuse(record.Denied, "token %s does not apply to all timers of %s: use a token for their queues", task.By, ns.Name)
	}
	if timers := s.Timers(ns.Name); len(timers) > 0 {
		task.AddRemark("the removal of %s has cancelled %s", ns.Name, s.access.TimerList(task, timers, s.moment()))
	}
	s.remarkOnEndedRequests(task, ns.Name)
	// Forget its named timers and replies. Their live tasks are among its own messages.
	s.retention.Bindings().Clear(ns.Name)
	// The Drop is first in the namespace queue, so none of these tasks starts meanwhile.
	s.cancelCalls(active.PendingEvent{Name: ns.Name, Remover: task.ID, State: active.WithTimers}, ending)
	s.clearNamespace(ns, task)
	return record.Result{Code: record.OK}
}

// endOwnMessages ends the messages that a namespace has sent to itself, because another task
// removes the namespace.
func (s *State) endOwnMessages(namespace string, remover *record.Task) {
	s.remarkOnEndedRequests(remover, namespace)
	hadBindings := s.retention.Bindings().Clear(namespace) // its named timers and replies
	removal := active.PendingEvent{Name: namespace, Remover: remover.ID, State: active.OnlyOwn}
	if s.Level < since.EndedTimers {
		if !hadBindings {
			return
		}
		removal.State = active.OnlyBound // these levels cancel only the named timers and replies
	}
	s.cancelCalls(removal, removal.TasksIn(s.messages, s.otherTimers))
}

// removeOwnNamespace removes the namespace of a method that has just succeeded, with the messages
// that the namespace has sent to itself. The other tasks continue in an empty namespace, as after a
// task of the kind Drop.
func (s *State) removeOwnNamespace(task *record.Task) {
	s.retention.Bindings().Clear(task.Namespace) // their live tasks are among its own messages
	ns := s.namespaces.Get(task.Namespace)
	if ns == nil { // it has never had an item, and no task waits there
		return
	}
	for ns.Running > 0 { // tasks that were assigned in advance build on the removed content
		s.revoke(ns.Tasks[ns.Running-1])
	}
	s.clearNamespace(ns, task)
	ns.Created = s.Clock // if waiting tasks keep the record, it stands for a new namespace
	removal := active.PendingEvent{Name: ns.Name, Remover: task.ID}
	s.cancelCalls(removal, removal.TasksIn(s.messages, s.otherTimers))
	s.enqueueNamespace(ns)
	s.removeIfUnused(ns)
	s.access.AuditDrop(task, ns.Name, s.moment())
}

// remarkOnRemoval names the timers that outlast a namespace which a task removes. The task is about
// to succeed.
func (s *State) remarkOnRemoval(remover *record.Task, namespace string) {
	if s.Level < since.ReportedTimers {
		return
	}
	left := s.messagesAndTimers(namespace, func(timer *record.Task) bool {
		isCancelledNext := remover.CallsMethod() && timer.IsOwnMessage() // by removeOwnNamespace
		return timer != remover && timer.IsTimerOfNamespace() && !isCancelledNext
	})
	if len(left) > 0 {
		remover.AddRemark(`the removal of %s leaves %s; a timer can create the namespace again, unless "farm task cancel" ends it`, namespace, s.access.TimerList(remover, left, s.moment()))
	}
}

// remarkOnContent names the timers that do not belong to the content which a Restore or a Fork has
// just written.
func (s *State) remarkOnContent(task *record.Task) {
	replacesContent := task.Kind == record.Restore || task.Kind == record.Fork
	if s.Level < since.ReportedTimers || !replacesContent {
		return
	}
	if task.Kind == record.Fork {
		original := wire.NewReader(task.Body).String()
		if lacked := s.Timers(original); len(lacked) > 0 {
			task.AddRemark("the copy %s lacks the timers of %s, which has %s", task.Namespace, original, s.access.TimerList(task, lacked, s.moment()))
		}
	}
	switch timers := s.Timers(task.Namespace); {
	case len(timers) > 0:
		task.AddRemark("%s has other content now, but keeps its %s", task.Namespace, s.access.TimerList(task, timers, s.moment()))
	case task.Kind == record.Restore && s.DeploymentOf(task.Namespace) != nil:
		task.AddRemark("%s has no timer, and a restore brings none back", task.Namespace)
	}
}

// A namespace from a backup gets its timers in the command that submits its items, so no crash
// leaves it with only one of the two.
//
// A timer keeps its ID where it can, and that ID prevents a second copy. What the farm has under
// the ID decides:
//
//	the farm has                     the timer from the backup
//	nothing                          is created
//	the timer, which still waits     is left out
//	the timer, which has started     is left out, unless the client asks to run it again
//	the timer, failed or cancelled   otherwise replaces that record, so that no retry doubles it
//
// A timer that has succeeded and runs again gets a new ID, because the subtasks of its first run
// have IDs that derive from the old one.

// importWithTimers creates the task of a submission with Timers, and these timers. replaced is a
// finished task whose ID the new task takes, or nil.
func (b *submitBatch) importWithTimers(cmd *record.Submit, replaced *record.Task, by string) record.Result {
	s := b.s
	if r := b.importAllowed(cmd); r.Code != record.OK {
		return r
	}
	var timers []record.RestoredTimer
	for i, timer := range cmd.Timers {
		newID := fmt.Sprintf("%s/%d", cmd.ID, i+1)
		r := b.admitTimer(&timer, cmd, newID, by)
		switch r.Code {
		case record.OK:
			timers = append(timers, timer)
		case record.Duplicate: // the farm has the timer already
			continue
		default:
			return record.Refuse(r.Code, "timer %.200s: %s", cmd.Timers[i].Task.ID, r.Detail)
		}
	}
	s.retention.FreeID(replaced, s.moment())
	task := s.createTask(cmd, nil /* parent */, by)
	for _, timer := range timers {
		if old := s.Task(timer.Task.ID); old != nil {
			s.removeFinished(old)
		}
		if timer.Name != "" {
			s.retention.Bindings().Set(cmd.Namespace, timer.Name, timer.Task.ID)
		}
		created := s.createTask(timer.Task, timer.ParentIn(task), timer.By)
		s.access.RecordStarter(created, s.Level)
	}
	return record.Result{Code: record.OK, Order: task.Order}
}

// importAllowed checks that the items of an import with timers cannot fail at their turn, and that
// no earlier namespace with this name has left a series of timers.
func (b *submitBatch) importAllowed(cmd *record.Submit) record.Result {
	s := b.s
	isPatch := cmd.Kind == record.Patch || cmd.Kind == record.PatchChunks
	if s.Level < since.RestoredTimers || !isPatch {
		return record.Refuse(record.Invalid, "only an import can bring timers, from feature level %d on", since.RestoredTimers)
	}
	ns := s.namespaces.GetOrEmpty(cmd.Namespace)
	if ns.Exists() {
		return record.Refuse(record.Conflict, "namespace %s exists", ns.Name)
	}
	restored := map[string]bool{}
	for _, timer := range cmd.Timers {
		restored[timer.Task.ID] = true
	}
	isLeftOver := func(t *record.Task) bool { return t.IsOwnMessage() && !restored[t.ID] }
	if s.hasTasksAhead(ns.Name) || len(s.messagesAndTimers(ns.Name, isLeftOver)) > 0 {
		return record.Refuse(record.Conflict, `namespace %s still has tasks of its own: see "farm task list --ns %[1]s"`, ns.Name)
	}
	_, r := s.namespaces.PlanPatch(ns, &record.Task{Kind: cmd.Kind, Body: cmd.Body}, s.Level)
	return r
}

// admitTimer checks one timer of an import, and gives it the submission and the token with which it
// begins. The code is Duplicate if the farm has the timer already. newID serves if the timer cannot
// keep its ID.
func (b *submitBatch) admitTimer(timer *record.RestoredTimer, cmd *record.Submit, newID, by string) record.Result {
	s := b.s
	submission := *timer.Task
	if !timer.IsValid(cmd.Namespace, s.Level) {
		return record.Refuse(record.Invalid, "it is no timer of namespace %s", cmd.Namespace)
	}
	// A timer without a start time has become due since the backup, and the client asks to run it,
	// even if it has started before.
	isDue := submission.Options == nil || submission.Options.At == 0
	old := s.Task(submission.ID)
	isSame := old != nil && old.Namespace == submission.Namespace && old.Job == "" && old.Link() == nil
	isReplaceable := isSame && old.Source() != source.Request && old.Options.QueueName() == submission.Options.QueueName()
	isStillLive := isSame && !old.State.Final()
	switch {
	case isStillLive && (old.Cancelling || s.pending.CancellationOf(old) != nil):
		return record.RefuseTemporarily("its cancellation has not ended yet: try again")
	case isStillLive, isSame && old.Attempt > 0 && !isDue:
		return record.Result{Code: record.Duplicate}
	}
	replacesOld := isReplaceable && old.State != record.Succeeded // the timer then keeps its ID
	if !replacesOld && (isDue || old != nil || s.steps.HasOpenLoop(submission.ID)) {
		submission.ID = newID
	}
	if u := submission.Options.UniqueOrNil(); u != nil && s.IsLive(s.UniqueHolder(u.Key)) {
		return record.Result{Code: record.Duplicate} // a later timer of its series has the key
	}
	if b.has(submission.ID) || submission.ID == cmd.ID || (submission.ID == newID && s.Task(newID) != nil) {
		return record.Refuse(record.Conflict, "the ID %s is in use", submission.ID)
	}
	submission.Delay = 1 // one nanosecond, so that it is a timer even if it is due
	if timer.Name != "" {
		submission.Binding = &record.Binding{Timer: timer.Name}
	}
	timer.Task = s.withProgram(&submission, nil /* parent */)
	timer.By = s.access.OwnerOfRestored(timer.By, by, s.moment())
	withValidID := *timer.Task // submitAllowed would refuse the ID of a subtask
	withValidID.ID = cmd.ID
	r := record.FirstRefusal(s.Permits(by, timer.Task), s.submitAllowed(&withValidID, nil /* parent */, b))
	if r.Code != record.OK {
		return r
	}
	return b.add(timer.Task)
}
