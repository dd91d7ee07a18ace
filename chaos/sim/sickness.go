package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/api"
	"farm/internal/run/agent/attempts"
	"farm/scheduler"
)

// This file covers workers on which attempts fail although the tasks are good.

// ---- generated events ----

// doSick gives worker Who the sickness Op for the time For.
const doSick = "sick"

// The sicknesses of a worker.
const (
	sickFailing   = "failing"   // each attempt fails at once
	sickFull      = "full"      // no attempt can start
	sickSignalled = "signalled" // a signal disturbs each attempt
)

// addSickness makes workers sick in every third plan. It has its own random generator, so that the rest of the plan
// stays the same.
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

// sickness is the sickness of a worker's machine, which outlasts a restart.
type sickness struct {
	kind  string
	until time.Duration
}

func (k *worker) fallSick(e *Event) { k.sick = sickness{e.Op, k.w.now + e.For} }

// sickAttempt ends an attempt that has just started if the worker is sick, and reports whether it is.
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
	if x.work.shares() { // as in worker.report
		r.Cause = x.view.fingerprint()
	}
	return attempts.Report{Complete: r}
}

// ---- checks ----

// mishaps has the statuses of attempts that have gone wrong and may be repeated.
var mishaps = []scheduler.Status{scheduler.Failure, scheduler.Unfit, scheduler.Disturbed}

// shortestDoubt is the time for which farm remembers a failure at least.
const shortestDoubt = int64(30 * time.Second)

// expectedSetbacks has the workers on which the attempts of a live task have gone wrong.
type expectedSetbacks struct {
	failedOn map[string]int // number of the last failure on each worker, see checker.reports
	unfitOn  []string       // since the last failure that counted
}

// expectedHealth has the reports of a worker since it has joined.
type expectedHealth struct {
	firstFailure int64 // log time; 0: none
	failures     int
	lastSuccess  int  // number of the report; a new worker has that of the last one before it
	confirmed    bool // a task has failed here, and has succeeded elsewhere
}

// resetHealth follows the start of a worker.
func (c *checker) resetHealth(worker string) {
	c.health[worker] = &expectedHealth{lastSuccess: c.reports}
	c.forgetStreaks(func(key workerJob) bool { return key.worker == worker })
}

// followHealth checks the accepted report of an attempt. The task had the given number of failures before it.
func (c *checker) followHealth(k *expectedTask, x *scheduler.Complete, failures uint32) {
	c.reports++
	t, h := c.state.Task(k.id), c.health[x.Worker]
	if x.Status == scheduler.Success {
		h.lastSuccess = c.reports
		if t == nil || t.State == scheduler.Succeeded { // a loop keeps no succeeded message
			c.followCure(k, x.Worker)
		}
	}
	if x.Status == scheduler.Elsewhere {
		c.followElsewhere(k, x, failures)
	}
	if !slices.Contains(mishaps, x.Status) {
		return
	}
	if h.failures == 0 {
		h.firstFailure = c.clock
	}
	h.failures++
	if k.failedOn == nil {
		k.failedOn = map[string]int{}
	}
	k.failedOn[x.Worker] = c.reports
	k.unfitOn = slices.DeleteFunc(k.unfitOn, func(id string) bool { return id == x.Worker })
	if x.Status != scheduler.Failure {
		c.checkFault(k, t, x, failures)
	}
}

// checkFault checks that a fault of a worker counts as a failure exactly if all suitable workers are unfit.
func (c *checker) checkFault(k *expectedTask, t *scheduler.TaskRecord, x *scheduler.Complete, failures uint32) {
	c.w.stats.Faulted++
	counts := false
	if x.Status == scheduler.Unfit {
		k.unfitOn = append(k.unfitOn, x.Worker)
		counts = !t.Cancelling && !slices.ContainsFunc(c.state.Workers(), func(w *scheduler.Worker) bool {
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

// followCure checks that a worker is set aside when a task that it could not start has succeeded elsewhere.
func (c *checker) followCure(k *expectedTask, worker string) {
	if k.failedOn[worker] > 0 {
		return
	}
	for _, w := range c.state.Workers() {
		h := c.health[w.ID]
		h.confirmed = h.confirmed || k.failedOn[w.ID] > 0
		if slices.Contains(k.unfitOn, w.ID) && c.remembers(k, w.ID) && len(c.state.SetAsideFor(w)) == 0 {
			c.w.fail("aside", "task %s has succeeded on %s, but %s is not set aside, which could not start it", k.id, worker, w.ID)
		}
	}
}

// remembers reports whether farm must still hold the failure of a task against a worker.
func (c *checker) remembers(k *expectedTask, worker string) bool {
	const fewWorks = 16
	h := c.health[worker]
	return k.failedOn[worker] > h.lastSuccess && c.clock < h.firstFailure+shortestDoubt && h.failures <= fewWorks
}

// checkAvoidance checks that a task gets a failing worker only if no healthy one could take it.
func (c *checker) checkAvoidance(k *expectedTask, t *scheduler.TaskRecord, worker string) {
	if t.State != scheduler.Running || t.Worker != worker || c.follows(t) || k.requires.Duration > 0 {
		return
	}
	for _, w := range c.state.Workers() {
		if w.ID == worker || c.health[w.ID].failures > 0 || k.failedOn[w.ID] > 0 || !c.couldRun(w, t) {
			continue
		}
		isIdle := w.Assigned() == 0 && !w.IsKeptFrom(t)
		isAside := func(a scheduler.SetAside) bool { return k.fold == "" && a.Work == "job "+k.job }
		switch {
		case c.remembers(k, worker):
			c.w.fail("avoid", "task %s has just failed on %s, but runs there again instead of waiting for %s", k.id, worker, w.ID)
		case k.failedOn[worker] > 0 && isIdle && !c.w.plan.Offers:
			c.w.fail("avoid", "task %s runs on %s, where it has failed, although %s is idle", k.id, worker, w.ID)
		case slices.ContainsFunc(c.state.SetAsideFor(c.state.Worker(worker)), isAside):
			c.w.fail("aside", "task %s runs on %s, which is set aside for its job, instead of waiting for %s", k.id, worker, w.ID)
		}
	}
}

// checkSetAside checks that only workers whose failures succeed elsewhere are set aside, and only for a time.
func (c *checker) checkSetAside() {
	for _, w := range c.state.Workers() {
		for _, a := range c.state.SetAsideFor(w) {
			c.w.stats.SetAside++
			switch {
			case !c.health[w.ID].confirmed:
				c.w.fail("aside", "%s is set aside for %s, but no task that failed there has succeeded elsewhere", w.ID, a.Work)
			case a.Until <= c.clock:
				c.w.fail("aside", "%s is still set aside for %s, although its time is over", w.ID, a.Work)
			}
		}
	}
}

// avoidsWorkers reports whether a task may keep away from workers that could run it.
func (c *checker) avoidsWorkers(k *expectedTask) bool {
	isAside := func(w *scheduler.Worker) bool { return len(c.state.SetAsideFor(w)) > 0 || c.state.Rests(w.ID, k.job) }
	return len(k.failedOn) > 0 || k.retries > 0 || slices.ContainsFunc(c.state.Workers(), isAside)
}
