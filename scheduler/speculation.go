package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A straggler is an attempt that runs much longer than the typical task of its job. If a worker has
// a slot that no other task can use, the straggler gets a second attempt there (speculation.go).
// That attempt gives way as soon as other work waits.
//
// Both happen only in the command Speculate, which the leader proposes when SpeculationDue says so.
// Other commands never search for stragglers. docs/develop/why/scheduling.md has the reasons for
// the rules.

func noSpeculation() record.Result {
	return record.Refuse(record.Invalid, "tasks can have second attempts only from feature level %d on", since.Speculation)
}

func (s *State) speculateJob(c *record.SpeculateJob) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.Speculation:
		return noSpeculation()
	case c.Mode > record.SpeculateNever:
		return record.Refuse(record.Invalid, "the mode of speculation is unknown")
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Speculation.Mode == c.Mode:
		return record.Result{Code: record.Duplicate}
	case c.Mode == record.SpeculateAlways && s.access.IsOutsider(j.By, s.Level): // the attempts would run as the work of that token alone, see access/handover.go
		return record.Refuse(record.Denied, "only the token that has opened job %s can allow its second attempts", c.ID)
	}
	j.Speculation.Mode = c.Mode
	s.jobs.Update(j)
	if j.Finished != 0 {
		return record.Result{Code: record.OK}
	}
	for _, t := range s.withSecondAttempts() {
		if t.Job == j.ID && !j.Speculation.Covers(t, s.Level) {
			s.revokeSecond(t, "returned: its job no longer allows second attempts")
		}
	}
	return record.Result{Code: record.OK}
}

// MaySpeculate reports whether the farm has jobs that could get second attempts now.
func (s *State) MaySpeculate() bool {
	return s.Level >= since.Speculation && s.full == "" && s.jobs.CountOpen() > 0
}

// AwaitsConsent reports whether a running task could get a second attempt at the log time now if
// its job asked for that.
func (s *State) AwaitsConsent(t *record.Task, now int64) bool {
	j := s.jobs.FindOpen(t.Job)
	if j == nil || j.Speculation.Mode != record.SpeculateCells || j.Speculation.Covers(t, s.Level) || t.WritesGrantedFolder() {
		return false
	}
	return j.Concurrency != 1 && len(s.workers.All()) > 1 && s.tasks.MayHaveSecond(t, now, s.Level)
}

// SpeculationDue reports whether a Speculate at the log time now would change the state. It changes
// nothing itself.
func (s *State) SpeculationDue(now int64) bool {
	if !s.MaySpeculate() {
		return false
	}
	if slices.ContainsFunc(s.withSecondAttempts(), func(t *record.Task) bool { return s.mustGiveWay(t, now) || s.isMisplaced(t, now) }) {
		return true
	}
	for range s.secondStarts(now) {
		return true
	}
	return false
}

func (s *State) speculate() record.Result {
	switch {
	case s.Level < since.Speculation:
		return noSpeculation()
	case s.full != "": // no task starts then
		return record.Result{Code: record.OK}
	}
	for _, t := range s.withSecondAttempts() {
		if s.mustGiveWay(t, s.Clock) {
			s.revokeSecond(t, "returned: the second attempt gave way to other work")
			s.assignReady()
		} else if s.isMisplaced(t, s.Clock) {
			t.Speculation().Mishaps++
			s.revokeSecond(t, "returned: the second attempt was slow too, and a better machine had room")
			s.assignReady()
		}
	}
	started := 0
	for t, w := range s.secondStarts(s.Clock) {
		s.startSecond(t, w)
		started++
		if started == record.MaxSecondStarts {
			break
		}
	}
	return record.Result{Code: record.OK}
}

// withSecondAttempts returns the tasks that have a second attempt, the newest of these first.
func (s *State) withSecondAttempts() (list []*record.Task) {
	if s.secondAttempts == 0 {
		return nil
	}
	for _, w := range s.workers.All() {
		for _, t := range w.Tasks {
			if t.SecondAttempt() != nil {
				list = append(list, t)
			}
		}
	}
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(b.SecondAttempt().Seq, a.SecondAttempt().Seq) })
	return list
}

// mustGiveWay reports whether a task has a second attempt that keeps a candidate waiting, or that
// only a lower level has allowed.
func (s *State) mustGiveWay(t *record.Task, now int64) bool {
	a := t.SecondAttempt()
	if a == nil {
		return false
	}
	isUnasked := s.Level >= since.AskedSpeculation && !s.jobs.FindOpen(t.Job).Speculation.Covers(t, s.Level)
	return isUnasked || s.workers.Get(a.Worker).Place.Obstructs(&a.Placing, now)
}

// isMisplaced reports whether a task has a second attempt that is a straggler too, on a machine
// that may hang, while a proven worker has capacity. The task must be able to get a further second
// attempt.
func (s *State) isMisplaced(t *record.Task, now int64) bool {
	a, j := t.SecondAttempt(), s.jobs.FindOpen(t.Job)
	if s.Level < since.SickMachines || a == nil || t.Speculation().Mishaps+1 >= active.MaxMishaps || !j.Straggles(a, now, s.Level) {
		return false
	}
	second := s.workers.Get(a.Worker)
	if s.isProvenElsewhere(second, t) {
		return false
	}
	return slices.ContainsFunc(s.workers.All(), func(w *record.Worker) bool {
		return w.Place.HasFreeSlot() && !w.SharesHost(second) && s.isProvenElsewhere(w, t) && s.mayRunSecond(w, t, now)
	})
}

// isProvenElsewhere reports whether a worker has results in the job of a running task, and another
// machine than that task.
func (s *State) isProvenElsewhere(w *record.Worker, t *record.Task) bool {
	return w.ID != t.Worker && s.jobs.FindOpen(t.Job).Tallies.HasResults(w.ID) && !w.SharesHost(s.workers.Get(t.Worker))
}

// secondStarts yields the stragglers that can get a second attempt, the oldest first, each with its
// worker. The caller can start each attempt before it takes the next.
func (s *State) secondStarts(now int64) func(yield func(*record.Task, *record.Worker) bool) {
	return func(yield func(*record.Task, *record.Worker) bool) {
		idle := slices.DeleteFunc(slices.Clone(s.workers.All()), func(w *record.Worker) bool { return !w.Place.HasFreeSlot() })
		if len(idle) == 0 {
			return
		}
		stragglers, surveys := s.findStragglers(now)
		for _, t := range stragglers {
			survey := surveys[t.Job]
			if survey.misses == record.MaxMisses || !t.Placing.BelowLimits(now) {
				continue
			}
			w := s.workerForSecond(t, survey, idle, now)
			if w == nil {
				survey.misses++
				continue
			}
			if !yield(t, w) {
				return
			}
			survey.trustedAtWork = survey.trustedAtWork || survey.suspicionOf(w) == trusted
		}
	}
}

// The reasons to expect a useless second attempt on a worker, the weakest first.
const (
	trusted = iota
	hasStraggler
	wasOvertaken
	onlyFails
)

// findStragglers returns the stragglers that may have a second attempt, the oldest first, and a
// survey for each of their jobs.
func (s *State) findStragglers(now int64) (stragglers []*record.Task, surveys map[string]*jobSurvey) {
	surveys = map[string]*jobSurvey{}
	for _, w := range s.workers.All() {
		for _, t := range w.Tasks {
			if now-t.Began() < record.MinStraggler || !t.HasInputsOfJob() || !s.jobs.FindOpen(t.Job).Straggles(t, now, s.Level) {
				continue
			}
			if surveys[t.Job] == nil {
				surveys[t.Job] = s.newSurvey(s.jobs.FindOpen(t.Job))
			}
			surveys[t.Job].suspect(w, hasStraggler)
			if s.tasks.MayHaveSecond(t, now, s.Level) {
				stragglers = append(stragglers, t)
			}
		}
	}
	if len(stragglers) == 0 {
		return nil, nil
	}
	for _, w := range s.workers.All() {
		for _, t := range w.Tasks {
			if v := surveys[t.WorkJob()]; v != nil && v.suspicionOf(w) == trusted && t.HasInputsOfJob() && !w.Capacity().Drain {
				v.trustedAtWork = true
			}
		}
	}
	slices.SortFunc(stragglers, func(a, b *record.Task) int { return cmp.Compare(a.Seq, b.Seq) })
	return stragglers, surveys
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

func (s *State) newSurvey(j *record.Job) *jobSurvey {
	v := &jobSurvey{job: j, health: &s.health, suspicions: map[string]int{}, hostSuspicions: map[uint64]int{}}
	for _, id := range j.Speculation.Overtaken {
		v.suspect(s.workers.Get(id), wasOvertaken)
	}
	for _, x := range j.Tallies {
		if x.Failures > 0 && x.Done == 0 {
			v.suspect(s.workers.Get(x.Worker), onlyFails)
		}
	}
	return v
}

// workerForSecond chooses the worker for the second attempt of a straggler, or returns nil. It
// takes a doubtful worker only if it cannot expect a trusted one. Among equals it prefers one on
// another machine, then one that has results of the job, and then the emptiest. After a useless
// second attempt, it waits for a proven worker of another machine, if the farm has one.
func (s *State) workerForSecond(t *record.Task, v *jobSurvey, idle []*record.Worker, now int64) (best *record.Worker) {
	j, first := s.jobs.FindOpen(t.Job), s.workers.Get(t.Worker)
	rank := func(w *record.Worker) []int {
		beside, untried := 0, 1
		if w.SharesHost(first) {
			beside = 1
		}
		if j.Tallies.HasResults(w.ID) {
			untried = 0
		}
		return []int{v.suspicionOf(w), beside, untried, w.Place.Load() - int(w.Slots)}
	}
	isProven := func(w *record.Worker) bool { return s.isProvenElsewhere(w, t) && !t.HasFailedOn(w) }
	needsProven := s.Level >= since.SickMachines && t.Speculation().Mishaps > 0 &&
		s.placement.HasWorker(&t.Placing, func(p *placement.Worker) bool { return isProven(p.Owner.(*record.Worker)) })
	for _, w := range idle {
		if needsProven && !isProven(w) {
			continue
		}
		if w.SharesHost(first) && j.Speculation.Mode != record.SpeculateAlways {
			continue
		}
		eligible := v.suspicionOf(w) == trusted || !v.trustedAtWork
		better := best == nil || slices.Compare(rank(w), rank(best)) < 0
		if eligible && better && s.mayRunSecond(w, t, now) {
			best = w
		}
	}
	return best
}

// A running task without a place in a namespace queue can have a second attempt on another worker.
// speculation.go decides when. This file keeps the two attempts apart from the rest of the state
// machine.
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

// joinSecond tells the placement about a second attempt. It is never a candidate, so it has no
// needs.
func (s *State) joinSecond(t, a *record.Task) {
	t.DescribeSecond(a)
	a.Placing.Owner = a
	s.placement.Join(&a.Placing, s.jobs.LimitsOf(t, s.Level))
	s.secondAttempts++
}

// startSecond gives a running task a second attempt.
func (s *State) startSecond(t *record.Task, w *record.Worker) {
	if o := t.EnsureOptions(); o.Speculation == nil {
		o.Speculation = &record.TaskSpeculation{}
	}
	s.assignments++
	a := &record.Task{Attempt: t.NextAttempt(), Worker: w.ID, Incarnation: w.Incarnation, Started: s.Clock, Seq: s.assignments}
	t.Speculation().Second, t.Speculation().Highest = a, a.Attempt
	s.joinSecond(t, a)
	s.placement.Book(s.workers.Attach(a, w, false, s.Level))
	s.touch(t)
	j := s.jobs.FindOpen(t.Job)
	j.Speculation.Started++
	s.jobs.Touch(j)
	s.emit(record.Effect{Kind: record.Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: a.Attempt})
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

// endOneOfTwo ends the attempt with this number, and leaves the task running with the other one.
// The worker learns of it through an effect of the given kind.
func (s *State) endOneOfTwo(t *record.Task, number uint32, kind record.EffectKind, cause string) {
	if t.Attempt == number {
		s.workers.SwapAttempts(t)
	}
	x, a := t.Speculation(), t.SecondAttempt()
	if cause != "" {
		t.AddCauseOf(number, cause)
	}
	a.Causes, a.State = t.Causes, record.Cancelled
	s.retention.Observer.Unassigned(a)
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

// revokeSecond revokes the second attempt of a task, if it has one. cause can be empty.
func (s *State) revokeSecond(t *record.Task, cause string) {
	if a := t.SecondAttempt(); a != nil {
		s.endOneOfTwo(t, a.Attempt, record.Revoked, cause)
	}
}

// endRace revokes the second attempt of a task that stops running, and keeps only what later
// attempts need.
func (s *State) endSpeculation(t *record.Task) {
	if x := t.Speculation(); x != &record.NoSpeculation {
		s.revokeSecond(t, "")
		*x = record.TaskSpeculation{Highest: x.Highest}
	}
}

// completeOneOfTwo applies the report of a task with two attempts.
func (s *State) completeOneOfTwo(t *record.Task, c *record.Complete) record.Result {
	a := t.LiveAttempt(c.Attempt)
	switch {
	case !a.RunsOn(c.Worker, c.Incarnation):
		return s.completeCurrent(t, c) // which refuses it
	case !s.decidesTask(t, a, c):
		s.failOneOfTwo(t, a, c)
		return record.Result{Code: record.OK, Order: t.Order}
	case a == t:
		return s.completeCurrent(t, c)
	}
	s.workers.SwapAttempts(t)
	r := s.completeCurrent(t, c)
	if r.Code != record.OK {
		s.workers.SwapAttempts(t)
	}
	return r
}

// decidesRace reports whether the report of one of two attempts counts as that of the task.
func (s *State) decidesTask(t, a *record.Task, c *record.Complete) bool {
	switch c.Status {
	case record.Success:
		return true
	case record.Failure, record.Permanent:
		return t.Speculation().HasFailed
	case record.Unfit, record.Disturbed:
		return false
	}
	// A second attempt may have to wait only because of the first one. But a trial ends on any
	// worker.
	return a == t || (c.Status == record.Snoozed && s.divides(t, c.Status, c.Parts))
}

// failOneOfTwo accepts a report that only ends its own attempt.
func (s *State) failOneOfTwo(t, a *record.Task, c *record.Complete) {
	x := t.Speculation()
	x.Mishaps++
	if c.Status != record.Disturbed {
		x.FailedOn = append(x.FailedOn, a.Worker)
		s.jobs.TallyFailure(t, a.Worker, c.Status, s.Level)
	}
	if a == t && !c.Status.Faulted() {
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

// hasCompetitor reports whether an attempt of a worker is one of two.
func (s *State) hasCompetitor(a *record.Task) bool {
	return s.secondAttempts > 0 && s.tasks.Live(a.ID).SecondAttempt() != nil
}

// loseCompetitors ends those attempts of a lost or silent worker that are one of two, unless it
// keeps them.
func (s *State) loseCompetitors(w *record.Worker, kept map[*record.Task]bool, cause string) {
	for _, a := range w.AssignedTasks() {
		if s.hasCompetitor(a) && !kept[a] {
			t := s.tasks.Live(a.ID)
			t.Speculation().Mishaps++
			s.endOneOfTwo(t, a.Attempt, record.Revoked, "returned: worker "+w.ID+" was lost while another attempt ran: "+cause)
		}
	}
}

// mayRunSecond reports whether a worker can start a second attempt of a task at the log time now.
func (s *State) mayRunSecond(w *record.Worker, t *record.Task, now int64) bool {
	return w.ID != t.Worker && !t.HasFailedOn(w) && w.Place.CanSpare(&t.Placing, now) && s.mayReceiveInputs(w, t)
}
