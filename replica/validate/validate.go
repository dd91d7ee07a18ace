// Package validate refuses mistaken requests before they reach the log. Each refusal names the value
// and the rule or limit. It is not meant for users.
//
// The scheduler has the same rules, because it cannot trust the log. Its texts are part of the replicated
// state and can never change, so this package has the texts that users read. A generated test keeps
// the two in agreement.
package validate

import (
	"cmp"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/replica/internal/leases"
	"farm/scheduler"
)

// Refusal is the reason why a request cannot succeed.
type Refusal struct {
	Code    scheduler.Code // the code with which the scheduler would refuse the request
	Message string
}

// Result returns the refusal as an answer of the scheduler.
func (r *Refusal) Result() scheduler.Result { return scheduler.Result{Code: r.Code, Detail: r.Message} }

// Clock returns the calendar time in Unix nanoseconds. Only few requests need a call, so it may take a lock.
type Clock func() int64

// Command returns the first mistake in a command, or nil.
func Command(c scheduler.Command, now Clock) *Refusal {
	switch c := c.(type) {
	case *scheduler.As:
		return Command(c.Command, now)
	case *scheduler.Submit:
		for _, timer := range c.Timers {
			if r := task(timer.Task, now); r != nil {
				return r
			}
		}
		return cmp.Or(name(names.ID, "task ID", c.ID), task(c, now))
	case *scheduler.OpenJob:
		return cmp.Or(name(names.ID, "job ID", c.ID), optionalName("namespace name", c.Fold), body("job", c.Body), attachments(c.Attached))
	case *scheduler.OpenStep:
		if c.Task == nil {
			return name(names.ID, "step ID", c.ID)
		}
		return cmp.Or(name(names.ID, "step ID", c.ID), task(c.Task, now))
	case *scheduler.SetQueue:
		return queue(c)
	case *scheduler.PutSchedule:
		return schedule(c, now)
	case *scheduler.Deploy:
		return deploy(c)
	case *scheduler.CreateToken:
		return token(c)
	case *scheduler.WorkerUp:
		return worker(c)
	case *scheduler.ChangeSchedule:
		if c.Change == scheduler.RunNow && names.Name.Valid(c.Name) {
			return name(names.ID, "task ID", scheduler.RunID(c.Name, c.ID))
		}
		return cmp.Or(reference("schedule", c.Name), reference("token", c.ID))
	}
	return changeOfExisting(c)
}

// changeOfExisting continues Command with the commands that name an existing task, job, worker or token.
func changeOfExisting(c scheduler.Command) *Refusal {
	switch c := c.(type) {
	case *scheduler.Retry:
		if len(c.Request) > scheduler.MaxIDBytes {
			return invalid("the request ID %s has %d bytes; the limit is %d", names.Quote(c.Request), len(c.Request), scheduler.MaxIDBytes)
		}
		return reference("task", c.ID)
	case *scheduler.Hear:
		return reference("task", c.ID)
	case *scheduler.Detach:
		return reference("task", c.ID)
	case *scheduler.Cancel:
		return reference("task", c.ID)
	case *scheduler.PurgeTask:
		return reference("task", c.ID)
	case *scheduler.RemoveTask:
		return reference("task", c.ID)
	case *scheduler.ReceiveFiles:
		if len(c.Journal) > scheduler.MaxIDBytes {
			return invalid("the ID of the journal has %d bytes; the limit is %d", len(c.Journal), scheduler.MaxIDBytes)
		}
		return reference("loop", c.Loop)
	case *scheduler.ChangeStep:
		return reference("step", c.ID)
	case *scheduler.SealJob:
		return reference("job", c.ID)
	case *scheduler.CancelJob:
		return reference("job", c.ID)
	case *scheduler.RemoveJob:
		return reference("job", c.ID)
	case *scheduler.LimitJob:
		return cmp.Or(count("concurrency", c.Concurrency, 0, scheduler.MaxJobConcurrency), reference("job", c.ID))
	case *scheduler.SpeculateJob:
		return reference("job", c.ID)
	case *scheduler.AttendJob:
		return reference("job", c.ID)
	case *scheduler.LimitFailures:
		return cmp.Or(count("limit of failed inputs", c.StopAfter, 0, scheduler.MaxStopAfter), reference("job", c.ID))
	case *scheduler.RaiseRetries:
		return cmp.Or(count("number of retries", c.Retries, 0, scheduler.MaxRetries), reference("job", c.ID))
	case *scheduler.OrderWorker:
		return reference("worker", c.Worker)
	case *scheduler.DrainWorker:
		return reference("worker", c.Worker)
	case *scheduler.RemoveToken:
		return reference("token", c.ID)
	case *scheduler.HandOverToken:
		return cmp.Or(reference("token", c.From), reference("token", c.To))
	case *scheduler.RenewToken:
		return reference("token", c.ID)
	}
	return nil
}

// Reports returns the commands for a message of a worker. An attempt fails if it submits a task that
// Command would refuse.
func Reports(x *leases.Session, m *api.FromWorker, now Clock) ([]scheduler.Command, error) {
	cmds, err := x.Commands(m)
	if err != nil {
		return nil, err
	}
	refused := false
	for i, report := range m.Completes { // their commands come first
		c := cmds[i].(*scheduler.Complete)
		for n, s := range c.Submits {
			if r := child(c.Task, s, now); r != nil && c.Status == scheduler.Success {
				why := fmt.Errorf("submission %d, task %.200s: %s", n+1, s.ID, r.Message)
				m.Completes[i], refused = leases.FailedReport(report, r.Code.String(), why), true
				break
			}
		}
	}
	if refused {
		return x.Commands(m)
	}
	return cmds, nil
}

func invalid(format string, args ...any) *Refusal {
	return &Refusal{scheduler.Invalid, fmt.Sprintf(format, args...)}
}

func overLimit(format string, args ...any) *Refusal {
	return &Refusal{scheduler.Limit, fmt.Sprintf(format, args...)}
}

func name(rule names.Rule, noun, s string) *Refusal {
	if err := rule.Check(noun, s); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func optionalName(noun, s string) *Refusal {
	if s == "" {
		return nil
	}
	return name(names.Name, noun, s)
}

// maxReference is more than the length of any name or derived ID.
const maxReference = 1 << 10

// reference checks the name of an object that must exist.
func reference(noun, id string) *Refusal {
	if len(id) > maxReference {
		return &Refusal{scheduler.NotFound, fmt.Sprintf("there is no %s %s: this name has %d bytes, and the limit is %d", noun, names.Quote(id), len(id), names.MaxBytes)}
	}
	return nil
}

// duration checks a number of nanoseconds.
func duration(noun string, d, least, most int64) *Refusal {
	if d < least || d > most {
		return invalid("the %s %v is out of range: use %v to %v", noun, time.Duration(d), time.Duration(least), time.Duration(most))
	}
	return nil
}

func count(noun string, n, least, most uint32) *Refusal {
	if n < least || n > most {
		return invalid("the %s is %d: use %d to %d", noun, n, least, most)
	}
	return nil
}
