package remote

import (
	"context"
	"log/slog"

	"farm/tasks"
)

// judgeMachines looks at the recent attempts, and stops using machines that seem broken. It
// replaces avoidBrokenMachines if each allocation runs only one attempt (SlurmConfig.OneAttempt).
// Allocations on a broken machine then end quickly, so Slurm would give that machine most inputs
// and their retries.
func (al *allocator) judgeMachines() {
	if !al.cfg.Slurm.Options.CanExclude() {
		return
	}
	ctx, cancel := context.WithTimeout(al.draining, callTimeout)
	defer cancel()
	for _, span := range al.recentAttempts(ctx) {
		alloc := al.allocationOf(span.Worker)
		isFold := span.Namespace != "" // only the tasks of the job's fold have a namespace
		if alloc.counted || isFold {
			continue
		}
		switch span.Outcome {
		case "succeeded":
			alloc.counted = true
			al.machines.Succeeded(alloc.Node())
			al.policy.Pardon(alloc.Node())
		case "failed":
			alloc.counted = true
			al.recordFailure(ctx, alloc.Node(), span)
		}
	}
	al.forgetPardoned()
	// Retire the allocations on shunned (excluded) machines that could still take a retry.
	var unwanted []*allocation
	for _, alloc := range al.live {
		couldTakeRetry := !alloc.dismissed && !alloc.counted
		if couldTakeRetry && al.isShunned(alloc.Node()) {
			unwanted = append(unwanted, alloc)
		}
	}
	al.retireAll(ctx, unwanted)
}

// recordFailure avoids a machine on which an attempt has failed, unless the input is the more
// likely cause.
func (al *allocator) recordFailure(ctx context.Context, node string, span tasks.AttemptSpan) {
	t, err := al.client.Get(ctx, span.Task)
	hasRetry := err == nil && (t.Finished.IsZero() || t.Attempt > span.Number)
	// acquitted is another machine on which only this task has failed, or "". The task is then to
	// blame, so that machine is used again.
	leave, acquitted := al.machines.Failed(node, span.Task, hasRetry)
	al.policy.Pardon(acquitted)
	if leave {
		al.shun(node)
		al.notifyOnce(slog.LevelWarn, "%s: the job fails there, so farm asks Slurm for another machine", node)
	}
}
