// Package monitor turns the work of a node into Prometheus metrics, OpenTelemetry spans and log
// lines. It never influences a decision, and never makes the log wait for a collector or a
// terminal. It is not meant for users.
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

// Results of attempts. The first three are also the results of tasks.
const (
	succeeded = "succeeded"
	failed    = "failed"
	cancelled = "cancelled"
	retried   = "retried" // failed with retries left
	postponed = "postponed"
	lost      = "lost"
	skipped   = "skipped" // an earlier job lacks results for its inputs; the task can have this result too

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
	since    int64 // log time at which the wait or the attempt began
	reported bool  // the worker has reported the end of the attempt
	took     int64 // nanoseconds in that report
	result   string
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
func (o *Observer) Observe(a fsm.Applied, leads bool) {
	// Followers also take these counts out of the state, and then drop them.
	lostAttempts, before := a.State.TakeLost(), o.order
	loopCounts := a.State.TakeLoopCounts()
	o.order = a.State.Order
	if !leads {
		return
	}
	events := o.events[:0]
	for _, l := range lostAttempts {
		events = append(events, taskEvent{kind: attemptEnded, task: l.Task, attempt: l.Number, worker: l.Worker, since: l.Started, result: lost, cause: lost})
	}
	events = appendEvents(events, a)
	if o.Metrics != nil {
		o.Metrics.tasks.count(a.State.Clock, events)
		o.Metrics.calls.count(a.State, events)
		o.Metrics.loops.count(loopCounts)
	}
	if o.Tracer != nil {
		o.Tracer.record(a.State, before, events)
	}
	if o.Log != nil {
		o.Log.add(a.State.Clock, events)
	}
	clear(events) // the tasks may be freed
	if cap(events) <= maxReusedEvents {
		o.events = events
	}
}

// maxReusedEvents limits the memory that stays in use after an entry has ended a large job.
const maxReusedEvents = 1 << 14

func appendEvents(events []taskEvent, a fsm.Applied) []taskEvent {
	next := 0 // the effects of reports have the order of their commands
	for i := range a.Effects {
		effect := &a.Effects[i]
		t := effect.Task
		if t == nil || t.Kind != record.Run { // only tasks of the kind Run need a worker
			continue
		}
		e := taskEvent{task: t, attempt: effect.Attempt, worker: effect.Worker}
		switch effect.Kind {
		case record.Assigned:
			e.kind, e.since = attemptAssigned, min(t.WaitingSince(), a.State.Clock)
			// A second, speculative attempt has not waited.
			if second := t.SecondAttempt(); second != nil && second.Attempt == effect.Attempt {
				e.since = a.State.Clock
			}
		case record.ReportAccepted:
			var c *record.Complete
			c, next = findReport(a, next, effect)
			if c == nil {
				continue
			}
			e.describeReport(c, a.State.Clock)
		case record.Revoked:
			e.cause, _ = t.Verdict() // the kind of the error, if the scheduler itself has ended the task
			if e.cause == "" {
				continue
			}
			e.kind, e.since, e.result = attemptEnded, t.Started, failed // its deadline has come
		case record.TaskEnded:
			if !t.State.Final() {
				continue
			}
			e.kind, e.attempt, e.worker, e.result = taskEnded, t.Attempt, t.Worker, t.State.String()
			switch {
			case t.OnlySkipped(): // it has failed only because an earlier job lacks results
				e.result = skipped
			case t.State == record.Failed:
				e.cause = causeOf(t)
			}
		default:
			continue
		}
		events = append(events, e)
	}
	return events
}

// findReport returns the command that has caused an effect, and the position for the next search.
func findReport(a fsm.Applied, from int, e *record.Effect) (*record.Complete, int) {
	for i := from; i < len(a.Commands); i++ {
		if c, ok := record.WithoutToken(a.Commands[i]).(*record.Complete); ok && c.Task == e.Task.ID && c.Attempt == e.Attempt {
			return c, i + 1
		}
	}
	return nil, from
}

func (e *taskEvent) describeReport(c *record.Complete, now int64) {
	t := e.task
	e.kind, e.reported, e.took, e.since = attemptEnded, true, max(c.Duration, 0), t.Started
	if t.Attempt != c.Attempt { // the same entry has assigned the next attempt
		e.since = max(now-e.took, t.Submitted)
	}
	switch {
	case t.OnlySkipped():
		e.result = skipped
	case t.State == record.Failed:
		e.result, e.cause = failed, causeOf(t)
	case t.State.Final():
		e.result = t.State.String()
	case c.Status == record.Failure:
		e.result, e.cause = retried, causeOf(t)
	case c.Status == record.Unfit, c.Status == record.Disturbed:
		e.result = workerFault
	case c.Status == record.Blocked:
		e.result = blocked
	case c.Status == record.Success: // but the task is not final, so it runs again
		e.result = outdated
	case c.Status == record.Incomplete:
		e.result = incomplete
	default:
		e.result = postponed
	}
}

// causes are the values of the label cause. The list is fixed, because workers can send any text.
var causes = strings.Fields(`compile not-allowed panic exit crash timeout memory cancelled unserializable limit
	goroutine call conflict not-found invalid expired dependency denied internal error stuck interrupted`)

const otherCause = "other"

// causeOf returns the kind of a task's newest error, or "" if that error is an answer to a client.
func causeOf(t *record.Task) string {
	switch {
	case t.LostTooOften():
		return lost
	case t.Answered():
		return ""
	}
	return causeKind(warning.LastCause(t.Causes))
}

// causeKind returns the value of the label cause for the cause of an attempt.
func causeKind(cause string) string {
	kind := warning.KindOfCause(cause)
	if i := slices.Index(causes, strings.Replace(kind, " ", "-", 1)); i >= 0 {
		return causes[i]
	}
	return otherCause
}

func queueOf(t *record.Task) string {
	if t.Options == nil || t.Options.Queue == "" {
		return record.DefaultQueue
	}
	return t.Options.Queue
}

// handlerOf returns the handler of a task, or "" for a cell.
func handlerOf(t *record.Task) string {
	if t.Options == nil {
		return ""
	}
	return kinds.HandlerIn(t.Options.Needs)
}
