package service

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler/record"
)

// answerNewTask answers the submission that has created a task. The order tells the task from
// others with the same ID.
//
// Some clients submit first, and wait for the result in a second call. That call is a read, and
// costs a round of heartbeats. With Submit.Linger the first answer waits a moment instead, so that
// a quick task needs no second call.
func (s *Service) answerNewTask(call *route.Call, req *api.Submit, order uint64) {
	queued := &api.Task{Id: req.Id, Namespace: req.Namespace, Job: req.Job, State: record.Queued.String(), Order: order}
	if req.Linger <= 0 {
		s.answerTask(call, queued)
		return
	}
	call.ReleaseCredit() // take the call out of the budget of requests while it waits
	forgetWork(call)
	answerEnded := func(task *record.Task) {
		if task.Order != order { // another task with this ID has ended
			s.answerTask(call, queued)
			return
		}
		ended := apiconv.Task(task)
		ended.Lingered = true
		s.answerTask(call, ended)
	}
	w := s.waiters.add(req.Id, call.Stream, func(e ending) { answerEnded(e.task) })
	s.thenIfFinished(req.Id, w, answerEnded)
	s.waiters.setTimeout(w, min(time.Duration(req.Linger), taskopts.MaxLinger), func() { s.answerTask(call, queued) })
}
