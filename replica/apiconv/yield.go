package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A batch yields when its worker stops early and gives back the inputs that it has not started.
// They become new tasks, so that idle slots can share the rest of a slow batch.

// A job should have tasksPerSlot unfinished tasks for each slot after a yield. A job that already
// has them keeps all slots busy, and more tasks would only cost memory. Its unstarted inputs become
// leastYielded tasks, which can yield again.
const (
	tasksPerSlot = 4
	leastYielded = 4
)

// maxYieldingAttempts is the number of attempts after which a batch runs all its inputs. A batch
// whose yields the scheduler has to discard, for example because of a taken ID, would otherwise
// never end.
const maxYieldingAttempts = 20

// MayYield reports whether the present attempt of a task may yield.
func MayYield(t *record.Task) bool {
	// A task without a namespace is private.
	isPrivateBatch := t.Job != "" && t.Namespace == "" && t.InputSpan().Count > 1
	return isPrivateBatch && t.Attempt <= maxYieldingAttempts
}

// WillYield reports whether a slow attempt is meant to yield when its running input ends.
func WillYield(s *scheduler.State, t *record.Task) bool {
	if !MayYield(t) {
		return false
	}
	work, err := Work(t)
	return err == nil && mapjob.IsAutomatic(work)
}

// addYieldedParts completes the Yield of a report, and leaves only the started inputs in the batch.
// An invalid Yield gets no parts, so that the scheduler discards the attempt.
func addYieldedParts(s *scheduler.State, j *record.Job, work *api.Work, y *record.Yield) {
	inputs := len(work.Inputs)
	if j == nil || uint64(y.Unstarted) >= uint64(inputs) {
		return
	}
	started := inputs - int(y.Unstarted)
	work.Yielded = true
	// CutInputs empties work. keep(from, to) then puts that range of the inputs back.
	keep := mapjob.CutInputs(work)
	// One part is the batch itself, with its started inputs.
	bounds := yieldBounds(started, inputs, min(missingTasks(s, j), mostParts(work)-1))
	for i, from := range bounds[:len(bounds)-1] {
		keep(from, bounds[i+1])
		part, err := partOf(j.ID, work)
		if err != nil {
			y.Parts = nil
			break
		}
		y.Parts = append(y.Parts, part)
		work.DividedAfter = 0 // the other parts are new tasks
	}
	keep(0, started)
}

// missingTasks returns the number of tasks that the unstarted inputs of a batch should become.
func missingTasks(s *scheduler.State, j *record.Job) int {
	slots := 0
	for _, w := range s.Workers() {
		slots += int(w.Slots)
	}
	unfinished := int(j.Total - j.Succeeded - j.Failed)
	return max(tasksPerSlot*slots-unfinished, leastYielded)
}

// yieldBounds is like partBounds for a batch that has yielded, with a limit on the number of new
// tasks.
//
// Slow inputs tend to be neighbours, and the last started one was probably slow. So the first half
// of the new tasks get one input each, and the others share the remaining inputs evenly.
func yieldBounds(started, inputs, tasks int) []int {
	tasks = min(tasks, inputs-started)
	singles := tasks / 2
	bounds := []int{0}
	for i := range singles {
		bounds = append(bounds, started+i)
	}
	from, even := started+singles, tasks-singles
	for i := range even + 1 {
		bounds = append(bounds, from+i*(inputs-from)/even)
	}
	return bounds
}
