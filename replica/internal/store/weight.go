package store

import "farm/scheduler"

// A command of a few bytes can store a whole task, job or schedule again. If a thousand clients
// each retry a task with an output of 250 kB, these commands would share one log entry, which could
// kill every node. So the leader gives each command a weight, and the log ends an entry at
// logtypes.MaxEntryWeight. Each command still keeps its place in the order.
//
// The leader cannot foresee a command's further changes, for example to namespaces.
// The scheduler divides these into portions.

// weigh returns the bytes of the state that a command stores again.
func (n *Store) weigh(cmd scheduler.Command) (weight int) {
	switch cmd := scheduler.WithoutToken(cmd); cmd.(type) {
	case *scheduler.Submit, *scheduler.Complete, *scheduler.Upload, *scheduler.Tick: // too frequent for a needless lock
	default:
		n.FSM.View(func(s *scheduler.State) { weight = weightIn(s, cmd) })
	}
	return weight
}

func weightIn(s *scheduler.State, cmd scheduler.Command) int {
	switch c := cmd.(type) {
	case *scheduler.Retry:
		return taskWeight(s.Task(c.ID))
	case *scheduler.Replace:
		return taskWeight(s.Task(c.Task)) + jobWeight(s.Job(c.Job))
	case *scheduler.Cancel:
		return taskWeight(s.Task(c.ID))
	case *scheduler.Hear:
		return taskWeight(s.Task(c.ID))
	case *scheduler.RemoveTask: // the neighbours on its pages tend to be as large
		return taskWeight(s.Task(c.ID))
	case *scheduler.PurgeTask:
		return taskWeight(s.Task(c.ID))
	case *scheduler.SealJob:
		return jobWeight(s.Job(c.ID))
	case *scheduler.CancelJob:
		return jobWeight(s.Job(c.ID))
	case *scheduler.AttendJob:
		return jobWeight(s.Job(c.ID))
	case *scheduler.LimitJob:
		return jobWeight(s.Job(c.ID))
	case *scheduler.LimitFailures:
		return jobWeight(s.Job(c.ID))
	case *scheduler.RaiseRetries:
		return jobWeight(s.Job(c.ID))
	case *scheduler.SpeculateJob:
		return jobWeight(s.Job(c.ID))
	case *scheduler.FireSchedule:
		return scheduleWeight(s.Schedule(c.Name), len(c.Times))
	case *scheduler.ChangeSchedule:
		return scheduleWeight(s.Schedule(c.Name), 1)
	}
	return 0
}

func taskWeight(t *scheduler.TaskRecord) int {
	if t == nil {
		return 0
	}
	weight := len(t.Body) + len(t.Outcome)
	for _, earlier := range t.Earlier {
		weight += len(earlier.Outcome)
	}
	return weight
}

func jobWeight(j *scheduler.Job) int {
	if j == nil {
		return 0
	}
	return len(j.Body)
}

// scheduleWeight counts the body once for the schedule, and once for each task that it submits.
func scheduleWeight(x *scheduler.Schedule, tasks int) int {
	if x == nil {
		return 0
	}
	return len(x.Task.Body) * (1 + tasks)
}
