package taskindex

import (
	"time"

	"farm/internal/work/warning"
	"farm/scheduler/record"
)

// This file records the attempts that have ended recently. The scheduler announces the end of an
// attempt in up to two calls: Reported, if its worker has sent a report, and then Unassigned. A
// successful attempt is logged at once. For the others, the cause is known only after the whole log
// entry, so they wait for logEndedAttempts.

const (
	// RecentAttempts is the number of attempts that a node remembers in each of two rings: one for
	// notable attempts, and one for the others.
	RecentAttempts = 1 << 14
	// notableTime is the duration from which an attempt is notable. An attempt that has failed is
	// notable too.
	notableTime = int64(100 * time.Millisecond)
)

// Values of api.AttemptSpan.Outcome, besides the states of a task.
const (
	postponed = "postponed" // the task has asked to run again later
	blocked   = "blocked"   // the task waits for a change of a namespace, and then runs again
	rerun     = "rerun"     // a transaction lacked a namespace, or its content had changed
	lost      = "lost"      // the worker has disappeared
	returned  = "returned"  // the attempt has left its worker without a result
)

// span describes one attempt. Its times are log times.
type span struct {
	task, job, worker        string
	scope                    record.Scope
	number                   uint32
	assigned, started, ended int64
	outcome, cause           string
	rerunBy                  string // namespace that is the reason for the outcome rerun
	answered                 bool   // the failure is a result for which a caller has waited, and no problem
	usage                    record.AttemptUsage
}

// spanOf returns the current or last attempt of a task, without its end.
func spanOf(t *record.Task) span {
	return span{task: t.ID, job: t.Job, worker: t.Worker, scope: scopeOf(t), number: t.Attempt, assigned: t.Started, started: t.Started, usage: t.Usage}
}

// setStoredCause sets the cause that the task has stored for the attempt, if there is one, and the
// outcome that follows from it.
func (a *span) setStoredCause(t *record.Task) {
	for _, stored := range t.ReadCauses() {
		number, cause := splitCause(stored)
		if number != a.number || warning.KindOfCause(cause) == dropped {
			continue
		}
		a.outcome, a.cause = record.Failed.String(), cause
		if worker, ok := warning.LostWorker(cause); ok {
			a.outcome, a.worker = lost, worker
		} else if warning.KindOfCause(cause) == returned {
			a.outcome = returned
		}
		return
	}
}

// dropped is the kind of a cause that names subtasks or writes without an effect. Its attempt has
// not failed.
const dropped = "dropped"

// attemptLog has the attempts that ended recently. Notable ones have their own ring, so that a
// flood of quick tasks does not displace them.
type attemptLog struct {
	notable, quick spanRing
	completeAfter  int64 // the log has all attempts that ended after this time

	reported *record.Task // task between Reported and Unassigned
	report   *record.Complete
	ending   []endingSpan // unsuccessful attempts that ended in the current entry
}

// endingSpan is an attempt whose outcome is still open, with its task.
type endingSpan struct {
	span
	record *record.Task
}

// spanRing has up to RecentAttempts attempts. When it is full, a new one replaces the oldest.
type spanRing struct {
	spans  []span
	oldest int
}

func (l *attemptLog) add(attempt *span) {
	ring := &l.quick
	isLong := attempt.outcome != returned && attempt.ended-attempt.started >= notableTime
	hasFailed := attempt.cause != "" && !attempt.answered
	if hasFailed || isLong {
		ring = &l.notable
	}
	if len(ring.spans) < RecentAttempts {
		ring.spans = append(ring.spans, *attempt)
		return
	}
	l.completeAfter = max(l.completeAfter, ring.spans[ring.oldest].ended)
	ring.spans[ring.oldest] = *attempt
	ring.oldest = (ring.oldest + 1) % RecentAttempts
}

// Reported implements retention.Observer. It keeps the report of an attempt for the call of
// Unassigned that follows.
func (d *contents) Reported(t *record.Task, c *record.Complete) {
	d.attempts.reported, d.attempts.report = t, c
	d.timeCall(t, c)
}

// Unassigned implements retention.Observer. It records that an attempt has left its worker.
func (d *contents) Unassigned(t *record.Task) {
	log := &d.attempts
	attempt := spanOf(t)
	attempt.ended, attempt.outcome = d.state.Clock, returned
	if log.reported == t {
		report := log.report
		log.reported, log.report = nil, nil
		if report.Duration > 0 {
			attempt.started = max(attempt.assigned, attempt.ended-report.Duration)
		}
		switch report.Status {
		case record.Blocked:
			attempt.outcome = blocked
		case record.Incomplete:
			attempt.outcome = rerun
		case record.Unfit, record.Disturbed, record.Elsewhere: // the outcome stays "returned"
		case record.Success:
			attempt.outcome = record.Succeeded.String()
			log.add(&attempt)
			return
		default:
			attempt.outcome = postponed // an attempt that has failed gets that outcome later, in logEndedAttempts
		}
	}
	log.ending = append(log.ending, endingSpan{span: attempt, record: t})
}

// logEndedAttempts logs the unsuccessful attempts of an entry. Only now do their tasks show the
// consequences.
func (d *contents) logEndedAttempts() {
	for i := range d.attempts.ending {
		attempt := &d.attempts.ending[i]
		if attempt.record.State == record.Cancelled {
			attempt.outcome = record.Cancelled.String()
		}
		if opts := attempt.record.Options; attempt.outcome == rerun && opts != nil && opts.Sharing != nil {
			attempt.rerunBy = opts.Sharing.RerunBy
			attempt.scope = scopeOf(attempt.record) // the attempt may have revealed an import
		}
		attempt.setStoredCause(attempt.record)
		attempt.answered = attempt.outcome == record.Failed.String() && attempt.record.Answered()
		isProblem := attempt.cause != "" && attempt.outcome != returned && !attempt.answered
		if isProblem && !attempt.record.State.Final() {
			d.activity.add(attempt.ended, &attempt.scope, seriesRetried)
		}
		d.attempts.add(&attempt.span)
	}
	d.attempts.ending = nil
}
