package namespaces

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The namespace queue (record.Namespace.Tasks) has the tasks of a namespace in the order of their
// turns. Running tasks come first. The rules of package scheduler fill the queue, and the functions
// here answer questions about it.

// Head returns the first task in the queue of a namespace, or nil.
func (s *Store) Head(ns string) *record.Task {
	if n := s.byName[ns]; n != nil && len(n.Tasks) > 0 {
		return n.Tasks[0]
	}
	return nil
}

// CountQueue records the length of a namespace queue that may have changed.
func (s *Store) CountQueue(n *record.Namespace) {
	s.usage.tasks.Move(n.Name, uint64(n.CountedTasks), uint64(len(n.Tasks)))
	n.CountedTasks = int32(len(n.Tasks))
	if len(n.Tasks) == 0 {
		n.Tasks = nil // an idle namespace must not keep the array of its longest namespace queue
	}
}

// CountAwaiting counts a task that begins (by is 1) or ceases (-1) to wait for other tasks, in its
// queue and in its namespace.
func (s *Store) CountAwaiting(t *record.Task, by int) {
	t.Placing.CountDeferred(by)
	if n := s.Get(t.Home()); n != nil {
		n.Delayed += int32(by)
	}
}

// FirstInSlot returns the first of the running tasks that share a slot with t, which must run. The
// tasks of one namespace share a slot, and so do the transactions of a series, each of which was
// assigned in advance while an earlier one ran.
func (s *Store) FirstInSlot(t *record.Task) *record.Task {
	switch {
	case t.InAdvance():
		// Places has the namespaces in whose queues the transaction stands.
		return t.Places[0].Tasks[0]
	case t.Home() != "":
		return s.Head(t.Namespace)
	}
	return t
}

// FollowsInSlot reports whether a running task is behind another one in its namespace or series.
func (s *Store) FollowsInSlot(t *record.Task) bool { return s.FirstInSlot(t) != t }

// FollowsPostponed reports whether a running task is behind a task whose report the worker must
// repeat in a later log entry.
func (s *Store) FollowsPostponed(t *record.Task) bool {
	n := t.BehindIn()
	if t.Home() != "" {
		n = s.Get(t.Home())
	}
	if n == nil {
		return false
	}
	first := n.Tasks[0]
	return first != t && first.State == record.Running && first.IsPostponed()
}

// Acceptance returns the effect that answers the report of a running task, with the version that
// its namespace has now.
func (s *Store) Acceptance(t *record.Task) record.Effect {
	e := record.Effect{Kind: record.ReportAccepted, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt, Namespace: t.Home()}
	if n := s.Get(t.Home()); n != nil {
		e.Version = n.Version
	}
	return e
}

// MarkOwnMessage marks a new subtask if a task sends it to its own namespace. The record of the
// parent expires long before a yearly timer, so it cannot tell that later.
func (s *Store) MarkOwnMessage(t, parent *record.Task, level uint64) {
	if t.Namespace == "" || t.Namespace != parent.Namespace {
		return
	}
	betweenMethods := t.CallsMethod() && parent.CallsMethod()
	if (level >= since.Deployments && betweenMethods) || (level >= since.EndedTimers && t.Job == "") {
		t.EnsureOptions().OwnMessage = true
	}
	if level >= since.FinalAnswers && betweenMethods && s.ContentVersion(t.Namespace).Version > 0 {
		t.Options.Caller |= record.CallerHasItems
	}
}

// OutlastsObject reports whether an object, which is a namespace with methods, has sent a task to
// itself and has been removed since. An object that has never had items looks like a removed one,
// so MarkOwnMessage sets CallerHasItems if the sender had items.
func (s *Store) OutlastsObject(t *record.Task) bool {
	n := s.Get(t.Namespace)
	isTheSame := n != nil && n.Exists() && n.Created <= t.Submitted
	return t.CallerIs(record.CallerHasItems) && !isTheSame
}

// RetryCreatesNamespace reports whether the retry of a task would run in a namespace that does not
// exist.
func (s *Store) RetryCreatesNamespace(t *record.Task) bool {
	if t.Namespace == "" || t.Kind == record.Drop {
		return false
	}
	n := s.Get(t.Namespace)
	return n == nil || !n.Exists()
}
