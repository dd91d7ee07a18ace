package store

import (
	"farm/scheduler"
	"farm/scheduler/record"
)

// A command of a few bytes can store a whole task, job or schedule again. If a thousand clients
// each retry a task with an output of 250 kB, these commands would share one log entry, which could
// kill every node. So the leader gives each command a weight, and the log ends an entry at
// logtypes.MaxEntryWeight. Each command still keeps its place in the order.
//
// The leader cannot foresee a command's further changes, for example to namespaces.
// The scheduler divides these into portions.

// weigh returns the bytes of the state that a command stores again.
func (s *Store) weigh(cmd record.Command) (weight int) {
	inner := record.WithoutToken(cmd)
	switch inner.(type) {
	case *record.Submit, *record.Complete, *record.Upload, *record.Tick:
		return 0 // these frequent commands have no weight, so they need not lock the state
	}
	s.FSM.View(func(state *scheduler.State) { weight = weightIn(state, inner) })
	return weight
}

func weightIn(s *scheduler.State, cmd record.Command) int {
	switch c := cmd.(type) {
	case *record.Retry:
		return taskWeight(s.Task(c.ID))
	case *record.Replace:
		return taskWeight(s.Task(c.Task)) + jobWeight(s.Job(c.Job))
	case *record.Cancel:
		return taskWeight(s.Task(c.ID))
	case *record.Hear:
		return taskWeight(s.Task(c.ID))
	case *record.RemoveTask: // bbolt rewrites its neighbours on disk, which tend to be as large
		return taskWeight(s.Task(c.ID))
	case *record.PurgeTask:
		return taskWeight(s.Task(c.ID))
	case *record.SealJob:
		return jobWeight(s.Job(c.ID))
	case *record.CancelJob:
		return jobWeight(s.Job(c.ID))
	case *record.AttendJob:
		return jobWeight(s.Job(c.ID))
	case *record.LimitJob:
		return jobWeight(s.Job(c.ID))
	case *record.LimitFailures:
		return jobWeight(s.Job(c.ID))
	case *record.RaiseRetries:
		return jobWeight(s.Job(c.ID))
	case *record.SpeculateJob:
		return jobWeight(s.Job(c.ID))
	case *record.FireSchedule:
		return scheduleWeight(s.Schedule(c.Name), len(c.Times))
	case *record.ChangeSchedule:
		return scheduleWeight(s.Schedule(c.Name), 1)
	}
	return 0
}

func taskWeight(t *record.Task) int {
	if t == nil {
		return 0
	}
	weight := len(t.Body) + len(t.Outcome)
	for _, earlier := range t.Earlier {
		weight += len(earlier.Outcome)
	}
	return weight
}

func jobWeight(j *record.Job) int {
	if j == nil {
		return 0
	}
	return len(j.Body)
}

// scheduleWeight counts the body once for the schedule, and once for each task that it submits.
func scheduleWeight(schedule *record.Schedule, tasks int) int {
	if schedule == nil {
		return 0
	}
	return len(schedule.Task.Body) * (1 + tasks)
}
