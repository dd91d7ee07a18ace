package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// JobWorkers describes what each worker has done for a job. Rests is the API's word for a cooldown:
// the job's inputs keep failing on that worker, so it gets only one now and then.
func JobWorkers(s *scheduler.State, job *record.Job) (list []*api.JobWorker) {
	for _, tally := range job.Tallies {
		list = append(list, &api.JobWorker{
			Id:       tally.Worker,
			Done:     tally.Done,
			Failures: tally.Failures,
			Mean:     tally.Mean(),
			Rests:    s.Rests(tally.Worker, job.ID),
		})
	}
	return list
}

// OnlyInput returns the input of a task of a map as the user gave it, or nil unless the task has
// exactly one input.
func OnlyInput(task *record.Task) []byte {
	if task.InputSpan().Count != 1 {
		return nil
	}
	work, err := Work(task)
	if err != nil {
		return nil
	}
	if len(work.Inputs) == 1 {
		return mapjob.GivenInputs(work)[0]
	}
	return work.Input // the kinds of work without batches have their input here
}
