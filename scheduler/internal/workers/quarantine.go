package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A quarantine is one of the two pauses of [Health]. It keeps the tasks of one work, such as a job,
// away from a worker on which they fail although they succeed elsewhere.
//
// A failure alone proves nothing against a worker, so it only gives the worker a mark (see
// marks.go), which makes retries prefer other workers. An error that a method returns to its caller
// does not count at all. Otherwise the later fate of the task decides. If the task fails for good,
// its input was bad, and the worker is acquitted. If it succeeds elsewhere, that confirms the
// failure. Three confirmed failures quarantine the worker, and so does one if the worker was unfit:
// if it could not start the attempt, or could not store its result. One also suffices if another
// worker of the same machine is quarantined for the work.
//
// A timer makes Health review the failures of a worker from time to time. When a review ends a
// quarantine, the worker is on probation until the next review. A failure in that time quarantines
// it again at once, for twice as long.
//
// A fault of a worker is not the task's, so it uses no retry. The worker reports a lasting fault,
// such as a missing program or a read-only work folder, as Unfit. The task then runs elsewhere, and
// only when every suitable worker is unfit does the last report count as a failure. The worker
// reports a shortage of disk space, processes, memory or open files as Disturbed. The task then
// runs again, preferably elsewhere, and never fails because of that. The worker reports any other
// fault as Disturbed too, and as Unfit when one task meets it there for the third time.

const (
	// confirmedLimit is the number of confirmed failures that quarantine a worker.
	confirmedLimit = 3
	// ManyFailures is the number of failed tasks that make a worker suspect.
	ManyFailures = 8
	// FirstQuarantine is the length of the first quarantine, and the time between two reviews.
	FirstQuarantine = 30 * record.Second
	// Reviews take place at multiples of reviewStep, because each can examine all running tasks.
	reviewStep = 5 * record.Second
	// unfitAgainPause is the wait of a task after a worker has been unfit for it a second time.
	unfitAgainPause = record.Second
)

// failures is the part of a track record that can quarantine the worker. Its timer is the time of
// the next review.
type failures struct {
	firstFailedAt int64  // log time of the first failure that counts as evidence; 0: none
	lastFailedAt  int64  // log time
	count         uint32 // tasks that have failed here, without those that have turned out to be bad
	pending       uint32 // those of them that have not ended
	confirmed     uint8  // tasks that have failed here and succeeded elsewhere

	excused     bool  // the failures are too old to give the worker marks
	unfit       bool  // the worker could not start or store an attempt
	quarantined bool  // the worker pauses
	pause       int64 // length of the last quarantine; 0 if the probation after it is over

	// These texts only explain a quarantine to people.
	workName, token     string
	lastTask, lastCause string
}

func (f *failures) isOnProbation() bool { return f.pause > 0 && !f.quarantined }

// hasEvidence reports whether any failure can still be confirmed or acquitted.
func (f *failures) hasEvidence() bool { return f.firstFailedAt != 0 }

// Quarantine describes a work that a worker does not get at present, unless no other worker is
// left.
type Quarantine struct {
	Work        string // for people, such as "job sweep"
	By          string // token of the work
	Task, Cause string // the last failure on the worker
	Until       int64  // log time at which the worker gets such tasks again
}

// Quarantines returns the works for which a worker is quarantined.
func (h *Health) Quarantines(worker *record.Worker) (list []Quarantine) {
	for _, track := range h.tracks[worker][quarantine] {
		if f := &track.failures; f.quarantined {
			list = append(list, Quarantine{Work: f.workName, By: f.token, Task: f.lastTask, Cause: f.lastCause, Until: track.timers[quarantine].at})
		}
	}
	return list
}

// followForQuarantine is the part of RecordReport for quarantines.
func (h *Health) followForQuarantine(task *record.Task, report *record.Complete, now int64) *record.Complete {
	switch report.Status {
	case record.Success:
		if len(h.tracks) > 0 {
			h.followSuccess(task, now)
		}
	case record.Failure:
		h.followFailure(task, report, now)
	case record.Disturbed:
		h.countFailure(task, report, now)
		task.AddFailedAttempt(record.FailedOn{Worker: task.Worker, At: now})
	case record.Unfit:
		return h.followUnfit(task, report, now)
	}
	return report
}

// followFailure follows an attempt in which the task itself has failed.
func (h *Health) followFailure(task *record.Task, report *record.Complete, now int64) {
	isAnswerToCaller := task.Source().Answers() && record.DecodeFailure(report.Cause).Kind == source.Returned
	if isAnswerToCaller {
		return
	}
	if task.Failures >= task.Retries {
		h.followFinalFailure(task, report, now)
		return
	}
	h.countFailure(task, report, now)
	task.AddFailedAttempt(record.FailedOn{Worker: task.Worker, At: now, Host: h.HostOf(h.workers.Get(task.Worker))})
}

// countFailure counts a failed attempt against its worker. The caller must add the attempt to the
// task's FailedAttempts only afterwards.
func (h *Health) countFailure(task *record.Task, report *record.Complete, now int64) {
	track, isNew := h.findOrAdd(h.workers.Get(task.Worker), task, quarantine)
	f := &track.failures
	if isNew {
		f.workName, f.token = describeWork(task), task.By
	}
	if !f.hasEvidence() {
		f.firstFailedAt = now
	}
	f.lastFailedAt = now
	f.lastTask, f.lastCause = task.ID, clipCause(report.Cause)
	if report.Status == record.Unfit {
		f.unfit = true
	} else {
		f.excused = false
		// A task that fails here again counts only once.
		if !slices.ContainsFunc(task.FailedAttempts().List, track.isPending) {
			f.count++
			f.pending++
		}
	}
	switch {
	case f.isOnProbation():
		h.beginQuarantine(track, now)
	case track.timers[quarantine].at == never:
		h.reviewAfter(track, now, FirstQuarantine)
	}
	h.markAndStore(track.worker, quarantine)
}

// isPending reports whether failures.pending includes a failed attempt of a task of the work.
func (tr *trackRecord) isPending(attempt record.FailedOn) bool {
	f := &tr.failures
	return attempt.Worker == tr.worker.ID && !attempt.Unfit && f.pending > 0 && f.hasEvidence() && attempt.At >= f.firstFailedAt
}

// followUnfit follows an attempt for which the worker was unfit. It returns the report that counts:
// the given one, or a failure if no fit worker is left for the task.
func (h *Health) followUnfit(task *record.Task, report *record.Complete, now int64) *record.Complete {
	wasUnfitBefore := task.FailedAttempts().WasUnfit(task.Worker)
	h.countFailure(task, report, now)
	task.AddFailedAttempt(record.FailedOn{Worker: task.Worker, At: now, Unfit: true})
	if !task.Cancelling && !h.hasFitWorker(task) {
		task.FailedAttempts().BeginRound() // a retry may try all workers again
		return &record.Complete{Status: record.Failure, Cause: report.Cause, Outcome: report.Outcome, Duration: report.Duration}
	}
	if wasUnfitBefore && !task.IsTransaction() { // a transaction would lose its place in its namespace queues
		task.NotBefore = now + unfitAgainPause
	}
	return report
}

// hasFitWorker reports whether a task should try a further worker after unfit ones. In a large farm
// it tries only some of those that were unfit for other tasks of its work, so that a wrong name of
// a program fails each task soon.
func (h *Health) hasFitWorker(task *record.Task) bool {
	failed, work := task.FailedAttempts(), task.Work()
	if failed.Unfit >= record.MaxUnfit {
		return false
	}
	hasTriedMany := failed.Unfit >= record.MaxFailedAttempts
	return h.placement.HasWorker(&task.Placing, func(candidate *placement.Worker) bool {
		if failed.WasUnfit(candidate.ID) {
			return false
		}
		track := h.find(candidate.Owner.(*record.Worker), work, quarantine)
		wasUnfitForWork := track != nil && track.failures.unfit
		return !hasTriedMany || !wasUnfitForWork
	})
}

// followFinalFailure follows a task that fails for good. It blames the task, and acquits the
// workers of its earlier attempts. This last failure counts only against a worker that is
// quarantined or on probation.
func (h *Health) followFinalFailure(task *record.Task, report *record.Complete, now int64) {
	work := task.Work()
	for _, attempt := range task.FailedAttempts().List {
		h.acquit(work, attempt)
	}
	if track := h.find(h.workers.Get(task.Worker), work, quarantine); track != nil && track.failures.pause > 0 {
		h.countFailure(task, report, now)
	}
}

// acquit stops counting a failed attempt against its worker, because its task has turned out to be
// bad.
func (h *Health) acquit(work record.WorkID, attempt record.FailedOn) {
	track := h.find(h.workers.Get(attempt.Worker), work, quarantine)
	if track == nil || !track.isPending(attempt) {
		return
	}
	f := &track.failures
	f.count--
	f.pending--
	if f.count == 0 && !f.unfit && f.pause == 0 {
		h.dropEvidence(track, quarantine)
	}
	h.markAndStore(track.worker, quarantine)
}

// followSuccess clears the worker on which a task has succeeded, and confirms the earlier failures
// of that task.
func (h *Health) followSuccess(task *record.Task, now int64) {
	work, attempts := task.Work(), task.FailedAttempts().List
	h.clearFailures(h.workers.Get(task.Worker), work, now)
	hadFailedHere := slices.ContainsFunc(attempts, func(attempt record.FailedOn) bool {
		return attempt.Worker == task.Worker && attempt.At != 0 // without a time, it is no evidence
	})
	for _, attempt := range attempts {
		h.confirm(work, attempt, !hadFailedHere, now)
	}
}

// clearFailures removes the failures and the quarantine of a worker on which a task of the work has
// succeeded. The worker stays unfit until the next review, because it may be unfit only for some
// inputs.
func (h *Health) clearFailures(worker *record.Worker, work record.WorkID, now int64) {
	track := h.find(worker, work, quarantine)
	if track == nil || (track.failures.unfit && !track.failures.hasEvidence()) {
		return
	}
	f := &track.failures
	if f.count >= confirmedLimit {
		// The work has often failed on this very worker, so the cause lay elsewhere.
		h.forgetOutage(work)
	}
	if f.quarantined {
		h.reviewAfter(track, now, FirstQuarantine)
	}
	f.firstFailedAt, f.count, f.pending, f.confirmed = 0, 0, 0, 0
	f.quarantined, f.pause = false, 0
	if !f.unfit {
		h.dropEvidence(track, quarantine)
	}
	h.markAndStore(worker, quarantine)
}

// forgetOutage forgets the evidence against all workers for a work that has failed again and again,
// also on a worker on which it now succeeds. The cause was outside the workers, such as a database
// that was down.
func (h *Health) forgetOutage(work record.WorkID) {
	for _, worker := range h.workers.all {
		track := h.find(worker, work, quarantine)
		if track == nil {
			continue
		}
		if f := &track.failures; f.hasEvidence() && !f.unfit && f.pause == 0 {
			f.firstFailedAt, f.pending, f.confirmed = 0, 0, 0
			h.markAndStore(worker, quarantine)
		}
	}
}

// confirm settles a failed attempt whose task has succeeded, and quarantines its worker if the
// evidence suffices. succeededElsewhere means that the task has succeeded on a worker on which it
// had not failed.
func (h *Health) confirm(work record.WorkID, attempt record.FailedOn, succeededElsewhere bool, now int64) {
	track := h.find(h.workers.Get(attempt.Worker), work, quarantine)
	if track == nil || !track.failures.hasEvidence() || attempt.At < track.failures.firstFailedAt {
		return
	}
	f := &track.failures
	if track.isPending(attempt) {
		f.pending--
	}
	if succeededElsewhere && !f.quarantined {
		f.confirmed = min(f.confirmed+1, confirmedLimit)
		isQuarantined := func(other *trackRecord) bool { return other.failures.quarantined }
		if attempt.Unfit || f.confirmed == confirmedLimit || h.hasNeighbour(track, quarantine, isQuarantined) {
			h.beginQuarantine(track, now)
		}
	}
	h.markAndStore(track.worker, quarantine)
}

// beginQuarantine quarantines a worker for a work, unless workers pause for too many works.
func (h *Health) beginQuarantine(track *trackRecord, now int64) {
	f := &track.failures
	pause := min(max(2*f.pause, FirstQuarantine), LongestPause)
	if !h.keepPausing(track.work, roundUp(now+pause, reviewStep)+LongestPause) {
		return
	}
	f.quarantined, f.confirmed, f.pause = true, 0, pause
	h.reviewAfter(track, now, pause)
}

// reviewAfter sets the timer for the next review of a track record.
func (h *Health) reviewAfter(track *trackRecord, now, pause int64) {
	h.setTimer(track, quarantine, roundUp(now+pause, reviewStep))
}

// nextReview returns the next time at which reviewFailures has work, or never.
func (h *Health) nextReview() (at int64) {
	if timers := h.timers[quarantine]; len(timers) > 0 {
		at = timers[0].at
	}
	for _, p := range h.pausingWorks {
		if at == never || p.until < at {
			at = p.until
		}
	}
	return at
}

// reviewFailures ends the quarantines, probations and marks whose time is over.
func (h *Health) reviewFailures(now int64) {
	if at := h.nextReview(); at == never || at > now {
		return
	}
	workersByJob := runningJobs(h.workers.all)
	for len(h.timers[quarantine]) > 0 && h.timers[quarantine][0].at <= now {
		track := h.timers[quarantine][0].track
		h.review(track, workersByJob[track.job], now)
	}
	h.expireWorks(now)
}

// review moves a track record on when its timer is due. jobWorkers are workers that run tasks of
// its job.
//
// The marks of failures last while other workers run tasks of the same job, up to maxFailureAge. A
// slot then becomes free there before long, and a retry on the failing worker would be wasted.
func (h *Health) review(track *trackRecord, jobWorkers []*record.Worker, now int64) {
	f := &track.failures
	runsElsewhere := slices.ContainsFunc(jobWorkers, func(worker *record.Worker) bool { return worker != track.worker })
	switch {
	case f.quarantined: // the probation begins
		h.reviewAfter(track, now, FirstQuarantine)
	case f.count > 0 && runsElsewhere && now < f.lastFailedAt+maxFailureAge: // the marks stay
		f.pause = 0
		h.reviewAfter(track, now, FirstQuarantine)
	default: // the marks end, but the evidence stays, because the failed tasks can take hours elsewhere
		f.excused = true
		f.pause = 0
		h.setTimer(track, quarantine, never)
	}
	f.quarantined, f.unfit = false, false
	if !f.hasEvidence() && track.timers[quarantine].at == never {
		h.dropEvidence(track, quarantine)
	}
	h.markAndStore(track.worker, quarantine)
}

// runningJobs returns up to two workers for each job with running tasks. Two suffice to tell
// whether the job runs on another worker than a given one.
func runningJobs(workers []*record.Worker) map[string][]*record.Worker {
	jobs := map[string][]*record.Worker{}
	for _, worker := range workers {
		for _, task := range worker.Tasks {
			if job := task.WorkJob(); job != "" && len(jobs[job]) < 2 && !slices.Contains(jobs[job], worker) {
				jobs[job] = append(jobs[job], worker)
			}
		}
	}
	return jobs
}

func (tr *trackRecord) appendFailures(b []byte) []byte {
	f := &tr.failures
	for _, text := range [...]string{f.workName, f.token, f.lastTask, f.lastCause} {
		b = wire.AppendString(b, text)
	}
	for _, nanos := range [...]int64{f.firstFailedAt, f.lastFailedAt, f.pause, tr.timers[quarantine].at} {
		b = wire.AppendInt(b, nanos)
	}
	b = wire.AppendUint(b, uint64(f.count))
	b = wire.AppendUint(b, uint64(f.pending))
	b = append(b, f.confirmed)
	b = wire.AppendBool(b, f.excused)
	b = wire.AppendBool(b, f.unfit)
	return wire.AppendBool(b, f.quarantined)
}

func (tr *trackRecord) readFailures(r *wire.Reader) (reviewAt int64) {
	f := &tr.failures
	f.workName, f.token, f.lastTask, f.lastCause = r.String(), r.String(), r.String(), r.String()
	f.firstFailedAt, f.lastFailedAt, f.pause, reviewAt = r.Int(), r.Int(), r.Int(), r.Int()
	f.count, f.pending, f.confirmed = uint32(r.Uint()), uint32(r.Uint()), r.Byte()
	f.excused, f.unfit, f.quarantined = r.Bool(), r.Bool(), r.Bool()
	return reviewAt
}

// describeWork names the work of a task for people.
func describeWork(task *record.Task) string {
	var kind, handler string
	if task.Options != nil {
		kind, handler = task.Options.Work, kinds.HandlerIn(task.Options.Needs)
	}
	switch {
	case task.WorkJob() != "":
		return "job " + task.Job
	case handler != "":
		return "handler " + handler
	case kind != "":
		return kinds.Name(kind).Plural()
	}
	return kinds.Cell.Plural()
}
