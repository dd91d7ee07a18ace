package cluster

import (
	"context"
	"errors"
	"slices"

	"farm/cmd/farm/internal/connect"
	"farm/internal/work/trouble"
	"farm/tasks"
)

// maxStatusPipelines is the largest number of unfinished pipelines in the status.
const maxStatusPipelines = 5

// readPipelines returns the stages of the newest pipelines that have not ended, and of the pipeline whose failure the status reports.
func readPipelines(ctx context.Context, conn *connect.Connection, s *tasks.Status) ([][]*tasks.Job, error) {
	p := pipelineList{conn: conn, listed: map[string]bool{}}
	var err error
	if s.Tasks.Queued+s.Tasks.Running > 0 {
		err = p.addUnfinished(ctx)
	}
	hasFailures := slices.ContainsFunc(s.Problems, func(p tasks.Problem) bool { return p.Kind == string(trouble.Failed) })
	if err == nil && hasFailures {
		err = p.addFailed(ctx)
	}
	if errors.Is(err, tasks.ErrDenied) { // some roles read the status, but no jobs
		return nil, nil
	}
	return p.pipelines, err
}

type pipelineList struct {
	conn      *connect.Connection
	pipelines [][]*tasks.Job
	listed    map[string]bool // IDs of their jobs
}

func (p *pipelineList) addUnfinished(ctx context.Context) error {
	jobs, err := p.conn.Jobs(ctx, tasks.JobFilter{State: "running"})
	for _, j := range jobs {
		if err == nil && j.IsStage() && len(p.pipelines) < maxStatusPipelines {
			err = p.add(ctx, j.ID)
		}
	}
	return err
}

func (p *pipelineList) addFailed(ctx context.Context) error {
	o, err := p.conn.Overview(ctx)
	if err != nil || o.FailedJob == "" {
		return err
	}
	return p.add(ctx, o.FailedJob)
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
	for _, stage := range j.Stages() {
		p.listed[stage.ID] = true
	}
	p.pipelines = append(p.pipelines, j.Stages())
	return nil
}
