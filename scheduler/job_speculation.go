package scheduler

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// A straggler is an attempt that runs much longer than the typical task of its job. If a worker has a slot that no other task can
// use, the straggler gets a second attempt there (task_second.go). That attempt gives way as soon as other work waits.
//
// Both happen only in the command Speculate, which the leader proposes when SpeculationDue says so. Other commands never search for
// stragglers. docs/develop/why/scheduling.md has the reasons for the rules.

const (
	// minStraggler is the age in nanoseconds below which no attempt is a straggler.
	minStraggler = second
	// An attempt is a straggler from stragglerHalves/2 times the typical duration on.
	stragglerHalves = 3
	// That age grows by its first value with each needlessPerStep needless attempts for one that has won, at most maxPatienceSteps times.
	needlessPerStep  = 4
	maxPatienceSteps = 15

	maxOvertaken = 32  // workers that a job remembers as slow
	maxSecondRun = 256 // second attempts that one command starts
	maxMisses    = 64  // stragglers of a job for which one command searches a worker in vain
)

// speculatingVersion is the mark before the rest of the record of a job with a JobSpeculation.
const speculatingVersion = 73

// SpeculationMode says which tasks of a job can get second attempts.
type SpeculationMode uint8

// The modes of a job.
const (
	SpeculateCells  SpeculationMode = iota // the job has not asked: none, but at level 5 cells on another machine
	SpeculateAlways                        // all kinds of work
	SpeculateNever
)

// JobSpeculation describes the second attempts of a job.
type JobSpeculation struct {
	Mode     SpeculationMode
	Started  uint64 // second attempts
	Won      uint64 // those that have succeeded before the first attempt
	Needless uint64 // those whose first attempt has succeeded before them
	Time     int64  // nanoseconds for which tasks have had two attempts

	overtaken []string // workers whose attempts have lost against second ones, the newest last
}

func (x *JobSpeculation) none() bool { return x.Mode == SpeculateCells && x.Started == 0 }

func (x *JobSpeculation) append(b []byte) []byte {
	b = wire.AppendUint(append(b, byte(x.Mode)), x.Started)
	b = wire.AppendUint(wire.AppendUint(b, x.Won), x.Needless)
	return appendStrings(wire.AppendInt(b, x.Time), x.overtaken)
}

func readJobSpeculation(r *wire.Reader) JobSpeculation {
	return JobSpeculation{SpeculationMode(r.Byte()), r.Uint(), r.Uint(), r.Uint(), r.Int(), readStrings(r)}
}

func (x *JobSpeculation) addTime(d int64) { x.Time += min(d, math.MaxInt64-x.Time) }

// countWin counts the success of one of two attempts.
func (x *JobSpeculation) countWin(winner, loser *TaskRecord) {
	if winner.Attempt < loser.Attempt {
		x.Needless++
		return
	}
	x.Won++
	others := slices.DeleteFunc(x.overtaken, func(id string) bool { return id == loser.Worker })
	x.overtaken = append(others[max(len(others)+1-maxOvertaken, 0):], loser.Worker)
}

// covers reports whether the mode allows second attempts of a task at a feature level.
func (x *JobSpeculation) covers(t *TaskRecord, level uint64) bool {
	if level >= askedSpeculation {
		return x.Mode == SpeculateAlways && !t.writesGrantedFolder()
	}
	isCell := t.Options == nil || (t.Options.Work == "" && !kinds.Hosted(t.Options.Needs))
	return x.Mode == SpeculateAlways || (x.Mode == SpeculateCells && isCell)
}

// writesGrantedFolder reports whether two attempts of a task could write the same file.
func (t *TaskRecord) writesGrantedFolder() bool {
	return t.Options != nil && kinds.MayWrite(t.Options.Needs)
}

// straggles reports whether an attempt of the job is a straggler that may deserve a second attempt at the log time now. j can be nil.
func (j *Job) straggles(t *TaskRecord, now int64, level uint64) bool {
	if j == nil || !j.Speculation.covers(t, level) {
		return false
	}
	x := &j.Speculation
	typical := j.TypicalTask(t)
	patience := 1 + int64(min(x.Needless/(x.Won+1)/needlessPerStep, maxPatienceSteps))
	return typical > 0 && now-t.Began() >= max(typical*stragglerHalves/2, minStraggler)*patience
}

// SpeculateJob sets the SpeculationMode of a job. A finished job keeps it for its retries. SpeculateJob needs the level Speculation.
type SpeculateJob struct {
	ID   string
	Mode SpeculationMode
}

// Speculate revokes the second attempts that keep other work waiting, and then starts those that are due. It needs the level
// Speculation.
type Speculate struct{}

// AppendTo implements Command.
func (c *SpeculateJob) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdSpeculateJob), c.ID), byte(c.Mode))
}

// AppendTo implements Command.
func (c *Speculate) AppendTo(b []byte) []byte { return append(b, cmdSpeculate) }

func noSpeculation() Result {
	return refuse(Invalid, "tasks can have second attempts only from feature level %d on", Speculation)
}

func (s *State) speculateJob(c *SpeculateJob) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < Speculation:
		return noSpeculation()
	case c.Mode > SpeculateNever:
		return refuse(Invalid, "the mode of speculation is unknown")
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Speculation.Mode == c.Mode:
		return Result{Code: Duplicate}
	case c.Mode == SpeculateAlways && s.access.isOutsider(j.By, s.Level): // the attempts would run as the work of that token alone, see access_outsiders.go
		return refuse(Denied, "only the token that has opened job %s can allow its second attempts", c.ID)
	}
	j.Speculation.Mode = c.Mode
	if j.Finished != 0 {
		s.rec.Put("h/"+j.ID, j.append(nil))
		return Result{Code: OK}
	}
	s.jobs.touch(j)
	for _, t := range s.withSecondAttempts() {
		if t.Job == j.ID && !j.Speculation.covers(t, s.Level) {
			s.revokeSecond(t, "returned: its job no longer allows second attempts")
		}
	}
	return Result{Code: OK}
}

// MaySpeculate reports whether the farm has jobs that could get second attempts now.
func (s *State) MaySpeculate() bool {
	return s.Level >= Speculation && s.full == "" && len(s.jobs.open) > 0
}

// AwaitsConsent reports whether a running task could get a second attempt at the log time now if its job asked for that.
func (s *State) AwaitsConsent(t *TaskRecord, now int64) bool {
	j := s.jobs.open[t.Job]
	if j == nil || j.Speculation.Mode != SpeculateCells || j.Speculation.covers(t, s.Level) || t.writesGrantedFolder() {
		return false
	}
	return j.Concurrency != 1 && len(s.workers.list) > 1 && s.tasks.mayHaveSecond(t, now, s.Level)
}

// SpeculationDue reports whether a Speculate at the log time now would change the state. It changes nothing itself.
func (s *State) SpeculationDue(now int64) bool {
	if !s.MaySpeculate() {
		return false
	}
	if slices.ContainsFunc(s.withSecondAttempts(), func(t *TaskRecord) bool { return s.mustGiveWay(t, now) || s.isMisplaced(t, now) }) {
		return true
	}
	for range s.secondStarts(now) {
		return true
	}
	return false
}

func (s *State) speculate() Result {
	switch {
	case s.Level < Speculation:
		return noSpeculation()
	case s.full != "": // no task starts then
		return Result{Code: OK}
	}
	for _, t := range s.withSecondAttempts() {
		if s.mustGiveWay(t, s.Clock) {
			s.revokeSecond(t, "returned: the second attempt gave way to other work")
			s.assignReady()
		} else if s.isMisplaced(t, s.Clock) {
			t.race().mishaps++
			s.revokeSecond(t, "returned: the second attempt was slow too, and a better machine had room")
			s.assignReady()
		}
	}
	started := 0
	for t, w := range s.secondStarts(s.Clock) {
		s.startSecond(t, w)
		started++
		if started == maxSecondRun {
			break
		}
	}
	return Result{Code: OK}
}

// withSecondAttempts returns the tasks that have a second attempt, the newest of these first.
func (s *State) withSecondAttempts() (list []*TaskRecord) {
	if s.secondAttempts == 0 {
		return nil
	}
	for _, w := range s.workers.list {
		for _, t := range w.tasks {
			if t.SecondAttempt() != nil {
				list = append(list, t)
			}
		}
	}
	slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(b.SecondAttempt().seq, a.SecondAttempt().seq) })
	return list
}

// mustGiveWay reports whether a task has a second attempt that keeps a candidate waiting, or that only a lower level has allowed.
func (s *State) mustGiveWay(t *TaskRecord, now int64) bool {
	a := t.SecondAttempt()
	if a == nil {
		return false
	}
	isUnasked := s.Level >= askedSpeculation && !s.jobs.open[t.Job].Speculation.covers(t, s.Level)
	return isUnasked || s.workers.get(a.Worker).place.Obstructs(&a.placing, now)
}

// isMisplaced reports whether a task has a second attempt that is a straggler too, on a machine that may hang, while a
// proven worker has capacity. The task must be able to get a further second attempt.
func (s *State) isMisplaced(t *TaskRecord, now int64) bool {
	a, j := t.SecondAttempt(), s.jobs.open[t.Job]
	if s.Level < SickMachines || a == nil || t.race().mishaps+1 >= maxMishaps || !j.straggles(a, now, s.Level) {
		return false
	}
	second := s.workers.get(a.Worker)
	if s.isProvenElsewhere(second, t) {
		return false
	}
	return slices.ContainsFunc(s.workers.list, func(w *Worker) bool {
		return w.place.HasFreeSlot() && !w.sharesHost(second) && s.isProvenElsewhere(w, t) && s.mayRunSecond(w, t, now)
	})
}

// isProvenElsewhere reports whether a worker has results in the job of a running task, and another machine than that task.
func (s *State) isProvenElsewhere(w *Worker, t *TaskRecord) bool {
	return w.ID != t.Worker && s.jobs.open[t.Job].Tallies.hasResults(w.ID) && !w.sharesHost(s.workers.get(t.Worker))
}

// secondStarts yields the stragglers that can get a second attempt, the oldest first, each with its worker. The
// caller can start each attempt before it takes the next.
func (s *State) secondStarts(now int64) func(yield func(*TaskRecord, *Worker) bool) {
	return func(yield func(*TaskRecord, *Worker) bool) {
		idle := slices.DeleteFunc(slices.Clone(s.workers.list), func(w *Worker) bool { return !w.place.HasFreeSlot() })
		if len(idle) == 0 {
			return
		}
		stragglers, surveys := s.findStragglers(now)
		for _, t := range stragglers {
			survey := surveys[t.Job]
			if survey.misses == maxMisses || !t.placing.BelowLimits(now) {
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
			survey.trustedAtWork = survey.trustedAtWork || survey.doubtOf(w) == trusted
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

// jobSurvey describes the workers of a job with stragglers.
type jobSurvey struct {
	job           *Job
	machines      *machines
	doubts        map[string]int // by worker
	hostDoubts    map[uint64]int // the strongest doubt of each machine
	trustedAtWork bool           // a trusted worker runs a task of the job, so it will soon have a slot or a straggler
	misses        int            // see maxMisses
}

// doubtOf returns the strongest reason against a worker. Until it has results, the reasons against its machine count too.
func (v *jobSurvey) doubtOf(w *Worker) int {
	if v.job.Tallies.hasResults(w.ID) {
		return v.doubts[w.ID]
	}
	return max(v.doubts[w.ID], v.hostDoubts[w.Host])
}

// suspect records a reason against a worker, which can be nil.
func (v *jobSurvey) suspect(w *Worker, doubt int) {
	if w == nil {
		return
	}
	v.doubts[w.ID] = max(v.doubts[w.ID], doubt)
	if host := v.machines.hostOf(w); host != 0 {
		v.hostDoubts[host] = max(v.hostDoubts[host], doubt)
	}
}

// findStragglers returns the stragglers that may have a second attempt, the oldest first, and a survey for each of their jobs.
func (s *State) findStragglers(now int64) (stragglers []*TaskRecord, surveys map[string]*jobSurvey) {
	surveys = map[string]*jobSurvey{}
	for _, w := range s.workers.list {
		for _, t := range w.tasks {
			if now-t.Began() < minStraggler || !t.hasInputsOfJob() || !s.jobs.open[t.Job].straggles(t, now, s.Level) {
				continue
			}
			if surveys[t.Job] == nil {
				surveys[t.Job] = s.newSurvey(s.jobs.open[t.Job])
			}
			surveys[t.Job].suspect(w, hasStraggler)
			if s.tasks.mayHaveSecond(t, now, s.Level) {
				stragglers = append(stragglers, t)
			}
		}
	}
	if len(stragglers) == 0 {
		return nil, nil
	}
	for _, w := range s.workers.list {
		for _, t := range w.tasks {
			if v := surveys[t.workJob()]; v != nil && v.doubtOf(w) == trusted && t.hasInputsOfJob() && !w.capacity().Drain {
				v.trustedAtWork = true
			}
		}
	}
	slices.SortFunc(stragglers, func(a, b *TaskRecord) int { return cmp.Compare(a.seq, b.seq) })
	return stragglers, surveys
}

func (s *State) newSurvey(j *Job) *jobSurvey {
	v := &jobSurvey{job: j, machines: &s.health.machines, doubts: map[string]int{}, hostDoubts: map[uint64]int{}}
	for _, id := range j.Speculation.overtaken {
		v.suspect(s.workers.get(id), wasOvertaken)
	}
	for _, x := range j.Tallies {
		if x.Failures > 0 && x.Done == 0 {
			v.suspect(s.workers.get(x.Worker), onlyFails)
		}
	}
	return v
}

// workerForSecond chooses the worker for the second attempt of a straggler, or returns nil. It takes a doubtful worker only
// if it cannot expect a trusted one. Among equals it prefers one on another machine, then one that has results of the job, and
// then the emptiest. After a useless second attempt, it waits for a proven worker of another machine, if the farm has one.
func (s *State) workerForSecond(t *TaskRecord, v *jobSurvey, idle []*Worker, now int64) (best *Worker) {
	j, first := s.jobs.open[t.Job], s.workers.get(t.Worker)
	rank := func(w *Worker) []int {
		beside, untried := 0, 1
		if w.sharesHost(first) {
			beside = 1
		}
		if j.Tallies.hasResults(w.ID) {
			untried = 0
		}
		return []int{v.doubtOf(w), beside, untried, w.place.Load() - int(w.Slots)}
	}
	isProven := func(w *Worker) bool { return s.isProvenElsewhere(w, t) && !t.hasFailedOn(w) }
	needsProven := s.Level >= SickMachines && t.race().mishaps > 0 &&
		s.placement.HasWorker(&t.placing, func(p *placement.Worker) bool { return isProven(p.Owner.(*Worker)) })
	for _, w := range idle {
		if needsProven && !isProven(w) {
			continue
		}
		if w.sharesHost(first) && j.Speculation.Mode != SpeculateAlways {
			continue
		}
		eligible := v.doubtOf(w) == trusted || !v.trustedAtWork
		better := best == nil || slices.Compare(rank(w), rank(best)) < 0
		if eligible && better && s.mayRunSecond(w, t, now) {
			best = w
		}
	}
	return best
}
