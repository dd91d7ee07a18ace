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

// concealed reports whether an answer describes an object to which the token does not apply. The
// object can have changed since the router checked it.
func concealed(c *route.Call, r *api.Reply) bool {
	t := c.Limited
	switch x := r.Result.(type) {
	case *api.Reply_Task: // acknowledgements have no time, and contain nothing that the caller has not sent
		v := x.Task
		return v.Submitted != 0 && !t.Sees(record.Scope{By: v.By, Namespace: v.Namespace, Queue: v.Queue, Needs: v.Needs, Imports: v.Imports})
	case *api.Reply_Job:
		return !t.SeesJob(x.Job.By)
	case *api.Reply_Schedule:
		v := x.Schedule.Task
		return v != nil && !t.Sees(record.Scope{By: x.Schedule.By, Namespace: v.Namespace, Queue: cmp.Or(v.Queue, record.DefaultQueue),
			Needs: v.Needs, Imports: apiconv.ImportsOf(v)})
	}
	return false
}

// answerLimited is answer for a token with patterns.
func (n *Service) answerLimited(c *route.Call, r *api.Reply) {
	switch {
	case concealed(c, r):
		c.Fail(api.Code_DENIED, "token %s does not apply to the requested object", c.By)
	case r.GetTasks() != nil: // an administrator can add tasks to the job of the token
		r.GetTasks().Tasks = slices.DeleteFunc(r.GetTasks().Tasks, func(t *api.Task) bool { return concealed(c, &api.Reply{Result: &api.Reply_Task{Task: t}}) })
		n.send(c, r)
	case r.GetQueues() == nil:
		n.send(c, r)
	default:
		n.life.Go(func() { // counting reads the state
			v := &api.Status{Queues: r.GetQueues().Queues}
			if err := n.limitStatus(c, v); err != nil {
				c.Fail(api.Code_UNAVAILABLE, "%v", err)
				return
			}
			r.GetQueues().Queues = v.Queues
			n.send(c, r)
		})
	}
}

// limitStatus removes foreign handlers, queues, keys and tasks from a status.
func (n *Service) limitStatus(c *route.Call, v *api.Status) error {
	t := c.Limited
	// Allow lists the rights to run programs and commands. A token without them cannot store files,
	// so it need not learn how much others have stored.
	if len(t.Allow) == 0 {
		v.FileRoom = record.MaxFileBytes
	}
	v.Workers = slices.DeleteFunc(v.Workers, func(w *api.WorkerInfo) bool {
		w.SetAside = slices.DeleteFunc(w.SetAside, func(a *api.SetAside) bool { return !t.SeesJob(a.By) })
		// A worker without handlers can run the cells of any token, so it stays, without its owner.
		if !kinds.Hosted(w.Has) && len(w.Has) > 0 {
			w.By = ""
			return false
		}
		var seen bool
		w.Has, seen = t.SeesWorker(w.Has)
		return !seen && w.Node == ""
	})
	if r := v.Retention; r != nil {
		r.Queues = slices.DeleteFunc(r.Queues, func(q *api.QueueRetention) bool { return q.Queue != "" && t.CoversQueue(q.Queue).Code != record.OK })
	}
	// Each client asks for the members every second, with a stale read. That answer is not worth a
	// recount.
	if c.Stale && c.GetStatus() != nil && !c.GetStatus().Own {
		v.Queues, v.Queued, v.Running, v.Succeeded, v.Failed, v.Cancelled = nil, 0, 0, 0, 0, 0
		return nil
	}
	v.Queues = slices.DeleteFunc(v.Queues, func(q *api.Queue) bool { return t.CoversQueue(q.Name).Code != record.OK })
	return n.index.Recount(n.life.Ctx, v, t, n.indexTime(), security.NamesQueue(c.Call))
}

// listVisibleTasks answers ListTasks from the index, because the position in a plain list can be
// the ID of a foreign task.
func (n *Service) listVisibleTasks(c *route.Call) {
	search := &api.Call{Op: &api.Call_SearchTasks{SearchTasks: &api.SearchTasks{List: c.GetListTasks()}}}
	r := n.index.Answer(n.life.Ctx, search, c.Limited, n.indexTime())
	if r.GetTasks().GetIndexing() {
		r = apiconv.Failure(api.Code_UNAVAILABLE, "the node is still reading its finished tasks")
	}
	r.Seq = c.Seq
	n.answer(c, r)
}
