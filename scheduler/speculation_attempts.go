package scheduler

import (
	"fmt"

	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
)

// A running task outside all namespace queues can have a second attempt on another worker.
// State.speculate decides when. The rest of the state machine never deals with two attempts.
//
// The task itself always has the older attempt. The second attempt is a copy of its record, which
// only its worker and the placement know. So it uses a slot and counts for limits like any attempt,
// and the leader sends and awaits it like any other. Effects always name the task itself.
//
// Whatever happens to one of the attempts, the task first returns to a single attempt, and then
// follows the usual rules:
//
//	one succeeds                            it becomes the only attempt, and the other is revoked
//	one fails, or is lost or returned       the other becomes the only attempt; no retry or loss counts
//	anything else ends the older attempt    the second attempt is revoked
//
// So a failure on a sick machine never ends a task whose first attempt can still succeed. But after
// the older attempt has failed once, the next failure counts. A bad input would otherwise pass from
// worker to worker.

// startSecond gives a running task a second attempt.
func (s *State) startSecond(t *record.Task, w *record.Worker) {
	if o := t.EnsureOptions(); o.Speculation == nil {
		o.Speculation = &record.TaskSpeculation{}
	}
	s.assignments++
	a := &record.Task{Attempt: t.NextAttempt(), Worker: w.ID, Incarnation: w.Incarnation, Started: s.Clock, Seq: s.assignments}
	t.Speculation().Second, t.Speculation().Highest = a, a.Attempt
	s.joinSecond(t, a)
	s.placement.Book(s.workers.Attach(a, w, false, s.Level)) // false: it takes a slot of its own
	s.touch(t)
	j := s.jobs.FindOpen(t.Job)
	j.Speculation.Started++
	s.jobs.Touch(j)
	s.emit(record.Effect{Kind: record.Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: a.Attempt})
}

// joinSecond tells the placement about a second attempt. It is never a candidate, so it has no
// needs.
func (s *State) joinSecond(t, a *record.Task) {
	t.DescribeSecond(a)
	a.Placing.Owner = a
	s.placement.Join(&a.Placing, s.jobs.LimitsOf(t, s.Level))
	s.secondAttempts++
}

// loadSecond books the second attempt of a task, if it has one, while the state is loaded.
func (s *State) loadSecond(t *record.Task) error {
	a := t.SecondAttempt()
	if a == nil {
		return nil
	}
	w := s.workers.Get(a.Worker)
	if w == nil || w.Incarnation != a.Incarnation {
		return fmt.Errorf("has a second attempt on unknown worker %q", a.Worker)
	}
	s.joinSecond(t, a)
	s.placement.LoadBooking(s.workers.Attach(a, w, false, s.Level))
	return nil
}

// completeOneOfTwo applies the report of a task with two attempts.
func (s *State) completeOneOfTwo(t *record.Task, c *record.Complete) record.Result {
	a := t.LiveAttempt(c.Attempt)
	switch {
	case !a.RunsOn(c.Worker, c.Incarnation): // the report belongs to neither attempt
		return s.completeCurrent(t, c) // which refuses it
	case !s.decidesTask(t, a, c):
		s.failOneOfTwo(t, a, c)
		return record.Result{Code: record.OK, Order: t.Order}
	case a == t: // the older attempt
		return s.completeCurrent(t, c)
	}
	// The second attempt becomes the task's own one. If the report is not accepted, the swap is
	// undone.
	s.workers.SwapAttempts(t)
	r := s.completeCurrent(t, c)
	if r.Code != record.OK {
		s.workers.SwapAttempts(t)
	}
	return r
}

// decidesTask reports whether the report of one of two attempts counts as that of the task.
func (s *State) decidesTask(t, a *record.Task, c *record.Complete) bool {
	switch c.Status {
	case record.Success:
		return true
	case record.Failure, record.Permanent:
		return t.Speculation().HasFailed
	case record.Unfit, record.Disturbed:
		return false
	}
	// The other statuses let the task wait, or end it as cancelled. They count only from the older
	// attempt, because a second attempt may have to wait only because of the first one. The
	// exception is a batch that asks for its division with Snoozed, which counts from either
	// attempt.
	return a == t || (c.Status == record.Snoozed && s.divides(t, c.Status, c.Parts))
}

// failOneOfTwo accepts a report that only ends its own attempt.
func (s *State) failOneOfTwo(t, a *record.Task, c *record.Complete) {
	x := t.Speculation()
	x.Mishaps++
	if c.Status != record.Disturbed { // a passing fault does not count against the worker
		x.FailedOn = append(x.FailedOn, a.Worker)
		s.jobs.TallyFailure(t, a.Worker, c.Status, s.Level)
	}
	if a == t && !c.Status.Faulted() {
		// The older attempt has failed by itself, so the next failure counts.
		x.HasFailed = true
	}
	s.endOneOfTwo(t, c.Attempt, record.ReportAccepted, "returned: it ended on worker "+a.Worker+" while another attempt ran: "+c.Cause)
}

// revokeLoser revokes the other attempt of a task whose report is accepted, if there is one.
func (s *State) revokeLoser(t *record.Task, c *record.Complete) {
	loser := t.SecondAttempt()
	if loser == nil {
		return
	}
	if c.Status == record.Success {
		s.jobs.FindOpen(t.Job).Speculation.CountWin(t, loser)
	}
	s.revokeSecond(t, fmt.Sprintf("returned: it ran on worker %s, and attempt %d ended first", loser.Worker, t.Attempt))
}

// loseCompetitors ends each attempt of a lost or silent worker whose task has another attempt. It
// spares the attempts in kept, for which the farm waits.
func (s *State) loseCompetitors(w *record.Worker, kept map[*record.Task]bool, cause string) {
	for _, a := range w.AssignedTasks() {
		if s.hasCompetitor(a) && !kept[a] {
			t := s.tasks.Live(a.ID)
			t.Speculation().Mishaps++
			s.endOneOfTwo(t, a.Attempt, record.Revoked, "returned: worker "+w.ID+" was lost while another attempt ran: "+cause)
		}
	}
}

// hasCompetitor reports whether an attempt of a worker is one of two.
func (s *State) hasCompetitor(a *record.Task) bool {
	return s.secondAttempts > 0 && s.tasks.Live(a.ID).SecondAttempt() != nil
}

// endSpeculation revokes the second attempt of a task that stops running, and keeps only what later
// attempts need.
func (s *State) endSpeculation(t *record.Task) {
	if x := t.Speculation(); x != &record.NoSpeculation { // otherwise it has never had a second attempt
		s.revokeSecond(t, "")
		*x = record.TaskSpeculation{Highest: x.Highest}
	}
}

// revokeSecond revokes the second attempt of a task, if it has one. cause can be empty.
func (s *State) revokeSecond(t *record.Task, cause string) {
	if a := t.SecondAttempt(); a != nil {
		s.endOneOfTwo(t, a.Attempt, record.Revoked, cause)
	}
}

// endOneOfTwo ends the attempt with this number, and leaves the task running with the other one.
// The worker learns of it through an effect of the given kind.
func (s *State) endOneOfTwo(t *record.Task, number uint32, kind record.EffectKind, cause string) {
	if t.Attempt == number {
		s.workers.SwapAttempts(t) // so that the attempt that ends is the second one
	}
	x, a := t.Speculation(), t.SecondAttempt()
	if cause != "" {
		t.AddCauseOf(number, cause)
	}
	a.Causes, a.State = t.Causes, record.Cancelled // for the observer
	s.retention.Observer.Unassigned(a)
	// With 0, the key and the owner of the task keep their next turn.
	s.placement.Release(s.workers.Detach(a, false, s.Level), 0)
	s.placement.Leave(&a.Placing)
	s.secondAttempts--
	x.Second, x.Ended = nil, s.Clock
	s.touch(t)
	j := s.jobs.FindOpen(t.Job)
	j.Speculation.AddTime(s.Clock - max(t.Started, a.Started))
	s.jobs.Touch(j)
	s.emit(record.Effect{Kind: kind, Task: t, Worker: a.Worker, Incarnation: a.Incarnation, Attempt: number})
}

// jobSurvey describes the workers of a job with stragglers.
type jobSurvey struct {
	job            *record.Job
	health         *workers.Health
	suspicions     map[string]int // by worker
	hostSuspicions map[uint64]int // the strongest reason against each machine
	trustedAtWork  bool           // a trusted worker runs a task of the job, so it will soon have a slot or a straggler
	misses         int            // stragglers for which no worker was found
}

// suspicionOf returns the strongest reason against a worker. Until it has results, the reasons
// against its machine count too.
func (v *jobSurvey) suspicionOf(w *record.Worker) int {
	if v.job.Tallies.HasResults(w.ID) {
		return v.suspicions[w.ID]
	}
	return max(v.suspicions[w.ID], v.hostSuspicions[w.Host])
}

// suspect records a reason against a worker, which can be nil.
func (v *jobSurvey) suspect(w *record.Worker, suspicion int) {
	if w == nil {
		return
	}
	v.suspicions[w.ID] = max(v.suspicions[w.ID], suspicion)
	if host := v.health.HostOf(w); host != 0 {
		v.hostSuspicions[host] = max(v.hostSuspicions[host], suspicion)
	}
}
