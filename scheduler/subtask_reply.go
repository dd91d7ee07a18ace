package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A method submits a request together with its reply: a message to the method's own namespace that
// depends on the request. So the limits count the reply from the start, and cannot refuse it when
// the request ends. Deployments and removals see it like any waiting message. A request is parked
// if it has failed, and awaits a retry or a removal.
//
//	the request                             its reply                      a retry of the request
//	succeeds                                gets the result
//	returns an error, expires, is cancelled gets that error                is refused
//	fails because of a dependency           gets that error                is refused
//	fails in another way, and is parked     keeps waiting                  is its repair
//	is removed while it is parked           gets an error
//
// If the reply has been cancelled, nobody would hear an error. The request then ends like any other
// message.

// markReplied marks a request that has just ended as replied, if its outcome is the one that its
// reply gets. It does nothing for other tasks, and for a parked request.
func (s *State) markReplied(request *record.Task) {
	if !s.retention.Bindings().AwaitsReply(request) || request.NeedsRepair() {
		return
	}
	reply := s.Task(request.Binding().Reply) // nil if the request expires in the report that creates both
	if reply != nil && reply.State.Final() {
		return
	}
	request.Options.Binding.Replied = true
	// Only now does the reply become a message of the request's step. If it did so earlier, that
	// step would have to wait for a delay of the request, or for its repair.
	if reply != nil && reply.Origin() == "" {
		reply.Options.Origin = request.Origin()
		s.live.CountMessage(reply, 1)
		s.touch(reply)
		s.linkReply(reply, request)
	}
}

// cancelFinished answers the cancellation of a finished task. It refuses that of a parked request,
// because an operator would believe that the sender no longer waits for its reply.
func (s *State) cancelFinished(id string) record.Result {
	awaitsRepair := func(t *record.Task) bool { return t.Source() == source.Reply && !s.tasks.HasOutcomeFor(t) }
	if slices.ContainsFunc(s.dependencies.WaitingFor(id), awaitsRepair) {
		return record.Refuse(record.Conflict, `task %s has failed, and its sender waits for a reply: use "farm task retry" or "farm task remove"`, id)
	}
	return record.Result{Code: record.Duplicate, Detail: "the task is finished"}
}

func refuseNeededByReply(request *record.Task) record.Result {
	return record.Refuse(record.Conflict, "the reply %s still needs the outcome of task %s: let that reply run, or cancel and remove it", request.Binding().Reply, request.ID)
}

// IsOwedReply reports whether a task is a cancelled reply for which its object still waits.
func (s *State) IsOwedReply(task *record.Task) bool {
	return task.IsOwed() && s.retention.Bindings().Holds(task)
}

// cancelReplaced cancels the named timers that a running method has replaced. No worker has these
// timers, because none gets a named timer in advance.
func (s *State) cancelReplaced(method *record.Task, replaced []string) {
	for _, id := range replaced {
		if timer := s.tasks.Live(id); timer != nil {
			timer.AddCause("task " + method.ID + " has replaced or cancelled the timer")
			s.cancelTask(timer)
		}
	}
}

// A request is open until its reply has succeeded. The fields of its sender usually record that it
// waits, as in State == "charging". But the reply is a task, and no item of the namespace, so a
// copy of these fields would wait for ever. Each task that separates the fields from the replies,
// such as a fork, therefore names the requests in its remark, a text for people.

// OpenRequests returns the number of requests whose replies a namespace still wants, and the titles
// of the first ones. It names a request only if isVisible accepts its reply.
func (s *State) OpenRequests(namespace string, isVisible func(reply *record.Task) bool) (count int, titles []string) {
	var replyIDs []string
	allReplies := record.BindingKey(namespace, record.ReplyName("")) // the prefix of their bindings
	s.rec.Scan(allReplies, "", func(_ string, b []byte) bool {
		count++
		if count <= kinds.MaxListedTimers { // the number that a remark names
			replyIDs = append(replyIDs, string(b[1:])) // the ID of the reply, without the format byte
		}
		return true
	})
	for _, id := range replyIDs {
		if reply := s.Task(id); reply != nil && isVisible(reply) {
			titles = append(titles, kinds.RequestTitle(reply.Binding().Request, reply.Method()))
		}
	}
	return count, titles
}

// requestList describes the open requests of a namespace for the remark of a task, or returns "".
func (s *State) requestList(task *record.Task, namespace string) string {
	if s.Level < since.ReportedRequests || s.retention.Bindings().Count(namespace) == 0 {
		return ""
	}
	isVisible := func(reply *record.Task) bool { return s.access.Reaches(task, reply, s.moment()) }
	return kinds.RequestList(s.OpenRequests(namespace, isVisible))
}

// remarkOnEndedRequests names the open requests of a namespace that a task is about to remove.
func (s *State) remarkOnEndedRequests(task *record.Task, namespace string) {
	if list := s.requestList(task, namespace); list != "" {
		task.AddRemark("the removal of %s ends only the replies to its %s", namespace, list)
	}
}

// remarkOnRequests names the requests that do not fit the content which a Restore or a Fork is
// about to write.
func (s *State) remarkOnRequests(task *record.Task) {
	switch task.Kind {
	case record.Fork:
		original := wire.NewReader(task.Body).String()
		if list := s.requestList(task, original); list != "" {
			task.AddRemark("the copy %s gets no replies, but %s has %s", task.Namespace, original, list)
		}
	case record.Restore:
		s.remarkOnUndoneReplies(task)
	default:
		return
	}
	if list := s.requestList(task, task.Namespace); list != "" {
		task.AddRemark("the new content of %s still gets the replies to %s", task.Namespace, list)
	}
}

// remarkOnUndoneReplies names the replies whose changes a Restore takes back.
func (s *State) remarkOnUndoneReplies(task *record.Task) {
	if s.Level < since.ReportedRequests {
		return
	}
	target := wire.NewReader(task.Body).Uint() // the version to which the namespace returns
	mayMissReply := false                      // an undone reply may go unnamed
	ns := s.namespaces.Get(task.Namespace)
	if id := task.UndoneStep(s.Level); id != "" { // the target is the version before that step
		undoLog := s.namespaces.UndoLogOf(ns)
		target = undoLog.Steps[loops.EntryToUndo(undoLog, s.steps.Find(id))].Base
	}
	if ns.Version-target > record.HistoryVersions { // the history does not reach back that far
		target = ns.Version - record.HistoryVersions
		mayMissReply = true
	}
	for version := ns.Version; version > target; version-- {
		switch author := s.Task(s.namespaces.UndoOf(task.Namespace, version).Task); {
		case author == nil || !s.access.Reaches(task, author, s.moment()):
			mayMissReply = true
		case author.Source() == source.Reply:
			task.AddRemark("the restore undoes the reply to request %s, which does not come again", kinds.RequestTitle(author.Binding().Request, author.Method()))
		}
	}
	if mayMissReply && s.DeploymentOf(task.Namespace) != nil {
		task.AddRemark("if the restored content of %s waits for the reply to a request, that reply does not come again", task.Namespace)
	}
}
