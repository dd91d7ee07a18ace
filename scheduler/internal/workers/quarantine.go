package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A failure alone proves nothing against a worker, so it only makes retries prefer other workers.
// An error that a method returns to its caller does not count at all. Otherwise the later fate of
// the task decides. If the task fails for good, its input was bad, and the worker is acquitted. If
// it succeeds elsewhere, that confirms the failure. Three confirmed failures quarantine the worker,
// and so does one if the worker was unfit: if it could not start the attempt, or could not store
// its result.
//
// When a quarantine ends, the worker is on probation until the next review. A failure in that time
// quarantines it again at once, for twice as long.
//
// A fault of a worker is not the task's, so it uses no retry. The worker reports a lasting fault,
// such as a missing program or a read-only work folder, as Unfit. The task then runs elsewhere, and
// only when every suitable worker is unfit does the last report count as a failure. The worker
// reports a shortage of disk space, processes, memory or open files as Disturbed. The task then
// runs again, preferably elsewhere, and never fails because of that. The worker reports any other
// fault as Disturbed too, and as Unfit when one task meets it there for the third time.

const (
	// convincing is the number of confirmed failures that quarantine a worker.
	convincing = 3
	// ManyFailures is the number of failed tasks that make a worker suspect.
	ManyFailures = 8
	// FirstQuarantine is the length of the first quarantine, and the time between two reviews.
	FirstQuarantine = 30 * record.Second
	// Reviews take place at multiples of reviewStep, because each can examine all running tasks.
	reviewStep = 5 * record.Second
	// refaultPause is the wait of a task after a worker has been unfit for it a second time.
	refaultPause = record.Second
)

// failures is the part of a track record that can quarantine the worker. Its timer is the time of
// the next review.
type failures struct {
	since     int64  // log time of the first failure that counts as evidence; 0: none
	failedAt  int64  // log time of the last failure
	count     uint32 // tasks that have failed here, without those that have turned out to be bad
	pending   uint32 // those of them that have not ended
	confirmed uint8  // tasks that have failed here and succeeded elsewhere

	excused     bool  // the failures are too old to give the worker marks
	unfit       bool  // the worker could not start or store an attempt
	quarantined bool  // the worker pauses
	pause       int64 // length of the last quarantine; 0 if the probation after it is over

	// For people:
	name, by    string // the work, and its token
	task, cause string // the last failure
}

// Quarantine describes a work that a worker does not get at present, unless no other worker is
// left.
type Quarantine struct {
	Work        string // for people, such as "job sweep"
	By          string // token of the work
	Task, Cause string // the last failure on the worker
	Until       int64  // log time at which the worker gets such tasks again
}

// Quarantines returns the works for which a worker is quarantined.
func (h *Health) Quarantines(w *record.Worker) (list []Quarantine) {
	for _, x := range h.tracks[w][quarantine] {
		if f := &x.failures; f.quarantined {
			list = append(list, Quarantine{Work: f.name, By: f.by, Task: f.task, Cause: f.cause, Until: x.timers[quarantine].at})
		}
	}
	return list
}

// followFailures is the part of FollowReport for quarantines.
func (h *Health) followFailures(t *record.Task, c *record.Complete, now int64) *record.Complete {
	switch {
	case c.Status == record.Success && len(h.tracks) > 0:
		h.followSuccess(t, now)
	case c.Status == record.Failure && t.Source().Answers() && record.DecodeFailure(c.Cause).Kind == source.Returned:
		// The error is the answer to a call.
	case c.Status == record.Failure && t.Failures >= t.Retries:
		// The task has no retry left.
		h.followLastFailure(t, c.Cause, now)
	case c.Status == record.Failure:
		h.countFailure(t, c.Cause, false, now)
		t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: now, Host: h.HostOf(h.workers.Get(t.Worker))})
	case c.Status == record.Disturbed:
		h.countFailure(t, c.Cause, false, now)
		t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: now})
	case c.Status == record.Unfit:
		return h.followUnfit(t, c, now)
	}
	return c
}

// countFailure counts a failed attempt against its worker. The task must not have it among its
// failed attempts yet.
func (h *Health) countFailure(t *record.Task, cause string, unfit bool, now int64) {
	x, isNew := h.open(h.workers.Get(t.Worker), t, quarantine)
	f := &x.failures
	if isNew {
		f.name, f.by = describeWork(t), t.By
	}
	if f.since == 0 {
		f.since = now
	}
	f.failedAt, f.task, f.cause = now, t.ID, cause[:min(len(cause), record.MaxCauseBytes)]
	f.unfit = f.unfit || unfit
	f.excused = f.excused && unfit
	if !unfit && !slices.ContainsFunc(t.FailedAttempts().List, x.isPending) {
		f.count++
		f.pending++
	}
	switch {
	case f.pause > 0 && !f.quarantined: // it is on probation
		h.beginQuarantine(x, now)
	case x.timers[quarantine].at == 0:
		h.reviewAfter(x, now, FirstQuarantine)
	}
	h.changed(x.worker, quarantine)
}

// isPending reports whether failures.pending includes a failed attempt of a task of the work.
func (x *trackRecord) isPending(a record.FailedOn) bool {
	f := &x.failures
	return a.Worker == x.worker.ID && !a.Unfit && f.pending > 0 && f.since != 0 && a.At >= f.since
}

// followUnfit returns a failure instead of the report if no worker is left for the task.
func (h *Health) followUnfit(t *record.Task, c *record.Complete, now int64) *record.Complete {
	again := t.FailedAttempts().WasUnfit(t.Worker)
	h.countFailure(t, c.Cause, true, now)
	t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: now, Unfit: true})
	if !t.Cancelling && !h.hasFitWorker(t) {
		t.FailedAttempts().BeginRound()
		return &record.Complete{Status: record.Failure, Cause: c.Cause, Outcome: c.Outcome, Duration: c.Duration}
	}
	if again && !t.IsTransaction() { // a transaction would lose its place in its namespace queues
		t.NotBefore = now + refaultPause
	}
	return c
}

// hasFitWorker reports whether a task should try a further worker after unfit ones. In a large farm
// it tries only some of those that were unfit for other tasks of its work, so that a wrong name of
// a program fails each task soon.
func (h *Health) hasFitWorker(t *record.Task) bool {
	failed, work := t.FailedAttempts(), t.Work()
	return failed.Unfit < record.MaxUnfit && h.placement.HasWorker(&t.Placing, func(w *placement.Worker) bool {
		x := h.find(w.Owner.(*record.Worker), work, quarantine)
		return !failed.WasUnfit(w.ID) && (failed.Unfit < record.MaxFailedAttempts || x == nil || !x.failures.unfit)
	})
}

// followLastFailure follows a task that fails for good. It blames the task, and acquits the workers
// of its earlier attempts. This last failure counts only against a worker that is quarantined or on
// probation.
func (h *Health) followLastFailure(t *record.Task, cause string, now int64) {
	work := t.Work()
	for _, a := range t.FailedAttempts().List {
		h.acquit(work, a)
	}
	if x := h.find(h.workers.Get(t.Worker), work, quarantine); x != nil && x.failures.pause > 0 {
		h.countFailure(t, cause, false, now)
	}
}

// acquit takes back a failed attempt.
func (h *Health) acquit(work record.WorkID, a record.FailedOn) {
	x := h.find(h.workers.Get(a.Worker), work, quarantine)
	if x == nil || !x.isPending(a) {
		return
	}
	f := &x.failures
	f.count--
	f.pending--
	if f.count == 0 && !f.unfit && f.pause == 0 {
		h.drop(x, quarantine)
	}
	h.changed(x.worker, quarantine)
}

// followSuccess clears the worker on which a task has succeeded, and confirms the earlier failures
// of that task.
func (h *Health) followSuccess(t *record.Task, now int64) {
	work, list := t.Work(), t.FailedAttempts().List
	h.clearFailures(h.workers.Get(t.Worker), work, now)
	elsewhere := !slices.ContainsFunc(list, func(a record.FailedOn) bool { return a.Worker == t.Worker && a.At != 0 })
	for _, a := range list {
		h.confirm(work, a, elsewhere, now)
	}
}

// clearFailures follows a success on a worker. The worker stays unfit until the next review,
// because it may be unfit only for some inputs.
func (h *Health) clearFailures(w *record.Worker, work record.WorkID, now int64) {
	x := h.find(w, work, quarantine)
	if x == nil || (x.failures.unfit && x.failures.since == 0) {
		return
	}
	f := &x.failures
	if f.count >= convincing {
		// The work has often failed on this very worker, so the cause lay elsewhere.
		h.forgetOutage(work)
	}
	if f.quarantined {
		h.reviewAfter(x, now, FirstQuarantine)
	}
	f.since, f.count, f.pending, f.confirmed = 0, 0, 0, 0
	f.quarantined, f.pause = false, 0
	if !f.unfit {
		h.drop(x, quarantine)
	}
	h.changed(w, quarantine)
}

// forgetOutage forgets the evidence against all workers for a work that has failed again and again,
// also on a worker on which it now succeeds. The cause was outside the workers, such as a database
// that was down.
func (h *Health) forgetOutage(work record.WorkID) {
	for _, w := range h.workers.all {
		x := h.find(w, work, quarantine)
		if x == nil {
			continue
		}
		if f := &x.failures; f.since != 0 && !f.unfit && f.pause == 0 {
			f.since, f.pending, f.confirmed = 0, 0, 0
			h.changed(w, quarantine)
		}
	}
}

// confirm follows the success of a task that had a failed attempt. elsewhere means that the task
// has succeeded on a worker on which it had not failed.
func (h *Health) confirm(work record.WorkID, a record.FailedOn, elsewhere bool, now int64) {
	x := h.find(h.workers.Get(a.Worker), work, quarantine)
	if x == nil || x.failures.since == 0 || a.At < x.failures.since {
		return
	}
	f := &x.failures
	if x.isPending(a) {
		f.pending--
	}
	if elsewhere && !f.quarantined {
		f.confirmed = min(f.confirmed+1, convincing)
		isQuarantined := func(o *trackRecord) bool { return o.failures.quarantined }
		if a.Unfit || f.confirmed == convincing || h.hasNeighbour(x, quarantine, isQuarantined) {
			h.beginQuarantine(x, now)
		}
	}
	h.changed(x.worker, quarantine)
}

// beginQuarantine quarantines a worker for a work, unless workers pause for too many works.
func (h *Health) beginQuarantine(x *trackRecord, now int64) {
	f := &x.failures
	pause := min(max(2*f.pause, FirstQuarantine), LongestPause)
	if !h.keepPausing(x.work, reviewTime(now+pause)+LongestPause) {
		return
	}
	f.quarantined, f.confirmed, f.pause = true, 0, pause
	h.reviewAfter(x, now, pause)
}

func (h *Health) reviewAfter(x *trackRecord, now, pause int64) {
	h.setTimer(x, quarantine, reviewTime(now+pause))
}

// reviewTime returns the earliest time for a review that is not before the given one.
func reviewTime(at int64) int64 { return (at + reviewStep - 1) / reviewStep * reviewStep }

// nextReview returns the next time at which reviewFailures has work, or 0.
func (h *Health) nextReview() (at int64) {
	if timers := h.timers[quarantine]; len(timers) > 0 {
		at = timers[0].at
	}
	for _, p := range h.pausingWorks {
		if at == 0 || p.until < at {
			at = p.until
		}
	}
	return at
}

// reviewFailures ends the quarantines, probations and marks whose time is over.
//
// The marks of failures last while other workers run tasks of the same job, up to longestHold. A
// slot then becomes free there before long, and a retry on the failing worker would be wasted.
func (h *Health) reviewFailures(now int64) {
	if at := h.nextReview(); at == 0 || at > now {
		return
	}
	running := runningJobs(h.workers.all)
	for len(h.timers[quarantine]) > 0 && h.timers[quarantine][0].at <= now {
		x := h.timers[quarantine][0].of
		f := &x.failures
		runsElsewhere := slices.ContainsFunc(running[x.job], func(w *record.Worker) bool { return w != x.worker })
		switch {
		case f.quarantined:
			h.reviewAfter(x, now, FirstQuarantine)
		case f.count > 0 && runsElsewhere && now < f.failedAt+longestHold:
			f.pause = 0
			h.reviewAfter(x, now, FirstQuarantine)
		default: // the evidence stays, because the tasks that failed here can take hours elsewhere
			f.excused, f.pause = true, 0
			h.setTimer(x, quarantine, 0)
		}
		f.quarantined, f.unfit = false, false
		if f.since == 0 && x.timers[quarantine].at == 0 {
			h.drop(x, quarantine)
		}
		h.changed(x.worker, quarantine)
	}
	h.expireWorks(now)
}

// runningJobs returns up to two workers for each job with running tasks.
func runningJobs(workers []*record.Worker) map[string][]*record.Worker {
	jobs := map[string][]*record.Worker{}
	for _, w := range workers {
		for _, t := range w.Tasks {
			if job := t.WorkJob(); job != "" && len(jobs[job]) < 2 && !slices.Contains(jobs[job], w) {
				jobs[job] = append(jobs[job], w)
			}
		}
	}
	return jobs
}

func (x *trackRecord) appendFailures(b []byte) []byte {
	f := &x.failures
	for _, text := range [...]string{f.name, f.by, f.task, f.cause} {
		b = wire.AppendString(b, text)
	}
	for _, t := range [...]int64{f.since, f.failedAt, f.pause, x.timers[quarantine].at} {
		b = wire.AppendInt(b, t)
	}
	b = append(wire.AppendUint(wire.AppendUint(b, uint64(f.count)), uint64(f.pending)), f.confirmed)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, f.excused), f.unfit), f.quarantined)
}

func (x *trackRecord) readFailures(r *wire.Reader) (reviewAt int64) {
	f := &x.failures
	f.name, f.by, f.task, f.cause = r.String(), r.String(), r.String(), r.String()
	f.since, f.failedAt, f.pause, reviewAt = r.Int(), r.Int(), r.Int(), r.Int()
	f.count, f.pending, f.confirmed = uint32(r.Uint()), uint32(r.Uint()), r.Byte()
	f.excused, f.unfit, f.quarantined = r.Bool(), r.Bool(), r.Bool()
	return reviewAt
}

// describeWork names the work of a task for people.
func describeWork(t *record.Task) string {
	var kind, handler string
	if t.Options != nil {
		kind, handler = t.Options.Work, kinds.HandlerIn(t.Options.Needs)
	}
	switch {
	case t.WorkJob() != "":
		return "job " + t.Job
	case handler != "":
		return "handler " + handler
	case kind != "":
		return kinds.Name(kind).Plural()
	}
	return kinds.Cell.Plural()
}
