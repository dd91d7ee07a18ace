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
			if r := checkTask(timer.Task, now); r != nil {
				return r
			}
		}
		return cmp.Or(checkName(names.ID, "task ID", c.ID), checkTask(c, now))
	case *record.OpenJob:
		return cmp.Or(checkName(names.ID, "job ID", c.ID), checkOptionalName("namespace name", c.Fold), checkBody("job", c.Body), checkAttachments(c.Attached))
	case *record.OpenStep:
		if c.Task == nil {
			return checkName(names.ID, "step ID", c.ID)
		}
		return cmp.Or(checkName(names.ID, "step ID", c.ID), checkTask(c.Task, now))
	case *record.SetQueue:
		return checkQueue(c)
	case *record.PutSchedule:
		return checkSchedule(c, now)
	case *record.Deploy:
		return checkDeploy(c)
	case *record.CreateToken:
		return checkToken(c)
	case *record.WorkerUp:
		return checkWorker(c)
	case *record.ChangeSchedule:
		// RunNow creates a task, whose ID is derived from the name of the schedule.
		if c.Change == record.RunNow && names.Name.Valid(c.Name) {
			return checkName(names.ID, "task ID", record.RunID(c.Name, c.ID))
		}
		return cmp.Or(checkReference("schedule", c.Name), checkReference("token", c.ID))
	}
	return checkChangeOfExisting(c)
}

// checkChangeOfExisting continues Command with the commands that name an existing task, job, worker
// or token.
func checkChangeOfExisting(c record.Command) *Refusal {
	switch c := c.(type) {
	case *record.Retry:
		if len(c.Request) > record.MaxIDBytes {
			return invalid("the request ID %s has %d bytes; the limit is %d", names.Quote(c.Request), len(c.Request), record.MaxIDBytes)
		}
		return checkReference("task", c.ID)
	case *record.Hear:
		return checkReference("task", c.ID)
	case *record.Detach:
		return checkReference("task", c.ID)
	case *record.Cancel:
		return checkReference("task", c.ID)
	case *record.PurgeTask:
		return checkReference("task", c.ID)
	case *record.RemoveTask:
		return checkReference("task", c.ID)
	case *record.ReceiveFiles:
		if len(c.LoopHistory) > record.MaxIDBytes {
			return invalid("the ID of the journal has %d bytes; the limit is %d", len(c.LoopHistory), record.MaxIDBytes)
		}
		return checkReference("loop", c.Loop)
	case *record.ChangeStep:
		return checkReference("step", c.ID)
	case *record.SealJob:
		return checkReference("job", c.ID)
	case *record.CancelJob:
		return checkReference("job", c.ID)
	case *record.RemoveJob:
		return checkReference("job", c.ID)
	case *record.LimitJob:
		return cmp.Or(checkCount("concurrency", c.Concurrency, 0, record.MaxJobConcurrency), checkReference("job", c.ID))
	case *record.SpeculateJob:
		return checkReference("job", c.ID)
	case *record.AttendJob:
		return checkReference("job", c.ID)
	case *record.LimitFailures:
		return cmp.Or(checkCount("limit of failed inputs", c.StopAfter, 0, record.MaxStopAfter), checkReference("job", c.ID))
	case *record.RaiseRetries:
		return cmp.Or(checkCount("number of retries", c.Retries, 0, record.MaxRetries), checkReference("job", c.ID))
	case *record.OrderWorker:
		return checkReference("worker", c.Worker)
	case *record.DrainWorker:
		return checkReference("worker", c.Worker)
	case *record.RemoveToken:
		return checkReference("token", c.ID)
	case *record.HandOverToken:
		return cmp.Or(checkReference("token", c.From), checkReference("token", c.To))
	case *record.RenewToken:
		return checkReference("token", c.ID)
	}
	return nil
}

// Reports returns the commands for a message of a worker. An attempt fails if it submits a task
// that Command would refuse.
func Reports(session *leases.Session, msg *api.FromWorker, now Clock) ([]record.Command, error) {
	cmds, err := session.Commands(msg)
	if err != nil {
		return nil, err
	}
	anyRefused := false
	for i, report := range msg.Completes { // cmds begins with one command for each report
		complete := cmds[i].(*record.Complete)
		for n, submit := range complete.Submits {
			if r := checkSubtask(complete.Task, submit, now); r != nil && complete.Status == record.Success {
				why := fmt.Errorf("submission %d, task %.200s: %s", n+1, submit.ID, r.Message)
				msg.Completes[i] = leases.FailedReport(report, r.Code.String(), why)
				anyRefused = true
				break
			}
		}
	}
	if anyRefused {
		return session.Commands(msg) // convert again, with the failures in place of the reports
	}
	return cmds, nil
}

func invalid(format string, args ...any) *Refusal {
	return &Refusal{Code: record.Invalid, Message: fmt.Sprintf(format, args...)}
}

func overLimit(format string, args ...any) *Refusal {
	return &Refusal{Code: record.Limit, Message: fmt.Sprintf(format, args...)}
}

func checkName(rule names.Rule, noun, s string) *Refusal {
	if err := rule.Check(noun, s); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func checkOptionalName(noun, s string) *Refusal {
	if s == "" {
		return nil
	}
	return checkName(names.Name, noun, s)
}

// maxReference is more than the length of any name or derived ID.
const maxReference = 1 << 10

// checkReference checks only the length of a name that refers to something existing. The scheduler
// decides whether it exists.
func checkReference(noun, id string) *Refusal {
	if len(id) > maxReference {
		return &Refusal{Code: record.NotFound, Message: fmt.Sprintf("there is no %s %s: this name has %d bytes, and the limit is %d", noun, names.Quote(id), len(id), names.MaxBytes)}
	}
	return nil
}

// checkDuration checks a number of nanoseconds.
func checkDuration(noun string, d, least, most int64) *Refusal {
	if d < least || d > most {
		return invalid("the %s %v is out of range: use %v to %v", noun, time.Duration(d), time.Duration(least), time.Duration(most))
	}
	return nil
}

func checkCount(noun string, n, least, most uint32) *Refusal {
	if n < least || n > most {
		return invalid("the %s is %d: use %d to %d", noun, n, least, most)
	}
	return nil
}
