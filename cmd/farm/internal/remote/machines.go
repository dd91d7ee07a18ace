package remote

import (
	"context"
	"log/slog"

	"farm/tasks"
)

// judgeMachines looks at the recent attempts, and stops using machines that seem broken. It
// replaces leaveBroken if each allocation runs only one attempt (SlurmConfig.OneAttempt).
// Allocations on a broken machine then end quickly, so Slurm would give that machine most inputs
// and their retries.
func (x *allocator) judgeMachines() {
	if !x.cfg.Slurm.Options.CanExclude() {
		return
	}
	ctx, cancel := context.WithTimeout(x.draining, callTimeout)
	defer cancel()
	for _, span := range x.recentAttempts(ctx) {
		switch a := x.allocationOf(span.Worker); {
		case a.counted, span.Namespace != "": // only the tasks of the fold have a namespace
		case span.Outcome == "succeeded":
			a.counted = true
			x.machines.Succeeded(a.Node())
			x.policy.Pardon(a.Node())
		case span.Outcome == "failed":
			a.counted = true
			x.recordFailure(ctx, a.Node(), span)
		}
	}
	x.forgetPardoned()
	var unwanted []*allocation
	for _, a := range x.live {
		couldTakeRetry := !a.dismissed && !a.counted
		if couldTakeRetry && x.isShunned(a.Node()) {
			unwanted = append(unwanted, a)
		}
	}
	x.retireAll(ctx, unwanted)
}

// recordFailure avoids a machine on which an attempt has failed, unless the input is the more
// likely cause.
func (x *allocator) recordFailure(ctx context.Context, node string, span tasks.AttemptSpan) {
	t, err := x.farm.Get(ctx, span.Task)
	hasRetry := err == nil && (t.Finished.IsZero() || t.Attempt > span.Number)
	// acquitted is another machine on which only this task has failed, or "".
	leave, acquitted := x.machines.Failed(node, span.Task, hasRetry)
	x.policy.Pardon(acquitted)
	if leave {
		x.shun(node)
		x.tell(slog.LevelWarn, "%s: the job fails there, so farm asks Slurm for another machine", node)
	}
}
