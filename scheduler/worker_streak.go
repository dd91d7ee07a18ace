package scheduler

import (
	"slices"

	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
)

// Without retries no task runs on two workers, so nothing confirms a doubt (see worker_health.go). From the level
// RestingWorkers on, the state therefore also counts the streak of a worker: the inputs of a job that have failed there
// in a row. After a long streak the worker cools down, if another worker has no such streak and can do the job:
//
//	             long streak            the pause is over          it gets one task
//	counting ──────────────▶ cooling ───────────────────▶ ready ──────────────────▶ probed
//	    ▲                       ▲        the probe fails, and the pause grows         │
//	    │                       └─────────────────────────────────────────────────────┤
//	    └──────────────────── the probe outlives the failures ────────────────────────┘
//
// The tasks of the job avoid a worker while it is cooling or probed. Any success on the worker ends its streak, and so
// does the end of the job or of the worker. A cooldown only steers first attempts, so it repeats nothing.
//
// The inputs can be bad instead of the worker. So the first pause is short, and all cooldowns of a job end when no worker is
// left that does better.

const (
	firstCooldown  = 3 * second
	cooldownGrowth = 10 // from one pause to the next, up to longestPause

	// An attempt has outlived the failures of a streak after outliveFactor times the longest of them, plus outliveMargin.
	outliveFactor = 2
	outliveMargin = second

	maxStreaks = 16 // of one worker; the one with the oldest failure gives way
)

// streakPhase is the state of a streak in the diagram above.
type streakPhase uint8

const (
	counting streakPhase = iota
	cooling
	ready
	probed
)

// streak has the inputs of one work that have failed on one worker since its last success.
type streak struct {
	worker *Worker
	work   workID
	job    string

	failures uint32
	long     bool  // there are enough failures for a cooldown
	proven   bool  // the worker has had results in the job before
	failedAt int64 // time of the last failure
	longest  int64 // duration of the longest failed attempt

	phase streakPhase
	pause int64 // length of the last cooldown
	until int64 // end of the phase cooling or probed; 0 in the others

	heapIndex heap.Position
}

// Before orders streaks by the ends of their phases.
func (x *streak) Before(o *streak) bool {
	switch {
	case x.until != o.until:
		return x.until < o.until
	case x.worker != o.worker:
		return x.worker.ID < o.worker.ID
	}
	return x.work < o.work
}

// Position implements heap.Item.
func (x *streak) Position() *heap.Position { return &x.heapIndex }

// tolerated returns the number of failures that a streak can have without being long. One wave of attempts is no
// evidence yet. With the attempts that still run, a broken worker thus fails at most twice its slots.
func (x *streak) tolerated() uint32 {
	if x.proven {
		return x.worker.Slots + manyFailures
	}
	return x.worker.Slots
}

// survival returns the age at which an attempt has outlived the failures.
func (x *streak) survival() int64 { return outliveFactor*x.longest + outliveMargin }

// hasSurvivor reports whether the worker runs an attempt of the job that has outlived the failures.
func (x *streak) hasSurvivor(now int64) bool {
	return slices.ContainsFunc(x.worker.tasks, func(t *TaskRecord) bool { return t.workJob() == x.job && now-t.Started >= x.survival() })
}

// streakOf returns a streak, or nil.
func (h *workerHealth) streakOf(w *Worker, work workID) *streak {
	for _, x := range h.streaks[w] {
		if x.work == work {
			return x
		}
	}
	return nil
}

// followStreak updates the streak of a worker for the accepted report of a running task, before the attempt ends.
func (s *State) followStreak(t *TaskRecord, c *Complete) {
	hasResults := c.Status == Success || c.InputsDone > 0
	// A task that is divided or retried would count its inputs twice.
	isNewFailure := c.Status == Failure && t.Failures == 0 && len(c.Parts) < 2 && !t.Cancelling
	switch {
	case hasResults && len(s.health.streaks) > 0:
		s.health.endStreak(s.health.streakOf(s.workers.get(t.Worker), t.work()))
	case !hasResults && isNewFailure:
		if j := s.jobs.talliedJob(t, s.Level); j != nil {
			s.extendStreak(j, t, c.Duration)
		}
	}
}

// extendStreak counts the failure of a running task, and decides whether its worker cools down.
func (s *State) extendStreak(j *Job, t *TaskRecord, took int64) {
	h, w := &s.health, s.workers.get(t.Worker)
	x := h.openStreak(w, t)
	x.failures++
	x.failedAt = s.Clock
	x.longest = max(x.longest, min(took, longestHold))
	x.proven = !j.Tallies.lacksResults(w.ID)
	hasLongStreak := func(o *Worker) bool {
		other := h.streakOf(o, x.work)
		return other != nil && other.long
	}
	x.long = x.long || x.failures > x.tolerated() || (!x.proven && h.machines.hasNeighbour(w, hasLongStreak))
	switch {
	case !x.long:
	case !s.hasBetterWorker(j, t):
		h.endCooldowns(s.workers.list, x.work, func(*streak) bool { return true })
	case x.proven && h.failsOnOtherProven(s.workers.list, x):
		h.endCooldowns(s.workers.list, x.work, func(o *streak) bool { return o.proven })
	case x.phase == counting:
		h.beginCooldown(x, firstCooldown, s.Clock)
	case x.phase == probed:
		h.beginCooldown(x, min(x.pause*cooldownGrowth, longestPause), s.Clock)
	}
	h.streaksChanged(w)
}

// openStreak returns the streak for the work of a task, as the newest one of the worker.
func (h *workerHealth) openStreak(w *Worker, t *TaskRecord) *streak {
	x := h.streakOf(w, t.work())
	if x == nil {
		x = &streak{worker: w, work: t.work(), job: t.Job}
	}
	list := slices.DeleteFunc(h.streaks[w], func(o *streak) bool { return o == x })
	if len(list) == maxStreaks {
		heap.Remove(&h.cooldowns, list[0])
		list = slices.Delete(list, 0, 1)
	}
	h.streaks[w] = append(list, x)
	return x
}

// hasBetterWorker reports whether another worker could run a failing task, and does not only fail such tasks. A worker
// that is full of other work counts only if it has had results in the job, or else bad inputs would wait for it.
func (s *State) hasBetterWorker(j *Job, t *TaskRecord) bool {
	work := t.work()
	return s.placement.HasWorker(&t.placing, func(p *placement.Worker) bool {
		w := p.Owner.(*Worker)
		if w.ID == t.Worker || w.Silent() {
			return false
		}
		if x := s.health.streakOf(w, work); x != nil && x.long {
			return x.hasSurvivor(s.Clock)
		}
		ofJob := func(o *TaskRecord) bool { return o.workJob() == j.ID }
		return p.Load() < int(w.Slots) || j.Tallies.hasResults(w.ID) || slices.ContainsFunc(w.tasks, ofJob)
	})
}

// failsOnOtherProven reports whether a further worker with results in the job has just had a long streak. Two machines
// seldom break together, so the job has then reached a run of bad inputs.
func (h *workerHealth) failsOnOtherProven(workers []*Worker, x *streak) bool {
	return slices.ContainsFunc(workers, func(w *Worker) bool {
		o := h.streakOf(w, x.work)
		return o != nil && o != x && o.long && o.proven && x.failedAt-o.failedAt <= longestPause
	})
}

// beginCooldown begins a pause.
func (h *workerHealth) beginCooldown(x *streak, pause, now int64) {
	x.pause = pause
	h.enter(x, cooling, now+pause)
}

// enter begins a phase. until is its end, or 0. No worker cools down if too many works have workers that their tasks avoid.
func (h *workerHealth) enter(x *streak, phase streakPhase, until int64) {
	if until != 0 && !h.listAside(x.work, until+longestPause) {
		phase, until = counting, 0
	}
	x.phase, x.until = phase, until
	heap.Update(&h.cooldowns, x, until != 0)
}

// endCooldowns gives the tasks of a work to all workers again whose streaks match.
func (h *workerHealth) endCooldowns(workers []*Worker, work workID, matches func(*streak) bool) {
	for _, w := range workers {
		if x := h.streakOf(w, work); x != nil && x.phase != counting && matches(x) {
			h.enter(x, counting, 0)
			h.streaksChanged(w)
		}
	}
}

// recordProbe follows the start of an attempt. A worker whose pause is over gets only this one.
func (h *workerHealth) recordProbe(t *TaskRecord, w *Worker, now int64) {
	if len(h.streaks[w]) == 0 {
		return
	}
	if x := h.streakOf(w, t.work()); x != nil && x.phase == ready {
		h.enter(x, probed, now+x.survival())
		h.streaksChanged(w)
	}
}

// reviewCooldowns ends the phases whose time is over.
func (h *workerHealth) reviewCooldowns(now int64) {
	for len(h.cooldowns) > 0 && h.cooldowns[0].until <= now {
		x := h.cooldowns[0]
		if x.phase == probed && x.hasSurvivor(now) {
			h.endStreak(x)
			continue
		}
		h.enter(x, ready, 0)
		h.streaksChanged(x.worker)
	}
}

// endStreak removes a streak. x can be nil.
func (h *workerHealth) endStreak(x *streak) {
	if x != nil {
		h.endStreaks(x.worker, func(o *streak) bool { return o == x })
	}
}

// endStreaks removes the streaks of a worker that match.
func (h *workerHealth) endStreaks(w *Worker, matches func(*streak) bool) {
	if !slices.ContainsFunc(h.streaks[w], matches) {
		return
	}
	for _, x := range h.streaks[w] {
		if matches(x) {
			heap.Remove(&h.cooldowns, x)
		}
	}
	h.streaks[w] = slices.DeleteFunc(h.streaks[w], matches)
	h.streaksChanged(w)
}

// forgetJob removes the streaks of a job that has ended. Before a retry, its user may have removed their cause.
func (h *workerHealth) forgetJob(workers []*Worker, job string) {
	if len(h.streaks) == 0 {
		return
	}
	for _, w := range workers {
		h.endStreaks(w, func(x *streak) bool { return x.job == job })
	}
}

// streaksChanged applies and stores the streaks of a worker.
func (h *workerHealth) streaksChanged(w *Worker) {
	h.mark(w)
	h.storeStreaks(w)
	if len(h.streaks[w]) == 0 {
		delete(h.streaks, w)
	}
}

// isUntriedAdvance reports whether a worker would get a task in advance, although it has no result in the task's job. If the
// worker is broken, it would fail all such tasks before a cooldown could begin. Cells need nothing of their machine.
func (l *jobTable) isUntriedAdvance(t *TaskRecord, w *Worker, level uint64) bool {
	if w.place.Load() < int(w.Slots) || w.ahead() == 0 || t.Home() != "" || !leadsToMachineCode(t.Options) {
		return false
	}
	j := l.talliedJob(t, level)
	return j != nil && j.Tallies.lacksResults(w.ID)
}

// Rests reports whether a worker gets the inputs of a job only as probes, because they keep failing there.
func (s *State) Rests(worker, job string) bool {
	return slices.ContainsFunc(s.health.streaks[s.workers.get(worker)], func(x *streak) bool { return x.job == job && x.phase != counting })
}
