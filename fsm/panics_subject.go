package fsm

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"farm/scheduler"
	"farm/scheduler/record"
)

// After a panic, the operator must remove the work that has caused it, or the restored farm ends
// again. So the message names that work. It goes into logs and bug reports, and therefore has only
// names: no code, inputs, values, keys or causes.

// subject has the names of the things that a command concerns. Each can be empty.
type subject struct {
	task, namespace, job, step, schedule, deployment, queue, worker, token string
}

// subjectOf returns the names in a command.
func subjectOf(command record.Command) subject {
	switch c := command.(type) {
	case *record.As:
		inner := subjectOf(c.Command)
		inner.token = c.Token
		return inner
	case *record.Submit:
		return subject{task: c.ID, namespace: c.Namespace, job: c.Job, step: c.Step}
	case *record.Complete:
		return subject{task: c.Task, worker: c.Worker}
	case *record.SaveCheckpoint:
		return subject{task: c.Task, worker: c.Worker}
	case *record.Return:
		if len(c.Attempts) == 1 {
			return subject{task: c.Attempts[0].Task, worker: c.Worker}
		}
		return subject{worker: c.Worker}
	case *record.Replace:
		return subject{task: c.Task, job: c.Job}
	case *record.OpenStep:
		return subject{step: c.ID}
	case *record.ChangeStep:
		return subject{step: c.ID}
	case *record.ReceiveFiles:
		return subject{step: c.Loop}
	case *record.PutSchedule:
		return subject{schedule: c.Name}
	case *record.ChangeSchedule:
		return subject{schedule: c.Name}
	case *record.FireSchedule:
		return subject{schedule: c.Name}
	case *record.Deploy:
		return subject{deployment: c.Deployment.Pattern}
	case *record.RemoveDeployment:
		return subject{deployment: c.Pattern}
	case *record.SetQueue:
		return subject{queue: c.Name}
	}
	return subject{task: taskOf(command), job: jobOf(command), worker: workerOf(command)}
}

// taskOf returns the task of a command that names nothing else, or "". jobOf and workerOf do the
// same.
func taskOf(command record.Command) string {
	switch c := command.(type) {
	case *record.Cancel:
		return c.ID
	case *record.Retry:
		return c.ID
	case *record.RemoveTask:
		return c.ID
	case *record.PurgeTask:
		return c.ID
	case *record.Detach:
		return c.ID
	case *record.Hear:
		return c.ID
	}
	return ""
}

func jobOf(command record.Command) string {
	switch c := command.(type) {
	case *record.OpenJob:
		return c.ID
	case *record.SealJob:
		return c.ID
	case *record.CancelJob:
		return c.ID
	case *record.RemoveJob:
		return c.ID
	case *record.AttendJob:
		return c.ID
	case *record.LimitJob:
		return c.ID
	case *record.LimitFailures:
		return c.ID
	case *record.RaiseRetries:
		return c.ID
	case *record.SpeculateJob:
		return c.ID
	}
	return ""
}

func workerOf(command record.Command) string {
	switch c := command.(type) {
	case *record.WorkerUp:
		return c.Worker
	case *record.WorkerLost:
		return c.Worker
	case *record.WorkerSilent:
		return c.Worker
	case *record.WorkerHeard:
		return c.Worker
	case *record.WorkerSlots:
		return c.Worker
	case *record.WorkerHost:
		return c.Worker
	case *record.WorkerOffers:
		return c.Worker
	case *record.DrainWorker:
		return c.Worker
	case *record.OrderWorker:
		return c.Worker
	}
	return ""
}

// addFromState adds the names that the command lacks and the state has. A worker's report, for
// example, names only a task, and not its namespace, job or token.
func (s *subject) addFromState(state *scheduler.State) {
	// The state has half of a command, so a query can panic too. The first panic is the one to
	// report.
	defer func() { _ = recover() }()
	if schedule := state.Schedule(s.schedule); schedule != nil {
		s.namespace, s.token = schedule.Task.Namespace, cmp.Or(s.token, schedule.By)
	}
	if s.task == "" {
		return
	}
	t := state.Task(s.task)
	if t == nil {
		return
	}
	s.namespace = cmp.Or(s.namespace, t.Namespace)
	s.job = cmp.Or(s.job, t.Job)
	s.token = cmp.Or(s.token, t.By)
	for _, schedule := range state.Schedules() {
		if schedule.LastTask == t.ID {
			s.schedule = schedule.Name
		}
	}
}

// String returns a text such as "task pay-7, namespace ann, token shop.3f9a12c4", or "".
func (s *subject) String() string {
	var parts []string
	add := func(noun, name string) {
		// Nothing may have checked the name yet, so cut it, and quote it if it has odd characters.
		name = fmt.Sprintf("%.*s", record.MaxIDBytes, name)
		quoted := strconv.Quote(name)
		needsEscapes := quoted != `"`+name+`"`
		if needsEscapes || strings.Contains(name, " ") {
			name = quoted
		}
		if name != "" {
			parts = append(parts, noun+" "+name)
		}
	}
	add("task", s.task)
	add("namespace", s.namespace)
	add("job", s.job)
	add("step", s.step)
	add("schedule", s.schedule)
	add("deployment", s.deployment)
	add("queue", s.queue)
	add("worker", s.worker)
	add("token", s.token)
	return strings.Join(parts, ", ")
}
