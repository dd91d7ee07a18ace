package service

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler/record"
)

// answerNewTask answers the submission that has created a task.
//
// A client that must also report an unfinished task submits first, and waits in a second call. That
// call is a read, and costs a round of heartbeats. With Submit.Linger the first answer waits a
// moment instead, so that a quick task needs no second call.
func (n *Service) answerNewTask(c *route.Call, s *api.Submit, order uint64) {
	queued := &api.Task{Id: s.Id, Namespace: s.Namespace, Job: s.Job, State: record.Queued.String(), Order: order}
	if s.Linger <= 0 {
		n.answerTask(c, queued)
		return
	}
	c.ReleaseCredit() // take the call out of the budget of requests while it waits
	forgetWork(c)
	answerEnded := func(t *record.Task) {
		if t.Order != order { // another task with this ID has ended
			n.answerTask(c, queued)
			return
		}
		ended := apiconv.Task(t)
		ended.Lingered = true
		n.answerTask(c, ended)
	}
	w := n.waiters.add(s.Id, c.Stream, func(e ending) { answerEnded(e.task) })
	n.thenIfFinished(s.Id, w, answerEnded)
	n.waiters.setTimeout(w, min(time.Duration(s.Linger), taskopts.MaxLinger), func() { n.answerTask(c, queued) })
}
