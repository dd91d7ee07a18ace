package sim

import (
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

// possibleNeeds contains the possible values of Event.Needs.
var possibleNeeds = []string{"label:a=1", "handler:h", "handler:h,label:a=1"}

// addNeeds adds needs, postponed tasks, retries and changes of slots to a plan, each with a
// probability of one half.
func (p *planner) addNeeds() {
	rnd := p.separateRand(6)
	withLabels := rnd.IntN(2) == 0
	withSnoozes := rnd.IntN(2) == 0
	withRetries := rnd.IntN(2) == 0
	withResizes := rnd.IntN(2) == 0
	if withLabels {
		p.addLabelsAndHandlers(rnd)
	}
	var failing []Event
	for i := range p.plan.Events {
		e := &p.plan.Events[i]
		if e.Do != doSubmit {
			continue
		}
		// A repeated call has the same task ID and gets the same properties.
		taskRnd := p.separateRand(uint64(hashOf(e.ID)))
		if withLabels && needsWorker(e.Op) && e.Job == "" && taskRnd.IntN(3) == 0 {
			e.Needs = possibleNeeds[taskRnd.IntN(len(possibleNeeds))]
			if strings.Contains(e.Needs, "handler:") {
				e.NS = ""
			}
		}
		if withSnoozes && e.Op == opAppend && taskRnd.IntN(4) == 0 {
			e.Op, e.NS, e.N = opSnooze, "", int64(1+taskRnd.IntN(2))
		}
		if withRetries && e.Op == opAppend && taskRnd.IntN(4) == 0 {
			e.Op, e.N, e.Try = opFail, 1, 0 // so that a retry succeeds
		}
		// A task fails for good if its N failures exceed its Try retries.
		if e.Op == opPermanent || (e.Op == opFail && e.N > int64(e.Try)) {
			failing = append(failing, *e)
		}
	}
	for i := range failing {
		if e := failing[i]; withRetries && rnd.IntN(2) == 0 {
			p.add(Event{At: e.At + time.Duration(rnd.IntN(4000))*time.Millisecond, Do: doAgain, ID: e.ID})
		}
	}
	for range rnd.IntN(10) {
		if withResizes {
			p.add(Event{At: time.Duration(rnd.Int64N(int64(eventPeriod))), Do: doSlots, Who: p.randomWorker(rnd), N: int64(rnd.IntN(4))})
		}
	}
}

// addLabelsAndHandlers gives the workers labels and a handler. The first worker can always run
// cells, and the last one can always run the handler.
func (p *planner) addLabelsAndHandlers(rnd *rand.Rand) {
	if len(p.plan.Slots) == 1 {
		p.plan.Slots = append(p.plan.Slots, 1)
	}
	p.plan.Has = make([]string, len(p.plan.Slots))
	for i := range p.plan.Has {
		p.plan.Has[i] = pick(rnd, append([]string{""}, possibleNeeds...)...)
	}
	p.plan.Has[0] = "label:a=1"
	p.plan.Has[len(p.plan.Has)-1] = "handler:h,label:a=1"
}

// splitList splits a comma-separated list of labels and handlers.
func splitList(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// labelsOf returns the labels and handlers of worker i, counted from 1.
func (p *Plan) labelsOf(i int) []string {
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
func (w *worker) resize(n int) {
	w.slots, w.resized = max(n, 0), true
	w.reportSlots()
	w.dispatch()
}

func (w *worker) reportSlots() {
	w.addMessage(func(m *api.FromWorker) { m.Resize = &api.Slots{Slots: uint32(w.slots)} })
}

// ---- checks ----

// expectedWorker is the expected state of a worker.
type expectedWorker struct {
	slots         uint32
	capabilities  []string
	drain         bool
	offer         record.Offer
	unseenFolders map[string]int64 // by need: log time at which the worker did not see that folder
}

// updateWorker updates the expected state of a worker after an accepted command.
func (c *checker) updateWorker(cmd record.Command) {
	switch cmd := cmd.(type) {
	case *record.WorkerUp:
		c.expectedWorkers[cmd.Worker] = &expectedWorker{slots: cmd.Slots, capabilities: cmd.Has, offer: cmd.Offer, drain: c.returns.drained[cmd.Worker]}
	case *record.WorkerOffers:
		c.expectedWorkers[cmd.Worker].offer = cmd.Offer
	case *record.WorkerSlots:
		c.expectedWorkers[cmd.Worker].slots = cmd.Slots
		c.world.stats.Resized++
	case *record.DrainWorker:
		c.expectedWorkers[cmd.Worker].drain = cmd.Drain
	}
}

// checkWorker checks that a worker satisfies the needs of a task that it receives, does not drain,
// and has capacity for it.
func (c *checker) checkWorker(task *expectedTask, worker string) {
	model := c.expectedWorkers[worker]
	const assumeLongestPause = false
	for _, need := range task.needs {
		if !c.meetsNeed(worker, need, assumeLongestPause) {
			c.world.fail("labels", "task %s needs %q, but was assigned to %s, which has %q", task.id, task.needs, worker, model.capabilities)
		}
	}
	if !slices.ContainsFunc(task.needs, isHandler) && slices.ContainsFunc(model.capabilities, isHandler) {
		c.world.fail("labels", "task %s is a cell, but was assigned to %s, which has a handler", task.id, worker)
	}
	if model.drain && !c.continuesWorkingCopy(task.id) {
		c.world.fail("drain", "task %s was assigned to the draining worker %s", task.id, worker)
	}
	c.checkSlot(task, worker)
	if task.pool != nil { // checkSlot has checked the slots of a deployment
		return
	}
	// A worker can get attempts in advance, but fewer if its attempts are long on average.
	const (
		maxPerSlot     = 600
		maxLongPerSlot = 50
		longAttempt    = 100e6 // nanoseconds
	)
	average := c.state.Worker(worker).Average
	neededSlots, takesNewSlot := c.slotsNeededOn(worker, task)
	c.checkResources(task, worker, neededSlots, takesNewSlot)
	hasTooMany := neededSlots > int(model.slots)*maxPerSlot
	hasTooManyLong := average > longAttempt && neededSlots > int(model.slots)*maxLongPerSlot
	if takesNewSlot && (hasTooMany || hasTooManyLong) {
		c.world.fail("slots", "task %s was assigned to %s, which has %d slots and already %d candidates, each taking %d ns", task.id, worker, model.slots, neededSlots, average)
	}
}

// slotsNeededOn returns the number of ordinary slots that the tasks of a worker would fill: one for
// each task without a namespace, and one for each namespace or series with tasks. takesNewSlot is
// true if the given task has increased that number.
func (c *checker) slotsNeededOn(worker string, task *expectedTask) (n int, takesNewSlot bool) {
	tasksInSlot := map[string]int{}
	for _, other := range c.tasks { // the order does not matter
		if other.attemptOn(worker) == nil || other.pool != nil {
			continue
		}
		if other.sharedSlot() == "" || tasksInSlot[other.sharedSlot()] == 0 {
			n++
		}
		tasksInSlot[other.sharedSlot()]++
	}
	return n, task.sharedSlot() == "" || tasksInSlot[task.sharedSlot()] == 1
}

// checkSnooze checks a task that postponed itself.
func (c *checker) checkSnooze(task *expectedTask, wait int64, failures uint32) {
	c.world.stats.Snoozed++
	task.notBefore = max(task.notBefore, c.clock+wait)
	if actual := c.state.Task(task.id); actual.Failures != failures {
		c.world.fail("snooze", "task %s postponed itself and has %d failures, want %d", task.id, actual.Failures, failures)
	}
}

// taskRetried updates the checker after a retry. The retry of a final task makes it live again, and
// the retry of a waiting task only ends its backoff.
func (c *checker) taskRetried(id string) {
	task := c.tasks[id]
	if task != nil && task.isLive() {
		if !task.hasHadAttempt() || task.current != nil {
			c.world.fail("retry", "the backoff of task %s was ended, although it runs or has had no attempt", id)
		}
		task.notBefore = min(task.notBefore, c.clock)
		task.blocked = false
		return
	}
	if task == nil || task.finalState == record.Succeeded {
		c.world.fail("retry", "task %s was retried, although its state was %s", id, c.finalState(id))
	}
	c.world.stats.Retried++
	c.checkRetriedTask(task)
	c.reviveTask(task)
}

// checkRetriedTask checks the counters and the unique key of a final task after its retry.
func (c *checker) checkRetriedTask(task *expectedTask) {
	lastAttempt := task.lastAttempt
	// A task that replaces a failed one of a dropped store interval continues its count.
	if task.step.hasStoreIntervals() {
		lastAttempt = max(lastAttempt, 1)
	}
	// The command of the retry may already have started the next attempt. A task that needs no
	// worker may even have failed again.
	id, actual := task.id, c.state.Task(task.id)
	isReset := actual.Failures == 0 && actual.Losses == 0
	continuesCount := task.lastAttempt <= actual.Attempt && actual.Attempt <= lastAttempt+1
	if !actual.State.Final() && (!isReset || !continuesCount) {
		c.world.fail("retry", "after a retry task %s has %d failures, %d losses and attempt %d; its last attempt was %d", id, actual.Failures, actual.Losses, actual.Attempt, task.lastAttempt)
	}
	if unique := task.unique; unique != nil && unique.While != record.WhilePeriod {
		if holder := c.queues.owners[unique.Key]; holder.holds(c.clock) && holder.task != task {
			c.world.fail("unique", "task %s was retried, although task %s holds its unique key %s", id, holder.task.id, unique.Key)
		}
	}
}

// reviveTask makes the model of a final task live again, as if the task were submitted now.
func (c *checker) reviveTask(task *expectedTask) {
	task.notBefore = task.dueAfterRetry()
	task.finalState, task.result = 0, ""
	task.failures, task.queuePosition = 0, 0
	task.started = false
	task.missedPartIn = 0
	task.retries++
	c.lastSubmitOrder++
	task.submitOrder = c.lastSubmitOrder
	c.unfinishedTasks++
	if unique := task.unique; unique != nil && unique.While != record.WhilePeriod {
		c.queues.owners[unique.Key] = &keyOwner{task: task, while: unique.While}
	}
	if task.within > 0 {
		task.deadline = c.clock + task.within
	}
	for dependencyID := range task.after { // the order does not matter
		// A dependency that the model lacks is a request that the operator has removed, and counts
		// as failed.
		task.after[dependencyID] = record.Failed
		if dependency := c.tasks[dependencyID]; dependency != nil {
			task.after[dependencyID] = dependency.finalState
		}
	}
	if task.mayStart() && task.notBefore <= c.clock {
		c.enqueue(task)
	}
	if job := c.jobs[task.job]; job != nil {
		job.ended = false
		job.forgetFailure(task)
	}
}
