package apiconv

import (
	"slices"
	"strings"
	"time"

	"farm/internal/api"
)

// ShiftTimes converts the times in an answer from log time to calendar time, by adding shift
// nanoseconds. The times at which schedules fire, and those of tokens and audit events, are
// calendar times already.
func ShiftTimes(reply *api.Reply, shift int64) {
	if shift == 0 {
		return
	}
	ts := timeShift(shift)
	switch result := reply.Result.(type) {
	case *api.Reply_Task:
		ts.moveTask(result.Task)
	case *api.Reply_Tasks:
		ts.moveTasks(result.Tasks.Tasks)
	case *api.Reply_Messages:
		ts.moveTasks(result.Messages.Failed)
		ts.moveTasks(result.Messages.WithFiles)
	case *api.Reply_Step:
		ts.moveSteps(result.Step)
	case *api.Reply_Loops:
		ts.moveSteps(result.Loops.Loops...)
		ts.moveSteps(result.Loops.Finished...)
	case *api.Reply_Activity:
		ts.moveTasks(slices.Concat(result.Activity.Timers, result.Activity.Unfinished, result.Activity.Latest, result.Activity.Failed))
	case *api.Reply_Overview:
		ts.moveOverview(result.Overview)
	case *api.Reply_Status:
		for _, w := range result.Status.Workers {
			ts.moveWorker(w)
		}
	case *api.Reply_Worker:
		ts.moveWorker(result.Worker)
	case *api.Reply_Attempts:
		ts.move(&result.Attempts.Time, &result.Attempts.Complete)
		for _, a := range result.Attempts.Spans {
			ts.move(&a.Assigned, &a.Started, &a.Ended)
		}
	case *api.Reply_Job:
		ts.moveJobs(result.Job)
	case *api.Reply_Jobs:
		ts.moveJobs(result.Jobs.Jobs...)
	case *api.Reply_Schedule:
		ts.move(&result.Schedule.Created)
	case *api.Reply_Schedules:
		for _, s := range result.Schedules.Schedules {
			ts.move(&s.Created)
		}
	case *api.Reply_Deployment:
		ts.moveDeployments(result.Deployment)
	case *api.Reply_Deployments:
		ts.moveDeployments(result.Deployments.Deployments...)
	case *api.Reply_Namespace:
		ts.move(&result.Namespace.Created, &result.Namespace.Changed)
	case *api.Reply_Namespaces:
		for _, n := range result.Namespaces.Namespaces {
			ts.move(&n.Created, &n.Changed)
		}
	case *api.Reply_History:
		ts.move(&result.History.RanAt)
		for _, version := range result.History.Versions {
			ts.move(&version.Made)
		}
	}
}

// timeShift is the number of nanoseconds from log time to calendar time.
type timeShift int64

func (ts timeShift) move(times ...*int64) {
	for _, t := range times {
		if *t != 0 { // 0 means no time
			*t += int64(ts)
		}
	}
}

func (ts timeShift) moveTask(task *api.Task) {
	oldDeadline := deadlineText(task.Deadline)
	ts.move(&task.Submitted, &task.Started, &task.Finished, &task.NotBefore, &task.UnusedStart, &task.Deadline, &task.CheckpointSaved, &task.RanAt)
	if task.Error != nil { // the error of an expired task has the deadline in its text
		task.Error.Message = strings.Replace(task.Error.Message, oldDeadline, deadlineText(task.Deadline), 1)
	}
}

// deadlineText formats a deadline for the error of an expired task.
func deadlineText(t int64) string {
	return " (" + time.Unix(0, t).UTC().Format(time.RFC3339) + ")"
}

func (ts timeShift) moveTasks(list []*api.Task) {
	for _, task := range list {
		ts.moveTask(task)
	}
}

func (ts timeShift) moveJobs(list ...*api.Job) {
	for _, job := range list {
		ts.move(&job.Created, &job.Finished)
		ts.moveJobs(job.Stages...)
	}
}

func (ts timeShift) moveDeployments(list ...*api.Deployment) {
	for _, d := range list {
		ts.move(&d.Created)
		ts.moveDeployments(d.Earlier...)
	}
}

func (ts timeShift) moveSteps(list ...*api.Step) {
	for _, step := range list {
		ts.move(&step.Began, &step.Active, &step.StoredAt, &step.RanAt)
		ts.moveTasks(step.Failed)
	}
}

func (ts timeShift) moveOverview(overview *api.Overview) {
	ts.move(&overview.Time, &overview.Start)
	for _, queue := range overview.Queues {
		ts.move(&queue.Oldest, &queue.OldestDue)
	}
	for _, group := range slices.Concat(overview.Failures, overview.Retrying) {
		ts.move(&group.Newest)
	}
	for _, group := range []*api.FailureGroup{overview.Unheard, overview.Unconfirmed, overview.Awaited, overview.Owed} {
		if group != nil {
			ts.move(&group.Newest)
		}
	}
	for _, group := range overview.Waiting {
		ts.move(&group.Oldest)
	}
}

func (ts timeShift) moveWorker(w *api.WorkerInfo) {
	ts.move(&w.Ends)
	for _, quarantine := range w.SetAside {
		ts.move(&quarantine.Until)
	}
}
