package scheduler

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A straggler is an attempt that runs much longer than the typical task of its job. If a worker has
// a slot that no other task can use, the straggler gets a second attempt there. That attempt gives
// way as soon as other work waits.
//
// Both happen only in the command Speculate, which the leader proposes when SpeculationDue says so.
// Other commands never search for stragglers. docs/develop/why/scheduling.md has the reasons for
// the rules.

// speculate first revokes the second attempts that are in the way or useless, and then starts new
// ones.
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
			t.Speculation().Mishaps++ // a task gets only a limited number of useless second attempts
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

// MaySpeculate reports whether the farm has jobs that could get second attempts now.
func (s *State) MaySpeculate() bool {
	return s.Level >= since.Speculation && s.full == "" && s.jobs.CountOpen() > 0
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
	// Obstructs tells whether the attempt keeps a candidate from the worker.
	return isUnasked || s.workers.Get(a.Worker).Place.Obstructs(&a.Placing, now)
}

// isMisplaced reports whether a task has a second attempt that is a straggler too, on a machine
// that may hang, while a proven worker has capacity. A worker is proven if it has results in the
// job, and is on another machine than the first attempt. The task must be able to get a further
// second attempt.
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
			// misses counts the job's stragglers that have found no worker.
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

// The suspicions: reasons to expect a useless second attempt on a worker, the weakest first.
const (
	trusted = iota
	hasStraggler
	wasOvertaken // one of its attempts has lost against a second one
	onlyFails    // it has failures in the job, and no result
)

// findStragglers returns the stragglers that may have a second attempt, the oldest first. It also
// returns a survey for each of their jobs, which has the suspicions against the workers.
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
				v.trustedAtWork = true // so a trusted worker will soon have a free slot, or a straggler
			}
		}
	}
	slices.SortFunc(stragglers, func(a, b *record.Task) int { return cmp.Compare(a.Seq, b.Seq) })
	return stragglers, surveys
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
// takes a suspected worker only if it cannot expect a trusted one. Among equals it prefers one on
// another machine, then one that has results of the job, and then the emptiest. After a useless
// second attempt, it waits for a proven worker of another machine, if the farm has one.
func (s *State) workerForSecond(t *record.Task, v *jobSurvey, idle []*record.Worker, now int64) (best *record.Worker) {
	j, first := s.jobs.FindOpen(t.Job), s.workers.Get(t.Worker)
	rank := func(w *record.Worker) []int { // lower is better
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

// mayRunSecond reports whether a worker can start a second attempt of a task at the log time now.
func (s *State) mayRunSecond(w *record.Worker, t *record.Task, now int64) bool {
	return w.ID != t.Worker && !t.HasFailedOn(w) && w.Place.CanSpare(&t.Placing, now) && s.mayReceiveInputs(w, t)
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
	// The worker would take the attempts for work that the job's token alone has started.
	case c.Mode == record.SpeculateAlways && s.access.IsOutsider(j.By, s.Level):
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

func noSpeculation() record.Result {
	return record.Refuse(record.Invalid, "tasks can have second attempts only from feature level %d on", since.Speculation)
}

// AwaitsConsent reports whether a running task could get a second attempt at the log time now if
// its job asked for that.
func (s *State) AwaitsConsent(t *record.Task, now int64) bool {
	j := s.jobs.FindOpen(t.Job)
	// SpeculateCells means that the job has not asked.
	if j == nil || j.Speculation.Mode != record.SpeculateCells || j.Speculation.Covers(t, s.Level) || t.WritesGrantedFolder() {
		return false
	}
	return j.Concurrency != 1 && len(s.workers.All()) > 1 && s.tasks.MayHaveSecond(t, now, s.Level)
}
