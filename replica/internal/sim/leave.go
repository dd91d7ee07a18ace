package sim

import (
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
func (p *planner) addPlannedEnds() {
	at := p.randomTime()
	for range 1 + p.intN(4) {
		at = oneOf(p, at, p.randomTime())
		who := p.randomWorker(p.rnd)
		// For is the time until its restart.
		p.add(Event{At: at, Do: doLeave, Who: who, For: oneOf(p, 100*time.Millisecond, 2*time.Second, 8*time.Second)})
	}
}

// isUnplanned reports whether an event can cost a loop its store interval.
func isUnplanned(e Event) bool {
	isFault := slices.Contains(faultVerbs, e.Do) && e.Do != doDrain && e.Do != doDepose
	return isFault || e.Op == opDie // opDie is a task that kills its worker
}

// hasOnlyPlannedEnds reports whether workers leave, and nothing else may cost a store interval.
func (p *Plan) hasOnlyPlannedEnds() bool {
	leaves := func(e Event) bool { return e.Do == doLeave }
	return p.undisturbed || (slices.ContainsFunc(p.Events, leaves) && !slices.ContainsFunc(p.Events, isUnplanned))
}

// leave drains the worker like package agent. It starts again some time after its end.
func (w *worker) leave(restartAfter time.Duration) {
	if !w.up || w.tracker.Draining {
		return
	}
	w.tracker.Draining = true // then all attempts that wait for a slot go back to the leader
	w.announceDrain()
	w.tracker.ReturnWaiting(time.Time{}) // however briefly they have waited
	w.endWhenDrained(w.world.now+drainTimeout, restartAfter)
}

func (w *worker) announceDrain() { w.addMessage(func(m *api.FromWorker) { m.Draining = true }) }

// endWhenDrained ends the worker as soon as it has no work and no working copies. At the deadline,
// it gives up both. The worker starts again after restartAfter.
func (w *worker) endWhenDrained(deadline, restartAfter time.Duration) {
	isBusy := w.tracker.Count(attempts.Running)+w.tracker.Count(attempts.Reported) > 0 || w.tracker.HasWorkingCopies()
	switch {
	case w.world.now >= deadline:
		w.world.plannedEndTimedOut = true // so this planned end may cost a store interval
		w.tracker.DropsWorkingCopies = true
		w.tracker.ReturnWaiting(time.Time{})
		w.tracker.ReturnUnfinished(func(*attempts.Attempt) bool { return true })
		w.after(returnTime, func() { w.die(restartAfter) })
	case isBusy || w.sending:
		w.after(tickTime, func() { w.endWhenDrained(deadline, restartAfter) })
	default:
		w.die(restartAfter)
	}
}

// retire drains the worker as an operator would, and kills it when it is empty.
func (w *worker) retire(restartAfter time.Duration) {
	w.isRetiring = true
	w.world.send(drainCommand(w.id))
	w.dieWhenDrained(restartAfter)
}

// dieWhenDrained waits like "farm worker drain".
func (w *worker) dieWhenDrained(restartAfter time.Duration) {
	s := w.world.checker.state
	if actual := s.Worker(w.id); actual != nil && actual.Drain && actual.Assigned()+s.UnstoredWorkingCopies(actual) == 0 {
		w.isRetiring = false
		w.die(restartAfter)
		return
	}
	w.after(tickTime, func() { w.dieWhenDrained(restartAfter) })
}

// expire gives the worker a lifetime.
func (w *worker) expire(remaining time.Duration) {
	actual := w.world.checker.state.Worker(w.id)
	if actual == nil || w.world.leader == nil {
		return
	}
	offer := actual.Offer
	offer.Ends = w.world.leader.logTime() + int64(remaining)
	w.world.send(&record.WorkerOffers{Worker: w.id, Incarnation: w.incarnation, Offer: offer})
	w.after(remaining, func() { w.die(time.Second) })
}

// shutDown stops all nodes like package replica.
func (w *world) shutDown(restartAfter time.Duration) {
	stop := func() {
		for _, n := range w.nodes {
			if n.up {
				n.flush()
				const isTorn = false
				n.crash(isTorn)
				w.after(restartAfter, n.restart)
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
	n.afterStores(nil, w.now+storeTimeout, func() { w.afterFastPaths(n, w.now+handOverTime, stop) })
}

// isInPlannedEnd reports whether the end of all faults (world.heal) would cut a planned end short:
// a worker is paused, retiring or draining, or a node is down.
func (w *world) isInPlannedEnd() bool {
	isEnding := func(worker *worker) bool {
		if !worker.up {
			return false
		}
		return worker.isPaused || worker.isRetiring || worker.tracker.Draining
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
func (c *checker) checkNewLoss(info *record.StepInfo) {
	// These are parts of the texts with which farm blames a loss on the end of a worker or leader.
	causes := []string{"takes no more tasks", "has stopped", "leader has changed", "out of turn", "the sprint", "a sprint"}
	blamesEnd := slices.ContainsFunc(causes, func(cause string) bool { return strings.Contains(info.LastLoss, cause) })
	if blamesEnd && !c.world.plannedEndTimedOut && c.world.plan.hasOnlyPlannedEnds() && !c.world.plan.undisturbed {
		c.world.fail("stretch", "all workers have left on purpose and in time, but the loop has lost a stretch: %s", info.LastLoss)
	}
}
