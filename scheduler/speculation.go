package scheduler

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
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
		return speculationUnsupported()
	case s.fullReason != "": // no task starts then
		return record.Result{Code: record.OK}
	}
	for _, task := range s.withSecondAttempts() {
		if s.mustGiveWay(task, s.Clock) {
			s.revokeSecond(task, "returned: the second attempt gave way to other work")
			s.assignReady()
		} else if s.isMisplaced(task, s.Clock) {
			task.Speculation().Mishaps++ // a task gets only a limited number of useless second attempts
			s.revokeSecond(task, "returned: the second attempt was slow too, and a better machine had room")
			s.assignReady()
		}
	}
	started := 0
	for task, worker := range s.secondStarts(s.Clock) {
		s.startSecond(task, worker)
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
	mustRevoke := func(t *record.Task) bool { return s.mustGiveWay(t, now) || s.isMisplaced(t, now) }
	if slices.ContainsFunc(s.withSecondAttempts(), mustRevoke) {
		return true
	}
	for range s.secondStarts(now) { // any start is enough
		return true
	}
	return false
}

// MaySpeculate reports whether the farm has jobs that could get second attempts now.
func (s *State) MaySpeculate() bool {
	return s.Level >= since.Speculation && s.fullReason == "" && s.jobs.CountOpen() > 0
}

// withSecondAttempts returns the tasks that have a second attempt, the newest second attempt first.
func (s *State) withSecondAttempts() (list []*record.Task) {
	if s.secondAttempts == 0 {
		return nil
	}
	for _, worker := range s.workers.All() {
		for _, task := range worker.Tasks {
			if task.SecondAttempt() != nil {
				list = append(list, task)
			}
		}
	}
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(b.SecondAttempt().Seq, a.SecondAttempt().Seq) })
	return list
}

// mustGiveWay reports whether a task has a second attempt that keeps a candidate waiting, or that
// its job has not asked for. An unasked attempt has started below the level AskedSpeculation.
func (s *State) mustGiveWay(task *record.Task, now int64) bool {
	second := task.SecondAttempt()
	if second == nil {
		return false
	}
	isUnasked := s.Level >= since.AskedSpeculation && !s.jobs.FindOpen(task.Job).Speculation.Covers(task, s.Level)
	// Obstructs tells whether the attempt keeps a candidate from the worker.
	return isUnasked || s.workers.Get(second.Worker).Place.Obstructs(&second.Placing, now)
}

// isMisplaced reports whether a task has a second attempt that is a straggler too, on a machine
// that may hang, while a proven worker has capacity. A worker is proven if it has results in the
// job, and is on another machine than the first attempt. The task must be able to get a further
// second attempt.
func (s *State) isMisplaced(task *record.Task, now int64) bool {
	second, job := task.SecondAttempt(), s.jobs.FindOpen(task.Job)
	if s.Level < since.SickMachines || second == nil {
		return false
	}
	mayTryAgain := task.Speculation().Mishaps+1 < active.MaxMishaps
	if !mayTryAgain || !job.Straggles(second, now, s.Level) {
		return false
	}
	secondWorker := s.workers.Get(second.Worker)
	if s.isProvenElsewhere(secondWorker, task) {
		return false
	}
	return slices.ContainsFunc(s.workers.All(), func(worker *record.Worker) bool {
		return worker.Place.HasFreeSlot() && !worker.SharesHost(secondWorker) && s.isProvenElsewhere(worker, task) && s.mayRunSecond(worker, task, now)
	})
}

// isProvenElsewhere reports whether a worker has results in the job of a running task, and is on
// another machine than that task.
func (s *State) isProvenElsewhere(worker *record.Worker, task *record.Task) bool {
	return worker.ID != task.Worker && s.jobs.FindOpen(task.Job).Tallies.HasResults(worker.ID) && !worker.SharesHost(s.workers.Get(task.Worker))
}

// secondStarts yields the stragglers that can get a second attempt, the oldest first, each with its
// worker. The caller can start each attempt before it takes the next.
func (s *State) secondStarts(now int64) func(yield func(*record.Task, *record.Worker) bool) {
	return func(yield func(*record.Task, *record.Worker) bool) {
		idle := slices.DeleteFunc(slices.Clone(s.workers.All()), func(worker *record.Worker) bool { return !worker.Place.HasFreeSlot() })
		if len(idle) == 0 {
			return
		}
		stragglers, surveys := s.findStragglers(now)
		for _, task := range stragglers {
			survey := surveys[task.Job]
			// Give up on a job for which the search has failed too often.
			if survey.misses == record.MaxMisses || !task.Placing.BelowLimits(now) {
				continue
			}
			worker := s.workerForSecond(task, survey, idle, now)
			if worker == nil {
				survey.misses++
				continue
			}
			if !yield(task, worker) {
				return
			}
			if survey.suspicionOf(worker) == trusted {
				survey.trustedAtWork = true
			}
		}
	}
}

// suspicion is a reason to expect a useless second attempt on a worker. A higher value is a
// stronger reason.
type suspicion int

const (
	trusted      suspicion = iota
	hasStraggler           // it runs a straggler of the job
	wasOvertaken           // one of its attempts has lost against a second one
	onlyFails              // it has failures in the job, and no result
)

// jobSurvey describes the workers of a job with stragglers.
type jobSurvey struct {
	job            *record.Job
	health         *workers.Health
	suspicions     map[string]suspicion // by worker
	hostSuspicions map[uint64]suspicion // the strongest reason against each machine
	trustedAtWork  bool                 // a trusted worker runs a task of the job, so it will soon have a slot or a straggler
	misses         int                  // stragglers for which no worker was found
}

// suspicionOf returns the strongest reason against a worker. Until the worker has results, the
// reasons against its machine count too.
func (s *jobSurvey) suspicionOf(worker *record.Worker) suspicion {
	if s.job.Tallies.HasResults(worker.ID) {
		return s.suspicions[worker.ID]
	}
	return max(s.suspicions[worker.ID], s.hostSuspicions[worker.Host])
}

// suspect records a reason against a worker, which can be nil.
func (s *jobSurvey) suspect(worker *record.Worker, reason suspicion) {
	if worker == nil {
		return
	}
	s.suspicions[worker.ID] = max(s.suspicions[worker.ID], reason)
	if host := s.health.HostOf(worker); host != 0 {
		s.hostSuspicions[host] = max(s.hostSuspicions[host], reason)
	}
}

// findStragglers returns the stragglers that may have a second attempt, the oldest first. It also
// returns a survey for each of their jobs, which has the suspicions against the workers.
func (s *State) findStragglers(now int64) (stragglers []*record.Task, surveys map[string]*jobSurvey) {
	surveys = map[string]*jobSurvey{}
	for _, worker := range s.workers.All() {
		for _, task := range worker.Tasks {
			if now-task.Began() < record.MinStraggler || !task.HasInputsOfJob() || !s.jobs.FindOpen(task.Job).Straggles(task, now, s.Level) {
				continue
			}
			if surveys[task.Job] == nil {
				surveys[task.Job] = s.newSurvey(s.jobs.FindOpen(task.Job))
			}
			surveys[task.Job].suspect(worker, hasStraggler)
			if s.tasks.MayHaveSecond(task, now, s.Level) {
				stragglers = append(stragglers, task)
			}
		}
	}
	if len(stragglers) == 0 {
		return nil, nil
	}
	// Find the jobs for which it pays to wait for a trusted worker.
	for _, worker := range s.workers.All() {
		for _, task := range worker.Tasks {
			survey := surveys[task.WorkJob()]
			if survey == nil || survey.suspicionOf(worker) != trusted {
				continue
			}
			if task.HasInputsOfJob() && !worker.Capacity().Drain {
				survey.trustedAtWork = true
			}
		}
	}
	slices.SortFunc(stragglers, func(a, b *record.Task) int { return cmp.Compare(a.Seq, b.Seq) })
	return stragglers, surveys
}

// newSurvey returns a survey with the suspicions that the record of a job has.
func (s *State) newSurvey(job *record.Job) *jobSurvey {
	survey := &jobSurvey{job: job, health: &s.health, suspicions: map[string]suspicion{}, hostSuspicions: map[uint64]suspicion{}}
	for _, id := range job.Speculation.Overtaken {
		survey.suspect(s.workers.Get(id), wasOvertaken)
	}
	for _, tally := range job.Tallies {
		if tally.Failures > 0 && tally.Done == 0 {
			survey.suspect(s.workers.Get(tally.Worker), onlyFails)
		}
	}
	return survey
}

// workerForSecond chooses the worker for the second attempt of a straggler, or returns nil. It
// takes a suspected worker only if it cannot expect a trusted one, and a worker on the machine of
// the first attempt only with SpeculateAlways. Among equals it prefers one on another machine, then
// one that has results of the job, and then the emptiest. After a useless second attempt, it waits
// for a proven worker of another machine, if the farm has one.
func (s *State) workerForSecond(task *record.Task, survey *jobSurvey, idle []*record.Worker, now int64) (best *record.Worker) {
	job, firstWorker := s.jobs.FindOpen(task.Job), s.workers.Get(task.Worker)
	rank := func(worker *record.Worker) []int { // lower is better
		sameHost, untried := 0, 1
		if worker.SharesHost(firstWorker) {
			sameHost = 1
		}
		if job.Tallies.HasResults(worker.ID) {
			untried = 0
		}
		freeSlots := int(worker.Slots) - worker.Place.Load()
		return []int{int(survey.suspicionOf(worker)), sameHost, untried, -freeSlots}
	}
	isProven := func(worker *record.Worker) bool {
		return s.isProvenElsewhere(worker, task) && !task.HasFailedOn(worker)
	}
	needsProven := s.Level >= since.SickMachines && task.Speculation().Mishaps > 0 &&
		s.placement.HasWorker(&task.Placing, func(p *placement.Worker) bool { return isProven(p.Owner.(*record.Worker)) })
	for _, worker := range idle {
		if needsProven && !isProven(worker) {
			continue
		}
		// The machine may be why the first attempt is slow, so only SpeculateAlways uses it again.
		if worker.SharesHost(firstWorker) && job.Speculation.Mode != record.SpeculateAlways {
			continue
		}
		eligible := survey.suspicionOf(worker) == trusted || !survey.trustedAtWork
		better := best == nil || slices.Compare(rank(worker), rank(best)) < 0
		if eligible && better && s.mayRunSecond(worker, task, now) {
			best = worker
		}
	}
	return best
}

// mayRunSecond reports whether a worker can start a second attempt of a task at the log time now.
func (s *State) mayRunSecond(worker *record.Worker, task *record.Task, now int64) bool {
	return worker.ID != task.Worker && !task.HasFailedOn(worker) && worker.Place.CanSpare(&task.Placing, now) && s.mayReceiveInputs(worker, task)
}

// speculateJob sets which tasks of a job may get second attempts.
func (s *State) speculateJob(cmd *record.SpeculateJob) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.Speculation:
		return speculationUnsupported()
	case cmd.Mode > record.SpeculateNever:
		return record.Refuse(record.Invalid, "the mode of speculation is unknown")
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case job.Speculation.Mode == cmd.Mode:
		return record.Result{Code: record.Duplicate}
	// Further attempts would run with the rights of the job's token, and the worker could not tell
	// that another token has caused them.
	case cmd.Mode == record.SpeculateAlways && s.access.IsOutsider(job.By, s.Level):
		return record.Refuse(record.Denied, "only the token that has opened job %s can allow its second attempts", cmd.ID)
	}
	job.Speculation.Mode = cmd.Mode
	s.jobs.Update(job)
	if isFinished(job) {
		return record.Result{Code: record.OK}
	}
	for _, task := range s.withSecondAttempts() {
		if task.Job == job.ID && !job.Speculation.Covers(task, s.Level) {
			s.revokeSecond(task, "returned: its job no longer allows second attempts")
		}
	}
	return record.Result{Code: record.OK}
}

func speculationUnsupported() record.Result {
	return record.Refuse(record.Invalid, "tasks can have second attempts only from feature level %d on", since.Speculation)
}

// AwaitsConsent reports whether a running task could get a second attempt at the log time now if
// its job asked for that.
func (s *State) AwaitsConsent(task *record.Task, now int64) bool {
	job := s.jobs.FindOpen(task.Job)
	// SpeculateCells is the default mode, so the job has neither asked nor refused.
	if job == nil || job.Speculation.Mode != record.SpeculateCells || job.Speculation.Covers(task, s.Level) || task.WritesGrantedFolder() {
		return false
	}
	// A second attempt needs another worker, and the job must permit two attempts at a time.
	return job.Concurrency != 1 && len(s.workers.All()) > 1 && s.tasks.MayHaveSecond(task, now, s.Level)
}
