package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"farm/scheduler/record"
)

// addJobLimits gives every second job a limit, and later changes or removes some. It has its own
// random generator, so that the rest of the plan stays the same.
func (d *planner) addJobLimits() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 85))
	for _, e := range slices.Clone(d.plan.Events) {
		if e.Do != doOpenJob || rnd.IntN(2) == 0 {
			continue
		}
		at := e.At + time.Duration(rnd.IntN(30))*time.Millisecond
		d.add(Event{At: at, Do: doLimitJob, ID: e.ID, N: 1 + rnd.Int64N(2)})
		for range rnd.IntN(3) {
			at += time.Duration(rnd.IntN(1000)) * time.Millisecond
			d.add(Event{At: at, Do: doLimitJob, ID: e.ID, N: rnd.Int64N(3)})
		}
	}
}

// jobLimit returns the limit of a job that applies to a task, or 0.
func (c *checker) jobLimit(k *expectedTask) uint32 {
	if j := c.jobs[k.job]; j != nil && k.fold == "" {
		return j.most
	}
	return 0
}

// checkJobLimit checks the limit of a task's job after an attempt has started or continued.
func (c *checker) checkJobLimit(k *expectedTask) {
	if most := c.jobLimit(k); most > 0 {
		c.checkLimit("job "+k.job, most, record.Rate{}, func(o *expectedTask) bool { return o.job == k.job && o.fold == "" })
	}
}
