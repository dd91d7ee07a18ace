package taskindex

import (
	"time"

	"farm/internal/work/warning"
	"farm/scheduler/record"
)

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
	postponed = "postponed"
	blocked   = "blocked"
	rerun     = "rerun"
	lost      = "lost"
	returned  = "returned"
)

// span describes one attempt.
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

// findCause sets the cause that the task has stored for the attempt, if there is one.
func (a *span) findCause(t *record.Task) {
	for _, stored := range t.ReadCauses() {
		if number, cause := splitCause(stored); number == a.number && warning.KindOfCause(cause) != dropped {
			a.outcome, a.cause = record.Failed.String(), cause
			if worker, ok := warning.LostWorker(cause); ok {
				a.outcome, a.worker = lost, worker
			} else if warning.KindOfCause(cause) == returned {
				a.outcome = returned
			}
			return
		}
	}
}

// dropped is the kind of a cause that names subtasks or writes without an effect. Its attempt has
// not failed.
const dropped = "dropped"

// attemptLog has the attempts that ended recently. Notable ones have their own ring, so that a
// flood of quick tasks does not displace them.
type attemptLog struct {
	notable, quick spanRing
	complete       int64 // the log has all attempts that ended after this time

	reported *record.Task // task between Reported and Unassigned
	report   *record.Complete
	ending   []endingSpan // unsuccessful attempts that ended in the current entry
}

type endingSpan struct {
	span
	record *record.Task
}

type spanRing struct {
	spans  []span
	oldest int
}

func (l *attemptLog) add(a *span) {
	r := &l.quick
	isLong := a.outcome != returned && a.ended-a.started >= notableTime
	hasFailed := a.cause != "" && !a.answered
	if hasFailed || isLong {
		r = &l.notable
	}
	if len(r.spans) < RecentAttempts {
		r.spans = append(r.spans, *a)
		return
	}
	l.complete = max(l.complete, r.spans[r.oldest].ended)
	r.spans[r.oldest] = *a
	r.oldest = (r.oldest + 1) % RecentAttempts
}

// Reported implements retention.Observer. It keeps the report of an attempt for the call of
// Unassigned that follows.
func (d *contents) Reported(t *record.Task, c *record.Complete) {
	d.attempts.reported, d.attempts.report = t, c
	d.timeCall(t, c)
}

// Unassigned implements retention.Observer. It records that an attempt has left its worker.
func (d *contents) Unassigned(t *record.Task) {
	l, a := &d.attempts, spanOf(t)
	a.ended, a.outcome = d.state.Clock, returned
	if c := l.report; l.reported == t {
		l.reported, l.report = nil, nil
		if c.Duration > 0 {
			a.started = max(a.assigned, a.ended-c.Duration)
		}
		switch c.Status {
		case record.Blocked:
			a.outcome = blocked
		case record.Incomplete:
			a.outcome = rerun
		case record.Unfit, record.Disturbed, record.Elsewhere: // the outcome stays "returned"
		case record.Success:
			a.outcome = record.Succeeded.String()
			l.add(&a)
			return
		default:
			a.outcome = postponed // an attempt that has failed gets that outcome later, in settleAttempts
		}
	}
	l.ending = append(l.ending, endingSpan{a, t})
}

// settleAttempts logs the unsuccessful attempts of an entry. Only now do their tasks show the
// consequences.
func (d *contents) settleAttempts() {
	for i := range d.attempts.ending {
		a := &d.attempts.ending[i]
		if a.record.State == record.Cancelled {
			a.outcome = record.Cancelled.String()
		}
		if o := a.record.Options; a.outcome == rerun && o != nil && o.Sharing != nil {
			a.rerunBy, a.scope = o.Sharing.RerunBy, scopeOf(a.record) // the attempt may have revealed an import
		}
		a.findCause(a.record)
		a.answered = a.outcome == record.Failed.String() && a.record.Answered()
		isProblem := a.cause != "" && a.outcome != returned && !a.answered
		if isProblem && !a.record.State.Final() {
			d.activity.add(a.ended, &a.scope, seriesRetried)
		}
		d.attempts.add(&a.span)
	}
	d.attempts.ending = nil
}
