package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/api"
	"farm/internal/run/agent/attempts"
	"farm/scheduler"
)

// This file has workers that leave on purpose, as after SIGTERM, and join again later.

const (
	// doLeave lets worker Who drain, end, and start again after For.
	doLeave = "leave"
	// drainTimeout is the time after which a leaving worker ends anyway.
	drainTimeout = 10 * time.Second
)

// addPlannedEnds lets some workers leave, together or one after another.
func (d *planner) addPlannedEnds() {
	at := d.at()
	for range 1 + d.below(4) {
		at = oneOf(d, at, d.at())
		who := fmt.Sprint("w", 1+d.below(len(d.plan.Slots)))
		d.add(Event{At: at, Do: doLeave, Who: who, For: oneOf(d, 100*time.Millisecond, 2*time.Second, 8*time.Second)})
	}
}

// isUnplanned reports whether an event can cost a loop its stretch.
func isUnplanned(e Event) bool {
	isFault := slices.Contains(faults, e.Do) && e.Do != doDrain && e.Do != doDepose
	return isFault || e.Op == opDie
}

// hasOnlyPlannedEnds reports whether workers leave, and nothing else may cost a stretch.
func (p *Plan) hasOnlyPlannedEnds() bool {
	leaves := func(e Event) bool { return e.Do == doLeave }
	return slices.ContainsFunc(p.Events, leaves) && !slices.ContainsFunc(p.Events, isUnplanned)
}

// leave drains the worker like package agent. It starts again some time after its end.
func (k *worker) leave(back time.Duration) {
	if !k.up || k.tracker.Draining {
		return
	}
	k.tracker.Draining = true
	k.announceEnd()
	k.tracker.ReturnWaiting(time.Time{})
	k.endWhenDrained(k.w.now+drainTimeout, back)
}

func (k *worker) announceEnd() { k.addMessage(func(m *api.FromWorker) { m.Draining = true }) }

func (k *worker) endWhenDrained(over, back time.Duration) {
	isBusy := k.tracker.Count(attempts.Running)+k.tracker.Count(attempts.Reported) > 0 || k.tracker.HasDrafts()
	switch {
	case k.w.now >= over:
		k.w.hasHastyEnd = true
	case isBusy || k.sending:
		k.after(tickTime, func() { k.endWhenDrained(over, back) })
		return
	}
	k.die(back)
}

// continuesDraft reports whether a draining or silent worker may get a task.
func (c *checker) continuesDraft(task string) bool {
	return c.state.DraftOf(c.state.Task(task)).Count > 0
}

// checkNewLoss checks that no planned end has caused the newest loss of a loop.
func (c *checker) checkNewLoss(x *scheduler.StepInfo) {
	causes := []string{"takes no more tasks", "has stopped", "leader has changed", "out of turn", "the sprint", "a sprint"}
	blamesEnd := slices.ContainsFunc(causes, func(cause string) bool { return strings.Contains(x.LastLoss, cause) })
	if blamesEnd && !c.w.hasHastyEnd && c.w.plan.hasOnlyPlannedEnds() {
		c.w.fail("stretch", "all workers have left on purpose and in time, but the loop has lost a stretch: %s", x.LastLoss)
	}
}
