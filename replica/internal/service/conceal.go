package service

import (
	"cmp"
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

// A token with patterns applies only to the namespaces, queues and handlers whose names match them,
// and must not see any others. Lists of tasks, jobs, schedules and namespaces are filtered while
// they are read. The functions here filter the other answers.

// mustConceal reports whether an answer describes an object to which the token does not apply. The
// object can have changed since the router checked it.
func mustConceal(call *route.Call, reply *api.Reply) bool {
	token := call.Limited
	switch result := reply.Result.(type) {
	case *api.Reply_Task:
		v := result.Task
		// A task without a time of submission only acknowledges a call. It tells the effect of that
		// call, such as a state, and lacks the fields that Sees needs.
		isAcknowledgement := v.Submitted == 0
		return !isAcknowledgement && !token.Sees(record.Scope{By: v.By, Namespace: v.Namespace, Queue: v.Queue, Needs: v.Needs, Imports: v.Imports})
	case *api.Reply_Job:
		return !token.SeesJob(result.Job.By)
	case *api.Reply_Schedule:
		v := result.Schedule.Task
		return v != nil && !token.Sees(record.Scope{By: result.Schedule.By, Namespace: v.Namespace, Queue: cmp.Or(v.Queue, record.DefaultQueue),
			Needs: v.Needs, Imports: apiconv.ImportsOf(v)})
	}
	return false
}

// answerLimited is answer for a token with patterns.
func (s *Service) answerLimited(call *route.Call, reply *api.Reply) {
	switch {
	case mustConceal(call, reply):
		call.Fail(api.Code_DENIED, "token %s does not apply to the requested object", call.By)
	case reply.GetTasks() != nil: // an administrator can add tasks to the job of the token
		list := reply.GetTasks()
		list.Tasks = slices.DeleteFunc(list.Tasks, func(task *api.Task) bool {
			return mustConceal(call, &api.Reply{Result: &api.Reply_Task{Task: task}})
		})
		s.send(call, reply)
	case reply.GetQueues() != nil:
		s.life.Go(func() { // counting the visible tasks reads the state
			status := &api.Status{Queues: reply.GetQueues().Queues}
			if err := s.filterStatus(call, status); err != nil {
				call.Fail(api.Code_UNAVAILABLE, "%v", err)
				return
			}
			reply.GetQueues().Queues = status.Queues
			s.send(call, reply)
		})
	default:
		s.send(call, reply)
	}
}

// filterStatus removes the handlers, queues and keys from a status to which the token of the call
// does not apply, and counts only the tasks that the token sees.
func (s *Service) filterStatus(call *route.Call, status *api.Status) error {
	token := call.Limited
	// Allow lists the rights to run programs and commands. A token without them cannot store files,
	// so it need not learn how much others have stored.
	if len(token.Allow) == 0 {
		status.FileRoom = record.MaxFileBytes
	}
	status.Workers = slices.DeleteFunc(status.Workers, func(w *api.WorkerInfo) bool {
		w.SetAside = slices.DeleteFunc(w.SetAside, func(a *api.SetAside) bool { return !token.SeesJob(a.By) })
		// A worker that has labels but no handlers can run the cells of any token, so it stays,
		// without its owner. Any other worker stays if the token applies to one of its handlers.
		if !kinds.HasHandlers(w.Has) && len(w.Has) > 0 {
			w.By = ""
			return false
		}
		var seen bool
		w.Has, seen = token.SeesWorker(w.Has)
		return !seen && w.Node == "" // the worker of a node always stays
	})
	if r := status.Retention; r != nil {
		r.Queues = slices.DeleteFunc(r.Queues, func(q *api.QueueRetention) bool { return q.Queue != "" && token.CoversQueue(q.Queue).Code != record.OK })
	}
	// Each client asks for the members every second, with a stale read. That answer is not worth a
	// recount, so it loses its counts. With Own, the caller asks what this node itself knows.
	if call.Stale && call.GetStatus() != nil && !call.GetStatus().Own {
		status.Queues = nil
		status.Queued, status.Running, status.Succeeded, status.Failed, status.Cancelled = 0, 0, 0, 0, 0
		return nil
	}
	status.Queues = slices.DeleteFunc(status.Queues, func(q *api.Queue) bool { return token.CoversQueue(q.Name).Code != record.OK })
	return s.index.Recount(s.life.Ctx, status, token, s.indexTime(), security.NamesQueue(call.Call))
}

// listVisibleTasks answers ListTasks for a token with patterns. It uses the index of tasks, because
// the cursor of a plain list can reveal the ID of a foreign task.
func (s *Service) listVisibleTasks(call *route.Call) {
	search := &api.Call{Op: &api.Call_SearchTasks{SearchTasks: &api.SearchTasks{List: call.GetListTasks()}}}
	reply := s.index.Answer(s.life.Ctx, search, call.Limited, s.indexTime())
	if reply.GetTasks().GetIndexing() {
		reply = apiconv.ErrorReply(api.Code_UNAVAILABLE, "the node is still reading its finished tasks")
	}
	reply.Seq = call.Seq
	s.answer(call, reply)
}
