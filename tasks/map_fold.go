package tasks

import (
	"context"
	"errors"

	"farm/internal/work/taskopts"
)

// beginFold lets the farm execute the source of the fold in its namespace, so that its variables
// have their initial values. If the map continues an earlier one with the same ID, beginFold
// changes nothing. isNew reports that the map has a fold, and that its job does not exist yet.
func (r *MapRun) beginFold(ctx context.Context, source string) (isNew bool, err error) {
	spec := &r.spec
	if spec.FoldNamespace == "" {
		return false, nil
	}
	// A command without a source uses the function that the namespace has.
	usesExistingFold := source == "" && len(spec.Command) > 0
	resets := !spec.Continue && !usesExistingFold
	job, err := r.c.farm.Job(ctx, r.ID)
	isNew = errors.Is(err, ErrNotFound)
	switch {
	case isNew:
		r.dropFailedBegin(ctx)
	case err != nil:
		return false, err
	case resets && job.Total > 0:
		// The job has begun. The ID of the resetting task prevents a second reset only as long as
		// farm keeps that task, so do not submit it again.
		foldsMore := job.Incomplete != "" || job.Resumable()
		return false, r.c.checkFoldAlone(ctx, job, foldsMore)
	}
	if !resets {
		return isNew, nil
	}
	return isNew, r.resetFold(ctx, source)
}

// resetFold submits the task that gives the fold its fresh variables. The job waits for that task.
func (r *MapRun) resetFold(ctx context.Context, source string) error {
	spec := &r.spec
	engine := spec.Engine
	if engine != "" { // a namespace with content keeps its own engine
		info, err := r.c.Namespace(spec.FoldNamespace).Show(ctx)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if err == nil && info.Items > 0 {
			engine = ""
		}
	}
	begin := Task{ID: beginID(r.ID), Namespace: spec.FoldNamespace, Source: source, Engine: engine, Args: spec.Args, Files: spec.cellFiles(), Timeout: spec.Timeout}
	// Awaited keeps farm from advising a retry of this task, which could reset the total of a later
	// job. The job itself reports a failure.
	_, err := r.c.Submit(taskopts.Awaited(ctx), begin)
	return err
}

// dropFailedBegin removes an unsuccessful task that was to begin the fold of an earlier job with
// the map's ID. It would stop the new job.
func (r *MapRun) dropFailedBegin(ctx context.Context) {
	if i, err := r.c.Get(ctx, beginID(r.ID)); err == nil && (i.State == Failed || i.State == Cancelled) {
		_ = r.c.Drop(ctx, i.ID) // otherwise the job reports the failure
	}
}
