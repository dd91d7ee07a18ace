package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A cooldown is one of the two pauses of [Health], and needs no retries as evidence. The streak of
// a worker consists of the inputs of a job that have failed there in a row. After a long streak the
// worker cools down, if another worker has no such streak and can do the job:
//
//	           long streak          the pause is over               it gets one task
//	counting ──────────────▶ cooling ────────────────▶ awaitingProbe ───────────────▶ probing
//	    ▲                       ▲         the probe fails, and the pause grows           │
//	    │                       └────────────────────────────────────────────────────────┤
//	    └───────────── the probe runs much longer than the failed attempts ──────────────┘
//
// The tasks of the job avoid a worker while it is cooling or probing. Any success on the worker
// ends its streak, and so does the end of the job. A cooldown only steers first attempts, so it
// repeats nothing.
//
// The inputs can be bad instead of the worker. So the first pause is short, and all cooldowns of a
// job end when no worker is left that does better.

const (
	firstCooldown  = 3 * record.Second
	cooldownGrowth = 10 // from one pause to the next, up to LongestPause

	// An attempt has outlived the failures of a streak after outliveFactor times the longest of
	// them, plus outliveMargin.
	outliveFactor = 2
	outliveMargin = record.Second
)

// phase is the state of a streak in the diagram above.
type phase uint8

const (
	counting phase = iota
	cooling
	awaitingProbe
	probing
)

// streak is the part of a track record that can make the worker cool down. Its timer is the end of
// the phase cooling or probing.
type streak struct {
	count          uint32 // inputs that have failed since the last success
	isLong         bool   // they are enough for a cooldown
	proven         bool   // the worker has had results in the job before
	lastFailedAt   int64  // log time
	longestAttempt int64  // duration of the longest failed attempt

	phase phase
	pause int64 // length of the last cooldown
}

// IsInCooldown reports whether a worker gets the inputs of a job only as probes. worker can be nil.
func (h *Health) IsInCooldown(worker *record.Worker, jobID string) bool {
	return slices.ContainsFunc(h.tracks[worker][cooldown], func(track *trackRecord) bool {
		return track.job == jobID && track.streak.phase != counting
	})
}

// followForCooldown is the part of RecordReport for cooldowns. tallied is the job that counts the
// results of the task by worker, or nil.
func (h *Health) followForCooldown(task *record.Task, report *record.Complete, tallied *record.Job, now int64) {
	hasResults := report.Status == record.Success || report.InputsDone > 0
	// A task that is retried, or divided into several tasks, would count its inputs twice.
	isDivided := len(report.Parts) > 1
	isNewFailure := report.Status == record.Failure && task.Failures == 0 && !isDivided && !task.Cancelling
	switch {
	case hasResults && len(h.tracks) > 0:
		if track := h.find(h.workers.Get(task.Worker), task.Work(), cooldown); track != nil {
			h.endStreak(track)
		}
	case !hasResults && isNewFailure && tallied != nil:
		h.extendStreak(tallied, task, report.Duration, now)
	}
}

func (h *Health) endStreak(track *trackRecord) {
	h.dropEvidence(track, cooldown)
	h.markAndStore(track.worker, cooldown)
}

// extendStreak counts the failure of a running task in the streak of its worker.
func (h *Health) extendStreak(job *record.Job, task *record.Task, took, now int64) {
	track, _ := h.findOrAdd(h.workers.Get(task.Worker), task, cooldown)
	s := &track.streak
	s.count++
	s.lastFailedAt = now
	s.longestAttempt = max(s.longestAttempt, min(took, maxFailureAge))
	s.proven = !job.Tallies.LacksResults(track.worker.ID)
	s.isLong = s.isLong || h.hasEnoughFailures(track)
	if s.isLong {
		h.decideCooldown(track, job, task, now)
	}
	h.markAndStore(track.worker, cooldown)
}

// hasEnoughFailures reports whether the failures of a streak make it long.
func (h *Health) hasEnoughFailures(track *trackRecord) bool {
	if track.streak.count > track.toleratedFailures() {
		return true
	}
	// A worker without results needs only one failure if a neighbour, which is another worker of
	// its machine, has a long streak.
	hasLongStreak := func(other *trackRecord) bool { return other.streak.isLong }
	return !track.streak.proven && h.hasNeighbour(track, cooldown, hasLongStreak)
}

// decideCooldown follows a failure in a long streak. If the inputs seem to be bad, it ends
// cooldowns of the job. Otherwise the worker cools down, unless it does so already.
func (h *Health) decideCooldown(track *trackRecord, job *record.Job, task *record.Task, now int64) {
	s := &track.streak
	switch {
	case !h.hasBetterWorker(job, task, now):
		h.endCooldowns(track.work, func(*streak) bool { return true })
	case s.proven && h.failsOnOtherProvenWorker(track):
		h.endCooldowns(track.work, func(other *streak) bool { return other.proven })
	case s.phase == counting:
		h.beginCooldown(track, firstCooldown, now)
	case s.phase == probing:
		h.beginCooldown(track, min(s.pause*cooldownGrowth, LongestPause), now)
	}
}

// toleratedFailures returns the number of failures that a streak can have without being long. One
// failure in each slot is no evidence yet. With the attempts that still run, a broken worker thus
// fails at most twice as many inputs as it has slots.
func (tr *trackRecord) toleratedFailures() uint32 {
	if tr.streak.proven {
		return tr.worker.Slots + ManyFailures
	}
	return tr.worker.Slots
}

// hasBetterWorker reports whether another worker could run a failing task, and does not only fail
// such tasks. A worker that is full of other work counts only if it has had results in the job or
// runs one of its tasks, or else bad inputs would wait for it.
func (h *Health) hasBetterWorker(job *record.Job, task *record.Task, now int64) bool {
	work := task.Work()
	return h.placement.HasWorker(&task.Placing, func(candidate *placement.Worker) bool {
		worker := candidate.Owner.(*record.Worker)
		if worker.ID == task.Worker || worker.Silent() {
			return false
		}
		if track := h.find(worker, work, cooldown); track != nil && track.streak.isLong {
			return track.hasSurvivor(now)
		}
		hasFreeSlot := candidate.Load() < int(worker.Slots)
		isOfJob := func(other *record.Task) bool { return other.WorkJob() == job.ID }
		return hasFreeSlot || job.Tallies.HasResults(worker.ID) || slices.ContainsFunc(worker.Tasks, isOfJob)
	})
}

// hasSurvivor reports whether the worker runs an attempt of the job that has outlived the failures.
func (tr *trackRecord) hasSurvivor(now int64) bool {
	return slices.ContainsFunc(tr.worker.Tasks, func(task *record.Task) bool {
		return task.WorkJob() == tr.job && now-task.Started >= tr.streak.survivalAge()
	})
}

// survivalAge returns the age at which an attempt has outlived the failures.
func (s *streak) survivalAge() int64 { return outliveFactor*s.longestAttempt + outliveMargin }

// failsOnOtherProvenWorker reports whether a further worker with results in the job has just had a
// long streak. Two machines seldom break together, so the job has then reached a run of bad inputs.
func (h *Health) failsOnOtherProvenWorker(track *trackRecord) bool {
	return slices.ContainsFunc(h.workers.all, func(worker *record.Worker) bool {
		other := h.find(worker, track.work, cooldown)
		if other == nil || other == track {
			return false
		}
		isRecent := track.streak.lastFailedAt-other.streak.lastFailedAt <= LongestPause
		return other.streak.isLong && other.streak.proven && isRecent
	})
}

func (h *Health) beginCooldown(track *trackRecord, pause, now int64) {
	track.streak.pause = pause
	h.enterPhase(track, cooling, now+pause)
}

// endCooldowns returns the matching streaks of a work to the phase counting, so that their workers
// get its tasks again.
func (h *Health) endCooldowns(work record.WorkID, matches func(*streak) bool) {
	for _, worker := range h.workers.all {
		track := h.find(worker, work, cooldown)
		if track != nil && track.streak.phase != counting && matches(&track.streak) {
			h.enterPhase(track, counting, never)
			h.markAndStore(worker, cooldown)
		}
	}
}

// enterPhase begins a phase. until is its end, or the constant never. If workers pause for too many
// works, the streak returns to counting instead.
func (h *Health) enterPhase(track *trackRecord, next phase, until int64) {
	if until != never && !h.keepPausing(track.work, until+LongestPause) {
		next, until = counting, never
	}
	track.streak.phase = next
	h.setTimer(track, cooldown, until)
}

// RecordProbe must be called at the start of each attempt. If the cooldown of the worker is over,
// the attempt is its probe, and the other tasks of the work avoid the worker meanwhile.
func (h *Health) RecordProbe(task *record.Task, worker *record.Worker, now int64) {
	if len(h.tracks) == 0 || len(h.tracks[worker][cooldown]) == 0 {
		return
	}
	if track := h.find(worker, task.Work(), cooldown); track != nil && track.streak.phase == awaitingProbe {
		h.enterPhase(track, probing, now+track.streak.survivalAge())
		h.markAndStore(worker, cooldown)
	}
}

// reviewCooldowns ends the phases whose time is over.
func (h *Health) reviewCooldowns(now int64) {
	for len(h.timers[cooldown]) > 0 && h.timers[cooldown][0].at <= now {
		track := h.timers[cooldown][0].track
		if track.streak.phase == probing && track.hasSurvivor(now) {
			h.endStreak(track)
			continue
		}
		// The pause is over, or the probe has ended without a success or failure.
		h.enterPhase(track, awaitingProbe, never)
		h.markAndStore(track.worker, cooldown)
	}
}

func (tr *trackRecord) appendStreak(b []byte) []byte {
	s := &tr.streak
	b = wire.AppendUint(b, uint64(s.count))
	b = wire.AppendBool(b, s.isLong)
	b = wire.AppendBool(b, s.proven)
	b = append(b, byte(s.phase))
	for _, nanos := range [...]int64{s.lastFailedAt, s.longestAttempt, s.pause, tr.timers[cooldown].at} {
		b = wire.AppendInt(b, nanos)
	}
	return b
}

func (tr *trackRecord) readStreak(r *wire.Reader) (until int64) {
	s := &tr.streak
	s.count, s.isLong, s.proven, s.phase = uint32(r.Uint()), r.Bool(), r.Bool(), phase(r.Byte())
	s.lastFailedAt, s.longestAttempt, s.pause = r.Int(), r.Int(), r.Int()
	return r.Int()
}
