package sim

import (
	"fmt"
	"math/rand/v2"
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
// about the time of its second attempts. It has its own random generator, so that the rest of the
// plan stays the same.
func (d *planner) addStragglers() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 143))
	if len(d.plan.Slots) < 2 || rnd.IntN(4) == 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	worker := func() string { return fmt.Sprint("w", 1+rnd.IntN(len(d.plan.Slots))) }
	const job = "race"
	at, inputs := between(span-2*time.Second, span+8*time.Second), 3+rnd.IntN(6)
	d.add(Event{At: at - 2*time.Second, Do: doOpenJob, ID: job, NS: []string{"", "a"}[rnd.IntN(2)]})
	needs := ""
	if handlers := strings.Count(strings.Join(d.plan.Has, ","), "handler:h"); 2*handlers > len(d.plan.Slots) {
		needs = "handler:h"
		d.add(Event{At: at + between(0, 2*time.Second), Do: doSpeculate, ID: job, N: int64(record.SpeculateAlways)})
	} else if d.plan.Seed%4 != 0 {
		d.add(Event{At: at, Do: doSpeculate, ID: job, N: int64(record.SpeculateAlways)})
	}
	for i := range d.plan.Slots {
		d.add(Event{At: at, Do: doSlow, Who: fmt.Sprint("w", i+1), Job: job, For: between(0, 300*time.Millisecond)})
	}
	d.add(Event{At: at, Do: doSlow, Who: worker(), Job: job, For: between(1200*time.Millisecond, 9*time.Second)})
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
		e.Queue = []string{"", "", "q1"}[rnd.IntN(3)]
		d.add(e)
	}
	d.add(Event{At: at + 6*time.Second, Do: doRead, ID: job + "0"}) // the faults end soon after the last event
	d.add(Event{At: at + time.Second, Do: doSealJob, ID: job, N: int64(inputs)})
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
			d.add(Event{At: e.At - time.Millisecond, Do: doFlush, Who: "n1"})
			d.add(e)
		}
	}
}

// delayOf returns the time that a slow worker adds to an attempt.
func (k *worker) delayOf(x *execution) time.Duration {
	for _, e := range slices.Backward(k.slowFor) {
		coversTask := e.ID == "" || e.ID == x.Task
		if e.Job == x.Assign.Job && !x.Assign.Fold && coversTask { // the newest matching event counts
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
func (k *expectedTask) attempts() []*attemptID {
	return slices.DeleteFunc([]*attemptID{k.current, k.second}, func(a *attemptID) bool { return a == nil })
}

// attemptOn returns the attempt of the task that a worker has, or nil.
func (k *expectedTask) attemptOn(worker string) *attemptID {
	for _, a := range [...]*attemptID{k.current, k.second} {
		if a != nil && a.worker == worker {
			return a
		}
	}
	return nil
}

// has reports whether an attempt of the task may report.
func (k *expectedTask) has(id attemptID) bool {
	a := k.attemptOn(id.worker)
	return a != nil && *a == id
}

// endAttempt forgets the attempt with a number, if the task has it.
func (k *expectedTask) endAttempt(number uint32) {
	switch {
	case k.second != nil && k.second.number == number:
		k.second = nil
	case k.current != nil && k.current.number == number:
		k.current, k.second = k.second, nil
	}
}

// checkSecondStart checks an attempt that starts beside another one.
func (c *checker) checkSecondStart(k *expectedTask, e *record.Effect) {
	w, j := c.state.Worker(e.Worker), c.jobs[k.job]
	switch {
	case j == nil || k.fold != "" || k.namespace != "" || k.second != nil:
		c.w.fail("second", "task %s must not have a further attempt beside attempt %d", k.id, k.current.number)
	case j.speculation != record.SpeculateAlways:
		c.w.fail("second", "task %s gets a second attempt, although its job has not asked", k.id)
	case e.Worker == k.current.worker:
		c.w.fail("second", "both attempts of task %s run on %s", k.id, e.Worker)
	case j.cancelled || e.Task.Cancelling:
		c.w.fail("second", "task %s is being cancelled, but gets a second attempt", k.id)
	case e.Attempt <= k.highest:
		c.w.fail("fence", "attempt %d of task %s was assigned after attempt %d", e.Attempt, k.id, k.highest)
	}
	k.second, k.highest = &attemptID{worker: e.Worker, incarnation: e.Incarnation, task: k.id, number: e.Attempt}, e.Attempt
	c.returns.assigned[e.Worker]++
	c.w.stats.Seconds++
	if units, _ := c.candidatesOf(e.Worker, k); units > int(w.Slots) || w.Silent() {
		c.w.fail("second", "the second attempt of task %s cannot start at once on %s", k.id, e.Worker)
	}
	c.checkWorker(k, e.Worker)
	c.checkLimits(k)
}

// followRace checks the accepted report of one of two attempts. It returns true if the task goes on
// with the other attempt. It returns false if the report decides the task, like the report of a
// single attempt.
func (c *checker) followRace(k *expectedTask, x *record.Complete, b priorState) bool {
	t := c.state.Task(k.id)
	failed := x.Status == record.Failure || x.Status == record.Permanent
	switch {
	case x.Status == record.Success:
		if x.Attempt == k.second.number {
			c.w.stats.Overtaken++
		}
		return false
	case failed && k.hasFailed, x.Status == record.Snoozed && x.Attempt == k.current.number:
		return false
	case t.State != record.Running || t.Failures != b.failed || t.Attempt == x.Attempt:
		c.w.fail("second", "attempt %d of task %s has failed beside another one, and the task is %s with %d failures", x.Attempt, k.id, t.State, t.Failures)
	}
	k.hasFailed = k.hasFailed || (failed && x.Attempt == k.current.number)
	return true
}

// checkRaces checks after each command that the state has exactly the expected second attempts, and
// none that it must have ended.
func (c *checker) checkRaces(cmd record.Command) {
	_, speculates := cmd.(*record.Speculate)
	for _, j := range c.jobs { // the order does not matter
		for _, id := range j.tasks {
			if k := c.tasks[id]; k.final == 0 && (k.second != nil || c.state.Task(id).SecondAttempt() != nil) {
				c.checkRace(k, speculates)
			}
		}
	}
}

func (c *checker) checkRace(k *expectedTask, speculates bool) {
	t := c.state.Task(k.id)
	a := t.SecondAttempt()
	switch {
	case a == nil || k.second == nil || a.Attempt != k.second.number || t.Attempt != k.current.number:
		c.w.fail("second", "task %s has attempt %d and the second attempt %v, want %v and %v", k.id, t.Attempt, a != nil, k.current, k.second)
	case c.jobs[k.job].speculation != record.SpeculateAlways:
		c.w.fail("second", "task %s has a second attempt, although its job allows none", k.id)
	case t.Cancelling:
		c.w.fail("second", "task %s is being cancelled, but keeps its second attempt", k.id)
	case speculates:
		c.checkGivenWay(k)
	}
}

// checkGivenWay checks that no task waits only for the worker of a second attempt. It leaves out
// tasks with limits or requirements.
func (c *checker) checkGivenWay(k *expectedTask) {
	w := c.state.Worker(k.second.worker)
	for _, t := range c.state.Live("", "", len(c.tasks)) {
		o := c.tasks[t.ID]
		q := c.queues.of(o.queue)
		unlimited := !q.paused && q.most == 0 && q.every.Count == 0 && o.key == "" && c.jobLimit(o) == 0
		plain := t.Namespace == "" && !t.IsTransaction() && !o.asks() && !c.avoidsWorkers(o)
		// LoneTask is a suspect, beside which w runs nothing.
		if unlimited && plain && c.state.Waiting(t) && c.couldRun(w, t) && w.LoneTask() == "" {
			c.w.fail("second", "task %s waits, although %s runs the second attempt of task %s", t.ID, w.ID, k.id)
		}
	}
}
