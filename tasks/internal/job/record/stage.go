package record

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// pipelineLevel is the feature level from which a farm has pipelines. A pipeline is a chain of
// jobs, its stages, in which a job uses the results of earlier ones. A farm below this level would
// ignore that a job names such earlier jobs.
const pipelineLevel = 12

// A farm that has just been upgraded raises its level a moment after its start. A client asks for
// the level at most levelTries times, with a pause of levelPause.
const levelTries, levelPause = 50, 100 * time.Millisecond

// CheckPipelines returns an error unless the farm has pipelines.
func (f Farm) CheckPipelines(ctx context.Context) error {
	isOld := func(n *api.NodeInfo) bool { return n.Reachable && n.Level < pipelineLevel }
	for try := 0; ; try++ {
		// The level never falls, so the first try accepts what any node knows (Stale). Later tries
		// go to the leader. Without Stale, Own makes the leader ask the members for their levels.
		isFirst := try == 0
		r, err := f.Conn.Do(ctx, &api.Call{Stale: isFirst, Op: &api.Call_Status{Status: &api.GetStatus{Own: !isFirst}}}, conn.ShortCall)
		status := r.GetStatus()
		switch {
		case err != nil || status.GetLevel() >= pipelineLevel:
			return err
		case isFirst:
			continue // only one node was asked, and it can be behind
		case try == levelTries || slices.ContainsFunc(status.GetNodes(), isOld):
			return fmt.Errorf(`%w: pipelines need feature level %d, but the farm has level %d: upgrade all its nodes, and start them `+
				`without --hold-level; "farm node list" shows them`, errors.ErrUnsupported, pipelineLevel, status.GetLevel())
		default:
			f.Conn.Pause(ctx, levelPause)
		}
	}
}

// inputsPerPage is the number of inputs after which a page of InputTasks ends. The farm also limits
// its tasks and bytes.
const inputsPerPage = 16_384

// InputTasks yields the tasks of a map that has all its inputs, in their order. Each has only its
// position, its inputs and its state. An error is the last element.
func (f Farm) InputTasks(ctx context.Context, job Job) iter.Seq2[*api.Task, error] {
	return func(yield func(*api.Task, error) bool) {
		for first := uint64(0); first < job.Inputs; {
			q := &api.ListMapTasks{Job: job.Id, First: first, Inputs: inputsPerPage, OnlyInputs: true}
			r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: q}}, conn.ShortCall)
			if err == nil && len(r.GetTasks().GetTasks()) == 0 {
				err = fmt.Errorf("%w: farm does not have the task of input %d", conn.ErrNotFound, first)
			}
			if errors.Is(err, conn.ErrNotFound) {
				err = fmt.Errorf("%w; run that job again with another ID", err)
			}
			if err != nil {
				yield(nil, fmt.Errorf("the inputs of job %s: %w", job.Id, err))
				return
			}
			for _, t := range r.GetTasks().GetTasks() {
				if !yield(t, nil) {
					return
				}
				first += uint64(len(t.Inputs))
			}
		}
	}
}
