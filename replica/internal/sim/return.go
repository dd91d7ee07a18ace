package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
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
func (d *planner) addLateReturns() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 38)) // a separate generator, so that the rest of the plan stays the same
	if rnd.IntN(3) > 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	at, away := between(time.Second, span), between(leaseTime+time.Second, 2*leaseTime)
	// Add an old attempt, for which farm waits while it gives up the worker's younger attempts.
	if at > away+time.Second {
		d.add(Event{At: at - away - time.Second, Do: doSubmit, ID: "awaited", Op: opLong, N: 10})
	}
	for i := range 2 + rnd.IntN(4) {
		e := Event{At: at - between(0, time.Second), Do: doSubmit, ID: fmt.Sprint("late", i), NS: []string{"", "", "a", "b"}[rnd.IntN(4)], Op: opLong, N: 1 + rnd.Int64N(6)}
		d.add(e)
		if rnd.IntN(6) == 0 {
			d.add(Event{At: at + between(0, away), Do: doCancel, ID: e.ID})
		}
	}
	for i := range d.plan.Slots {
		who := fmt.Sprint("w", i+1)
		d.add(Event{At: at, Do: []string{doCut, doPause}[rnd.IntN(2)], Who: who, For: away + between(0, 5*time.Millisecond)})
		if rnd.IntN(3) == 0 {
			d.add(Event{At: between(0, at+away), Do: []string{doDrain, doStop}[rnd.IntN(2)], Who: who})
		}
	}
}

// drainCommand returns the command with which an operator drains a worker or ends its drain.
func drainCommand(worker string, drain bool) record.Command {
	if drain {
		return &record.OrderWorker{Worker: worker, Order: record.OrderDrain}
	}
	return &record.OrderWorker{Worker: worker, Order: record.OrderUse}
}

// obeyStop ends the worker if it hears on its stream that it was stopped. A supervisor starts it
// again.
func (l *link) obeyStop() {
	if k := l.worker; k.link == l && !l.broken {
		k.die(time.Second)
	}
}

// ---- checks ----

// expectedReturns holds the facts about lost attempts and about the orders of operators.
type expectedReturns struct {
	// lost is by task. An entry stays until the task has another attempt or ends, or until the
	// worker returns with the attempt.
	lost     map[string]lostAttempt
	assigned map[string]int  // number of assignments to each worker
	drained  map[string]bool // by an operator
	endsWait map[string]bool // by worker: it was drained while farm was waiting for it
	stopped  map[workerLife]bool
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

func (c *checker) versionsOf(k *expectedTask) map[string]uint64 {
	versions := map[string]uint64{}
	for _, name := range k.declared() {
		versions[name] = c.version(name)
	}
	return versions
}

// recordLost records an attempt that has ended with the loss of its worker.
func (c *checker) recordLost(a *attemptID, b priorState) {
	c.returns.lost[a.task] = lostAttempt{*a, b.losses[a.task], c.versionsOf(c.tasks[a.task]), c.returns.assigned[a.worker], b.followers[a.task]}
}

// mustContinue reports whether farm must let a lost attempt continue when its worker returns. It
// returns false if that depends on limits or on transactions, which the model does not predict.
func (c *checker) mustContinue(id attemptID) bool {
	x, k := c.returns.lost[id.task], c.tasks[id.task]
	if x.id != id || x.follower || x.assigned != c.returns.assigned[id.worker] || c.returns.stopped[workerLife{id.worker, id.incarnation}] {
		return false
	}
	if newest, known := c.workers[id.worker]; known && newest != id.incarnation {
		return false
	}
	q := c.queues.of(k.queue)
	// No concurrency limit may apply. A task with namespaces must also find them unchanged, in a
	// history without transactions (sharers).
	return c.jobLimit(k) == 0 && q.most == 0 && q.mostKey == 0 && (len(x.versions) == 0 || len(c.bank.sharers) == 0 && maps.Equal(x.versions, c.versionsOf(k)))
}

// checkReturn checks that the lost attempts of a worker continue when it registers, and forgets the
// others.
func (c *checker) checkReturn(x *record.WorkerUp, r record.Result) {
	if r.Code != record.OK && r.Code != record.Duplicate {
		return
	}
	if c.returns.stopped[workerLife{x.Worker, x.Incarnation}] {
		c.w.fail("drain", "worker %s/%d was stopped, but has registered again", x.Worker, x.Incarnation)
	}
	for _, task := range slices.Sorted(maps.Keys(c.returns.lost)) {
		id, t := c.returns.lost[task].id, c.state.Task(task)
		if t == nil { // its loop has dropped the store interval
			continue
		}
		if id.worker != x.Worker || id.incarnation != x.Incarnation || (t.State == record.Running && t.Attempt == id.number) {
			continue
		}
		// Held lists the attempts that the worker still has.
		if !slices.Contains(x.Held, record.AttemptRef{Task: task, Number: id.number}) {
			continue
		}
		if c.mustContinue(id) {
			c.w.fail("kept", "worker %s has returned with attempt %d of task %s, but that does not continue", x.Worker, id.number, task)
		}
		delete(c.returns.lost, task)
	}
}

// checkResumed checks an attempt that continues, and makes it the current one again.
func (c *checker) checkResumed(e *record.Effect) {
	id := attemptID{e.Worker, e.Incarnation, e.Task.ID, e.Attempt}
	x, k := c.returns.lost[id.task], c.tasks[id.task]
	switch {
	case x.id != id || k.current != nil || c.workers[id.worker] != id.incarnation:
		c.w.fail("fence", "attempt %d of task %s continues on %s, but it is not the last one, or was not lost", id.number, id.task, id.worker)
	case !k.work.shares() && !maps.Equal(x.versions, c.versionsOf(k)):
		c.w.fail("fence", "task %s continues, although its namespace has changed since %v", id.task, x.versions)
	case e.Task.Losses != x.losses:
		c.w.fail("blame", "task %s continues with %d losses, want %d", id.task, e.Task.Losses, x.losses)
	}
	delete(c.returns.lost, id.task)
	couldSee := k.couldSee // checkTurn clears it, but the attempt is still the same
	k.resumedAside = c.mayStandAside(k)
	c.checkTurn(k)
	k.current, k.couldSee, k.expectedRace = &id, couldSee, expectedRace{}
	q := c.queues.of(k.queue)
	c.checkLimit(k.queue, q.most, record.Rate{}, func(o *expectedTask) bool { return o.queue == k.queue })
	if k.key != "" {
		c.checkLimit(k.queue+"/"+k.key, q.mostKey, record.Rate{}, func(o *expectedTask) bool { return o.queue == k.queue && o.key == k.key })
	}
	c.checkJobLimit(k)
	c.w.stats.Continued++
}

// checkVoided checks that a worker is not told to abandon an attempt that must continue. An attempt
// that has begun after the worker's Hello is exempt, because the leader cannot know of it.
func (k *worker) checkVoided(l *link, instructions []*api.Instruction) {
	for _, i := range instructions {
		v := i.GetVoided()
		if v == nil || !k.w.checker.mustContinue(attemptID{k.id, k.incarnation, v.Task, v.Attempt}) {
			continue
		}
		for _, a := range k.tracker.Attempts() {
			unknown := instructions[0].GetWelcome() != nil && !a.Started.Before(l.opened)
			if a.Task == v.Task && a.Number == v.Attempt && a.State != attempts.Waiting && !unknown {
				k.w.fail("kept", "%s must abandon attempt %d of task %s, although nothing has replaced it", k.id, v.Attempt, v.Task)
			}
		}
	}
}

// followOrder follows an accepted OrderWorker.
func (c *checker) followOrder(x *record.OrderWorker, b priorState) {
	if x.Order != record.OrderStop {
		drain := x.Order == record.OrderDrain
		c.returns.drained[x.Worker], c.expectedWorkers[x.Worker].drain = drain, drain
		c.returns.endsWait[x.Worker] = drain && c.waits.silent[x.Worker] != nil
		return
	}
	c.returns.stopped[workerLife{x.Worker, c.workers[x.Worker]}] = true
	delete(c.workers, x.Worker)
	delete(c.waits.silent, x.Worker)
	for _, a := range b.attempts {
		if t := c.state.Task(a.task); t.Losses != b.losses[a.task] {
			c.w.fail("blame", "the stop of worker %s counts against task %s", x.Worker, a.task)
		}
		c.tasks[a.task].endAttempt(a.number)
	}
}

// drainEndsWait reports whether farm need not wait for a worker because of a drain. That holds if
// the worker drains by itself, or if an operator has drained it during its present silence.
func (c *checker) drainEndsWait(w *record.Worker) bool {
	return c.expectedWorkers[w.ID].drain && (!c.returns.drained[w.ID] || w.Silent() && c.returns.endsWait[w.ID])
}
