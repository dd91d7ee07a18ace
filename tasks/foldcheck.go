package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/work/names"
	"farm/internal/work/warning"
	"farm/tasks/internal/job/record"
)

// The fold of a map adds each result to variables in a namespace, which a first task resets. If two
// maps use the same variables at the same time, both totals are wrong. The farm detects that from
// feature level 5. For older jobs, this file compares the times of the folds.

// maxComparedJobs is the number of the newest jobs that checkFoldAlone looks at.
const maxComparedJobs = 1000

// beginID returns the ID of the task that gives the fold of a map its fresh variables.
func beginID(job string) string { return names.BeginID(job) }

// FoldError returns the sentence in Job.Disturbed as an error that matches ErrConflict. It returns
// nil if that field is empty, which means that nothing has disturbed the total of the fold.
func (j *Job) FoldError() error {
	if j.Disturbed == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrConflict, warning.WithRerunWarning(j.Disturbed))
}

// foldUse describes how a map has used the namespace of its fold.
type foldUse struct {
	begin *Info // the task that has reset the variables
	last  *Info // the newest fold task, or begin if there is none
}

// foldUseOf returns how a job has used the namespace of its fold. It returns nil if the job has not
// reset a namespace, or if the token cannot see the tasks.
func (c *Client) foldUseOf(ctx context.Context, job *Job) (*foldUse, error) {
	begin, err := c.Get(ctx, beginID(job.ID))
	last := begin
	if err == nil && job.LastFold != "" {
		last, err = c.Get(ctx, job.LastFold)
	}
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrDenied) {
		return nil, nil
	}
	if err != nil || begin.State != Succeeded {
		return nil, err
	}
	return &foldUse{begin: begin, last: last}, nil
}

// checkFoldAlone returns ErrConflict if another map has reset the variables of a job's fold, or has
// folded its own results into them. foldsMore means that the job will fold further results, and the
// check then covers the time until now.
func (c *Client) checkFoldAlone(ctx context.Context, stored record.Job, foldsMore bool) error {
	job := newJob(stored.Job)
	if stored.FoldGuarded { // the farm itself detects other users of the fold
		return job.FoldError()
	}
	ownUse, err := c.foldUseOf(ctx, job)
	if ownUse == nil {
		return err
	}
	// overlaps reports whether a period meets the job's use of the namespace. If to is zero, the
	// period has not ended.
	overlaps := func(from, to time.Time) bool {
		beginsBeforeOwnEnd := foldsMore || !from.After(ownUse.last.Finished)
		endsAfterOwnBegin := to.IsZero() || !to.Before(ownUse.begin.Finished)
		return beginsBeforeOwnEnd && endsAfterOwnBegin
	}
	jobs, err := c.Jobs(ctx, JobFilter{Limit: maxComparedJobs})
	for _, otherJob := range jobs {
		if otherJob.ID == job.ID || !overlaps(time.Time{}, otherJob.Finished) {
			continue
		}
		otherUse, err := c.foldUseOf(ctx, otherJob)
		if err != nil {
			return err
		}
		if otherUse == nil || otherUse.begin.Namespace != ownUse.begin.Namespace || !overlaps(otherUse.begin.Finished, otherUse.last.Finished) {
			continue
		}
		if same, err := c.sameFold(ctx, ownUse, otherUse); err != nil {
			return err
		} else if same {
			return fmt.Errorf("%w: %s", ErrConflict, warning.WithRerunWarning(warning.DisturbedFold(job.ID, otherJob.ID, ownUse.begin.Namespace)))
		}
	}
	return err
}

// sameFold reports whether two maps have the same program or the same name of the fold's function.
// If it cannot compare them, because a node cannot decode their tasks, it assumes that they do.
func (c *Client) sameFold(ctx context.Context, a, b *foldUse) (bool, error) {
	var in [4]*TaskInput
	for i, task := range []*Info{a.begin, b.begin, a.last, b.last} {
		var err error
		if in[i], err = c.TaskInput(ctx, task.ID); errors.Is(err, ErrInvalid) {
			return true, nil // the node cannot decode the work
		} else if err != nil {
			return false, err
		}
	}
	beginA, beginB, lastA, lastB := in[0], in[1], in[2], in[3]
	return beginA.Source == beginB.Source || (lastA.Call != "" && lastA.Call == lastB.Call), nil
}
