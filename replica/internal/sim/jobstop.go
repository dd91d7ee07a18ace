package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers maps that stop after a number of failed inputs. Such a job must stop at the same
// input as a plain loop would, and must finish all inputs before that one.

// addStoppedMap adds a map with a limit of failed inputs to every fourth plan. It has its own
// random generator, so that the rest of the plan stays the same.
func (d *planner) addStoppedMap() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 87))
	if rnd.IntN(4) > 0 || len(d.plan.Events) == 0 {
		return
	}
	const id, inputs = "map", 8
	at := d.plan.Events[rnd.IntN(len(d.plan.Events))].At
	d.add(Event{At: at, Do: doOpenJob, ID: id})
	d.add(Event{At: at + 20*time.Millisecond, Do: doLimitFailures, ID: id, N: 1 + rnd.Int64N(2)})
	for i := range inputs {
		e := Event{At: at + time.Duration(30+rnd.IntN(40))*time.Millisecond, Do: doSubmit, ID: fmt.Sprint(id, ".", i), Op: opAppend, Job: id}
		if rnd.IntN(3) == 0 {
			e.Op, e.N = opFail, 1 // it fails once, and has no retry
		}
		d.add(e)
	}
	d.add(Event{At: at + time.Second, Do: doSealJob, ID: id, N: inputs})
}

// mapPosition returns the position of a task's input. The task has an ID such as "map.3", or
// "map.3/r1" if it is a replacement.
func mapPosition(task, job string) (position uint64, ok bool) {
	number, ok := strings.CutPrefix(task, job+".")
	number, _, _ = strings.Cut(number, "/")
	position, err := strconv.ParseUint(number, 10, 32)
	return position, ok && job != "" && err == nil
}

// countFailure counts the input of a task that has not succeeded.
func (j *expectedJob) countFailure(k *expectedTask) {
	if position, ok := mapPosition(k.id, k.job); ok && j.stopAfter > 0 && k.final != record.Succeeded {
		j.failed = append(j.failed, position)
	}
}

// forgetFailure undoes countFailure for a retried task.
func (j *expectedJob) forgetFailure(k *expectedTask) {
	if position, ok := mapPosition(k.id, k.job); ok {
		j.failed = slices.DeleteFunc(j.failed, func(p uint64) bool { return p == position })
	}
}

// checkStop checks where a job that ends has stopped, and that it has cancelled no input before
// that.
func (c *checker) checkStop(j *expectedJob, x *record.Job) {
	stops := j.stopAfter > 0 && len(j.failed) >= j.stopAfter && !j.cancelled
	if x.Stop.Reached != stops {
		c.w.fail("job", "job %s has the failed inputs %v and ended with %+v", x.ID, j.failed, x.Stop)
	}
	if !stops {
		return
	}
	j.sealed = true
	slices.Sort(j.failed)
	byPosition := map[uint64]*expectedTask{}
	for _, id := range j.tasks {
		position, _ := mapPosition(id, x.ID)
		byPosition[position] = c.tasks[id]
	}
	// j.failed[j.stopAfter-1] is the input at which a plain loop would stop. Only a user may have
	// cancelled an input up to there (givenUp).
	for position := range j.failed[j.stopAfter-1] + 1 {
		k := byPosition[position]
		if x.Stop.At != j.failed[j.stopAfter-1] || k == nil || (k.final == record.Cancelled && !k.givenUp) {
			c.w.fail("job", "job %s has the failed inputs %v and stopped at %d, without an end of input %d", x.ID, j.failed, x.Stop.At, position)
		}
	}
}
