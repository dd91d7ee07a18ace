package view

import "farm/tasks"

// JobWorkerJSON is what one worker has done for a job.
type JobWorkerJSON struct {
	ID          string  `json:"id" about:"name of the worker"`
	Done        uint64  `json:"done" about:"number of inputs that have got their results there"`
	Failures    uint64  `json:"failures" about:"number of attempts that have failed there, or could not start"`
	MeanSeconds float64 `json:"mean_seconds,omitempty" about:"mean time for an input with a result"`
	Rests       bool    `json:"rests,omitempty" about:"whether it gets only an input now and then, because they keep failing there"`
}

// StragglerJSON is an attempt that takes many times as long as the typical input of its job.
type StragglerJSON struct {
	Task           string  `json:"task" about:"ID of its task"`
	Worker         string  `json:"worker" about:"worker that runs it"`
	Position       uint64  `json:"position" about:"position of its first input in the job, from 0"`
	Inputs         uint64  `json:"inputs" about:"number of its inputs"`
	Seconds        float64 `json:"seconds" about:"time for which it has run"`
	TypicalSeconds float64 `json:"typical_seconds" about:"median time for one input in the last 15 successful tasks of the job"`
}

func jobWorkers(j *tasks.Job) (list []JobWorkerJSON) {
	for _, w := range j.Workers() {
		list = append(list, JobWorkerJSON{ID: w.ID, Done: w.Done, Failures: w.Failures, MeanSeconds: w.Mean.Seconds(), Rests: w.Rests})
	}
	return list
}

func stragglers(j *tasks.Job) (list []StragglerJSON) {
	for _, s := range j.Stragglers() {
		list = append(list, StragglerJSON{
			Task: s.Task, Worker: s.Worker, Position: s.First, Inputs: s.Inputs,
			Seconds: s.Age.Seconds(), TypicalSeconds: s.Typical.Seconds(),
		})
	}
	return list
}
