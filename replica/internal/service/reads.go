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
func (s *Service) Read(call *route.Call) {
	switch op := call.Op.(type) {
	case *api.Call_Wait:
		s.wait(call, op.Wait)
	case *api.Call_Get:
		s.getVariable(call, op.Get)
	case *api.Call_ReadObject:
		s.readObject(call, op.ReadObject)
	case *api.Call_ReadVariables:
		s.readVariables(call, op.ReadVariables)
	case *api.Call_ListNamespaces:
		s.listNamespaces(call, op.ListNamespaces)
	case *api.Call_GetNamespace:
		s.getNamespace(call, op.GetNamespace)
	case *api.Call_GetHistory:
		s.getHistory(call, op.GetHistory)
	case *api.Call_ListChanges:
		s.answerView(call, listChanges(op.ListChanges.GetNamespace()))
	case *api.Call_SearchTasks, *api.Call_GetOverview, *api.Call_ListAttempts, *api.Call_GetActivity, *api.Call_CountCalls:
		s.startLongRead(call, func() { s.answerFromIndex(call) })
	case *api.Call_ListTasks:
		// A token that applies only to some names sees only some tasks, which takes a search.
		if call.Limited != nil {
			s.startLongRead(call, func() { s.listVisibleTasks(call) })
			return
		}
		s.answerView(call, apiconv.OperationOf(call.Call).Reply)
	case *api.Call_CheckCode:
		s.life.Go(func() { s.checkCode(call, op.CheckCode) })
	case *api.Call_GetJob:
		s.getJob(call, op.GetJob)
	case *api.Call_ListJobs:
		s.startLongRead(call, func() { s.listJobs(call, op.ListJobs) })
	case *api.Call_Status:
		if op.Status.GetMembers() {
			s.send(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Status{Status: s.memberStatus()}})
			return
		}
		s.life.Go(func() { s.answerStatus(call) })
	default: // package apiconv has a view for each of the simple reads
		s.answerView(call, apiconv.OperationOf(call.Call).Reply)
	}
}

// startLongRead runs a read that needs much time or memory on another goroutine. At most
// MaxLongReads run at once, and tokens take turns.
func (s *Service) startLongRead(call *route.Call, read func()) {
	s.life.Go(func() {
		release, err := s.longReads.Take(s.life.Ctx, call.By, 1)
		if err != nil {
			call.Fail(api.Code_UNAVAILABLE, "the node is stopping")
			return
		}
		defer release()
		if !call.DropIfAbandoned() {
			read()
		}
	})
}

// indexTime returns the log time for a query of the index, or 0 on a follower. Only the leader
// knows that time between two entries.
func (s *Service) indexTime() int64 {
	if !s.store.Leads() {
		return 0
	}
	return s.store.Clock.LogTime()
}

// answerFromIndex answers a call from the index of tasks.
func (s *Service) answerFromIndex(call *route.Call) {
	reply := s.index.Answer(s.life.Ctx, call.Call, call.Limited, s.indexTime())
	reply.Seq = call.Seq
	s.answer(call, reply)
}

// wait answers with a task when it has finished.
func (s *Service) wait(call *route.Call, req *api.Wait) {
	call.ReleaseCredit() // take the call out of the budget of requests while it waits
	done := func(task *record.Task) { s.answerTask(call, apiconv.Task(task)) }
	// Register first, so that the task cannot end unnoticed after the look at the state.
	w := s.waiters.add(req.Id, call.Stream, func(e ending) { done(e.task) })
	known := false
	s.store.FSM.View(func(state *scheduler.State) { known = state.Task(req.Id) != nil })
	if !known {
		if s.waiters.remove(w) {
			call.Fail(api.Code_NOT_FOUND, "there is no task %s", req.Id)
		}
		return
	}
	s.thenIfFinished(req.Id, w, done)
	if req.Timeout > 0 {
		s.waiters.setTimeout(w, time.Duration(req.Timeout), func() {
			call.Fail(api.Code_TIMEOUT, "task %s is not finished after %v", req.Id, time.Duration(req.Timeout))
		})
	}
}

// getJob answers with a job: at once or, with GetJob.Wait, when it has finished.
func (s *Service) getJob(call *route.Call, req *api.GetJob) {
	if req.Inspect && !req.Wait {
		s.life.Go(func() { s.inspectJob(call, req.Id) })
		return
	}
	if !req.Wait {
		s.answerView(call, apiconv.ShowJob(req.Id))
		return
	}
	// Register first, so that the job cannot end unnoticed after the look at the state.
	w := s.waiters.add(jobKey(req.Id), call.Stream, func(e ending) { s.answerJob(call, apiconv.JobWithWork(e.job)) })
	isUnfinished := false
	s.store.FSM.View(func(state *scheduler.State) {
		job := state.Job(req.Id)
		isUnfinished = job != nil && job.Finished == 0
	})
	if !isUnfinished && s.waiters.remove(w) {
		s.answerView(call, apiconv.ShowJob(req.Id))
	}
}
