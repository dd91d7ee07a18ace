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
// of such a change names them in a remark.
//
// A timer that outlasts its namespace creates it again. So each removal ends the timers and
// messages that the namespace has sent to itself. The timers of others may still be wanted, such as
// a delayed payment. A Drop is refused because of them, unless it has a Body, with which it cancels
// them too. A method or a transaction that removes a namespace cannot ask the user, so it only
// names such timers in a remark.

// Timers returns the timers of a namespace, the next one first.
func (s *State) Timers(namespace string) []*record.Task {
	return s.pendingIn(namespace, (*record.Task).IsTimerOfNamespace)
}

// pendingIn returns the wanted messages and timers of a namespace, without those that are being
// cancelled.
func (s *State) pendingIn(namespace string, isWanted func(*record.Task) bool) []*record.Task {
	list := slices.DeleteFunc(slices.Concat(s.messages.In(namespace), s.otherTimers.In(namespace)), func(t *record.Task) bool {
		return !isWanted(t) || t.Cancelling || s.pending.CancellationOf(t) != nil
	})
	slices.SortFunc(list, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(a.NotBefore, b.NotBefore), cmp.Compare(a.Order, b.Order))
	})
	return list
}

// removalAllowed refuses a new Drop that would leave timers.
func (b *batch) removalAllowed(c *record.Submit, by string) record.Result {
	s := b.s
	if len(c.Body) > 0 || s.Level < since.EndedTimers {
		return record.Result{Code: record.OK}
	}
	left := s.pendingIn(c.Namespace, func(t *record.Task) bool { return t.IsTimerOfNamespace() && !t.IsOwnMessage() })
	if len(left) == 0 {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `namespace %s would return because of %s; to cancel its timers too, run "farm ns remove --cancel %[1]s", or use DropWithTimers in Go`,
		// The stand-in task only carries the token, which decides the timers that the text may
		// name.
		c.Namespace, s.access.TimerList(&record.Task{By: by}, left, s.moment()))
}

// drop carries out a task of the kind Drop.
func (s *State) drop(n *record.Namespace, t *record.Task) record.Result {
	if s.Level < since.ReportedTimers || len(t.Body) == 0 {
		// The Drop does not cancel the timers of others.
		s.endOwnWork(n.Name, t)
		s.clearNamespace(n, t)
		s.remarkOnRemoval(t, n.Name)
		return record.Result{Code: record.OK}
	}
	ending := s.pendingIn(n.Name, (*record.Task).EndsWithTimers)
	if slices.ContainsFunc(ending, func(x *record.Task) bool { return !s.access.Reaches(t, x, s.moment()) }) {
		return record.Refuse(record.Denied, "token %s does not apply to all timers of %s: use a token for their queues", t.By, n.Name)
	}
	if timers := s.Timers(n.Name); len(timers) > 0 {
		t.AddRemark("the removal of %s has cancelled %s", n.Name, s.access.TimerList(t, timers, s.moment()))
	}
	s.remarkOnEndedRequests(t, n.Name)
	// Forget its named timers and replies. Their live tasks are among its own messages.
	s.retention.Bindings().Clear(n.Name)
	s.cancelCalls(active.PendingEvent{Name: n.Name, Remover: t.ID, State: active.WithTimers}, ending) // the Drop is first in the namespace queue, so none of them starts
	s.clearNamespace(n, t)
	return record.Result{Code: record.OK}
}

// endOwnWork ends the messages that a namespace has sent to itself, because another task removes
// the namespace.
func (s *State) endOwnWork(namespace string, remover *record.Task) {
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
func (s *State) removeOwnNamespace(t *record.Task) {
	s.retention.Bindings().Clear(t.Namespace) // their live tasks are among its own messages
	n := s.namespaces.Get(t.Namespace)
	if n == nil { // it has never had an item, and no task waits there
		return
	}
	for n.Running > 0 { // they build on the home worker's copy
		s.revoke(n.Tasks[n.Running-1])
	}
	s.clearNamespace(n, t)
	n.Created = s.Clock // of the next namespace with this name, if the record stays
	removal := active.PendingEvent{Name: n.Name, Remover: t.ID}
	s.cancelCalls(removal, removal.TasksIn(s.messages, s.otherTimers))
	s.enqueueNamespace(n)
	s.removeIfUnused(n)
	s.access.AuditDrop(t, n.Name, s.moment())
}

// remarkOnRemoval names the timers that outlast a namespace which a task removes. The task is about
// to succeed.
func (s *State) remarkOnRemoval(t *record.Task, namespace string) {
	if s.Level < since.ReportedTimers {
		return
	}
	left := s.pendingIn(namespace, func(x *record.Task) bool {
		isCancelledNext := t.CallsMethod() && x.IsOwnMessage() // by removeOwnNamespace
		return x != t && x.IsTimerOfNamespace() && !isCancelledNext
	})
	if len(left) > 0 {
		t.AddRemark(`the removal of %s leaves %s; a timer can create the namespace again, unless "farm task cancel" ends it`, namespace, s.access.TimerList(t, left, s.moment()))
	}
}

// remarkOnContent names the timers that do not belong to the content which a Restore or a Fork has
// just written.
func (s *State) remarkOnContent(t *record.Task) {
	replacesContent := t.Kind == record.Restore || t.Kind == record.Fork
	if s.Level < since.ReportedTimers || !replacesContent {
		return
	}
	if t.Kind == record.Fork {
		original := wire.NewReader(t.Body).String()
		if lacked := s.Timers(original); len(lacked) > 0 {
			t.AddRemark("the copy %s lacks the timers of %s, which has %s", t.Namespace, original, s.access.TimerList(t, lacked, s.moment()))
		}
	}
	switch own := s.Timers(t.Namespace); {
	case len(own) > 0:
		t.AddRemark("%s has other content now, but keeps its %s", t.Namespace, s.access.TimerList(t, own, s.moment()))
	case t.Kind == record.Restore && s.DeploymentOf(t.Namespace) != nil:
		t.AddRemark("%s has no timer, and a restore brings none back", t.Namespace)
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
func (b *batch) importWithTimers(c *record.Submit, replaced *record.Task, by string) record.Result {
	s := b.s
	if r := b.importAllowed(c); r.Code != record.OK {
		return r
	}
	var timers []record.RestoredTimer
	for i, x := range c.Timers {
		r := b.admitTimer(&x, c, fmt.Sprintf("%s/%d", c.ID, i+1), by)
		switch r.Code {
		case record.OK:
			timers = append(timers, x)
		case record.Duplicate: // the farm has the timer already
		default:
			return record.Refuse(r.Code, "timer %.200s: %s", c.Timers[i].Task.ID, r.Detail)
		}
	}
	s.retention.FreeID(replaced, s.moment())
	t := s.createTask(c, nil, by)
	for _, x := range timers {
		if old := s.Task(x.Task.ID); old != nil {
			s.removeFinished(old)
		}
		if x.Name != "" {
			s.retention.Bindings().Set(c.Namespace, x.Name, x.Task.ID)
		}
		s.access.RecordStarter(s.createTask(x.Task, x.ParentIn(t), x.By), s.Level)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

// importAllowed checks that the items of an import with timers cannot fail at their turn, and that
// no earlier namespace with this name has left a series of timers.
func (b *batch) importAllowed(c *record.Submit) record.Result {
	s := b.s
	isPatch := c.Kind == record.Patch || c.Kind == record.PatchChunks
	if s.Level < since.RestoredTimers || !isPatch {
		return record.Refuse(record.Invalid, "only an import can bring timers, from feature level %d on", since.RestoredTimers)
	}
	n := s.namespaces.GetOrEmpty(c.Namespace)
	if n.Exists() {
		return record.Refuse(record.Conflict, "namespace %s exists", n.Name)
	}
	restored := map[string]bool{}
	for _, x := range c.Timers {
		restored[x.Task.ID] = true
	}
	isLeftOver := func(t *record.Task) bool { return t.IsOwnMessage() && !restored[t.ID] }
	if s.hasTasksAhead(n.Name) || len(s.pendingIn(n.Name, isLeftOver)) > 0 {
		return record.Refuse(record.Conflict, `namespace %s still has tasks of its own: see "farm task list --ns %[1]s"`, n.Name)
	}
	_, r := s.namespaces.PlanPatch(n, &record.Task{Kind: c.Kind, Body: c.Body}, s.Level)
	return r
}

// admitTimer checks a timer of the import c, and gives it the submission and the token with which
// it begins. The code is Duplicate if the farm has the timer already. newID serves if the timer
// cannot keep its ID.
func (b *batch) admitTimer(x *record.RestoredTimer, c *record.Submit, newID, by string) record.Result {
	s, t := b.s, *x.Task
	if !x.IsValid(c.Namespace, s.Level) {
		return record.Refuse(record.Invalid, "it is no timer of namespace %s", c.Namespace)
	}
	isDue := t.Options == nil || t.Options.At == 0 // it has become due since the backup, and must run
	old := s.Task(t.ID)
	isSame := old != nil && old.Namespace == t.Namespace && old.Job == "" && old.Link() == nil
	isReplaceable := isSame && old.Source() != source.Request && old.Options.QueueName() == t.Options.QueueName()
	switch {
	case isSame && !old.State.Final() && (old.Cancelling || s.pending.CancellationOf(old) != nil):
		return record.Crowded("its cancellation has not ended yet: try again")
	case isSame && !old.State.Final(), isSame && old.Attempt > 0 && !isDue:
		return record.Result{Code: record.Duplicate}
	case isReplaceable && old.State != record.Succeeded: // it keeps its ID, and replaces that record
	case isDue || old != nil || s.steps.HasOpenLoop(t.ID):
		t.ID = newID
	}
	if u := t.Options.UniqueOrNil(); u != nil && s.IsLive(s.UniqueHolder(u.Key)) {
		return record.Result{Code: record.Duplicate} // its series goes on
	}
	if b.has(t.ID) || t.ID == c.ID || (t.ID == newID && s.Task(newID) != nil) {
		return record.Refuse(record.Conflict, "the ID %s is in use", t.ID)
	}
	t.Delay = 1 // one nanosecond, so that it is a timer even if it is due
	if x.Name != "" {
		t.Binding = &record.Binding{Timer: x.Name}
	}
	x.Task = s.withProgram(&t, nil)
	x.By = s.access.OwnerOfRestored(x.By, by, s.moment())
	withValidID := *x.Task // submitAllowed would refuse the ID of a subtask
	withValidID.ID = c.ID
	r := record.FirstRefusal(s.Permits(by, x.Task), s.submitAllowed(&withValidID, nil, b))
	if r.Code != record.OK {
		return r
	}
	return b.add(x.Task)
}
