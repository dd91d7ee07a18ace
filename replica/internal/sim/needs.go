package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

// This file covers labels, handlers, postponed tasks, retries of final tasks, and workers
// that change their slots or drain.

// ---- generated events ----

// Verbs of events.
const (
	doAgain = "again" // retry the failed or cancelled task ID
	doSlots = "slots" // worker Who changes its number of slots to N
)

// opSnooze postpones its task N times and then succeeds. It has no namespace.
const opSnooze = "snooze"

// needs contains the possible values of Event.Needs.
var needs = []string{"label:a=1", "handler:h", "handler:h,label:a=1"}

// addNeeds adds needs, postponed tasks, retries and changes of slots to a plan, each with a
// probability of one half. It has its own random generator, so that the rest of the plan
// stays the same.
func (d *planner) addNeeds() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 6))
	labels, snoozes, again, slots := rnd.IntN(2) == 0, rnd.IntN(2) == 0, rnd.IntN(2) == 0, rnd.IntN(2) == 0
	if labels {
		d.equip(rnd)
	}
	var failing []Event
	for i := range d.plan.Events {
		e := &d.plan.Events[i]
		if e.Do != doSubmit {
			continue
		}
		// A repeated call has the same task ID and gets the same properties.
		own := rand.New(rand.NewPCG(d.plan.Seed, uint64(hashOf(e.ID))))
		if labels && needsWorker(e.Op) && e.Job == "" && own.IntN(3) == 0 {
			e.Needs = needs[own.IntN(len(needs))]
			if strings.Contains(e.Needs, "handler:") {
				e.NS = ""
			}
		}
		if snoozes && e.Op == opAppend && own.IntN(4) == 0 {
			e.Op, e.NS, e.N = opSnooze, "", int64(1+own.IntN(2))
		}
		if again && e.Op == opAppend && own.IntN(4) == 0 {
			e.Op, e.N, e.Try = opFail, 1, 0 // so that a retry succeeds
		}
		// A task fails for good if its N failures exceed its Try retries.
		if e.Op == opPermanent || e.Op == opFail && e.N > int64(e.Try) {
			failing = append(failing, *e)
		}
	}
	for i := range failing {
		if e := failing[i]; again && rnd.IntN(2) == 0 {
			d.add(Event{At: e.At + time.Duration(rnd.IntN(4000))*time.Millisecond, Do: doAgain, ID: e.ID})
		}
	}
	for range rnd.IntN(10) {
		if slots {
			d.add(Event{At: time.Duration(rnd.Int64N(int64(span))), Do: doSlots, Who: fmt.Sprint("w", 1+rnd.IntN(len(d.plan.Slots))), N: int64(rnd.IntN(4))})
		}
	}
}

// equip gives the workers labels and a handler. The first worker can always run cells, and
// the last one can always run the handler.
func (d *planner) equip(rnd *rand.Rand) {
	if len(d.plan.Slots) == 1 {
		d.plan.Slots = append(d.plan.Slots, 1)
	}
	d.plan.Has = make([]string, len(d.plan.Slots))
	for i := range d.plan.Has {
		d.plan.Has[i] = append([]string{""}, needs...)[rnd.IntN(1+len(needs))]
	}
	d.plan.Has[0], d.plan.Has[len(d.plan.Has)-1] = "label:a=1", "handler:h,label:a=1"
}

// splitList splits a comma-separated list of labels and handlers.
func splitList(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// has returns the labels and handlers of worker i, counted from 1.
func (p *Plan) has(i int) []string {
	if i > len(p.Has) {
		return nil
	}
	return splitList(p.Has[i-1])
}

// snoozeTime returns the time by which a task postpones itself.
func snoozeTime(task string) time.Duration {
	return time.Duration(hashOf(task)%1500) * time.Millisecond
}

// resize changes the worker's number of slots and reports it to the leader.
func (k *worker) resize(n int) {
	k.slots, k.resized = max(n, 0), true
	k.reportSlots()
	k.dispatch()
}

func (k *worker) reportSlots() {
	k.addMessage(func(m *api.FromWorker) { m.Resize = &api.Slots{Slots: uint32(k.slots)} })
}

// ---- checks ----

// expectedWorker is the expected state of a worker.
type expectedWorker struct {
	slots  uint32
	has    []string
	drain  bool
	offer  record.Offer
	unseen map[string]int64 // by need: log time at which the worker did not see that folder
}

// updateWorker updates the expected state of a worker after an accepted command.
func (c *checker) updateWorker(cmd record.Command) {
	switch x := cmd.(type) {
	case *record.WorkerUp:
		c.expectedWorkers[x.Worker] = &expectedWorker{slots: x.Slots, has: x.Has, offer: x.Offer, drain: c.returns.drained[x.Worker]}
	case *record.WorkerOffers:
		c.expectedWorkers[x.Worker].offer = x.Offer
	case *record.WorkerSlots:
		c.expectedWorkers[x.Worker].slots = x.Slots
		c.w.stats.Resized++
	case *record.DrainWorker:
		c.expectedWorkers[x.Worker].drain = x.Drain
	}
}

// checkWorker checks that a worker satisfies the needs of a task that it receives, does not drain,
// and has capacity for it.
func (c *checker) checkWorker(k *expectedTask, worker string) {
	s := c.expectedWorkers[worker]
	handler := func(thing string) bool { return strings.HasPrefix(thing, "handler:") }
	for _, thing := range k.needs {
		if !c.meets(worker, thing, false) {
			c.w.fail("labels", "task %s needs %q, but was assigned to %s, which has %q", k.id, k.needs, worker, s.has)
		}
	}
	if !slices.ContainsFunc(k.needs, handler) && slices.ContainsFunc(s.has, handler) {
		c.w.fail("labels", "task %s is a cell, but was assigned to %s, which has a handler", k.id, worker)
	}
	if s.drain && !c.continuesWorkingCopy(k.id) {
		c.w.fail("drain", "task %s was assigned to the draining worker %s", k.id, worker)
	}
	c.checkSlot(k, worker)
	if k.pool != nil { // checkSlot has checked the slots of a deployment
		return
	}
	// A worker can get attempts in advance: up to most for each slot, but only mostLong if its
	// attempts take more than long nanoseconds on average.
	const most, long, mostLong = 600, 100e6, 50
	average := c.state.Worker(worker).Average
	units, more := c.candidatesOf(worker, k)
	c.checkBooking(k, worker, units, more)
	if more && (units > int(s.slots)*most || average > long && units > int(s.slots)*mostLong) {
		c.w.fail("slots", "task %s was assigned to %s, which has %d slots and already %d candidates, each taking %d ns", k.id, worker, s.slots, units, average)
	}
}

// candidatesOf returns the number of ordinary slots that the tasks of a worker would fill: one for
// each task without a namespace, and one for each namespace with tasks. more is true if the given
// task has increased that number.
func (c *checker) candidatesOf(worker string, task *expectedTask) (n int, more bool) {
	spaces := map[string]int{}
	for _, k := range c.tasks { // the order does not matter
		if k.attemptOn(worker) == nil || k.pool != nil {
			continue
		}
		if k.slot() == "" || spaces[k.slot()] == 0 {
			n++
		}
		spaces[k.slot()]++
	}
	return n, task.slot() == "" || spaces[task.slot()] == 1
}

// checkSnooze checks a task that postponed itself.
func (c *checker) checkSnooze(k *expectedTask, wait int64, failures uint32) {
	c.w.stats.Snoozed++
	k.due = max(k.due, c.clock+wait)
	if t := c.state.Task(k.id); t.Failures != failures {
		c.w.fail("snooze", "task %s postponed itself and has %d failures, want %d", k.id, t.Failures, failures)
	}
}

// taskRetried updates the checker after a retry. The retry of a final task makes it live again, and
// the retry of a waiting task only ends its backoff.
func (c *checker) taskRetried(id string) {
	k := c.tasks[id]
	if k != nil && k.final == 0 {
		if k.highest == 0 || k.current != nil {
			c.w.fail("retry", "the backoff of task %s was ended, although it runs or has had no attempt", id)
		}
		k.due = min(k.due, c.clock)
		k.blocked = false
		return
	}
	if k == nil || k.final == 0 || k.final == record.Succeeded {
		c.w.fail("retry", "task %s was retried, although its state was %s", id, c.finalState(id))
	}
	c.w.stats.Retried++
	last := k.highest               // the number of its last attempt
	if k.step.hasStoreIntervals() { // a task that replaces a failed one of a dropped store interval continues its count
		last = max(last, 1)
	}
	// A task that needs no worker may have failed again in the same step.
	if t := c.state.Task(id); !t.State.Final() && (t.Failures != 0 || t.Losses != 0 || t.Attempt < k.highest || t.Attempt > last+1) { // it may also have started in the same step
		c.w.fail("retry", "after a retry task %s has %d failures, %d losses and attempt %d; its last attempt was %d", id, t.Failures, t.Losses, t.Attempt, k.highest)
	}
	if u := k.unique; u != nil && u.While != record.WhilePeriod {
		if h := c.queues.owners[u.Key]; h.holds(c.clock) && h.task != k {
			c.w.fail("unique", "task %s was retried, although task %s holds its unique key %s", id, h.task.id, u.Key)
		}
	}
	k.final, k.result, k.due, k.failures, k.position, k.started = 0, "", k.dueAfterRetry(), 0, 0, false
	k.retries++
	c.lastNumber++
	k.number = c.lastNumber
	c.unfinishedTasks++
	if u := k.unique; u != nil && u.While != record.WhilePeriod {
		c.queues.owners[u.Key] = &keyOwner{k, u.While, 0}
	}
	if k.within > 0 {
		k.deadline = c.clock + k.within
	}
	for x := range k.after { // the order does not matter
		k.after[x] = record.Failed // a request that the operator has removed
		if dependency := c.tasks[x]; dependency != nil {
			k.after[x] = dependency.final
		}
	}
	if k.mayStart() && k.due <= c.clock {
		c.lastPosition++
		k.position = c.lastPosition
	}
	if j := c.jobs[k.job]; j != nil {
		j.ended = false
		j.forgetFailure(k)
	}
}
