package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// The streak of a worker consists of the inputs of a job that have failed there in a row. After a
// long streak the worker cools down, if another worker has no such streak and can do the job:
//
//	             long streak            the pause is over          it gets one task
//	counting ──────────────▶ cooling ───────────────────▶ ready ──────────────────▶ probed
//	    ▲                       ▲        the probe fails, and the pause grows         │
//	    │                       └─────────────────────────────────────────────────────┤
//	    └──────────────────── the probe outlives the failures ────────────────────────┘
//
// The tasks of the job avoid a worker while it is cooling or probed. Any success on the worker ends
// its streak, and so does the end of the job. A cooldown only steers first attempts, so it repeats
// nothing.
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
	ready
	probed
)

// streak is the part of a track record that can make the worker cool down. Its timer is the end of
// the phase cooling or probed.
type streak struct {
	count    uint32 // inputs that have failed since the last success
	long     bool   // they are enough for a cooldown
	proven   bool   // the worker has had results in the job before
	failedAt int64  // log time of the last failure
	longest  int64  // duration of the longest failed attempt

	phase phase
	pause int64 // length of the last cooldown
}

// CoolsDown reports whether a worker gets the inputs of a job only as probes. w can be nil.
func (h *Health) CoolsDown(w *record.Worker, job string) bool {
	return slices.ContainsFunc(h.tracks[w][cooldown], func(x *trackRecord) bool { return x.job == job && x.streak.phase != counting })
}

// followStreak is the part of FollowReport for cooldowns. tallied is the job that counts the
// results of t by worker, or nil.
func (h *Health) followStreak(t *record.Task, c *record.Complete, tallied *record.Job, now int64) {
	hasResults := c.Status == record.Success || c.InputsDone > 0
	// A task that is divided or retried would count its inputs twice. A report with several Parts
	// divides its task into that many tasks.
	isNewFailure := c.Status == record.Failure && t.Failures == 0 && len(c.Parts) < 2 && !t.Cancelling
	switch {
	case hasResults && len(h.tracks) > 0:
		if x := h.find(h.workers.Get(t.Worker), t.Work(), cooldown); x != nil {
			h.endStreak(x)
		}
	case !hasResults && isNewFailure && tallied != nil:
		h.extendStreak(tallied, t, c.Duration, now)
	}
}

func (h *Health) endStreak(x *trackRecord) {
	h.drop(x, cooldown)
	h.changed(x.worker, cooldown)
}

// extendStreak counts the failure of a running task, and decides whether its worker cools down.
func (h *Health) extendStreak(j *record.Job, t *record.Task, took, now int64) {
	x, _ := h.open(h.workers.Get(t.Worker), t, cooldown)
	k := &x.streak
	k.count++
	k.failedAt = now
	k.longest = max(k.longest, min(took, longestHold))
	k.proven = !j.Tallies.LacksResults(x.worker.ID)
	isLong := func(o *trackRecord) bool { return o.streak.long }
	// A worker without results needs only one failure if a neighbour, which is another worker of
	// its machine, has a long streak.
	k.long = k.long || k.count > x.tolerated() || (!k.proven && h.hasNeighbour(x, cooldown, isLong))
	switch {
	case !k.long:
	case !h.hasBetterWorker(j, t, now):
		h.endCooldowns(x.work, func(*streak) bool { return true })
	case k.proven && h.failsOnOtherProven(x):
		h.endCooldowns(x.work, func(o *streak) bool { return o.proven })
	case k.phase == counting:
		h.beginCooldown(x, firstCooldown, now)
	case k.phase == probed:
		h.beginCooldown(x, min(k.pause*cooldownGrowth, LongestPause), now)
	}
	h.changed(x.worker, cooldown)
}

// tolerated returns the number of failures that a streak can have without being long. One failure
// in each slot is no evidence yet. With the attempts that still run, a broken worker thus fails at
// most twice as many inputs as it has slots.
func (x *trackRecord) tolerated() uint32 {
	if x.streak.proven {
		return x.worker.Slots + ManyFailures
	}
	return x.worker.Slots
}

// hasBetterWorker reports whether another worker could run a failing task, and does not only fail
// such tasks. A worker that is full of other work counts only if it has had results in the job, or
// else bad inputs would wait for it.
func (h *Health) hasBetterWorker(j *record.Job, t *record.Task, now int64) bool {
	work := t.Work()
	return h.placement.HasWorker(&t.Placing, func(p *placement.Worker) bool {
		w := p.Owner.(*record.Worker)
		if w.ID == t.Worker || w.Silent() {
			return false
		}
		if x := h.find(w, work, cooldown); x != nil && x.streak.long {
			return x.hasSurvivor(now)
		}
		ofJob := func(o *record.Task) bool { return o.WorkJob() == j.ID }
		return p.Load() < int(w.Slots) || j.Tallies.HasResults(w.ID) || slices.ContainsFunc(w.Tasks, ofJob)
	})
}

// hasSurvivor reports whether the worker runs an attempt of the job that has outlived the failures.
func (x *trackRecord) hasSurvivor(now int64) bool {
	return slices.ContainsFunc(x.worker.Tasks, func(t *record.Task) bool { return t.WorkJob() == x.job && now-t.Started >= x.streak.survival() })
}

// survival returns the age at which an attempt has outlived the failures.
func (k *streak) survival() int64 { return outliveFactor*k.longest + outliveMargin }

// failsOnOtherProven reports whether a further worker with results in the job has just had a long
// streak. Two machines seldom break together, so the job has then reached a run of bad inputs.
func (h *Health) failsOnOtherProven(x *trackRecord) bool {
	return slices.ContainsFunc(h.workers.all, func(w *record.Worker) bool {
		o := h.find(w, x.work, cooldown)
		return o != nil && o != x && o.streak.long && o.streak.proven && x.streak.failedAt-o.streak.failedAt <= LongestPause
	})
}

func (h *Health) beginCooldown(x *trackRecord, pause, now int64) {
	x.streak.pause = pause
	h.enter(x, cooling, now+pause)
}

// endCooldowns gives the tasks of a work to all workers again whose streaks match.
func (h *Health) endCooldowns(work record.WorkID, matches func(*streak) bool) {
	for _, w := range h.workers.all {
		if x := h.find(w, work, cooldown); x != nil && x.streak.phase != counting && matches(&x.streak) {
			h.enter(x, counting, 0)
			h.changed(w, cooldown)
		}
	}
}

// enter begins a phase. until is its end, or 0. If workers pause for too many works, the streak
// returns to counting instead.
func (h *Health) enter(x *trackRecord, p phase, until int64) {
	if until != 0 && !h.keepPausing(x.work, until+LongestPause) {
		p, until = counting, 0
	}
	x.streak.phase = p
	h.setTimer(x, cooldown, until)
}

// RecordProbe follows the start of an attempt. A worker whose cooldown is over gets only this one.
func (h *Health) RecordProbe(t *record.Task, w *record.Worker, now int64) {
	if len(h.tracks) == 0 || len(h.tracks[w][cooldown]) == 0 {
		return
	}
	if x := h.find(w, t.Work(), cooldown); x != nil && x.streak.phase == ready {
		h.enter(x, probed, now+x.streak.survival())
		h.changed(w, cooldown)
	}
}

// reviewCooldowns ends the phases whose time is over.
func (h *Health) reviewCooldowns(now int64) {
	for len(h.timers[cooldown]) > 0 && h.timers[cooldown][0].at <= now {
		x := h.timers[cooldown][0].of
		if x.streak.phase == probed && x.hasSurvivor(now) {
			h.endStreak(x)
			continue
		}
		h.enter(x, ready, 0)
		h.changed(x.worker, cooldown)
	}
}

func (x *trackRecord) appendStreak(b []byte) []byte {
	k := &x.streak
	b = wire.AppendBool(wire.AppendBool(wire.AppendUint(b, uint64(k.count)), k.long), k.proven)
	b = append(b, byte(k.phase))
	for _, t := range [...]int64{k.failedAt, k.longest, k.pause, x.timers[cooldown].at} {
		b = wire.AppendInt(b, t)
	}
	return b
}

func (x *trackRecord) readStreak(r *wire.Reader) (until int64) {
	k := &x.streak
	k.count, k.long, k.proven, k.phase = uint32(r.Uint()), r.Bool(), r.Bool(), phase(r.Byte())
	k.failedAt, k.longest, k.pause = r.Int(), r.Int(), r.Int()
	return r.Int()
}
