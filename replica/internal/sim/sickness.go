package sim

import (
	"fmt"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/scheduler/record"
)

// This file covers workers on which attempts fail although the tasks are good. If the worker
// reports that the fault is its own, the attempt must not use a retry of the task, unless no
// suitable worker is left.

// ---- generated events ----

// doSick gives worker Who the sickness Op for the time For.
const doSick = "sick"

// The sicknesses of a worker.
const (
	sickFailing   = "failing"   // each attempt fails at once
	sickFull      = "full"      // no attempt can start
	sickSignalled = "signalled" // a signal disturbs each attempt
)

// addSickness makes workers sick in every third plan.
func (p *planner) addSickness() {
	rnd := p.separateRand(38)
	if rnd.IntN(3) > 0 {
		return
	}
	for range 1 + rnd.IntN(4) {
		p.add(Event{
			At:  time.Duration(rnd.Int64N(int64(eventPeriod))),
			Do:  doSick,
			Who: p.randomWorker(rnd),
			Op:  pick(rnd, sickFailing, sickFull, sickSignalled),
			For: time.Duration(1+rnd.IntN(10)) * time.Second,
		})
	}
}

// spoiledJob is the ID of the job that addSpoiledJob adds.
const spoiledJob = "spoiled"

// addSpoiledJob adds a job without retries and a failing worker to every fifth plan.
func (p *planner) addSpoiledJob() {
	rnd := p.separateRand(138)
	if rnd.IntN(5) > 0 {
		return
	}
	const id, inputs = spoiledJob, 24
	at := time.Duration(rnd.Int64N(int64(eventPeriod / 2)))
	need := ""
	if len(p.plan.Has) > 0 && rnd.IntN(2) == 0 {
		need = "handler:h"
	}
	p.add(Event{At: at, Do: doSick, Who: p.randomWorker(rnd), Op: sickFailing, For: time.Duration(1+rnd.IntN(6)) * time.Second})
	p.add(Event{At: at, Do: doOpenJob, ID: id})
	for i := range inputs {
		p.add(Event{At: at + time.Duration(i+1)*200*time.Millisecond, Do: doSubmit, ID: fmt.Sprint(id, i), Op: opAppend, Job: id, Needs: need})
	}
	p.add(Event{At: at + eventPeriod/2, Do: doSealJob, ID: id, N: inputs})
}

// sickness is the sickness of a worker's machine, which outlasts a restart.
type sickness struct {
	kind  string
	until time.Duration
}

func (w *worker) fallSick(e *Event) { w.sick = sickness{kind: e.Op, until: w.world.now + e.For} }

// endIfSick ends an attempt that has just started if the worker is sick, and reports whether it
// is.
func (w *worker) endIfSick(exec *execution) bool {
	if w.world.faultsOver || w.world.now >= w.sick.until {
		return false
	}
	exec.sickness = w.sick.kind
	took := time.Millisecond
	if exec.sickness == sickSignalled {
		took = 200 * time.Millisecond // the task can come back at once
	}
	w.after(took, func() { w.finish(exec) })
	return true
}

// sickReport returns the report of an attempt on a sick worker.
func (w *worker) sickReport(exec *execution) attempts.Report {
	ending := map[string]api.Ending{sickFailing: api.Ending_FAILURE, sickFull: api.Ending_UNFIT, sickSignalled: api.Ending_DISTURBED,
		sickBlind: api.Ending_ELSEWHERE}[exec.sickness]
	r := &api.Complete{Task: exec.Task, Attempt: exec.Number, Epoch: exec.Assign.Epoch, Base: exec.Base, Ending: ending, Cause: exec.sickness}
	if exec.work.isTransfer() { // the checker expects the fingerprint of a transaction's reads as its cause
		r.Cause = exec.view.fingerprint()
	}
	return attempts.Report{Complete: r}
}

// ---- checks ----

// repeatableFailures has the statuses of attempts that have gone wrong and may be repeated.
var repeatableFailures = []record.Status{record.Failure, record.Unfit, record.Disturbed}

// expectedFailedAttempts describes the attempts of a live task that have gone wrong.
type expectedFailedAttempts struct {
	hasFailedAttempt bool     // an attempt has ended with one of repeatableFailures
	unfitOn          []string // workers that could not start the task since the last failure that counted
}

// followFailedAttempt checks the accepted report of an attempt. The task had the given number of
// failures before it.
func (c *checker) followFailedAttempt(task *expectedTask, report *record.Complete, failures uint32) {
	if report.Status == record.Elsewhere { // the worker does not see the task's folder
		c.followElsewhere(task, report, failures)
	}
	if !slices.Contains(repeatableFailures, report.Status) {
		return
	}
	task.hasFailedAttempt = true
	task.unfitOn = slices.DeleteFunc(task.unfitOn, func(id string) bool { return id == report.Worker })
	if report.Status != record.Failure {
		c.checkFault(task, c.state.Task(task.id), report, failures)
	}
}

// checkFault checks a report in which a worker blames itself. It must count as a failure of the
// task exactly if none of the suitable workers could start the task.
func (c *checker) checkFault(task *expectedTask, actual *record.Task, report *record.Complete, failures uint32) {
	c.world.stats.Faulted++
	counts := false // as a failure of the task
	if report.Status == record.Unfit {
		task.unfitOn = append(task.unfitOn, report.Worker)
		isLeftToTry := func(w *record.Worker) bool {
			return !slices.Contains(task.unfitOn, w.ID) && c.suits(w, actual) && !w.Drain && (w.Slots > 0 || w.Silent())
		}
		counts = !actual.Cancelling && !slices.ContainsFunc(c.state.Workers(), isLeftToTry)
	}
	if counts != (actual.Failures > failures) {
		c.world.fail("fault", "task %s has %d failures after a fault of %s, and had %d before; the unfit workers are %q", task.id, actual.Failures, report.Worker, failures, task.unfitOn)
	}
	if counts {
		task.unfitOn = nil
		c.addFailure(task)
	}
}

// countAvoidedWorkers counts the workers that farm avoids after an entry. No check predicts these,
// because the choice of a worker is policy. All promises must hold whatever farm chooses.
func (c *checker) countAvoidedWorkers() {
	for _, w := range c.state.Workers() {
		c.world.stats.SetAside += len(c.state.QuarantinedFor(w))
		// Rests reports a cooldown: the job avoids the worker, on which its inputs keep failing.
		if c.state.Rests(w.ID, spoiledJob) {
			c.world.stats.Rested++
		}
	}
}

// avoidsWorkers reports whether a task may keep away from workers that could run it.
func (c *checker) avoidsWorkers(task *expectedTask) bool {
	isAside := func(w *record.Worker) bool {
		return len(c.state.QuarantinedFor(w)) > 0 || c.state.Rests(w.ID, task.job)
	}
	return task.hasFailedAttempt || task.retries > 0 || slices.ContainsFunc(c.state.Workers(), isAside)
}
