package apiconv

import (
	"slices"
	"strings"
	"time"

	"farm/internal/api"
)

// ShiftTimes converts the times in an answer from log time to calendar time. Schedules, tokens
// and audit events already have calendar times.
func ShiftTimes(r *api.Reply, shift int64) {
	if shift == 0 {
		return
	}
	by := timeShift(shift)
	switch x := r.Result.(type) {
	case *api.Reply_Task:
		by.moveTask(x.Task)
	case *api.Reply_Tasks:
		by.moveTasks(x.Tasks.Tasks)
	case *api.Reply_Messages:
		by.moveTasks(x.Messages.Failed)
		by.moveTasks(x.Messages.WithFiles)
	case *api.Reply_Step:
		by.moveSteps(x.Step)
	case *api.Reply_Loops:
		by.moveSteps(x.Loops.Loops...)
		by.moveSteps(x.Loops.Finished...)
	case *api.Reply_Activity:
		by.moveTasks(slices.Concat(x.Activity.Timers, x.Activity.Unfinished, x.Activity.Latest, x.Activity.Failed))
	case *api.Reply_Overview:
		by.moveOverview(x.Overview)
	case *api.Reply_Status:
		for _, w := range x.Status.Workers {
			by.moveWorker(w)
		}
	case *api.Reply_Worker:
		by.moveWorker(x.Worker)
	case *api.Reply_Attempts:
		by.move(&x.Attempts.Time, &x.Attempts.Complete)
		for _, a := range x.Attempts.Spans {
			by.move(&a.Assigned, &a.Started, &a.Ended)
		}
	case *api.Reply_Job:
		by.move(&x.Job.Created, &x.Job.Finished)
	case *api.Reply_Jobs:
		for _, j := range x.Jobs.Jobs {
			by.move(&j.Created, &j.Finished)
		}
	case *api.Reply_Schedule:
		by.move(&x.Schedule.Created)
	case *api.Reply_Schedules:
		for _, s := range x.Schedules.Schedules {
			by.move(&s.Created)
		}
	case *api.Reply_Deployment:
		by.move(&x.Deployment.Created)
		for _, d := range x.Deployment.Earlier {
			by.move(&d.Created)
		}
	case *api.Reply_Deployments:
		for _, d := range x.Deployments.Deployments {
			by.move(&d.Created)
		}
	case *api.Reply_Namespace:
		by.move(&x.Namespace.Created, &x.Namespace.Changed)
	case *api.Reply_Namespaces:
		for _, n := range x.Namespaces.Namespaces {
			by.move(&n.Created, &n.Changed)
		}
	case *api.Reply_History:
		by.move(&x.History.RanAt)
		for _, v := range x.History.Versions {
			by.move(&v.Made)
		}
	}
}

// timeShift is the number of nanoseconds from log time to calendar time.
type timeShift int64

func (by timeShift) move(times ...*int64) {
	for _, t := range times {
		if *t != 0 { // 0 means no time
			*t += int64(by)
		}
	}
}

func (by timeShift) moveTask(t *api.Task) {
	before := deadlineText(t.Deadline)
	by.move(&t.Submitted, &t.Started, &t.Finished, &t.NotBefore, &t.UnusedStart, &t.Deadline, &t.CheckpointSaved, &t.RanAt)
	if t.Error != nil {
		t.Error.Message = strings.Replace(t.Error.Message, before, deadlineText(t.Deadline), 1)
	}
}

func (by timeShift) moveOverview(o *api.Overview) {
	by.move(&o.Time, &o.Start)
	for _, q := range o.Queues {
		by.move(&q.Oldest, &q.OldestDue)
	}
	for _, g := range slices.Concat(o.Failures, o.Retrying) {
		by.move(&g.Newest)
	}
	for _, g := range []*api.FailureGroup{o.Unheard, o.Unconfirmed, o.Awaited, o.Owed} {
		if g != nil {
			by.move(&g.Newest)
		}
	}
	for _, g := range o.Waiting {
		by.move(&g.Oldest)
	}
}

func (by timeShift) moveWorker(w *api.WorkerInfo) {
	by.move(&w.Ends)
	for _, a := range w.SetAside {
		by.move(&a.Until)
	}
}

// deadlineText formats a deadline for the error of an expired task.
func deadlineText(t int64) string {
	return " (" + time.Unix(0, t).UTC().Format(time.RFC3339) + ")"
}

func (by timeShift) moveTasks(list []*api.Task) {
	for _, t := range list {
		by.moveTask(t)
	}
}

func (by timeShift) moveSteps(list ...*api.Step) {
	for _, x := range list {
		by.move(&x.Began, &x.Active, &x.StoredAt, &x.RanAt)
		by.moveTasks(x.Failed)
	}
}
