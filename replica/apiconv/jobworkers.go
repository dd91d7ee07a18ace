package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// JobWorkers describes what each worker has done for a job. A worker "rests" if inputs keep failing
// there, so that it gets only one now and then.
func JobWorkers(s *scheduler.State, j *record.Job) (list []*api.JobWorker) {
	for _, x := range j.Tallies {
		list = append(list, &api.JobWorker{Id: x.Worker, Done: x.Done, Failures: x.Failures, Mean: x.Mean(), Rests: s.Rests(x.Worker, j.ID)})
	}
	return list
}

// OnlyInput returns the input of a task of a map, or nil unless it has exactly one.
func OnlyInput(t *record.Task) []byte {
	if t.InputSpan().Count != 1 {
		return nil
	}
	work, err := Work(t)
	if err != nil {
		return nil
	}
	if len(work.Inputs) == 1 {
		return mapjob.GivenInputs(work)[0]
	}
	return work.Input
}
