package sim

import (
	"slices"
	"time"

	"farm/scheduler/record"
)

// This file covers the limit on the number of attempts that one job runs at once.

// addJobLimits gives every second job a limit, and later changes or removes some.
func (p *planner) addJobLimits() {
	rnd := p.separateRand(85)
	for _, e := range slices.Clone(p.plan.Events) {
		if e.Do != doOpenJob || rnd.IntN(2) == 0 {
			continue
		}
		at := e.At + time.Duration(rnd.IntN(30))*time.Millisecond
		p.add(Event{At: at, Do: doLimitJob, ID: e.ID, N: 1 + rnd.Int64N(2)})
		for range rnd.IntN(3) {
			at += time.Duration(rnd.IntN(1000)) * time.Millisecond
			p.add(Event{At: at, Do: doLimitJob, ID: e.ID, N: rnd.Int64N(3)}) // 0 removes the limit
		}
	}
}

// jobLimit returns the limit of a job that applies to a task, or 0.
func (c *checker) jobLimit(task *expectedTask) uint32 {
	if job := c.jobs[task.job]; job != nil && !task.isFold() {
		return job.concurrency
	}
	return 0
}

// checkJobLimit checks the limit of a task's job after an attempt has started or continued.
func (c *checker) checkJobLimit(task *expectedTask) {
	if limit := c.jobLimit(task); limit > 0 {
		c.checkLimit("job "+task.job, limit, record.Rate{}, func(other *expectedTask) bool { return other.job == task.job && !other.isFold() })
	}
}
