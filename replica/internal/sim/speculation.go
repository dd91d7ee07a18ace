package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers speculation: a task of a job that takes much longer than the others, a
// straggler, gets a second attempt on another worker. The two attempts race, and the first success
// counts.

// doSlow makes the worker Event.Who slow: each later attempt of the job Event.Job takes longer by
// Event.For. Event.ID, if set, limits that to one task.
const doSlow = "slow"

// doSpeculate gives job ID the record.SpeculationMode N.
const doSpeculate = "speculate"

// ---- generated events ----

// addStragglers adds a job with slow workers to most plans with several workers, and events at
// about the time of its second attempts.
func (p *planner) addStragglers() {
	rnd := p.separateRand(143)
	if len(p.plan.Slots) < 2 || rnd.IntN(4) == 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	worker := func() string { return p.randomWorker(rnd) }
	const job = "race"
	at, inputs := between(eventPeriod-2*time.Second, eventPeriod+8*time.Second), 3+rnd.IntN(6)
	p.add(Event{At: at - 2*time.Second, Do: doOpenJob, ID: job, NS: pick(rnd, "", "a")})
	needs := ""
	// The tasks need the handler if most workers have it.
	if handlers := strings.Count(strings.Join(p.plan.Has, ","), "handler:h"); 2*handlers > len(p.plan.Slots) {
		needs = "handler:h"
		p.add(Event{At: at + between(0, 2*time.Second), Do: doSpeculate, ID: job, N: int64(record.SpeculateAlways)})
	} else if p.plan.Seed%4 != 0 {
		p.add(Event{At: at, Do: doSpeculate, ID: job, N: int64(record.SpeculateAlways)})
	}
	for i := range p.plan.Slots {
		p.add(Event{At: at, Do: doSlow, Who: fmt.Sprint("w", i+1), Job: job, For: between(0, 300*time.Millisecond)})
	}
	p.add(Event{At: at, Do: doSlow, Who: worker(), Job: job, For: between(1200*time.Millisecond, 9*time.Second)})
	for i := range inputs {
		e := Event{At: at + between(30*time.Millisecond, 60*time.Millisecond), Do: doSubmit, ID: fmt.Sprint(job, i), Op: opAppend, Job: job, Try: rnd.IntN(2), Needs: needs}
		switch rnd.IntN(8) {
		case 0:
			e.Op, e.N = opFail, 1+rnd.Int64N(3)
		case 1:
			e.Op = opSpawn
		case 2, 3:
			e.Op, e.N = opLong, 2+rnd.Int64N(5)
		case 4:
			e.Within = between(time.Second, 4*time.Second)
		case 5:
			e.Op, e.Reads = opTransfer, "ab" // it only observes
		}
		e.Queue = pick(rnd, "", "", "q1")
		p.add(e)
	}
	p.add(Event{At: at + 6*time.Second, Do: doRead, ID: job + "0"}) // the faults end soon after the last event
	p.add(Event{At: at + time.Second, Do: doSealJob, ID: job, N: int64(inputs)})
	disturbances := []Event{
		{Do: doDepose},
		{Do: doKill, Who: worker(), For: time.Second},
		{Do: doCut, Who: worker(), For: between(time.Second, 6*time.Second)},
		{Do: doLag, Who: "n1", For: time.Second},
		{Do: doCrash, Who: "n1", For: 100 * time.Millisecond},
		{Do: doSick, Who: worker(), Op: sickFailing, For: time.Second},
		{Do: doCancelJob, ID: job},
		{Do: doLimitJob, ID: job, N: 1 + rnd.Int64N(3)},
		{Do: doSpeculate, ID: job, N: int64(record.SpeculateNever)},
		{Do: doSubmit, ID: "rival1", Op: opLong, N: 1},
		{Do: doSubmit, ID: "rival2", Op: opLong, N: 1},
	}
	for _, e := range disturbances {
		e.At = at + between(800*time.Millisecond, 3*time.Second)
		if rnd.IntN(4) == 0 {
			p.add(Event{At: e.At - time.Millisecond, Do: doFlush, Who: "n1"})
			p.add(e)
		}
	}
}

// delayOf returns the time that a slow worker adds to an attempt.
func (w *worker) delayOf(exec *execution) time.Duration {
	for _, e := range slices.Backward(w.slowdowns) {
		coversTask := e.ID == "" || e.ID == exec.Task
		if e.Job == exec.Assign.Job && !exec.Assign.Fold && coversTask { // the newest matching event counts
			return e.For
		}
	}
	return 0
}

// ---- checks ----

// expectedRace is the expected state of a task that has had two attempts at once.
type expectedRace struct {
	second    *attemptID // the younger of two attempts, or nil
	hasFailed bool       // an older attempt has failed since the task last started
}

// attempts returns the attempts of a task that may report.
func (t *expectedTask) attempts() []*attemptID {
	return slices.DeleteFunc([]*attemptID{t.current, t.second}, func(a *attemptID) bool { return a == nil })
}

// attemptOn returns the attempt of the task that a worker has, or nil.
func (t *expectedTask) attemptOn(worker string) *attemptID {
	for _, a := range [...]*attemptID{t.current, t.second} {
		if a != nil && a.worker == worker {
			return a
		}
	}
	return nil
}

// hasAttempt reports whether an attempt of the task may report.
func (t *expectedTask) hasAttempt(id attemptID) bool {
	a := t.attemptOn(id.worker)
	return a != nil && *a == id
}

// endAttempt forgets the attempt with a number, if the task has it.
func (t *expectedTask) endAttempt(number uint32) {
	switch {
	case t.second != nil && t.second.number == number:
		t.second = nil
	case t.current != nil && t.current.number == number:
		t.current, t.second = t.second, nil
	}
}

// checkSecondStart checks an attempt that starts beside another one.
func (c *checker) checkSecondStart(task *expectedTask, effect *record.Effect) {
	worker, job := c.state.Worker(effect.Worker), c.jobs[task.job]
	switch {
	case job == nil || task.isFold() || task.namespace != "" || task.second != nil:
		c.world.fail("second", "task %s must not have a further attempt beside attempt %d", task.id, task.current.number)
	case job.speculation != record.SpeculateAlways:
		c.world.fail("second", "task %s gets a second attempt, although its job has not asked", task.id)
	case effect.Worker == task.current.worker:
		c.world.fail("second", "both attempts of task %s run on %s", task.id, effect.Worker)
	case job.cancelled || effect.Task.Cancelling:
		c.world.fail("second", "task %s is being cancelled, but gets a second attempt", task.id)
	case effect.Attempt <= task.lastAttempt:
		c.world.fail("fence", "attempt %d of task %s was assigned after attempt %d", effect.Attempt, task.id, task.lastAttempt)
	}
	task.second = &attemptID{worker: effect.Worker, incarnation: effect.Incarnation, task: task.id, number: effect.Attempt}
	task.lastAttempt = effect.Attempt
	c.returns.assigned[effect.Worker]++
	c.world.stats.Seconds++
	if neededSlots, _ := c.slotsNeededOn(effect.Worker, task); neededSlots > int(worker.Slots) || worker.Silent() {
		c.world.fail("second", "the second attempt of task %s cannot start at once on %s", task.id, effect.Worker)
	}
	c.checkWorker(task, effect.Worker)
	c.checkLimits(task)
}

// followRace checks the accepted report of one of two attempts. It returns true if the task goes on
// with the other attempt. It returns false if the report decides the task, like the report of a
// single attempt.
func (c *checker) followRace(task *expectedTask, report *record.Complete, before priorState) bool {
	actual := c.state.Task(task.id)
	failed := report.Status == record.Failure || report.Status == record.Permanent
	switch {
	case report.Status == record.Success:
		if report.Attempt == task.second.number {
			c.world.stats.Overtaken++
		}
		return false
	// A failure decides the task only after an older attempt has failed too. A snooze decides it
	// only if it comes from the older of the two attempts.
	case failed && task.hasFailed, report.Status == record.Snoozed && report.Attempt == task.current.number:
		return false
	case actual.State != record.Running || actual.Failures != before.failures || actual.Attempt == report.Attempt:
		c.world.fail("second", "attempt %d of task %s has failed beside another one, and the task is %s with %d failures", report.Attempt, task.id, actual.State, actual.Failures)
	}
	task.hasFailed = task.hasFailed || (failed && report.Attempt == task.current.number)
	return true
}

// checkRaces checks after each command that the state has exactly the expected second attempts, and
// none that it must have ended.
func (c *checker) checkRaces(cmd record.Command) {
	_, speculates := cmd.(*record.Speculate)
	for _, job := range c.jobs { // the order does not matter
		for _, id := range job.tasks {
			if task := c.tasks[id]; task.isLive() && (task.second != nil || c.state.Task(id).SecondAttempt() != nil) {
				c.checkRace(task, speculates)
			}
		}
	}
}

// checkRace checks one task with two attempts. speculates is true after the command Speculate,
// which must end each second attempt whose slot another task wants.
func (c *checker) checkRace(task *expectedTask, speculates bool) {
	actual := c.state.Task(task.id)
	second := actual.SecondAttempt()
	switch {
	case second == nil || task.second == nil || second.Attempt != task.second.number || actual.Attempt != task.current.number:
		c.world.fail("second", "task %s has attempt %d and the second attempt %v, want %v and %v", task.id, actual.Attempt, second != nil, task.current, task.second)
	case c.jobs[task.job].speculation != record.SpeculateAlways:
		c.world.fail("second", "task %s has a second attempt, although its job allows none", task.id)
	case actual.Cancelling:
		c.world.fail("second", "task %s is being cancelled, but keeps its second attempt", task.id)
	case speculates:
		c.checkNoTaskDisplaced(task)
	}
}

// checkNoTaskDisplaced checks that no task waits only for the worker of a second attempt. It leaves
// out tasks with limits or requirements.
func (c *checker) checkNoTaskDisplaced(task *expectedTask) {
	w := c.state.Worker(task.second.worker)
	for _, actual := range c.state.Live("", "", len(c.tasks)) {
		other := c.tasks[actual.ID]
		unlimited := c.isUnlimited(other)
		plain := actual.Namespace == "" && !actual.IsTransaction() && !other.hasRequirements() && !c.avoidsWorkers(other)
		// A worker with a LoneTask, which has lost too many workers, runs nothing else.
		if unlimited && plain && c.state.Waiting(actual) && c.couldRun(w, actual) && w.LoneTask() == "" {
			c.world.fail("second", "task %s waits, although %s runs the second attempt of task %s", actual.ID, w.ID, task.id)
		}
	}
}
