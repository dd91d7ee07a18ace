package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/scheduler/record"
)

// This file covers workers that return after farm has declared them lost. Such a worker still runs
// its attempts. Each of them must continue if nothing has replaced it meanwhile. The file also
// follows the orders with which an operator drains and stops workers.

// addLateReturns lets all workers of a third of the plans be away for longer than a lease. They
// return at almost the same moment, so that old attempts race with new assignments.
func (p *planner) addLateReturns() {
	rnd := p.separateRand(39)
	if rnd.IntN(3) > 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	at, away := between(time.Second, eventPeriod), between(leaseTime+time.Second, 2*leaseTime)
	// Add an old attempt, for which farm waits while it gives up the worker's younger attempts.
	if at > away+time.Second {
		p.add(Event{At: at - away - time.Second, Do: doSubmit, ID: "awaited", Op: opLong, N: 10})
	}
	for i := range 2 + rnd.IntN(4) {
		e := Event{At: at - between(0, time.Second), Do: doSubmit, ID: fmt.Sprint("late", i), NS: pick(rnd, "", "", "a", "b"), Op: opLong, N: 1 + rnd.Int64N(6)}
		p.add(e)
		if rnd.IntN(6) == 0 {
			p.add(Event{At: at + between(0, away), Do: doCancel, ID: e.ID})
		}
	}
	for i := range p.plan.Slots {
		who := fmt.Sprint("w", i+1)
		p.add(Event{At: at, Do: pick(rnd, doCut, doPause), Who: who, For: away + between(0, 5*time.Millisecond)})
		if rnd.IntN(3) == 0 {
			p.add(Event{At: between(0, at+away), Do: pick(rnd, doDrain, doStop), Who: who})
		}
	}
}

// drainCommand returns the command with which an operator drains a worker.
func drainCommand(worker string) record.Command {
	return &record.OrderWorker{Worker: worker, Order: record.OrderDrain}
}

// undrainCommand returns the command with which an operator ends the drain of a worker.
func undrainCommand(worker string) record.Command {
	return &record.OrderWorker{Worker: worker, Order: record.OrderUse}
}

// obeyStop ends the worker if it hears on its stream that it was stopped. A supervisor starts it
// again.
func (l *link) obeyStop() {
	if worker := l.worker; worker.link == l && !l.broken {
		worker.die(time.Second)
	}
}

// ---- checks ----

// expectedReturns holds the facts about lost attempts and about the orders of operators.
type expectedReturns struct {
	// lost is by task. An entry stays until the task has another attempt or ends, or until the
	// worker returns with the attempt.
	lost     map[string]lostAttempt
	assigned map[string]int      // number of assignments to each worker
	drained  map[string]bool     // by worker: an operator has drained it
	endsWait map[string]bool     // by worker: it was drained while farm was waiting for it
	stopped  map[workerLife]bool // an operator has stopped it
}

// lostAttempt describes an attempt at the loss of its worker.
type lostAttempt struct {
	id       attemptID
	losses   uint32            // losses of its task before this one
	versions map[string]uint64 // versions of its namespaces
	assigned int               // expectedReturns.assigned of its worker
	follower bool              // it was waiting behind another attempt in its namespace
}

func newExpectedReturns() expectedReturns {
	return expectedReturns{lost: map[string]lostAttempt{}, assigned: map[string]int{}, drained: map[string]bool{}, endsWait: map[string]bool{},
		stopped: map[workerLife]bool{}}
}

func (c *checker) versionsOf(task *expectedTask) map[string]uint64 {
	versions := map[string]uint64{}
	for _, name := range task.declaredNamespaces() {
		versions[name] = c.version(name)
	}
	return versions
}

// recordLost records an attempt that has ended with the loss of its worker.
func (c *checker) recordLost(a *attemptID, before priorState) {
	c.returns.lost[a.task] = lostAttempt{
		id:       *a,
		losses:   before.losses[a.task],
		versions: c.versionsOf(c.tasks[a.task]),
		assigned: c.returns.assigned[a.worker],
		follower: before.followers[a.task],
	}
}

// mustContinue reports whether farm must let a lost attempt continue when its worker returns. It
// returns false if that depends on limits or on transactions, which the model does not predict.
func (c *checker) mustContinue(id attemptID) bool {
	lost, task := c.returns.lost[id.task], c.tasks[id.task]
	hasNewWork := lost.assigned != c.returns.assigned[id.worker]
	if lost.id != id || lost.follower || hasNewWork || c.returns.stopped[workerLife{worker: id.worker, incarnation: id.incarnation}] {
		return false
	}
	if newest, known := c.incarnations[id.worker]; known && newest != id.incarnation {
		return false
	}
	limits := c.queues.of(task.queue)
	if c.jobLimit(task) > 0 || limits.concurrency > 0 || limits.keyConcurrency > 0 {
		return false
	}
	if len(lost.versions) == 0 {
		return true
	}
	// A task with namespaces must find them unchanged, in a history without transactions.
	return len(c.bank.transfers) == 0 && maps.Equal(lost.versions, c.versionsOf(task))
}

// checkReturn checks that the lost attempts of a worker continue when it registers, and forgets the
// others.
func (c *checker) checkReturn(cmd *record.WorkerUp, result record.Result) {
	if result.Code != record.OK && result.Code != record.Duplicate {
		return
	}
	if c.returns.stopped[workerLife{worker: cmd.Worker, incarnation: cmd.Incarnation}] {
		c.world.fail("drain", "worker %s/%d was stopped, but has registered again", cmd.Worker, cmd.Incarnation)
	}
	for _, taskID := range slices.Sorted(maps.Keys(c.returns.lost)) {
		id, actual := c.returns.lost[taskID].id, c.state.Task(taskID)
		if actual == nil { // its loop has dropped the store interval
			continue
		}
		continues := actual.State == record.Running && actual.Attempt == id.number
		if id.worker != cmd.Worker || id.incarnation != cmd.Incarnation || continues {
			continue
		}
		// Held lists the attempts that the worker still has.
		if !slices.Contains(cmd.Held, record.AttemptRef{Task: taskID, Number: id.number}) {
			continue
		}
		if c.mustContinue(id) {
			c.world.fail("kept", "worker %s has returned with attempt %d of task %s, but that does not continue", cmd.Worker, id.number, taskID)
		}
		delete(c.returns.lost, taskID)
	}
}

// checkResumed checks an attempt that continues, and makes it the current one again.
func (c *checker) checkResumed(effect *record.Effect) {
	id := attemptID{worker: effect.Worker, incarnation: effect.Incarnation, task: effect.Task.ID, number: effect.Attempt}
	lost, task := c.returns.lost[id.task], c.tasks[id.task]
	switch {
	case lost.id != id || task.current != nil || c.incarnations[id.worker] != id.incarnation:
		c.world.fail("fence", "attempt %d of task %s continues on %s, but it is not the last one, or was not lost", id.number, id.task, id.worker)
	case !task.work.isTransfer() && !maps.Equal(lost.versions, c.versionsOf(task)):
		c.world.fail("fence", "task %s continues, although its namespace has changed since %v", id.task, lost.versions)
	case effect.Task.Losses != lost.losses:
		c.world.fail("blame", "task %s continues with %d losses, want %d", id.task, effect.Task.Losses, lost.losses)
	}
	delete(c.returns.lost, id.task)
	visible := task.visibleFingerprints // checkTurn clears them, but the attempt is still the same
	task.resumedAside = c.mayStandAside(task)
	c.checkTurn(task)
	task.visibleFingerprints = visible
	task.current, task.expectedRace = &id, expectedRace{}
	// An attempt that continues is no new start, so no rate applies.
	limits := c.queues.of(task.queue)
	c.checkLimit(task.queue, limits.concurrency, record.Rate{}, func(other *expectedTask) bool { return other.queue == task.queue })
	if task.key != "" {
		c.checkLimit(task.queue+"/"+task.key, limits.keyConcurrency, record.Rate{}, func(other *expectedTask) bool { return other.queue == task.queue && other.key == task.key })
	}
	c.checkJobLimit(task)
	c.world.stats.Continued++
}

// checkVoided checks that a worker is not told to abandon an attempt that must continue. An attempt
// that has begun after the worker's Hello is exempt, because the leader cannot know of it.
func (w *worker) checkVoided(l *link, instructions []*api.Instruction) {
	for _, i := range instructions {
		voided := i.GetVoided()
		if voided == nil || !w.world.checker.mustContinue(attemptID{worker: w.id, incarnation: w.incarnation, task: voided.Task, number: voided.Attempt}) {
			continue
		}
		for _, a := range w.tracker.Attempts() {
			isUnknownToLeader := instructions[0].GetWelcome() != nil && !a.Started.Before(l.opened)
			if a.Task == voided.Task && a.Number == voided.Attempt && a.State != attempts.Waiting && !isUnknownToLeader {
				w.world.fail("kept", "%s must abandon attempt %d of task %s, although nothing has replaced it", w.id, voided.Attempt, voided.Task)
			}
		}
	}
}

// followOrder follows an accepted OrderWorker.
func (c *checker) followOrder(cmd *record.OrderWorker, before priorState) {
	if cmd.Order != record.OrderStop {
		drain := cmd.Order == record.OrderDrain
		c.returns.drained[cmd.Worker], c.expectedWorkers[cmd.Worker].drain = drain, drain
		c.returns.endsWait[cmd.Worker] = drain && c.waits.silent[cmd.Worker] != nil
		return
	}
	c.returns.stopped[workerLife{worker: cmd.Worker, incarnation: c.incarnations[cmd.Worker]}] = true
	delete(c.incarnations, cmd.Worker)
	delete(c.waits.silent, cmd.Worker)
	for _, a := range before.attempts {
		if actual := c.state.Task(a.task); actual.Losses != before.losses[a.task] {
			c.world.fail("blame", "the stop of worker %s counts against task %s", cmd.Worker, a.task)
		}
		c.tasks[a.task].endAttempt(a.number)
	}
}

// drainEndsWait reports whether farm need not wait for a worker because of a drain. That holds if
// the worker drains by itself, or if an operator has drained it during its present silence.
func (c *checker) drainEndsWait(w *record.Worker) bool {
	drainsByItself := !c.returns.drained[w.ID]
	isDrainedInSilence := w.Silent() && c.returns.endsWait[w.ID]
	return c.expectedWorkers[w.ID].drain && (drainsByItself || isDrainedInSilence)
}
