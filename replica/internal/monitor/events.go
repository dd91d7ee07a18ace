// Package monitor turns the work of a node into Prometheus metrics, OpenTelemetry spans and log
// lines. It never influences a decision, and never makes the log wait for a collector or a
// terminal. It is not meant for users.
//
// An Observer turns each applied log entry into a list of events of tasks, and passes that list to
// the Metrics, the Tracer and the TaskLog. The metrics that describe the present state are read
// when Prometheus asks for them; see Scrape.
//
// All nodes apply all entries, and apply some again after a restart. So only the leader reports the
// events of tasks, and a sum over all nodes counts each event at most once.
package monitor

import (
	"slices"
	"strings"

	"farm/fsm"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/scheduler/record"
)

type eventKind uint8

const (
	attemptAssigned eventKind = iota
	attemptEnded
	taskEnded
)

// Results of attempts. A task can have the results succeeded, failed, cancelled and skipped.
const (
	succeeded = "succeeded"
	failed    = "failed"
	cancelled = "cancelled"
	retried   = "retried"   // failed with retries left
	postponed = "postponed" // the task has asked to run again later
	lost      = "lost"      // its worker was lost
	skipped   = "skipped"   // an earlier job lacks results for its inputs

	// These attempts have no effect and no error, and their task runs again.
	blocked     = "blocked"    // its condition was false
	outdated    = "outdated"   // a namespace that it had read has changed
	incomplete  = "incomplete" // it lacked a namespace
	workerFault = "worker"     // its worker could not run it
)

// taskEvent is a step in the life of a task that needs a worker.
type taskEvent struct {
	kind     eventKind
	task     *record.Task // as it is after the entry
	attempt  uint32
	worker   string
	since    int64  // log time at which the wait or the attempt began
	reported bool   // the worker has reported the end of the attempt
	took     int64  // nanoseconds in that report
	result   string // one of the results above; empty for attemptAssigned
	cause    string // kind of the error; empty if there is none, or if it is an answer to a client
}

// Observer receives the entries that a node applies. Each part can be nil.
type Observer struct {
	Metrics *Metrics
	Tracer  *Tracer
	Log     *TaskLog

	order  uint64      // State.Order after the previous entry; newer tasks have a higher Order
	events []taskEvent // reused memory
}

// Observe reports the events in an entry. Call it from fsm.MachineOptions.OnApply.
func (o *Observer) Observe(applied fsm.Applied, leads bool) {
	// Followers also take these counts out of the state, and then drop them.
	lostAttempts := applied.State.TakeLost()
	loopCounts := applied.State.TakeLoopCounts()
	previousOrder := o.order
	o.order = applied.State.Order
	if !leads {
		return
	}
	events := o.events[:0]
	for _, attempt := range lostAttempts {
		events = append(events, taskEvent{kind: attemptEnded, task: attempt.Task, attempt: attempt.Number, worker: attempt.Worker,
			since: attempt.Started, result: lost, cause: lost})
	}
	events = appendEvents(events, applied)
	if o.Metrics != nil {
		o.Metrics.tasks.count(applied.State.Clock, events)
		o.Metrics.calls.count(applied.State, events)
		o.Metrics.loops.count(loopCounts)
	}
	if o.Tracer != nil {
		o.Tracer.exportEntry(applied.State, previousOrder, events)
	}
	if o.Log != nil {
		o.Log.add(applied.State.Clock, events)
	}
	clear(events) // the reused slice must not keep the tasks in memory
	if cap(events) <= maxReusedEvents {
		o.events = events
	}
}

// maxReusedEvents limits the memory that stays in use after an entry has ended a large job.
const maxReusedEvents = 1 << 14

// appendEvents appends the events that the effects of an entry stand for.
func appendEvents(events []taskEvent, applied fsm.Applied) []taskEvent {
	// The effects of reports have the order of their commands, so each search for a report
	// continues where the last one has ended.
	nextCommand := 0
	for i := range applied.Effects {
		effect := &applied.Effects[i]
		task := effect.Task
		if task == nil || task.Kind != record.Run { // only tasks of the kind Run need a worker
			continue
		}
		event := taskEvent{task: task, attempt: effect.Attempt, worker: effect.Worker}
		switch effect.Kind {
		case record.Assigned:
			event.kind = attemptAssigned
			event.since = min(task.WaitingSince(), applied.State.Clock)
			// A second, speculative attempt has not waited.
			if second := task.SecondAttempt(); second != nil && second.Attempt == effect.Attempt {
				event.since = applied.State.Clock
			}
		case record.ReportAccepted:
			var report *record.Complete
			report, nextCommand = findReport(applied, nextCommand, effect)
			if report == nil {
				continue
			}
			event.describeReport(report, applied.State.Clock)
		case record.Revoked:
			// A revocation is an event only if the scheduler itself has failed the task, as at its
			// deadline. Verdict then returns the kind of the error.
			event.cause, _ = task.Verdict()
			if event.cause == "" {
				continue
			}
			event.kind, event.result = attemptEnded, failed
			event.since = task.Started
		case record.TaskEnded:
			if !task.State.Final() {
				continue
			}
			event.describeTaskEnd()
		default:
			continue
		}
		events = append(events, event)
	}
	return events
}

// findReport returns the report that has caused an effect, or nil. It searches the commands of the
// entry from the given index on, and also returns the index for the next search.
func findReport(applied fsm.Applied, from int, effect *record.Effect) (report *record.Complete, next int) {
	for i := from; i < len(applied.Commands); i++ {
		cmd, isReport := record.WithoutToken(applied.Commands[i]).(*record.Complete)
		if isReport && cmd.Task == effect.Task.ID && cmd.Attempt == effect.Attempt {
			return cmd, i + 1
		}
	}
	return nil, from
}

// describeReport makes the event the end of the attempt that a worker has reported.
func (e *taskEvent) describeReport(report *record.Complete, now int64) {
	task := e.task
	e.kind = attemptEnded
	e.reported = true
	e.took = max(report.Duration, 0)
	e.since = task.Started
	if task.Attempt != report.Attempt {
		// The same entry has assigned the next attempt, to which Started now belongs.
		e.since = max(now-e.took, task.Submitted)
	}
	switch {
	case task.OnlySkipped():
		e.result = skipped
	case task.State == record.Failed:
		e.result, e.cause = failed, causeOf(task)
	case task.State.Final():
		e.result = task.State.String()
	case report.Status == record.Failure:
		e.result, e.cause = retried, causeOf(task)
	case report.Status == record.Unfit, report.Status == record.Disturbed:
		e.result = workerFault
	case report.Status == record.Blocked:
		e.result = blocked
	case report.Status == record.Success: // but the task is not final, so it runs again
		e.result = outdated
	case report.Status == record.Incomplete:
		e.result = incomplete
	default:
		e.result = postponed
	}
}

// describeTaskEnd makes the event the end of its task, which must be final.
func (e *taskEvent) describeTaskEnd() {
	task := e.task
	e.kind = taskEnded
	e.attempt, e.worker = task.Attempt, task.Worker
	e.result = task.State.String()
	switch {
	case task.OnlySkipped(): // it has failed only because an earlier job lacks results
		e.result = skipped
	case task.State == record.Failed:
		e.cause = causeOf(task)
	}
}

// knownCauses are the values of the label "cause". The list is fixed, because workers can send any
// text.
var knownCauses = strings.Fields(`compile not-allowed panic exit crash timeout memory cancelled unserializable limit
	goroutine call conflict not-found invalid expired dependency denied internal error stuck interrupted`)

const otherCause = "other"

// causeOf returns the kind of a task's newest error, or "" if that error is an answer to a client.
func causeOf(task *record.Task) string {
	switch {
	case task.LostTooOften():
		return lost
	case task.Answered():
		return ""
	}
	return causeKind(warning.LastCause(task.Causes))
}

// causeKind returns the value of the label "cause" for the text with which an attempt has failed.
func causeKind(cause string) string {
	kind := warning.KindOfCause(cause)
	if i := slices.Index(knownCauses, strings.Replace(kind, " ", "-", 1)); i >= 0 {
		return knownCauses[i]
	}
	return otherCause
}

func queueOf(task *record.Task) string {
	if task.Options == nil || task.Options.Queue == "" {
		return record.DefaultQueue
	}
	return task.Options.Queue
}

// handlerOf returns the handler of a task, or "" for other kinds of work.
func handlerOf(task *record.Task) string {
	if task.Options == nil {
		return ""
	}
	return kinds.HandlerIn(task.Options.Needs)
}
