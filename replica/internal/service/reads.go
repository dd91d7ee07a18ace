package service

import (
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Read carries out a read on this node's state. The caller has made sure that the state
// is as new as the client requires.
func (n *Service) Read(c *route.Call) {
	switch op := c.Op.(type) {
	case *api.Call_Wait:
		n.wait(c, op.Wait)
	case *api.Call_Get:
		n.getVariable(c, op.Get)
	case *api.Call_ReadObject:
		n.readObject(c, op.ReadObject)
	case *api.Call_ReadVariables:
		n.readVariables(c, op.ReadVariables)
	case *api.Call_ListNamespaces:
		n.listNamespaces(c, op.ListNamespaces)
	case *api.Call_GetNamespace:
		n.getNamespace(c, op.GetNamespace)
	case *api.Call_GetHistory:
		n.getHistory(c, op.GetHistory)
	case *api.Call_ListChanges:
		n.show(c, listChanges(op.ListChanges.GetNamespace()))
	case *api.Call_SearchTasks, *api.Call_GetOverview, *api.Call_ListAttempts, *api.Call_GetActivity, *api.Call_CountCalls:
		n.inTurn(c, func() { n.askIndex(c) })
	case *api.Call_ListTasks:
		if c.Limited != nil {
			n.inTurn(c, func() { n.listVisibleTasks(c) })
			return
		}
		n.show(c, apiconv.OperationOf(c.Call).Reply)
	case *api.Call_CheckCode:
		n.life.Go(func() { n.checkCode(c, op.CheckCode) })
	case *api.Call_GetJob:
		n.getJob(c, op.GetJob)
	case *api.Call_ListJobs:
		n.inTurn(c, func() { n.listJobs(c, op.ListJobs) })
	case *api.Call_Status:
		if op.Status.GetMembers() {
			n.send(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Status{Status: n.memberStatus()}})
			return
		}
		n.life.Go(func() { n.answerStatus(c) })
	default:
		n.show(c, apiconv.OperationOf(c.Call).Reply)
	}
}

// inTurn prepares an answer that needs time and memory on another goroutine, when the token of the
// call has its turn.
func (n *Service) inTurn(c *route.Call, read func()) {
	n.life.Go(func() {
		release, err := n.longReads.Take(n.life.Ctx, c.By, 1)
		if err != nil {
			c.Fail(api.Code_UNAVAILABLE, "the node is stopping")
			return
		}
		defer release()
		if !c.DropIfAbandoned() {
			read()
		}
	})
}

// indexTime returns the log time for a query of the index, or 0 on a follower. Only the leader
// knows that time between two entries.
func (n *Service) indexTime() int64 {
	if !n.store.Leads() {
		return 0
	}
	return n.store.Clock.LogTime()
}

// askIndex answers a call from the index of tasks.
func (n *Service) askIndex(c *route.Call) {
	r := n.index.Answer(n.life.Ctx, c.Call, c.Limited, n.indexTime())
	r.Seq = c.Seq
	n.answer(c, r)
}

func (n *Service) wait(c *route.Call, q *api.Wait) {
	c.ReleaseCredit() // take the call out of the budget of requests while it waits
	done := func(t *record.Task) { n.answerTask(c, apiconv.Task(t)) }
	w := n.waiters.add(q.Id, c.Stream, func(e ending) { done(e.task) })
	known := false
	n.store.FSM.View(func(s *scheduler.State) { known = s.Task(q.Id) != nil })
	if !known {
		if n.waiters.remove(w) {
			c.Fail(api.Code_NOT_FOUND, "there is no task %s", q.Id)
		}
		return
	}
	n.thenIfFinished(q.Id, w, done)
	if q.Timeout > 0 {
		n.waiters.setTimeout(w, time.Duration(q.Timeout), func() {
			c.Fail(api.Code_TIMEOUT, "task %s is not finished after %v", q.Id, time.Duration(q.Timeout))
		})
	}
}

func (n *Service) getJob(c *route.Call, q *api.GetJob) {
	if q.Inspect && !q.Wait {
		n.life.Go(func() { n.inspectJob(c, q.Id) })
		return
	}
	if !q.Wait {
		n.show(c, apiconv.ShowJob(q.Id))
		return
	}
	// Register first, so that the job cannot end unnoticed after the look at the state.
	w := n.waiters.add(jobKey(q.Id), c.Stream, func(e ending) { n.answerJob(c, apiconv.JobWithWork(e.job)) })
	open := false
	n.store.FSM.View(func(s *scheduler.State) {
		j := s.Job(q.Id)
		open = j != nil && j.Finished == 0
	})
	if !open && n.waiters.remove(w) {
		n.show(c, apiconv.ShowJob(q.Id))
	}
}
