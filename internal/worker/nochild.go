package worker

import (
	"context"

	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/runner"
)

// childless is the execution of a cell for which no child can start, or whose child with the
// working copy has ended. It only reports that fault.
type childless struct {
	executor *cellExecutor
	err      error
	attempt  runner.Attempt
	cancel   context.CancelFunc
}

// Start implements agent.Execution.
func (x *childless) Start(a *attempts.Attempt) {
	e := x.executor
	e.Begin(&x.attempt, a, x)
	ctx, cancel := context.WithCancel(context.Background())
	x.cancel = cancel
	e.Go(func() {
		defer cancel()
		report := x.attempt.ReportError(ctx, x.err, nil)
		e.Agent.Lock()
		defer e.Agent.Unlock()
		x.attempt.End(report)
		e.Agent.Dispatch()
	})
}

// Cancel implements agent.Execution.
func (x *childless) Cancel() { x.cancel() }

// Discard implements agent.Execution.
func (x *childless) Discard() { x.cancel() }
