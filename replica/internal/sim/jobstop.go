package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers maps that stop after a number of failed inputs. Such a job must stop at the same
// input as a plain loop would, and must finish all inputs before that one.

// addStoppedMap adds a map with a limit of failed inputs to every fourth plan.
func (p *planner) addStoppedMap() {
	rnd := p.separateRand(87)
	if rnd.IntN(4) > 0 || len(p.plan.Events) == 0 {
		return
	}
	const id, inputs = "map", 8
	at := p.plan.Events[rnd.IntN(len(p.plan.Events))].At
	p.add(Event{At: at, Do: doOpenJob, ID: id})
	p.add(Event{At: at + 20*time.Millisecond, Do: doLimitFailures, ID: id, N: 1 + rnd.Int64N(2)})
	for i := range inputs {
		e := Event{At: at + time.Duration(30+rnd.IntN(40))*time.Millisecond, Do: doSubmit, ID: fmt.Sprint(id, ".", i), Op: opAppend, Job: id}
		if rnd.IntN(3) == 0 {
			e.Op, e.N = opFail, 1 // it fails once, and has no retry
		}
		p.add(e)
	}
	p.add(Event{At: at + time.Second, Do: doSealJob, ID: id, N: inputs})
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
func (j *expectedJob) countFailure(task *expectedTask) {
	if position, ok := mapPosition(task.id, task.job); ok && j.stopAfter > 0 && task.finalState != record.Succeeded {
		j.failedInputs = append(j.failedInputs, position)
	}
}

// forgetFailure undoes countFailure for a retried task.
func (j *expectedJob) forgetFailure(task *expectedTask) {
	if position, ok := mapPosition(task.id, task.job); ok {
		j.failedInputs = slices.DeleteFunc(j.failedInputs, func(p uint64) bool { return p == position })
	}
}

// checkJobStop checks where a job that ends has stopped, and that it has cancelled no input before
// that.
func (c *checker) checkJobStop(job *expectedJob, actual *record.Job) {
	stops := job.stopAfter > 0 && len(job.failedInputs) >= job.stopAfter && !job.cancelled
	if actual.Stop.Reached != stops {
		c.world.fail("job", "job %s has the failed inputs %v and ended with %+v", actual.ID, job.failedInputs, actual.Stop)
	}
	if !stops {
		return
	}
	job.sealed = true // so that jobEnded accepts the end, even if no client has sealed the job
	slices.Sort(job.failedInputs)
	byPosition := map[uint64]*expectedTask{}
	for _, id := range job.tasks {
		position, _ := mapPosition(id, actual.ID)
		byPosition[position] = c.tasks[id]
	}
	// A plain loop would stop at the input stopAt. Only a user may have cancelled an input up to
	// there.
	stopAt := job.failedInputs[job.stopAfter-1]
	for position := range stopAt + 1 {
		task := byPosition[position]
		isCutShort := task == nil || (task.finalState == record.Cancelled && !task.givenUp)
		if actual.Stop.At != stopAt || isCutShort {
			c.world.fail("job", "job %s has the failed inputs %v and stopped at %d, without an end of input %d", actual.ID, job.failedInputs, actual.Stop.At, position)
		}
	}
}
