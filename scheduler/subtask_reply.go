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

// markReplied decides whether the end of a request is the outcome for its reply.
func (s *State) markReplied(t *record.Task) {
	if !s.retention.Bindings().AwaitsReply(t) || t.NeedsRepair() {
		return
	}
	reply := s.Task(t.Binding().Reply) // nil if the request expires in the report that creates both
	if reply != nil && reply.State.Final() {
		return
	}
	t.Options.Binding.Replied = true
	// Only now does the reply become a message of the request's step. If it did so earlier, that
	// step would have to wait for a delay of the request, or for its repair.
	if reply != nil && reply.Origin() == "" {
		reply.Options.Origin = t.Origin()
		s.live.CountMessage(reply, 1)
		s.touch(reply)
		s.linkReply(reply, t)
	}
}

// cancelFinished answers the cancellation of a finished task. An operator must not believe that it
// has ended the wait of a sender.
func (s *State) cancelFinished(id string) record.Result {
	awaitsRepair := func(t *record.Task) bool { return t.Source() == source.Reply && !s.tasks.HasOutcomeFor(t) }
	if slices.ContainsFunc(s.dependencies.WaitingFor(id), awaitsRepair) {
		return record.Refuse(record.Conflict, `task %s has failed, and its sender waits for a reply: use "farm task retry" or "farm task remove"`, id)
	}
	return record.Result{Code: record.Duplicate, Detail: "the task is finished"}
}

func neededByReply(t *record.Task) record.Result {
	return record.Refuse(record.Conflict, "the reply %s still needs the outcome of task %s: let that reply run, or cancel and remove it", t.Binding().Reply, t.ID)
}

// Owes reports whether a task is a cancelled reply for which its object still waits.
func (s *State) Owes(t *record.Task) bool { return t.IsOwed() && s.retention.Bindings().Holds(t) }

// cancelReplaced cancels the named timers that the running method by has replaced. No worker has
// these timers, because none gets a named timer in advance.
func (s *State) cancelReplaced(by *record.Task, replaced []string) {
	for _, id := range replaced {
		if timer := s.tasks.Live(id); timer != nil {
			timer.AddCause("task " + by.ID + " has replaced or cancelled the timer")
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
	var first []string
	// This prefix selects the bindings of all replies.
	s.rec.Scan(record.BindingKey(namespace, record.ReplyName("")), "", func(_ string, b []byte) bool {
		count++
		if count <= kinds.NamedTimers { // the number that a remark names
			first = append(first, string(b[1:])) // the ID of the reply, without the format byte
		}
		return true
	})
	for _, id := range first {
		if reply := s.Task(id); reply != nil && isVisible(reply) {
			titles = append(titles, kinds.RequestTitle(reply.Binding().Request, reply.Method()))
		}
	}
	return count, titles
}

// requestList describes the open requests of a namespace for the remark of a task, or returns "".
func (s *State) requestList(t *record.Task, namespace string) string {
	if s.Level < since.ReportedRequests || s.retention.Bindings().Count(namespace) == 0 {
		return ""
	}
	return kinds.RequestList(s.OpenRequests(namespace, func(reply *record.Task) bool { return s.access.Reaches(t, reply, s.moment()) }))
}

// remarkOnEndedRequests names the open requests of a namespace that a task is about to remove.
func (s *State) remarkOnEndedRequests(t *record.Task, namespace string) {
	if list := s.requestList(t, namespace); list != "" {
		t.AddRemark("the removal of %s ends only the replies to its %s", namespace, list)
	}
}

// remarkOnRequests names the requests that do not fit the content which a Restore or a Fork is
// about to write.
func (s *State) remarkOnRequests(t *record.Task) {
	switch t.Kind {
	case record.Fork:
		original := wire.NewReader(t.Body).String()
		if list := s.requestList(t, original); list != "" {
			t.AddRemark("the copy %s gets no replies, but %s has %s", t.Namespace, original, list)
		}
	case record.Restore:
		s.remarkOnUndoneReplies(t)
	default:
		return
	}
	if list := s.requestList(t, t.Namespace); list != "" {
		t.AddRemark("the new content of %s still gets the replies to %s", t.Namespace, list)
	}
}

// remarkOnUndoneReplies names the replies whose changes a Restore takes back.
func (s *State) remarkOnUndoneReplies(t *record.Task) {
	if s.Level < since.ReportedRequests {
		return
	}
	// restored is the target version. inDoubt means that an undone reply may go unnamed.
	restored, inDoubt := wire.NewReader(t.Body).Uint(), false
	n := s.namespaces.Get(t.Namespace)
	if id := t.UndoneStep(s.Level); id != "" {
		l := s.namespaces.UndoLogOf(n)
		restored = l.Steps[loops.EntryToUndo(l, s.steps.Find(id))].Base
	}
	if n.Version-restored > record.HistoryVersions { // the history does not reach back that far
		restored, inDoubt = n.Version-record.HistoryVersions, true
	}
	for v := n.Version; v > restored; v-- {
		switch maker := s.Task(s.namespaces.UndoOf(t.Namespace, v).Task); {
		case maker == nil || !s.access.Reaches(t, maker, s.moment()):
			inDoubt = true
		case maker.Source() == source.Reply:
			t.AddRemark("the restore undoes the reply to request %s, which does not come again", kinds.RequestTitle(maker.Binding().Request, maker.Method()))
		}
	}
	if inDoubt && s.DeploymentOf(t.Namespace) != nil {
		t.AddRemark("if the restored content of %s waits for the reply to a request, that reply does not come again", t.Namespace)
	}
}
