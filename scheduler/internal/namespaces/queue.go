package namespaces

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The namespace queue (record.Namespace.Tasks) has the tasks of a namespace in the order of their
// turns. Running tasks come first. The rules of package scheduler fill the queue, and the functions
// here answer questions about the queue and its tasks.

// Head returns the first task in the queue of a namespace, or nil.
func (s *Store) Head(namespace string) *record.Task {
	if ns := s.byName[namespace]; ns != nil && len(ns.Tasks) > 0 {
		return ns.Tasks[0]
	}
	return nil
}

// CountQueue records the length of a namespace queue that may have changed, for the usage of its
// limit.
func (s *Store) CountQueue(ns *record.Namespace) {
	s.usage.tasks.Move(ns.Name, uint64(ns.CountedTasks), uint64(len(ns.Tasks)))
	ns.CountedTasks = int32(len(ns.Tasks))
	if len(ns.Tasks) == 0 {
		ns.Tasks = nil // an idle namespace must not keep the array of its longest namespace queue
	}
}

// CountAwaiting counts a task that begins to wait outside its namespace queue (change is 1), or
// ceases to (-1). The task counts in its named queue in the placement, and in its namespace.
func (s *Store) CountAwaiting(task *record.Task, change int) {
	task.Placing.CountDeferred(change)
	if ns := s.Get(task.Home()); ns != nil {
		ns.Delayed += int32(change)
	}
}

// FirstInSlot returns the first of the tasks that share the slot of a running task. The tasks of
// one namespace share a slot. So do the transactions of a series, each of which was assigned in
// advance while an earlier one ran.
func (s *Store) FirstInSlot(task *record.Task) *record.Task {
	switch {
	case task.InAdvance():
		// Places has the namespaces in whose queues the transaction stands.
		return task.Places[0].Tasks[0]
	case task.Home() != "": // it runs on the home worker of a namespace
		return s.Head(task.Namespace)
	}
	return task
}

// FollowsInSlot reports whether a running task is behind another one in its namespace or series.
func (s *Store) FollowsInSlot(task *record.Task) bool { return s.FirstInSlot(task) != task }

// FollowsPostponed reports whether a running task is behind a task whose report is postponed, so
// that the worker must repeat it in a later log entry.
func (s *Store) FollowsPostponed(task *record.Task) bool {
	ns := task.BehindIn() // for a transaction of a series
	if task.Home() != "" {
		ns = s.Get(task.Home())
	}
	if ns == nil {
		return false
	}
	first := ns.Tasks[0]
	return first != task && first.State == record.Running && first.IsPostponed()
}

// Acceptance returns the effect that answers the report of a running task, with the version that
// its namespace has now.
func (s *Store) Acceptance(task *record.Task) record.Effect {
	effect := record.Effect{
		Kind: record.ReportAccepted, Task: task, Attempt: task.Attempt,
		Worker: task.Worker, Incarnation: task.Incarnation, Namespace: task.Home(),
	}
	if ns := s.Get(task.Home()); ns != nil {
		effect.Version = ns.Version
	}
	return effect
}

// MarkOwnMessage sets OwnMessage in a new subtask that its parent sends to its own namespace. The
// subtask must remember that itself: it can be a yearly timer, and the record of the parent expires
// long before.
func (s *Store) MarkOwnMessage(task, parent *record.Task, level uint64) {
	if task.Namespace == "" || task.Namespace != parent.Namespace {
		return
	}
	betweenMethods := task.CallsMethod() && parent.CallsMethod()
	if (level >= since.Deployments && betweenMethods) || (level >= since.EndedTimers && task.Job == "") {
		task.EnsureOptions().OwnMessage = true
	}
	// OutlastsObject needs to know whether the sender has existed.
	if level >= since.FinalAnswers && betweenMethods && s.ContentVersion(task.Namespace).Version > 0 {
		task.Options.Caller |= record.CallerHasItems
	}
}

// OutlastsObject reports whether an object, which is a namespace with methods, has sent a task to
// itself and has been removed since. An object that has never had items looks like a removed one,
// so MarkOwnMessage sets CallerHasItems if the sender had items.
func (s *Store) OutlastsObject(task *record.Task) bool {
	ns := s.Get(task.Namespace)
	isSameObject := ns != nil && ns.Exists() && ns.Created <= task.Submitted
	return task.CallerIs(record.CallerHasItems) && !isSameObject
}

// RetryCreatesNamespace reports whether the retry of a task would run in a namespace that does not
// exist.
func (s *Store) RetryCreatesNamespace(task *record.Task) bool {
	if task.Namespace == "" || task.Kind == record.Drop {
		return false
	}
	ns := s.Get(task.Namespace)
	return ns == nil || !ns.Exists()
}
