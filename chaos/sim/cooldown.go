package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"farm/scheduler"
)

// This file covers jobs without retries on workers that only fail.

// addSpoiledJob adds a job and a failing worker to every fifth plan. It has its own random generator, so that the rest of
// the plan stays the same.
func (d *planner) addSpoiledJob() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 138))
	if rnd.IntN(5) > 0 {
		return
	}
	const id, inputs = "spoiled", 24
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

// ---- checks ----

// The least times from the beginning of a cooldown to the first probe, and between two probes.
const (
	shortestCooldown = int64(3 * time.Second)
	shortestProbeGap = int64(time.Second)
)

// expectedCooldown has the attempts of one job on one worker.
type expectedCooldown struct {
	hasResults bool
	streaks    map[string]int // new failures since the last success or cooldown, by the requirements of the tasks
	wasLong    bool           // a streak has exceeded the slots
	isCooling  bool           // after the last command
	nextProbe  int64          // log time before which the worker must get no task
}

type workerJob struct{ worker, job string }

// cooldownOf returns the expectation for a task on a worker, and the key of its streak. It returns nil if no rule applies.
func (c *checker) cooldownOf(k *expectedTask, worker string) (r *expectedCooldown, streak string) {
	if k.job == "" || k.fold != "" {
		return nil, ""
	}
	key := workerJob{worker, k.job}
	if c.cooldowns[key] == nil {
		c.cooldowns[key] = &expectedCooldown{streaks: map[string]int{}}
	}
	return c.cooldowns[key], fmt.Sprint(k.needs, k.requires.Amounts)
}

// forgetStreaks follows the start of a worker or the end of a job.
func (c *checker) forgetStreaks(matches func(workerJob) bool) {
	for key, r := range c.cooldowns { // the order does not matter
		if matches(key) {
			*r = expectedCooldown{hasResults: r.hasResults, streaks: map[string]int{}}
		}
	}
}

// followCooldown checks the accepted report of an attempt. The task had the given number of failures before it.
func (c *checker) followCooldown(k *expectedTask, x *scheduler.Complete, failures uint32) {
	r, streak := c.cooldownOf(k, x.Worker)
	if r == nil {
		return
	}
	t, w := c.state.Task(k.id), c.state.Worker(x.Worker)
	if x.Status == scheduler.Success {
		r.hasResults = r.hasResults || (t.State == scheduler.Succeeded && t.Parent == "")
		delete(r.streaks, streak)
		if len(r.streaks) == 0 && !r.isCooling {
			r.wasLong = false
		}
	}
	if x.Status != scheduler.Failure || failures > 0 || t.Failures == 0 || t.Parent != "" || t.Cancelling {
		return
	}
	r.streaks[streak]++
	if r.streaks[streak] <= int(w.Slots) {
		return
	}
	r.wasLong = true
	if !r.hasResults && c.state.Job(k.job).Finished == 0 {
		c.checkCooldownBegins(k, t, w, streak)
	}
}

// checkCooldownBegins checks that a worker with a long streak cools down beside a healthy worker, and not beside others like it.
func (c *checker) checkCooldownBegins(k *expectedTask, t *scheduler.TaskRecord, w *scheduler.Worker, streak string) {
	isCooling, allFail := c.state.Rests(w.ID, k.job), len(c.cooldowns[workerJob{w.ID, k.job}].streaks) == 1
	for _, o := range c.state.Workers() {
		if o == w || !c.couldRun(o, t) {
			continue
		}
		runsJob := slices.ContainsFunc(c.state.Assigned(o.ID), func(a *scheduler.TaskRecord) bool {
			return a.Job == k.job && a.FoldOf == "" && a.ID != k.id // the retry of k has come after the decision
		})
		isAvailable := runsJob || o.Assigned() < int(o.Slots)
		if isAvailable && c.health[o.ID].failures == 0 && !isCooling {
			c.w.fail("cooldown", "%s keeps failing job %s beside the healthy worker %s, but does not cool down", w.ID, k.job, o.ID)
		}
		other, _ := c.cooldownOf(k, o.ID)
		allFail = allFail && !runsJob && !other.hasResults && other.streaks[streak] > int(o.Slots) && other.wasLong
	}
	if allFail && isCooling {
		c.w.fail("cooldown", "%s cools down from job %s, although no worker does better", w.ID, k.job)
	}
}

// checkCooldowns follows each command. It checks that only a long streak lets a worker cool down.
func (c *checker) checkCooldowns() {
	for _, key := range slices.SortedFunc(maps.Keys(c.cooldowns), compareWorkerJobs) {
		r, isCooling := c.cooldowns[key], c.state.Rests(key.worker, key.job)
		switch {
		case isCooling && !r.wasLong:
			c.w.fail("cooldown", "%s cools down from job %s without a long streak of failures", key.worker, key.job)
		case isCooling && !r.isCooling:
			c.w.stats.Rested++
			r.nextProbe = c.clock + shortestCooldown
		case r.isCooling && !isCooling: // a probe may have ended the streak
			clear(r.streaks)
		}
		r.isCooling = isCooling
	}
}

func compareWorkerJobs(a, b workerJob) int {
	return cmp.Or(cmp.Compare(a.worker, b.worker), cmp.Compare(a.job, b.job))
}

// checkProbe checks an attempt that has just been assigned. A cooling worker gets only rare ones, and a worker without
// results gets no call of a handler in advance.
func (c *checker) checkProbe(k *expectedTask, t *scheduler.TaskRecord, worker string) {
	r, streak := c.cooldownOf(k, worker)
	if r == nil || t.State != scheduler.Running || t.Worker != worker || t.Parent != "" || t.Namespace != "" {
		return
	}
	w := c.state.Worker(worker)
	if !r.hasResults && slices.ContainsFunc(k.needs, isHandler) && c.privateLoad(worker) > int(w.Slots) {
		c.w.fail("cooldown", "%s gets task %s in advance, although it has no result in job %s", worker, k.id, k.job)
	}
	isOnlyStreak := len(r.streaks) == 1 && r.streaks[streak] > 0
	hasHealthy := slices.ContainsFunc(c.state.Workers(), func(o *scheduler.Worker) bool { return c.health[o.ID].failures == 0 && c.couldRun(o, t) })
	if !r.isCooling || !c.state.Rests(worker, k.job) || !isOnlyStreak || !hasHealthy || len(k.failedOn) > 0 {
		return
	}
	if c.clock < r.nextProbe {
		c.w.fail("cooldown", "%s gets task %s while it cools down", worker, k.id)
	}
	r.nextProbe = c.clock + shortestProbeGap
}

// privateLoad returns the number of current attempts of a worker that need a slot of their own.
func (c *checker) privateLoad(worker string) int {
	private := 0
	for _, k := range c.tasks { // the order does not matter
		if k.current != nil && k.current.worker == worker && k.namespace == "" && !k.work.shares() {
			private++
		}
	}
	return private
}
