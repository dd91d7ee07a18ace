package worker

import (
	"context"

	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/runner"
)

// failedExecution is the execution of a cell for which no child can start, or whose child with the
// working copy has ended. It only reports that fault.
type failedExecution struct {
	executor *cellExecutor
	err      error
	attempt  runner.Attempt
	cancel   context.CancelFunc
}

// Start implements agent.Execution.
func (f *failedExecution) Start(a *attempts.Attempt) {
	e := f.executor
	e.Begin(&f.attempt, a, f)
	ctx, cancel := context.WithCancel(context.Background())
	f.cancel = cancel
	e.Go(func() {
		defer cancel()
		report := f.attempt.ReportError(ctx, f.err, nil)
		e.Agent.Lock()
		defer e.Agent.Unlock()
		f.attempt.End(report)
		e.Agent.Dispatch()
	})
}

// Cancel implements agent.Execution.
func (f *failedExecution) Cancel() { f.cancel() }

// Discard implements agent.Execution.
func (f *failedExecution) Discard() { f.cancel() }
