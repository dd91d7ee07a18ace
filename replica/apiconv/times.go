package apiconv

import (
	"slices"
	"strings"
	"time"

	"farm/api"
)

// ShiftTimes converts the times in an answer from log time to calendar time. Schedules, tokens
// and audit events already have calendar times.
func ShiftTimes(r *api.Reply, shift int64) {
	if shift == 0 {
		return
	}
	move := func(times ...*int64) {
		for _, t := range times {
			if *t != 0 { // 0 means no time
				*t += shift
			}
		}
	}
	task := func(t *api.Task) {
		before := deadlineText(t.Deadline)
		move(&t.Submitted, &t.Started, &t.Finished, &t.NotBefore, &t.Deadline, &t.CheckpointSaved)
		if t.Error != nil {
			t.Error.Message = strings.Replace(t.Error.Message, before, deadlineText(t.Deadline), 1)
		}
	}
	moveWorker := func(w *api.WorkerInfo) {
		move(&w.Ends)
		for _, a := range w.SetAside {
			move(&a.Until)
		}
	}
	switch x := r.Result.(type) {
	case *api.Reply_Task:
		task(x.Task)
	case *api.Reply_Tasks:
		for _, t := range x.Tasks.Tasks {
			task(t)
		}
	case *api.Reply_Overview:
		move(&x.Overview.Time, &x.Overview.Start)
		for _, q := range x.Overview.Queues {
			move(&q.Oldest)
		}
		for _, g := range slices.Concat(x.Overview.Failures, x.Overview.Retrying) {
			move(&g.Newest)
		}
		for _, g := range x.Overview.Waiting {
			move(&g.Oldest)
		}
	case *api.Reply_Status:
		for _, w := range x.Status.Workers {
			moveWorker(w)
		}
	case *api.Reply_Worker:
		moveWorker(x.Worker)
	case *api.Reply_Attempts:
		move(&x.Attempts.Time, &x.Attempts.Complete)
		for _, a := range x.Attempts.Spans {
			move(&a.Assigned, &a.Started, &a.Ended)
		}
	case *api.Reply_Job:
		move(&x.Job.Created, &x.Job.Finished)
	case *api.Reply_Jobs:
		for _, j := range x.Jobs.Jobs {
			move(&j.Created, &j.Finished)
		}
	case *api.Reply_Schedule:
		move(&x.Schedule.Created)
	case *api.Reply_Schedules:
		for _, s := range x.Schedules.Schedules {
			move(&s.Created)
		}
	case *api.Reply_Deployment:
		move(&x.Deployment.Created)
		for _, d := range x.Deployment.Earlier {
			move(&d.Created)
		}
	case *api.Reply_Deployments:
		for _, d := range x.Deployments.Deployments {
			move(&d.Created)
		}
	case *api.Reply_Namespace:
		move(&x.Namespace.Created, &x.Namespace.Changed)
	case *api.Reply_Namespaces:
		for _, n := range x.Namespaces.Namespaces {
			move(&n.Created, &n.Changed)
		}
	case *api.Reply_History:
		for _, v := range x.History.Versions {
			move(&v.Made)
		}
	}
}

// deadlineText formats a deadline for the error of an expired task.
func deadlineText(t int64) string {
	return " (" + time.Unix(0, t).UTC().Format(time.RFC3339) + ")"
}
