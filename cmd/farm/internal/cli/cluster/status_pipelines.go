package cluster

import (
	"context"
	"errors"
	"slices"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/work/problem"
	"farm/tasks"
)

// maxStatusPipelines is the largest number of unfinished pipelines, or of their branches, in the
// status.
const maxStatusPipelines = 5

// readPipelines returns the stages of the newest pipelines that have not ended, and of the pipeline
// whose failure the status reports.
func readPipelines(ctx context.Context, conn *connect.Connection, status *tasks.Status) ([][]*tasks.Job, error) {
	p := pipelineList{conn: conn, listed: map[string]bool{}}
	var err error
	if status.Tasks.Queued+status.Tasks.Running > 0 {
		err = p.addUnfinished(ctx)
	}
	hasFailures := slices.ContainsFunc(status.Problems, func(p tasks.Problem) bool { return p.Kind == string(problem.Failed) })
	if err == nil && hasFailures {
		err = p.addFailed(ctx)
	}
	if errors.Is(err, tasks.ErrDenied) { // some roles read the status, but no jobs
		return nil, nil
	}
	return p.pipelines, err
}

// pipelineList collects the pipelines of the status. A pipeline is a list of jobs, its stages.
type pipelineList struct {
	conn      *connect.Connection
	pipelines [][]*tasks.Job
	listed    map[string]bool // IDs of their jobs
	branches  int             // pipelines added so far, also those that merge has joined
}

func (p *pipelineList) addUnfinished(ctx context.Context) error {
	jobs, err := p.conn.Jobs(ctx, tasks.JobFilter{State: "running"})
	for _, j := range jobs {
		if err == nil && j.IsStage() && p.branches < maxStatusPipelines {
			err = p.add(ctx, j.ID)
		}
	}
	return err
}

func (p *pipelineList) addFailed(ctx context.Context) error {
	overview, err := p.conn.Overview(ctx)
	if err != nil || overview.FailedJob == "" {
		return err
	}
	return p.add(ctx, overview.FailedJob)
}

// add adds the pipeline of a job, if the job has one that is not in the list yet.
func (p *pipelineList) add(ctx context.Context, job string) error {
	if p.listed[job] {
		return nil
	}
	j, err := p.conn.InspectJob(ctx, job)
	if errors.Is(err, tasks.ErrNotFound) { // it was removed meanwhile
		return nil
	}
	if err != nil || len(j.Stages()) == 0 {
		return err
	}
	p.merge(j.Stages())
	return nil
}

// merge adds stages to the list. The branches of a pipeline share their earlier jobs, and so become
// one pipeline.
func (p *pipelineList) merge(stages []*tasks.Job) {
	isInStages := func(j *tasks.Job) bool {
		return slices.ContainsFunc(stages, func(stage *tasks.Job) bool { return stage.ID == j.ID })
	}
	var merged []*tasks.Job
	p.pipelines = slices.DeleteFunc(p.pipelines, func(other []*tasks.Job) bool {
		isShared := slices.ContainsFunc(other, isInStages)
		if isShared {
			merged = append(merged, other...)
		}
		return isShared
	})
	for _, stage := range stages {
		if !p.listed[stage.ID] {
			p.listed[stage.ID] = true
			merged = append(merged, stage)
		}
	}
	p.pipelines = append(p.pipelines, merged)
	p.branches++
}
