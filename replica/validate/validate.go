// Package validate refuses mistaken requests before they reach the log. Each refusal names the
// value and the rule or limit. It is not meant for users.
//
// The scheduler has the same rules, because it cannot trust the log. Its texts are part of the
// replicated state and can never change, so this package has the texts that users read. A generated
// test keeps the two in agreement.
package validate

import (
	"cmp"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/replica/internal/leases"
	"farm/scheduler/record"
)

// Refusal is the reason why a request cannot succeed.
type Refusal struct {
	Code    record.Code // the code with which the scheduler would refuse the request
	Message string
}

// Result returns the refusal as an answer of the scheduler.
func (r *Refusal) Result() record.Result { return record.Result{Code: r.Code, Detail: r.Message} }

// Clock returns the calendar time in Unix nanoseconds. Only few requests need a call, so it may
// take a lock.
type Clock func() int64

// Command returns the first mistake in a command, or nil.
func Command(c record.Command, now Clock) *Refusal {
	switch c := c.(type) {
	case *record.As:
		return Command(c.Command, now)
	case *record.Submit:
		for _, timer := range c.Timers {
			if r := task(timer.Task, now); r != nil {
				return r
			}
		}
		return cmp.Or(name(names.ID, "task ID", c.ID), task(c, now))
	case *record.OpenJob:
		return cmp.Or(name(names.ID, "job ID", c.ID), optionalName("namespace name", c.Fold), body("job", c.Body), attachments(c.Attached))
	case *record.OpenStep:
		if c.Task == nil {
			return name(names.ID, "step ID", c.ID)
		}
		return cmp.Or(name(names.ID, "step ID", c.ID), task(c.Task, now))
	case *record.SetQueue:
		return queue(c)
	case *record.PutSchedule:
		return schedule(c, now)
	case *record.Deploy:
		return deploy(c)
	case *record.CreateToken:
		return token(c)
	case *record.WorkerUp:
		return worker(c)
	case *record.ChangeSchedule:
		if c.Change == record.RunNow && names.Name.Valid(c.Name) {
			return name(names.ID, "task ID", record.RunID(c.Name, c.ID))
		}
		return cmp.Or(reference("schedule", c.Name), reference("token", c.ID))
	}
	return changeOfExisting(c)
}

// changeOfExisting continues Command with the commands that name an existing task, job, worker or
// token.
func changeOfExisting(c record.Command) *Refusal {
	switch c := c.(type) {
	case *record.Retry:
		if len(c.Request) > record.MaxIDBytes {
			return invalid("the request ID %s has %d bytes; the limit is %d", names.Quote(c.Request), len(c.Request), record.MaxIDBytes)
		}
		return reference("task", c.ID)
	case *record.Hear:
		return reference("task", c.ID)
	case *record.Detach:
		return reference("task", c.ID)
	case *record.Cancel:
		return reference("task", c.ID)
	case *record.PurgeTask:
		return reference("task", c.ID)
	case *record.RemoveTask:
		return reference("task", c.ID)
	case *record.ReceiveFiles:
		if len(c.LoopHistory) > record.MaxIDBytes {
			return invalid("the ID of the journal has %d bytes; the limit is %d", len(c.LoopHistory), record.MaxIDBytes)
		}
		return reference("loop", c.Loop)
	case *record.ChangeStep:
		return reference("step", c.ID)
	case *record.SealJob:
		return reference("job", c.ID)
	case *record.CancelJob:
		return reference("job", c.ID)
	case *record.RemoveJob:
		return reference("job", c.ID)
	case *record.LimitJob:
		return cmp.Or(count("concurrency", c.Concurrency, 0, record.MaxJobConcurrency), reference("job", c.ID))
	case *record.SpeculateJob:
		return reference("job", c.ID)
	case *record.AttendJob:
		return reference("job", c.ID)
	case *record.LimitFailures:
		return cmp.Or(count("limit of failed inputs", c.StopAfter, 0, record.MaxStopAfter), reference("job", c.ID))
	case *record.RaiseRetries:
		return cmp.Or(count("number of retries", c.Retries, 0, record.MaxRetries), reference("job", c.ID))
	case *record.OrderWorker:
		return reference("worker", c.Worker)
	case *record.DrainWorker:
		return reference("worker", c.Worker)
	case *record.RemoveToken:
		return reference("token", c.ID)
	case *record.HandOverToken:
		return cmp.Or(reference("token", c.From), reference("token", c.To))
	case *record.RenewToken:
		return reference("token", c.ID)
	}
	return nil
}

// Reports returns the commands for a message of a worker. An attempt fails if it submits a task
// that Command would refuse.
func Reports(x *leases.Session, m *api.FromWorker, now Clock) ([]record.Command, error) {
	cmds, err := x.Commands(m)
	if err != nil {
		return nil, err
	}
	refused := false
	for i, report := range m.Completes { // cmds begins with one command for each report
		c := cmds[i].(*record.Complete)
		for n, s := range c.Submits {
			if r := child(c.Task, s, now); r != nil && c.Status == record.Success {
				why := fmt.Errorf("submission %d, task %.200s: %s", n+1, s.ID, r.Message)
				m.Completes[i], refused = leases.FailedReport(report, r.Code.String(), why), true
				break
			}
		}
	}
	if refused {
		return x.Commands(m) // convert again, with the failures in place of the reports
	}
	return cmds, nil
}

func invalid(format string, args ...any) *Refusal {
	return &Refusal{record.Invalid, fmt.Sprintf(format, args...)}
}

func overLimit(format string, args ...any) *Refusal {
	return &Refusal{record.Limit, fmt.Sprintf(format, args...)}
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
		return &Refusal{record.NotFound, fmt.Sprintf("there is no %s %s: this name has %d bytes, and the limit is %d", noun, names.Quote(id), len(id), names.MaxBytes)}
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
