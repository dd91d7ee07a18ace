package read

import (
	"context"
	"errors"
	"fmt"

	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// Stored is the Tasks of a job that is already sent, or that another client still sends. The ID of
// each task contains the position of its first input, so the number of results leads to the next
// task.
type Stored struct {
	farm     record.Farm
	job      record.Job
	pages    *record.Pages // nil if only failures need their inputs
	returned uint64        // number of tasks that Next has returned
}

// NewStored returns the tasks of a job. With keepInputs, all results have their inputs.
func NewStored(farm record.Farm, job record.Job, keepInputs bool) *Stored {
	s := &Stored{farm: farm, job: job}
	if keepInputs {
		s.pages = farm.Pages(job.Id)
	}
	return s
}

// Next implements Tasks. After the last task it returns an error if the job lacks the end of its
// input.
func (s *Stored) Next(ctx context.Context, first uint64) (Task, error) {
	if !s.hasMore(first) {
		return Task{}, record.Incomplete(s.job.Incomplete)
	}
	for position := first; ; {
		t, err := s.wait(ctx, position)
		if !errors.Is(err, conn.ErrNotFound) {
			s.returned++
			t.Skipped = position - first
			return t, err
		}
		position, err = s.farm.BehindGap(ctx, s.job.Id, position)
		if err != nil {
			return Task{}, err
		}
		if position == 0 { // no task follows the gap
			return Task{}, s.explainMissing(ctx, first)
		}
	}
}

// wait returns the task that begins with an input, once it has ended.
func (s *Stored) wait(ctx context.Context, first uint64) (t Task, err error) {
	if s.pages != nil {
		t.Task, t.Known, err = s.pages.Wait(ctx, first)
	} else {
		t.Task, err = s.farm.WaitTask(ctx, record.TaskID(s.job.Id, first))
	}
	return t, err
}

// explainMissing returns the reason why the job has no task for an input, or nil if its inputs end
// there. The job may have ended meanwhile, or its client may still submit tasks.
func (s *Stored) explainMissing(ctx context.Context, first uint64) (err error) {
	submitted := first < s.job.Inputs // by the record from before the search for the task
	if s.job, err = s.farm.Job(ctx, s.job.Id); err != nil {
		return err
	}
	sealedWithMore := s.job.State != "open" && s.hasMore(first)
	if submitted || sealedWithMore {
		return record.Explain(s.job.Incomplete, fmt.Errorf("%w: farm does not have the task of input %d: it has expired, or the job is not a map", conn.ErrNotFound, first))
	}
	return record.Incomplete(s.job.Incomplete)
}

// hasMore reports whether the job has, or can still get, more than a number of inputs.
func (s *Stored) hasMore(inputs uint64) bool {
	switch {
	case s.job.State == "open":
		return true
	case s.job.Inputs > 0:
		return inputs < s.job.Inputs
	}
	return s.returned < s.job.Total // the job has not counted its inputs
}
