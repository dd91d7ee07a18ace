package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A batch is a task of a job with several inputs. A slow batch yields: its worker ends the attempt
// early, and gives back the inputs that it has not started. These inputs become new tasks, the
// parts of the batch, so that idle slots can share them. As in divide.go, the leader computes the
// parts, and adds them to the worker's report.

// A job should have tasksPerSlot unfinished tasks for each slot after a yield. A job that already
// has them keeps all slots busy, and more tasks would only cost memory. Its unstarted inputs become
// minYieldedTasks tasks, which can yield again.
const (
	tasksPerSlot    = 4
	minYieldedTasks = 4
)

// maxYieldingAttempts is the number of attempts after which a batch runs all its inputs. A batch
// whose yields the scheduler has to discard, for example because of a taken ID, would otherwise
// never end.
const maxYieldingAttempts = 20

// MayYield reports whether the present attempt of a task may yield.
func MayYield(task *record.Task) bool {
	// A task without a namespace is private.
	isPrivateBatch := task.Job != "" && task.Namespace == "" && task.InputSpan().Count > 1
	return isPrivateBatch && task.Attempt <= maxYieldingAttempts
}

// WillYield reports whether the present attempt of a task, if it is slow, will yield when its
// running input ends. Only a batch whose size farm has chosen does so.
func WillYield(s *scheduler.State, task *record.Task) bool {
	if !MayYield(task) {
		return false
	}
	work, err := Work(task)
	return err == nil && mapjob.IsAutomatic(work)
}

// addYieldedParts adds the parts to the Yield of a report, and leaves only the started inputs in
// work. An invalid Yield gets no parts, so that the scheduler discards the attempt.
func addYieldedParts(s *scheduler.State, job *record.Job, work *api.Work, yield *record.Yield) {
	inputCount := len(work.Inputs)
	if job == nil || uint64(yield.Unstarted) >= uint64(inputCount) {
		return
	}
	started := inputCount - int(yield.Unstarted)
	work.Yielded = true
	// CutInputs removes all inputs from work, and selectInputs puts one range of them back.
	selectInputs := mapjob.CutInputs(work)
	// The first part is the batch itself, with its started inputs. The other parts are new tasks.
	wanted := wantedTaskCount(s, job)
	// Each yield logs its inputs again, so make parts that end in time at the speed of this batch.
	inTime := 0
	if started > 1 { // a single slow input tells little about the others
		inTime = 2 * int(yield.Unstarted) / started
	}
	bounds := yieldBounds(started, inputCount, wanted/2, min(max(wanted, inTime), maxPartsOf(work)-1))
	for i := range len(bounds) - 1 {
		selectInputs(bounds[i], bounds[i+1])
		part, err := partOf(job.ID, work)
		if err != nil {
			yield.Parts = nil
			break
		}
		yield.Parts = append(yield.Parts, part)
		work.DividedAfter = 0 // only the batch itself can have been divided before
	}
	selectInputs(0, started)
}

// wantedTaskCount returns the number of tasks that the unstarted inputs of a batch should become.
func wantedTaskCount(s *scheduler.State, job *record.Job) int {
	slots := 0
	for _, w := range s.Workers() {
		slots += int(w.Slots)
	}
	unfinished := int(job.Total - job.Succeeded - job.Failed)
	return max(tasksPerSlot*slots-unfinished, minYieldedTasks)
}

// yieldBounds returns the index of the first input of each part, followed by inputCount. The first
// part has the started inputs, and at most newTasks parts follow.
//
// Slow inputs tend to be neighbours, and the last started one was probably slow. So the first
// singleTasks new tasks, but at most half, get one input each, and the others share the remaining inputs evenly.
func yieldBounds(started, inputCount, singleTasks, newTasks int) []int {
	newTasks = min(newTasks, inputCount-started)
	singleTasks = min(singleTasks, newTasks/2)
	bounds := []int{0}
	for i := range singleTasks {
		bounds = append(bounds, started+i)
	}
	sharingTasks := newTasks - singleTasks
	firstShared := started + singleTasks
	sharedInputs := inputCount - firstShared
	for i := range sharingTasks + 1 { // the last bound is inputCount
		bounds = append(bounds, firstShared+i*sharedInputs/sharingTasks)
	}
	return bounds
}
