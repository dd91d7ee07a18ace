package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
)

// A running task without a place in a line can have a second attempt on another worker. job_speculation.go decides when. This
// file keeps the two attempts apart from the rest of the state machine.
//
// The task itself always has the older attempt. The second attempt is a copy of its record, which only its worker and the
// placement know. So it uses a slot and counts for limits like any attempt, and the leader sends and awaits it like any other.
// Effects always name the task itself.
//
// Whatever happens to one of the attempts, the task first returns to a single attempt, and then follows the usual rules:
//
//	one succeeds                            it becomes the only attempt, and the other is revoked
//	one fails, or is lost or returned       the other becomes the only attempt; no retry or loss counts
//	anything else ends the older attempt    the second attempt is revoked
//
// So a failure on a sick machine never ends a task whose first attempt can still succeed. But after the older attempt has failed
// once, the next failure counts. A bad input would otherwise pass from worker to worker.

const (
	// maxMishaps is the number of attempts that can fail or be lost beside another one, until the task gets no more second attempts.
	maxMishaps = 4
	// secondPause is the time between the end of one of two attempts and the start of another second attempt.
	secondPause = second
)

// race is the part of TaskOptions for a task that has or has had a second attempt.
type race struct {
	second  *TaskRecord // nil while the task has at most one attempt
	highest uint32      // number of the newest second attempt; TaskRecord.Attempt can be lower

	// These fields last while the task is running.
	failedOn  []string // workers on which an attempt has failed beside another one
	mishaps   uint8    // see maxMishaps
	hasFailed bool     // an older attempt has failed, so the next failure counts
	ended     int64    // log time at which one of two attempts last ended
}

func (x *race) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(x.highest))
	b = appendStrings(b, x.failedOn)
	b = wire.AppendBool(append(b, x.mishaps), x.hasFailed)
	b = wire.AppendInt(b, x.ended)
	if a := x.second; a != nil {
		b = wire.AppendUint(wire.AppendString(b, a.Worker), a.Incarnation)
		b = wire.AppendInt(wire.AppendInt(wire.AppendUint(b, a.seq), a.Started), a.Options.resent)
	}
	return b
}

// readRace decodes a race. loadSecond completes the record of the second attempt.
func readRace(r *wire.Reader) *race {
	x := &race{highest: uint32(r.Uint()), failedOn: readStrings(r), mishaps: r.Byte(), hasFailed: r.Bool(), ended: r.Int()}
	if len(r.Rest()) > 0 {
		x.second = &TaskRecord{Attempt: x.highest, Worker: r.String(), Incarnation: r.Uint(), seq: r.Uint(), Started: r.Int(), Options: &TaskOptions{}}
		x.second.Options.resent = r.Int()
	}
	return x
}

var noRace race // never changed

// race returns the race of a task, which can be nil. The caller must not change it unless the task has had a second attempt.
func (t *TaskRecord) race() *race {
	if t == nil || t.Options == nil || t.Options.race == nil {
		return &noRace
	}
	return t.Options.race
}

// SecondAttempt returns a copy of the task with the number, worker and start of its second attempt, or nil. t can be nil.
func (t *TaskRecord) SecondAttempt() *TaskRecord { return t.race().second }

// FailedBeside returns the last worker on which an attempt of a running task has failed while another one ran, or "".
func (t *TaskRecord) FailedBeside() string {
	if list := t.race().failedOn; len(list) > 0 {
		return list[len(list)-1]
	}
	return ""
}

// LiveAttempt returns the task or its SecondAttempt, whichever is running with this number. Otherwise it returns nil. t can be nil.
func (t *TaskRecord) LiveAttempt(number uint32) *TaskRecord {
	if a := t.SecondAttempt(); a != nil && a.Attempt == number {
		return a
	}
	if t != nil && t.State == Running && t.Attempt == number {
		return t
	}
	return nil
}

// otherAttempt returns the attempt that runs beside the one with this number, or nil.
func (t *TaskRecord) otherAttempt(number uint32) *TaskRecord {
	if t.Attempt == number {
		return t.SecondAttempt()
	}
	return t
}

// runsOn reports whether an attempt, which can be nil, belongs to an incarnation of a worker.
func (t *TaskRecord) runsOn(worker string, incarnation uint64) bool {
	return t != nil && t.Worker == worker && t.Incarnation == incarnation
}

// nextAttempt returns the number of the task's next attempt.
func (t *TaskRecord) nextAttempt() uint32 { return max(t.Attempt, t.race().highest) + 1 }

// describeSecond copies what a worker needs of the task into the record of its second attempt.
func (t *TaskRecord) describeSecond(a *TaskRecord) {
	a.ID, a.Job, a.Kind, a.Body, a.By = t.ID, t.Job, t.Kind, t.Body, t.By
	a.separate = t.separate
	a.Timeout, a.Retries, a.Failures, a.Losses, a.Priority = t.Timeout, t.Retries, t.Failures, t.Losses, t.Priority
	a.Order, a.Submitted, a.State = t.Order, t.Submitted, Running
	options := *t.Options
	options.race, options.resent = nil, a.timing().resent
	a.Options = &options
}

// joinSecond tells the placement about a second attempt. It is never a candidate, so it has no needs.
func (s *State) joinSecond(t, a *TaskRecord) {
	t.describeSecond(a)
	a.placing.Owner = a
	s.placement.Join(&a.placing, s.jobs.limitsOf(t, s.Level))
	s.secondAttempts++
}

// startSecond gives a running task a second attempt.
func (s *State) startSecond(t *TaskRecord, w *Worker) {
	if o := t.options(); o.race == nil {
		o.race = &race{}
	}
	s.Seq++
	a := &TaskRecord{Attempt: t.nextAttempt(), Worker: w.ID, Incarnation: w.Incarnation, Started: s.Clock, seq: s.Seq}
	t.race().second, t.race().highest = a, a.Attempt
	s.joinSecond(t, a)
	s.placement.Book(s.workers.attach(a, w, false, s.Level))
	s.touch(t)
	j := s.jobs.open[t.Job]
	j.Speculation.Started++
	s.jobs.touch(j)
	s.emit(Effect{Kind: Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: a.Attempt})
}

// loadSecond books the second attempt of a task, if it has one, while the state is loaded.
func (s *State) loadSecond(t *TaskRecord) error {
	a := t.SecondAttempt()
	if a == nil {
		return nil
	}
	w := s.workers.get(a.Worker)
	if w == nil || w.Incarnation != a.Incarnation {
		return fmt.Errorf("has a second attempt on unknown worker %q", a.Worker)
	}
	s.joinSecond(t, a)
	s.placement.LoadBooking(s.workers.attach(a, w, false, s.Level))
	return nil
}

// swapAttempts exchanges the attempts of a task and of its copy. Their bookings are alike, and stay.
func (l *workerList) swapAttempts(t *TaskRecord) {
	a := t.SecondAttempt()
	t.Attempt, a.Attempt = a.Attempt, t.Attempt
	t.Worker, a.Worker = a.Worker, t.Worker
	t.Incarnation, a.Incarnation = a.Incarnation, t.Incarnation
	t.Started, a.Started = a.Started, t.Started
	t.Options.resent, a.Options.resent = a.Options.resent, t.Options.resent
	t.seq, a.seq = a.seq, t.seq
	t.workerIndex, a.workerIndex = a.workerIndex, t.workerIndex
	l.get(t.Worker).tasks[t.workerIndex] = t
	l.get(a.Worker).tasks[a.workerIndex] = a
}

// endOneOfTwo ends the attempt with this number, and leaves the task running with the other one. The worker learns of
// it through an effect of the given kind.
func (s *State) endOneOfTwo(t *TaskRecord, number uint32, kind EffectKind, cause string) {
	if t.Attempt == number {
		s.workers.swapAttempts(t)
	}
	x, a := t.race(), t.SecondAttempt()
	if cause != "" {
		t.addCauseOf(number, cause)
	}
	a.Causes, a.State = t.Causes, Cancelled
	s.retention.observer.Unassigned(a)
	s.placement.Release(s.workers.detach(a, false, s.Level), 0)
	s.placement.Leave(&a.placing)
	s.secondAttempts--
	x.second, x.ended = nil, s.Clock
	s.touch(t)
	j := s.jobs.open[t.Job]
	j.Speculation.addTime(s.Clock - max(t.Started, a.Started))
	s.jobs.touch(j)
	s.emit(Effect{Kind: kind, Task: t, Worker: a.Worker, Incarnation: a.Incarnation, Attempt: number})
}

// revokeSecond revokes the second attempt of a task, if it has one. cause can be empty.
func (s *State) revokeSecond(t *TaskRecord, cause string) {
	if a := t.SecondAttempt(); a != nil {
		s.endOneOfTwo(t, a.Attempt, Revoked, cause)
	}
}

// endRace revokes the second attempt of a task that stops running, and keeps only what later attempts need.
func (s *State) endRace(t *TaskRecord) {
	if x := t.race(); x != &noRace {
		s.revokeSecond(t, "")
		*x = race{highest: x.highest}
	}
}

// completeOneOfTwo applies the report of a task with two attempts.
func (s *State) completeOneOfTwo(t *TaskRecord, c *Complete) Result {
	a := t.LiveAttempt(c.Attempt)
	switch {
	case !a.runsOn(c.Worker, c.Incarnation):
		return s.completeCurrent(t, c) // which refuses it
	case !s.decidesRace(t, a, c):
		s.failOneOfTwo(t, a, c)
		return Result{Code: OK, Order: t.Order}
	case a == t:
		return s.completeCurrent(t, c)
	}
	s.workers.swapAttempts(t)
	r := s.completeCurrent(t, c)
	if r.Code != OK {
		s.workers.swapAttempts(t)
	}
	return r
}

// decidesRace reports whether the report of one of two attempts counts as that of the task.
func (s *State) decidesRace(t, a *TaskRecord, c *Complete) bool {
	switch c.Status {
	case Success:
		return true
	case Failure, Permanent:
		return t.race().hasFailed
	case Unfit, Disturbed:
		return false
	}
	// A second attempt may have to wait only because of the first one. But a trial ends on any worker.
	return a == t || (c.Status == Snoozed && s.divides(t, c.Status, c.Parts))
}

// failOneOfTwo accepts a report that only ends its own attempt.
func (s *State) failOneOfTwo(t, a *TaskRecord, c *Complete) {
	x := t.race()
	x.mishaps++
	if c.Status != Disturbed {
		x.failedOn = append(x.failedOn, a.Worker)
		s.jobs.tallyFailure(t, a.Worker, c.Status, s.Level)
	}
	if a == t && !c.Status.faulted() {
		x.hasFailed = true
	}
	s.endOneOfTwo(t, c.Attempt, ReportAccepted, "returned: it ended on worker "+a.Worker+" while another attempt ran: "+c.Cause)
}

// revokeLoser revokes the other attempt of a task whose report is accepted, if there is one.
func (s *State) revokeLoser(t *TaskRecord, c *Complete) {
	loser := t.SecondAttempt()
	if loser == nil {
		return
	}
	if c.Status == Success {
		s.jobs.open[t.Job].Speculation.countWin(t, loser)
	}
	s.revokeSecond(t, fmt.Sprintf("returned: it ran on worker %s, and attempt %d ended first", loser.Worker, t.Attempt))
}

// hasRival reports whether an attempt of a worker is one of two.
func (s *State) hasRival(a *TaskRecord) bool {
	return s.secondAttempts > 0 && s.tasks.byID[a.ID].SecondAttempt() != nil
}

// loseRivals ends those attempts of a lost or silent worker that are one of two, unless it keeps them.
func (s *State) loseRivals(w *Worker, kept map[*TaskRecord]bool, cause string) {
	for _, a := range w.assigned() {
		if s.hasRival(a) && !kept[a] {
			t := s.tasks.byID[a.ID]
			t.race().mishaps++
			s.endOneOfTwo(t, a.Attempt, Revoked, "returned: worker "+w.ID+" was lost while another attempt ran: "+cause)
		}
	}
}

// mayHaveSecond reports whether the state of a task allows a second attempt at the log time now. t can be a second attempt itself.
func (l taskTable) mayHaveSecond(t *TaskRecord, now int64, level uint64) bool {
	x := t.race()
	single := l.byID[t.ID] == t && x.second == nil
	private := t.Namespace == "" && len(t.places) == 0 && t.Options.folder() == ""
	repeatable := t.lossLimit() > 1 && !t.suspect(level) && x.mishaps < maxMishaps
	return single && private && repeatable && !t.Cancelling && now >= x.ended+secondPause
}

// mayRunSecond reports whether a worker can start a second attempt of a task at the log time now.
func (s *State) mayRunSecond(w *Worker, t *TaskRecord, now int64) bool {
	return w.ID != t.Worker && !t.hasFailedOn(w) && w.place.CanSpare(&t.placing, now) && s.mayReceiveInputs(w, t)
}

// hasFailedOn reports whether an attempt of a task has failed on a worker.
func (t *TaskRecord) hasFailedOn(w *Worker) bool {
	return slices.Contains(t.race().failedOn, w.ID) || slices.ContainsFunc(t.setbacks().list, func(f failedOn) bool { return f.worker == w.ID })
}
