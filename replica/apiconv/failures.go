package apiconv

import (
	"cmp"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file lists the failed inputs of a job for clients. The state keeps a list of the job's
// "unfinished" tasks for that. These tasks have ended, but a retry of the job must handle them:
// they have not succeeded, or their results are not folded yet.

const (
	// failedPerRead is the number of failed tasks that are read while the state is locked once.
	failedPerRead = 64
	// maxFailureBytes is the approximate size of the inputs and reasons in one list of failures.
	maxFailureBytes = 2 << 20
)

// jobFailures returns one page of the failed inputs of a job. It returns nil if the job does not
// exist.
func jobFailures(s *scheduler.State, req *api.ListFailures) *api.FailureList {
	if s.Job(req.Job) == nil {
		return nil
	}
	list := &api.FailureList{}
	size := 0
	// The one extra task tells where the next page begins.
	for i, unfinished := range s.Unfinished(req.Job, req.From, failedPerRead+1) {
		if i == failedPerRead || size > maxFailureBytes {
			list.Next = unfinished.Order
			return list
		}
		task := s.UnfinishedTask(unfinished)
		if task == nil { // the farm no longer keeps it
			list.Lost++
			continue
		}
		if s.OnlyUnfolded(task) { // it has no failed input, and lacks only the fold of its results
			continue
		}
		for _, failure := range failuresOf(task) {
			failure.Joined = task.Parent != "" // another task has submitted it into the job
			if failure.Fold {
				nameFoldedInput(s, task, failure)
			}
			size += len(failure.Input) + len(failure.Error.GetMessage()) + len(failure.Task)
			list.Failures = append(list.Failures, failure)
		}
	}
	return list
}

// failuresOf returns a failure for each input of a finished task that has no result. A fold task,
// or a task without a list of inputs, counts as one failure.
func failuresOf(task *record.Task) []*api.Failure {
	if task.State == record.Succeeded {
		return nil
	}
	desc := Task(task)
	isFold := task.FoldOf != ""
	work, err := Work(task)
	if err != nil || isFold || len(work.Inputs) == 0 {
		return []*api.Failure{{Task: task.ID, Error: desc.Error, Fold: isFold, Position: work.GetFirst(), Input: work.GetInput()}}
	}
	inputErrors := map[int]*api.TaskError{} // by the index of the input
	for _, failed := range desc.Failed {
		inputErrors[int(failed.Index)] = failed.Error
	}
	var failures []*api.Failure
	for _, i := range inputsWithoutResult(desc, len(work.Inputs)) {
		failures = append(failures, &api.Failure{
			Task:     task.ID,
			Position: work.First + uint64(i),
			Input:    mapjob.GivenInputs(work)[i],
			Error:    cmp.Or(inputErrors[i], desc.Error),
		})
	}
	return failures
}

// inputsWithoutResult returns the indexes of the inputs that have no result in a finished task.
func inputsWithoutResult(desc *api.Task, inputCount int) (indexes []int) {
	if desc.LargeResult != nil { // it contains the results of all inputs that are not in desc.Failed
		for _, failed := range desc.Failed {
			indexes = append(indexes, int(failed.Index))
		}
		return indexes
	}
	for i := range inputCount {
		if i >= len(desc.Results) || len(desc.Results[i]) == 0 {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
