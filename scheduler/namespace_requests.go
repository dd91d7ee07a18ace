package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
)

// A request is open until its reply has succeeded. The fields of its sender usually record that it waits,
// as in State == "charging", but the reply is no item. A copy of these fields would wait for ever. So
// each task that separates the fields from the replies names the requests in its remark.

// OpenRequests returns the number of requests whose replies a namespace still wants, and the titles of
// the first ones. It names a request only if isVisible accepts its reply.
func (s *State) OpenRequests(namespace string, isVisible func(reply *TaskRecord) bool) (count int, titles []string) {
	var first []string
	s.rec.Scan(tieKey(namespace, replyName("")), "", func(_ string, b []byte) bool {
		count++
		if count <= kinds.NamedTimers {
			first = append(first, string(b[1:]))
		}
		return true
	})
	for _, id := range first {
		if reply := s.Task(id); reply != nil && isVisible(reply) {
			titles = append(titles, kinds.RequestTitle(reply.tie().request, reply.Method()))
		}
	}
	return count, titles
}

// requestList describes the open requests of a namespace for the remark of a task, or returns "".
func (s *State) requestList(t *TaskRecord, namespace string) string {
	if s.Level < reportedRequests || s.retention.ties().count(namespace) == 0 {
		return ""
	}
	return kinds.RequestList(s.OpenRequests(namespace, func(reply *TaskRecord) bool { return s.access.reaches(t, reply, s.moment()) }))
}

// remarkOnEndedRequests names the open requests of a namespace that a task is about to remove.
func (s *State) remarkOnEndedRequests(t *TaskRecord, namespace string) {
	if list := s.requestList(t, namespace); list != "" {
		t.addRemark("the removal of %s ends only the replies to its %s", namespace, list)
	}
}

// remarkOnRequests names the requests that do not fit the content which a Restore or a Fork is about to write.
func (s *State) remarkOnRequests(t *TaskRecord) {
	switch t.Kind {
	case Fork:
		original := wire.NewReader(t.Body).String()
		if list := s.requestList(t, original); list != "" {
			t.addRemark("the copy %s gets no replies, but %s has %s", t.Namespace, original, list)
		}
	case Restore:
		s.remarkOnUndoneReplies(t)
	default:
		return
	}
	if list := s.requestList(t, t.Namespace); list != "" {
		t.addRemark("the new content of %s still gets the replies to %s", t.Namespace, list)
	}
}

// remarkOnUndoneReplies names the replies whose changes a Restore takes back.
func (s *State) remarkOnUndoneReplies(t *TaskRecord) {
	if s.Level < reportedRequests {
		return
	}
	restored, inDoubt := wire.NewReader(t.Body).Uint(), false
	n := s.namespaces.get(t.Namespace)
	if id := t.undoneStep(s.Level); id != "" {
		l := s.namespaces.trailOf(n)
		restored = l.steps[l.entryToUndo(s.steps.find(id))].base
	}
	if n.Version-restored > HistoryVersions {
		restored, inDoubt = n.Version-HistoryVersions, true
	}
	for v := n.Version; v > restored; v-- {
		switch maker := s.Task(s.namespaces.undoOf(t.Namespace, v).task); {
		case maker == nil || !s.access.reaches(t, maker, s.moment()):
			inDoubt = true
		case maker.Source() == source.Reply:
			t.addRemark("the restore undoes the reply to request %s, which does not come again", kinds.RequestTitle(maker.tie().request, maker.Method()))
		}
	}
	if inDoubt && s.DeploymentOf(t.Namespace) != nil {
		t.addRemark("if the restored content of %s waits for the reply to a request, that reply does not come again", t.Namespace)
	}
}
