package scheduler

import (
	"slices"

	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
)

// A worker that fails fast always has the most free slots, so it would get every task and every retry. From the
// level SickWorkers on, the state therefore has a doubt for each worker and work with a failure since the last success.
// A doubt gives its worker marks, and task_fault.go says which tasks avoid them:
//
//	failed    a task has failed there that has not turned out to be bad
//	pending   such a task has not ended, so the cause is still open
//	suspect   many such tasks have failed there, or the worker was unfit for one
//	unfit     the worker could not start or store a task
//	aside     tasks that failed there have succeeded elsewhere
//
// Only the last mark keeps new tasks away, and only it is shown. Failures alone never cause it, because the inputs can be bad.
// They only let a worker cool down, see worker_streak.go.
//
// Each mark ends by itself, see review. A success on the worker ends all but unfit, which may concern only some inputs.
// A worker that is lost or starts again has no doubts.

const (
	// convincing is the number of successes elsewhere that set a worker aside.
	convincing = 3
	// manyFailures is the number of failed tasks that make a worker suspect.
	manyFailures = 8

	firstPause   = 30 * second  // until the review of a doubt, and for which a worker is set aside at first
	longestPause = 600 * second // for which a worker is set aside; the time doubles while it keeps failing
	longestHold  = 3600 * second
	reviewStep   = 5 * second // reviews take place at multiples of it, because each can examine all running tasks

	maxDoubts     = 16 // of one worker; the one with the oldest failure gives way
	maxAsideWorks = 32 // works for which workers are set aside or cool down at the same time
)

// The grades of marks.
const (
	failedMark = iota + 1
	pendingMark
	suspectMark
	unfitMark
	asideMark
	cooldownMark // see worker_streak.go
	nearMark     // a worker of the same machine has the mark pending, see worker_host.go
	markGrades   = 8
)

// workID is a hash that is equal for tasks that are expected to fail on the same workers, see TaskRecord.work.
type workID uint64

func (id workID) mark(grade uint64) placement.Mark {
	return placement.Mark(uint64(id)*markGrades + grade)
}

// doubt has the failures of one work on one worker.
type doubt struct {
	worker *Worker
	work   workID
	job    string // job of the work, or empty

	since     int64  // time of the first failure that counts as evidence; 0: none
	failedAt  int64  // time of the last failure
	failures  uint32 // tasks that have failed here, without those that have turned out to be bad
	pending   uint32 // those of them that have not ended
	confirmed uint8  // tasks that have failed here and succeeded elsewhere
	excused   bool   // the failures give the worker no marks any more
	unfit     bool
	aside     bool
	pause     int64 // for which the worker was last set aside; 0 if its trial is over
	reviewAt  int64 // 0: never

	// For people:
	name, by    string // the work, and its token
	task, cause string // the last failure

	heapIndex heap.Position
}

// Before orders doubts by their reviews.
func (d *doubt) Before(o *doubt) bool {
	switch {
	case d.reviewAt != o.reviewAt:
		return d.reviewAt < o.reviewAt
	case d.worker != o.worker:
		return d.worker.ID < o.worker.ID
	}
	return d.work < o.work
}

// Position implements heap.Item.
func (d *doubt) Position() *heap.Position { return &d.heapIndex }

func (d *doubt) appendMarks(marks []placement.Mark) []placement.Mark {
	grades := [...]bool{
		failedMark:  d.failures > 0 && !d.excused,
		pendingMark: d.pending > 0 && !d.excused,
		suspectMark: d.failures >= manyFailures && !d.excused || d.unfit,
		unfitMark:   d.unfit,
		asideMark:   d.aside,
	}
	for grade, has := range grades {
		if has {
			marks = append(marks, d.work.mark(uint64(grade)))
		}
	}
	return marks
}

// counts reports whether pending includes a setback of a task of the work.
func (d *doubt) counts(f failedOn) bool {
	return f.worker == d.worker.ID && !f.unfit && d.pending > 0 && d.since != 0 && f.at >= d.since
}

// asideWork is a work whose tasks avoid the marks aside and cooldown. Each change of that moves all live tasks of the work,
// so it outlasts the marks.
type asideWork struct {
	work  workID
	until int64
}

// workerHealth contains the doubts and streaks. Those of a worker have the records H/<worker> and HS/<worker>, and the
// asideWorks have the record H.
type workerHealth struct {
	rec        Records
	placement  *placement.Placement
	byWorker   map[*Worker][]*doubt // the oldest failure first
	reviews    heap.Heap[*doubt]
	asideWorks []asideWork
	streaks    map[*Worker][]*streak // the oldest failure first
	cooldowns  heap.Heap[*streak]    // those whose phase has an end
	machines   machines

	// Changes that followHealth must apply.
	marksChanged, worksChanged bool
}

// get returns a doubt, or nil. w can be nil.
func (h *workerHealth) get(w *Worker, work workID) *doubt {
	for _, d := range h.byWorker[w] {
		if d.work == work {
			return d
		}
	}
	return nil
}

// failed records a failed attempt on a worker, before the task has this setback. unfit means that the attempt
// could not start or could not be stored.
func (h *workerHealth) failed(w *Worker, t *TaskRecord, cause string, unfit bool, now int64) {
	d := h.get(w, t.work())
	if d == nil {
		d = &doubt{worker: w, work: t.work(), job: t.workJob(), name: t.describeWork(), by: t.By}
	}
	list := slices.DeleteFunc(h.byWorker[w], func(o *doubt) bool { return o == d })
	if len(list) == maxDoubts {
		heap.Remove(&h.reviews, list[0])
		list = slices.Delete(list, 0, 1)
	}
	h.byWorker[w] = append(list, d)
	if d.since == 0 {
		d.since = now
	}
	d.failedAt, d.task, d.cause = now, t.ID, cause[:min(len(cause), MaxCauseBytes)]
	d.unfit = d.unfit || unfit
	d.excused = d.excused && unfit
	if !unfit && !slices.ContainsFunc(t.setbacks().list, d.counts) {
		d.failures++
		d.pending++
	}
	switch {
	case d.pause > 0 && !d.aside: // it has failed its trial
		h.setAside(d, now)
	case d.reviewAt == 0:
		h.reviewAfter(d, now, firstPause)
	}
	h.changed(w)
}

// succeeded records a success on one of the workers.
func (h *workerHealth) succeeded(workers []*Worker, w *Worker, work workID, now int64) {
	d := h.get(w, work)
	if d == nil || d.unfit && d.since == 0 {
		return
	}
	if d.failures >= convincing {
		h.dropEvidence(workers, work)
	}
	if d.aside {
		h.reviewAfter(d, now, firstPause)
	}
	d.since, d.failures, d.pending, d.confirmed = 0, 0, 0, 0
	d.aside, d.pause = false, 0
	if !d.unfit {
		h.remove(d)
	}
	h.changed(w)
}

// dropEvidence forgets the failures of a work that has failed again and again, also on a worker on which it now succeeds.
// Their cause was outside the workers, such as a database that was down.
func (h *workerHealth) dropEvidence(workers []*Worker, work workID) {
	for _, w := range workers {
		if d := h.get(w, work); d != nil && d.since != 0 && !d.unfit && d.pause == 0 {
			d.since, d.pending, d.confirmed = 0, 0, 0
			h.changed(w)
		}
	}
}

// confirm records that a task has succeeded after a failure on a worker. differs means that it has done so on a
// worker on which it had not failed.
func (h *workerHealth) confirm(w *Worker, work workID, f failedOn, differs bool, now int64) {
	d := h.get(w, work)
	if d == nil || d.since == 0 || f.at < d.since {
		return
	}
	if d.counts(f) {
		d.pending--
	}
	if differs && !d.aside {
		d.confirmed = min(d.confirmed+1, convincing)
		isAside := func(o *Worker) bool {
			other := h.get(o, work)
			return other != nil && other.aside
		}
		if f.unfit || d.confirmed == convincing || h.machines.hasNeighbour(w, isAside) {
			h.setAside(d, now)
		}
	}
	h.changed(w)
}

// acquit takes back a failure on a worker, because its task has failed for good.
func (h *workerHealth) acquit(w *Worker, work workID, f failedOn) {
	d := h.get(w, work)
	if d == nil || !d.counts(f) {
		return
	}
	d.failures--
	d.pending--
	if d.failures == 0 && !d.unfit && d.pause == 0 {
		h.remove(d)
	}
	h.changed(w)
}

// setAside sets a worker aside for a work, unless too many works have such workers.
func (h *workerHealth) setAside(d *doubt, now int64) {
	pause := min(max(2*d.pause, firstPause), longestPause)
	if !h.listAside(d.work, reviewTime(now+pause)+longestPause) {
		return
	}
	d.aside, d.confirmed, d.pause = true, 0, pause
	h.reviewAfter(d, now, pause)
}

// listAside keeps a work among the asideWorks at least until a time. It returns false if these have no space.
func (h *workerHealth) listAside(work workID, until int64) bool {
	i := slices.IndexFunc(h.asideWorks, func(a asideWork) bool { return a.work == work })
	if i < 0 {
		if len(h.asideWorks) == maxAsideWorks {
			return false
		}
		i = len(h.asideWorks)
		h.asideWorks = append(h.asideWorks, asideWork{work: work})
		h.worksChanged = true
	}
	h.asideWorks[i].until = max(h.asideWorks[i].until, until)
	h.storeWorks()
	return true
}

func (h *workerHealth) hasAside(work workID) bool {
	return slices.ContainsFunc(h.asideWorks, func(a asideWork) bool { return a.work == work })
}

// reviewTime returns the first time from at on at which a review can take place.
func reviewTime(at int64) int64 { return (at + reviewStep - 1) / reviewStep * reviewStep }

func (h *workerHealth) reviewAfter(d *doubt, now, pause int64) {
	d.reviewAt = reviewTime(now + pause)
	heap.Update(&h.reviews, d, true)
}

// nextReview returns the next time at which review has something to do, or 0.
func (h *workerHealth) nextReview() (at int64) {
	if len(h.reviews) > 0 {
		at = h.reviews[0].reviewAt
	}
	for _, a := range h.asideWorks {
		if at == 0 || a.until < at {
			at = a.until
		}
	}
	return at
}

// review ends the marks whose time is over. A worker that was set aside gets tasks again, and is set aside at once
// if one fails soon.
//
// The marks of failures last while other workers run tasks of the same job, up to longestHold. A slot then
// becomes free there before long, and a retry on the failing worker would be wasted.
func (h *workerHealth) review(workers []*Worker, now int64) {
	if at := h.nextReview(); at == 0 || at > now {
		return
	}
	running := runningJobs(workers)
	for len(h.reviews) > 0 && h.reviews[0].reviewAt <= now {
		d := h.reviews[0]
		elsewhere := running[d.job] != nil && (len(running[d.job]) > 1 || running[d.job][0] != d.worker)
		switch {
		case d.aside:
			h.reviewAfter(d, now, firstPause)
		case d.failures > 0 && elsewhere && now < d.failedAt+longestHold:
			d.pause = 0
			h.reviewAfter(d, now, firstPause)
		default: // the evidence stays, because the tasks that failed here can take hours elsewhere
			d.excused, d.pause, d.reviewAt = true, 0, 0
			heap.Remove(&h.reviews, d)
		}
		d.aside, d.unfit = false, false
		if d.since == 0 && d.reviewAt == 0 {
			h.remove(d)
		}
		h.changed(d.worker)
	}
	before := len(h.asideWorks)
	h.asideWorks = slices.DeleteFunc(h.asideWorks, func(a asideWork) bool { return a.until <= now })
	if len(h.asideWorks) < before {
		h.worksChanged = true
		h.storeWorks()
	}
}

// runningJobs returns up to two workers for each job with running tasks.
func runningJobs(workers []*Worker) map[string][]*Worker {
	jobs := map[string][]*Worker{}
	for _, w := range workers {
		for _, t := range w.tasks {
			if job := t.workJob(); job != "" && len(jobs[job]) < 2 && !slices.Contains(jobs[job], w) {
				jobs[job] = append(jobs[job], w)
			}
		}
	}
	return jobs
}

func (h *workerHealth) remove(d *doubt) {
	heap.Remove(&h.reviews, d)
	h.byWorker[d.worker] = slices.DeleteFunc(h.byWorker[d.worker], func(o *doubt) bool { return o == d })
}

// forget removes all doubts and streaks of a worker.
func (h *workerHealth) forget(w *Worker) {
	h.endStreaks(w, func(*streak) bool { return true })
	if len(h.byWorker[w]) == 0 {
		return
	}
	for _, d := range h.byWorker[w] {
		heap.Remove(&h.reviews, d)
	}
	h.byWorker[w] = nil
	h.changed(w)
}

// changed applies and stores the doubts of a worker.
func (h *workerHealth) changed(w *Worker) {
	h.mark(w)
	h.store(w)
	if len(h.byWorker[w]) == 0 {
		delete(h.byWorker, w)
	}
}

// mark updates the marks of a worker and of its machine.
func (h *workerHealth) mark(w *Worker) {
	h.markMachine(w.Host)
	h.markWorker(w)
}

func (h *workerHealth) markWorker(w *Worker) {
	marks := slices.Clone(h.machines.marks[w.Host])
	for _, d := range h.byWorker[w] {
		marks = d.appendMarks(marks)
	}
	for _, x := range h.streaks[w] {
		if x.phase == cooling || x.phase == probed {
			marks = append(marks, x.work.mark(cooldownMark))
		}
	}
	if h.placement.SetMarks(&w.place, marks) {
		h.marksChanged = true
	}
}

// SetAside describes a work that a worker does not get at present, unless no other worker is left.
type SetAside struct {
	Work        string // for people, such as "job sweep"
	By          string // token of the work
	Task, Cause string // the last failure on the worker
	Until       int64  // log time at which the worker gets such tasks again
}

// SetAsideFor returns the works for which a worker is set aside.
func (s *State) SetAsideFor(w *Worker) (list []SetAside) {
	for _, d := range s.health.byWorker[w] {
		if d.aside {
			list = append(list, SetAside{Work: d.name, By: d.by, Task: d.task, Cause: d.cause, Until: d.reviewAt})
		}
	}
	return list
}
