package tasks

import (
	"context"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
)

// JobWorker is what one worker has done for a job, in all retries of the job. Folds and the tasks
// that other tasks have submitted do not count.
type JobWorker struct {
	ID       string
	Done     uint64        // inputs that have got their results there
	Failures uint64        // attempts that have failed there, or could not start
	Mean     time.Duration // time for one of the inputs in Done
	Rests    bool          // inputs keep failing there, so the worker gets only one now and then
}

// Straggler is a running attempt that takes many times as long as the typical input of its job.
type Straggler struct {
	Task, Worker string
	Node         string // node of the worker, or empty
	First        uint64 // position of its first input
	Inputs       uint64 // their number
	Input        string // the beginning of its input, if it has only one
	Age          time.Duration
	Typical      time.Duration // median time for one input in the job's last successful tasks

	remedy string
}

// String returns a sentence that names the input, the worker and the times.
func (s Straggler) String() string {
	return warning.DescribeStraggler(s.First, s.Inputs, s.Input, s.Worker, s.Age, s.Typical)
}

// Remedy returns a sentence that says what to do if the attempt hangs.
//
// It serves farm's own tools, and other programs do not need it.
func (s Straggler) Remedy() string { return s.remedy }

// jobLists has the lists of a Job, which would otherwise not be comparable.
type jobLists struct {
	workers    []JobWorker
	stragglers []Straggler

	from, fromAll, after []string
	groupBy              []string
	stages               []*Job

	columns []byte
}

// Columns returns the types of the job's inputs and results, from which "farm job results" takes the
// columns of a table. The encoding is private to farm. It is nil if the job does not keep its types.
func (j *Job) Columns() []byte {
	if j.lists == nil {
		return nil
	}
	return j.lists.columns
}

// newJobLists returns nil if the lists are empty.
func newJobLists(j *api.Job) *jobLists {
	earlier := len(j.GetFrom()) + len(j.GetFromAll()) + len(j.GetAfter())
	if len(j.GetWorkers())+len(j.GetStragglers())+len(j.GetStages())+earlier+len(j.GetSignature().GetColumns()) == 0 {
		return nil
	}
	l := &jobLists{from: j.From, fromAll: j.FromAll, after: j.After, groupBy: j.GroupBy, columns: j.Signature.GetColumns()}
	for _, stage := range j.Stages {
		l.stages = append(l.stages, newJob(stage))
	}
	for _, w := range j.Workers {
		l.workers = append(l.workers, JobWorker{ID: w.Id, Done: w.Done, Failures: w.Failures, Mean: time.Duration(w.Mean), Rests: w.Rests})
	}
	for _, s := range j.Stragglers {
		remedy := warning.StragglerRemedy(warning.Straggler{Job: s.Job, Task: s.Task, Worker: s.Worker, Node: s.Node, Inputs: s.Inputs,
			Age: time.Duration(s.Age), WillYield: s.WillYield, CanSpeculate: s.CanSpeculate, FailedOn: s.FailedOn})
		l.stragglers = append(l.stragglers, Straggler{Task: s.Task, Worker: s.Worker, Node: s.Node, First: s.First, Inputs: s.Inputs,
			Input: s.Input, Age: time.Duration(s.Age), Typical: time.Duration(s.Typical), remedy: remedy})
	}
	return l
}

// Workers returns the first 256 workers that have got inputs of the job, by ID. The job must come
// from InspectJob. A farm records them from feature level 5.
func (j *Job) Workers() []JobWorker {
	if j.lists == nil {
		return nil
	}
	return j.lists.workers
}

// Stragglers returns the ten oldest stragglers of the job, the oldest first. The job must come from
// InspectJob or Jobs. A farm finds them from feature level 5.
func (j *Job) Stragglers() []Straggler {
	if j.lists == nil {
		return nil
	}
	return j.lists.stragglers
}

// Suspects returns the workers that may have spoiled the job, and the number of retries with which
// RaiseRetries and JobHandle.Retry would finish it elsewhere. Suspects have only failures, while
// another worker has results or no failures. A job has none without failed inputs, if it has had
// these retries, or if it runs cells, which need nothing of their machine.
func (j *Job) Suspects() (workers []string, retries int) {
	for _, w := range j.Workers() {
		if w.Failures > 0 && w.Done == 0 {
			workers = append(workers, w.ID)
		}
	}
	retries = len(workers) + 1 // a job that has stopped early may not have met all broken machines
	// Failed also counts the cancelled and the skipped tasks.
	hasFailedInputs := j.Failed > j.Cancelled+j.SkippedTasks
	isSpoiled := hasFailedInputs && j.Kind != string(kinds.Cell) && j.LeastRetries < retries
	if !isSpoiled || len(workers) == 0 || len(workers) == len(j.Workers()) {
		return nil, 0
	}
	return workers, retries
}

// RaiseRetries gives each input of an existing job at least n retries, from its next attempt on. A
// retry prefers another worker. Inputs that have already failed run again only after
// JobHandle.Retry. Only the token that has opened the job can call RaiseRetries.
func (c *Client) RaiseRetries(ctx context.Context, id string, n int) (*Job, error) {
	return jobOrError(c.farm.RaiseRetries(ctx, id, n))
}
