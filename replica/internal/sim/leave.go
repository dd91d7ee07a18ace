package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file has workers and nodes that leave on purpose, as after SIGTERM, and join again later.
// Such a planned end lets loops store first, so it must cost no store interval, unless it runs out
// of time.

// Verbs of planned ends.
const (
	doLeave    = "leave"    // worker Who drains, ends, and starts again after For
	doRetire   = "retire"   // an operator drains worker Who, and kills it when that command returns; it starts again after For
	doExpire   = "expire"   // the farm learns that worker Who ends after For, and it then ends without a drain
	doShutdown = "shutdown" // all nodes stop in order, and start again after For
	doRevoke   = "revoke"   // remove the token of byOwner
)

const (
	// drainTimeout is the time after which a leaving worker ends anyway.
	drainTimeout = 10 * time.Second
	// returnTime is the time in which such a worker gives its attempts back.
	returnTime = 100 * time.Millisecond
)

// byOwner is the value of Event.Who for a step that is opened with a token of its own. doToken
// creates that token, and doRevoke removes it.
const byOwner = "owner"

var ownerGrant = record.Grant{Name: byOwner, Key: record.Fingerprint{4}, Role: record.RoleRun,
	Namespaces: []string{"*"}, Queues: []string{"*"}, Allow: []string{string(kinds.Program)}}

func ownerID() string { return record.TokenID(ownerGrant.Name, ownerGrant.Key) }

// addPlannedEnds lets some workers leave, together or one after another.
func (d *planner) addPlannedEnds() {
	at := d.at()
	for range 1 + d.below(4) {
		at = oneOf(d, at, d.at())
		who := fmt.Sprint("w", 1+d.below(len(d.plan.Slots)))
		// For is the time until its restart.
		d.add(Event{At: at, Do: doLeave, Who: who, For: oneOf(d, 100*time.Millisecond, 2*time.Second, 8*time.Second)})
	}
}

// isUnplanned reports whether an event can cost a loop its store interval.
func isUnplanned(e Event) bool {
	isFault := slices.Contains(faults, e.Do) && e.Do != doDrain && e.Do != doDepose
	return isFault || e.Op == opDie // opDie is a task that kills its worker
}

// hasOnlyPlannedEnds reports whether workers leave, and nothing else may cost a store interval.
func (p *Plan) hasOnlyPlannedEnds() bool {
	leaves := func(e Event) bool { return e.Do == doLeave }
	return p.undisturbed || (slices.ContainsFunc(p.Events, leaves) && !slices.ContainsFunc(p.Events, isUnplanned))
}

// leave drains the worker like package agent. It starts again some time after its end.
func (k *worker) leave(back time.Duration) {
	if !k.up || k.tracker.Draining {
		return
	}
	k.tracker.Draining = true // then all attempts that wait for a slot go back to the leader
	k.announceEnd()
	k.tracker.ReturnWaiting(time.Time{})
	k.endWhenDrained(k.w.now+drainTimeout, back)
}

func (k *worker) announceEnd() { k.addMessage(func(m *api.FromWorker) { m.Draining = true }) }

// endWhenDrained ends the worker as soon as it has no work and no working copies. At the time over,
// it gives up both. The worker starts again after the duration back.
func (k *worker) endWhenDrained(over, back time.Duration) {
	isBusy := k.tracker.Count(attempts.Running)+k.tracker.Count(attempts.Reported) > 0 || k.tracker.HasWorkingCopies()
	switch {
	case k.w.now >= over:
		k.w.hasHastyEnd = true // so this planned end may cost a store interval
		k.tracker.DropsWorkingCopies = true
		k.tracker.ReturnWaiting(time.Time{})
		k.tracker.ReturnUnfinished(func(*attempts.Attempt) bool { return true })
		k.after(returnTime, func() { k.die(back) })
	case isBusy || k.sending:
		k.after(tickTime, func() { k.endWhenDrained(over, back) })
	default:
		k.die(back)
	}
}

// retire drains the worker as an operator would, and kills it when it is empty.
func (k *worker) retire(back time.Duration) {
	k.isRetiring = true
	k.w.send(drainCommand(k.id, true))
	k.dieWhenDrained(back)
}

// dieWhenDrained waits like "farm worker drain".
func (k *worker) dieWhenDrained(back time.Duration) {
	s := k.w.checker.state
	if w := s.Worker(k.id); w != nil && w.Drain && w.Assigned()+s.UnstoredWorkingCopies(w) == 0 {
		k.isRetiring = false
		k.die(back)
		return
	}
	k.after(tickTime, func() { k.dieWhenDrained(back) })
}

// expire gives the worker a lifetime.
func (k *worker) expire(left time.Duration) {
	w := k.w.checker.state.Worker(k.id)
	if w == nil || k.w.leader == nil {
		return
	}
	offer := w.Offer
	offer.Ends = k.w.leader.logTime() + int64(left)
	k.w.send(&record.WorkerOffers{Worker: k.id, Incarnation: k.incarnation, Offer: offer})
	k.after(left, func() { k.die(time.Second) })
}

// shutDown stops all nodes like package replica.
func (w *world) shutDown(back time.Duration) {
	stop := func() {
		for _, n := range w.nodes {
			if n.up {
				n.flush()
				n.crash(false)
				w.after(back, n.restart)
			}
		}
	}
	if w.leader == nil {
		stop()
		return
	}
	n := w.leader
	w.faultsEnd = max(w.faultsEnd, w.now+storeTimeout)
	// A nil command stands for the stop of a node, before which all loops store.
	n.afterStores(nil, w.now+storeTimeout, func() { w.withoutFastPaths(n, w.now+handOverTime, stop) })
}

// isInPlannedEnd reports whether the end of all faults would cut a planned end short.
func (w *world) isInPlannedEnd() bool {
	isEnding := func(k *worker) bool {
		if !k.up {
			return false
		}
		return k.stopped || k.isRetiring || k.tracker.Draining // stopped: its process is paused
	}
	return slices.ContainsFunc(w.workers, isEnding) || slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.up })
}

// continuesWorkingCopy reports whether a task runs on a working copy that its worker already has. A
// draining or silent worker may get only such tasks.
func (c *checker) continuesWorkingCopy(task string) bool {
	return c.workingCopyOf(task).Count > 0 // earlier tasks of the store interval in this namespace
}

// checkNewLoss checks that no planned end has caused the newest loss of a loop. Undisturbed plans
// have the stricter check in checkRepetition.
func (c *checker) checkNewLoss(x *record.StepInfo) {
	// These are parts of the texts with which farm blames a loss on the end of a worker or leader.
	causes := []string{"takes no more tasks", "has stopped", "leader has changed", "out of turn", "the sprint", "a sprint"}
	blamesEnd := slices.ContainsFunc(causes, func(cause string) bool { return strings.Contains(x.LastLoss, cause) })
	if blamesEnd && !c.w.hasHastyEnd && c.w.plan.hasOnlyPlannedEnds() && !c.w.plan.undisturbed {
		c.w.fail("stretch", "all workers have left on purpose and in time, but the loop has lost a stretch: %s", x.LastLoss)
	}
}
