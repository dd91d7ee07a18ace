package scheduler

import (
	"fmt"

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
func (s *State) startSecond(task *record.Task, worker *record.Worker) {
	if options := task.EnsureOptions(); options.Speculation == nil {
		options.Speculation = &record.TaskSpeculation{}
	}
	s.assignments++
	second := &record.Task{Attempt: task.NextAttempt(), Worker: worker.ID, Incarnation: worker.Incarnation, Started: s.Clock, Seq: s.assignments}
	task.Speculation().Second = second
	task.Speculation().Highest = second.Attempt
	s.joinSecond(task, second)
	s.placement.Book(s.workers.Attach(second, worker, false /* shared */, s.Level))
	s.touch(task)
	job := s.jobs.FindOpen(task.Job)
	job.Speculation.Started++
	s.jobs.Touch(job)
	s.emit(record.Effect{Kind: record.Assigned, Task: task, Worker: worker.ID, Incarnation: worker.Incarnation, Attempt: second.Attempt})
}

// joinSecond tells the placement about a second attempt. It is never a candidate, so it has no
// needs.
func (s *State) joinSecond(task, second *record.Task) {
	task.CopyToSecondAttempt(second)
	second.Placing.Owner = second
	s.placement.Join(&second.Placing, s.jobs.LimitsOf(task, s.Level))
	s.secondAttempts++
}

// loadSecond books the second attempt of a task, if it has one, while the state is loaded.
func (s *State) loadSecond(task *record.Task) error {
	second := task.SecondAttempt()
	if second == nil {
		return nil
	}
	worker := s.workers.Get(second.Worker)
	if worker == nil || worker.Incarnation != second.Incarnation {
		return fmt.Errorf("has a second attempt on unknown worker %q", second.Worker)
	}
	s.joinSecond(task, second)
	s.placement.LoadBooking(s.workers.Attach(second, worker, false /* shared */, s.Level))
	return nil
}

// completeOneOfTwo applies the report of a task with two attempts.
func (s *State) completeOneOfTwo(task *record.Task, report *record.Complete) record.Result {
	attempt := task.LiveAttempt(report.Attempt) // the task itself, its second attempt, or nil
	switch {
	case !attempt.RunsOn(report.Worker, report.Incarnation): // the report belongs to neither attempt
		return s.completeCurrent(task, report) // which refuses it
	case !s.decidesTask(task, attempt, report):
		s.failOneOfTwo(task, attempt, report)
		return record.Result{Code: record.OK, Order: task.Order}
	case attempt == task: // the older attempt
		return s.completeCurrent(task, report)
	}
	// The second attempt becomes the task's own one. If the report is not accepted, the swap is
	// undone.
	s.workers.SwapAttempts(task)
	r := s.completeCurrent(task, report)
	if r.Code != record.OK {
		s.workers.SwapAttempts(task)
	}
	return r
}

// decidesTask reports whether the report of one of two attempts counts as that of the task.
func (s *State) decidesTask(task, attempt *record.Task, report *record.Complete) bool {
	switch report.Status {
	case record.Success:
		return true
	case record.Failure, record.Permanent:
		return task.Speculation().HasFailed
	case record.Unfit, record.Disturbed:
		return false
	}
	// The other statuses let the task wait, or end it as cancelled. They count only from the older
	// attempt, because a second attempt may have to wait only because of the first one. The
	// exception is a batch that asks for its division with Snoozed, which counts from either
	// attempt.
	return attempt == task || (report.Status == record.Snoozed && s.divides(task, report.Status, report.Parts))
}

// failOneOfTwo accepts a report that only ends its own attempt.
func (s *State) failOneOfTwo(task, attempt *record.Task, report *record.Complete) {
	speculation := task.Speculation()
	speculation.Mishaps++                  // a task gets only a limited number of useless attempts
	if report.Status != record.Disturbed { // a passing fault does not count against the worker
		speculation.FailedOn = append(speculation.FailedOn, attempt.Worker)
		s.jobs.TallyFailure(task, attempt.Worker, report.Status, s.Level)
	}
	if attempt == task && !report.Status.Faulted() {
		// The older attempt has failed by itself, so the next failure counts.
		speculation.HasFailed = true
	}
	s.endOneOfTwo(task, report.Attempt, record.ReportAccepted, "returned: it ended on worker "+attempt.Worker+" while another attempt ran: "+report.Cause)
}

// revokeLoser revokes the other attempt of a task whose report is accepted, if there is one.
func (s *State) revokeLoser(task *record.Task, report *record.Complete) {
	loser := task.SecondAttempt()
	if loser == nil {
		return
	}
	if report.Status == record.Success {
		s.jobs.FindOpen(task.Job).Speculation.CountWin(task, loser)
	}
	s.revokeSecond(task, fmt.Sprintf("returned: it ran on worker %s, and attempt %d ended first", loser.Worker, task.Attempt))
}

// loseRedundantAttempts ends each attempt of a lost or silent worker whose task has another
// attempt. It spares the attempts in kept, for which the farm waits.
func (s *State) loseRedundantAttempts(worker *record.Worker, kept map[*record.Task]bool, cause string) {
	for _, attempt := range worker.AssignedTasks() {
		if s.isOneOfTwo(attempt) && !kept[attempt] {
			task := s.tasks.Live(attempt.ID)
			task.Speculation().Mishaps++
			s.endOneOfTwo(task, attempt.Attempt, record.Revoked, "returned: worker "+worker.ID+" was lost while another attempt ran: "+cause)
		}
	}
}

// isOneOfTwo reports whether an attempt of a worker is one of two.
func (s *State) isOneOfTwo(attempt *record.Task) bool {
	return s.secondAttempts > 0 && s.tasks.Live(attempt.ID).SecondAttempt() != nil
}

// endSpeculation revokes the second attempt of a task that stops running, and keeps only what later
// attempts need.
func (s *State) endSpeculation(task *record.Task) {
	speculation := task.Speculation()
	if speculation == &record.NoSpeculation { // the task has never had a second attempt
		return
	}
	s.revokeSecond(task, "" /* cause */)
	*speculation = record.TaskSpeculation{Highest: speculation.Highest}
}

// revokeSecond revokes the second attempt of a task, if it has one. cause can be empty.
func (s *State) revokeSecond(task *record.Task, cause string) {
	if second := task.SecondAttempt(); second != nil {
		s.endOneOfTwo(task, second.Attempt, record.Revoked, cause)
	}
}

// endOneOfTwo ends the attempt with this number, and leaves the task running with the other one.
// The worker learns of it through an effect of the given kind.
func (s *State) endOneOfTwo(task *record.Task, number uint32, kind record.EffectKind, cause string) {
	if task.Attempt == number {
		s.workers.SwapAttempts(task) // so that the attempt that ends is the second one
	}
	speculation, ending := task.Speculation(), task.SecondAttempt()
	if cause != "" {
		task.AddCauseOf(number, cause)
	}
	// The observer sees the attempt as a cancelled task.
	ending.Causes = task.Causes
	ending.State = record.Cancelled
	s.retention.Observer.Unassigned(ending)
	// With 0, the key and the owner of the task keep their next turn.
	s.placement.Release(s.workers.Detach(ending, false /* shared */, s.Level), 0)
	s.placement.Leave(&ending.Placing)
	s.secondAttempts--
	speculation.Second = nil
	speculation.Ended = s.Clock
	s.touch(task)
	job := s.jobs.FindOpen(task.Job)
	job.Speculation.AddTime(s.Clock - max(task.Started, ending.Started)) // the time in which both have run
	s.jobs.Touch(job)
	s.emit(record.Effect{Kind: kind, Task: task, Worker: ending.Worker, Incarnation: ending.Incarnation, Attempt: number})
}
