package sim

import (
	"fmt"
	"math/rand/v2"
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

// addSickness makes workers sick in every third plan. It has its own random generator, so that the
// rest of the plan stays the same.
func (d *planner) addSickness() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 38))
	if rnd.IntN(3) > 0 {
		return
	}
	for range 1 + rnd.IntN(4) {
		d.add(Event{
			At:  time.Duration(rnd.Int64N(int64(span))),
			Do:  doSick,
			Who: fmt.Sprint("w", 1+rnd.IntN(len(d.plan.Slots))),
			Op:  []string{sickFailing, sickFull, sickSignalled}[rnd.IntN(3)],
			For: time.Duration(1+rnd.IntN(10)) * time.Second,
		})
	}
}

const spoiledJob = "spoiled"

// addSpoiledJob adds a job without retries and a failing worker to every fifth plan.
// It has its own random generator, so that the rest of the plan stays the same.
func (d *planner) addSpoiledJob() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 138))
	if rnd.IntN(5) > 0 {
		return
	}
	const id, inputs = spoiledJob, 24
	at := time.Duration(rnd.Int64N(int64(span / 2)))
	need := ""
	if len(d.plan.Has) > 0 && rnd.IntN(2) == 0 {
		need = "handler:h"
	}
	d.add(Event{At: at, Do: doSick, Who: fmt.Sprint("w", 1+rnd.IntN(len(d.plan.Slots))), Op: sickFailing, For: time.Duration(1+rnd.IntN(6)) * time.Second})
	d.add(Event{At: at, Do: doOpenJob, ID: id})
	for i := range inputs {
		d.add(Event{At: at + time.Duration(i+1)*200*time.Millisecond, Do: doSubmit, ID: fmt.Sprint(id, i), Op: opAppend, Job: id, Needs: need})
	}
	d.add(Event{At: at + span/2, Do: doSealJob, ID: id, N: inputs})
}

// sickness is the sickness of a worker's machine, which outlasts a restart.
type sickness struct {
	kind  string
	until time.Duration
}

func (k *worker) fallSick(e *Event) { k.sick = sickness{e.Op, k.w.now + e.For} }

// sickAttempt ends an attempt that has just started if the worker is sick, and reports whether it
// is.
func (k *worker) sickAttempt(x *execution) bool {
	if k.w.healthy || k.w.now >= k.sick.until {
		return false
	}
	x.sickness = k.sick.kind
	took := time.Millisecond
	if x.sickness == sickSignalled {
		took = 200 * time.Millisecond // the task can come back at once
	}
	k.after(took, func() { k.finish(x) })
	return true
}

// sickReport returns the report of an attempt on a sick worker.
func (k *worker) sickReport(x *execution) attempts.Report {
	ending := map[string]api.Ending{sickFailing: api.Ending_FAILURE, sickFull: api.Ending_UNFIT, sickSignalled: api.Ending_DISTURBED,
		sickBlind: api.Ending_ELSEWHERE}[x.sickness]
	r := &api.Complete{Task: x.Task, Attempt: x.Number, Epoch: x.Assign.Epoch, Base: x.Base, Ending: ending, Cause: x.sickness}
	if x.work.shares() { // the checker expects the fingerprint of a transaction's reads as its cause
		r.Cause = x.view.fingerprint()
	}
	return attempts.Report{Complete: r}
}

// ---- checks ----

// mishaps has the statuses of attempts that have gone wrong and may be repeated.
var mishaps = []record.Status{record.Failure, record.Unfit, record.Disturbed}

// expectedFailedAttempts describes the attempts of a live task that have gone wrong.
type expectedFailedAttempts struct {
	hasMishap bool     // an attempt has ended with one of mishaps
	unfitOn   []string // workers that could not start the task since the last failure that counted
}

// followMishap checks the accepted report of an attempt. The task had the given number of failures
// before it.
func (c *checker) followMishap(k *expectedTask, x *record.Complete, failures uint32) {
	if x.Status == record.Elsewhere { // the worker does not see the task's folder
		c.followElsewhere(k, x, failures)
	}
	if !slices.Contains(mishaps, x.Status) {
		return
	}
	k.hasMishap = true
	k.unfitOn = slices.DeleteFunc(k.unfitOn, func(id string) bool { return id == x.Worker })
	if x.Status != record.Failure {
		c.checkFault(k, c.state.Task(k.id), x, failures)
	}
}

// checkFault checks a report in which a worker blames itself. It must count as a failure of the
// task exactly if none of the suitable workers could start the task.
func (c *checker) checkFault(k *expectedTask, t *record.Task, x *record.Complete, failures uint32) {
	c.w.stats.Faulted++
	counts := false
	if x.Status == record.Unfit {
		k.unfitOn = append(k.unfitOn, x.Worker)
		counts = !t.Cancelling && !slices.ContainsFunc(c.state.Workers(), func(w *record.Worker) bool {
			return !slices.Contains(k.unfitOn, w.ID) && c.suits(w, t) && !w.Drain && (w.Slots > 0 || w.Silent())
		})
	}
	if counts != (t.Failures > failures) {
		c.w.fail("fault", "task %s has %d failures after a fault of %s, and had %d before; the unfit workers are %q", k.id, t.Failures, x.Worker, failures, k.unfitOn)
	}
	if counts {
		k.unfitOn = nil
		c.addFailure(k)
	}
}

// countAvoidedWorkers counts the workers that farm avoids after an entry. No check predicts these,
// because the choice of a worker is policy. All promises must hold whatever farm chooses.
func (c *checker) countAvoidedWorkers() {
	for _, w := range c.state.Workers() {
		c.w.stats.SetAside += len(c.state.QuarantinedFor(w))
		// The job's inputs keep failing there, so it gets only probes.
		if c.state.Rests(w.ID, spoiledJob) {
			c.w.stats.Rested++
		}
	}
}

// avoidsWorkers reports whether a task may keep away from workers that could run it.
func (c *checker) avoidsWorkers(k *expectedTask) bool {
	isAside := func(w *record.Worker) bool { return len(c.state.QuarantinedFor(w)) > 0 || c.state.Rests(w.ID, k.job) }
	return k.hasMishap || k.retries > 0 || slices.ContainsFunc(c.state.Workers(), isAside)
}
