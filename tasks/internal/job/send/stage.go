package send

import (
	"context"

	"farm/tasks/internal/job/read"
)

// stageSource is the Source of a stage of a pipeline. It submits all inputs before it reads the
// first result. Otherwise an early skipped input would end the job without the end of its input,
// and no retry of the pipeline could finish it.
type stageSource struct {
	batcher  *batcher
	tasks    *read.Stored
	finished bool
}

// handOverStage submits all inputs, and returns the tasks of the sealed job.
func (j *Job) handOverStage(ctx context.Context, progress *Progress) (Source, error) {
	b := j.newBatcher(progress)
	sealed, err := b.handOver(ctx)
	if err != nil {
		return nil, err
	}
	return &stageSource{batcher: b, tasks: read.NewStored(j.farm, sealed, j.plan.KeepInputs)}, nil
}

// Next implements read.Tasks.
func (s *stageSource) Next(ctx context.Context, first uint64) (read.Task, error) {
	s.batcher.progress.completed.Store(int64(first)) // all earlier inputs have their results
	t, err := s.tasks.Next(ctx, first)
	s.finished = t.Task == nil && err == nil
	return t, err
}

// Finished implements Source.
func (s *stageSource) Finished() bool { return s.finished }

// Close implements Source.
func (s *stageSource) Close() { s.batcher.folders.finish() }
