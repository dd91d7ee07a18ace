package remote

import (
	"context"
	"log/slog"
	"slices"

	"farm/tasks"
)

// Slurm packs small allocations onto one machine. If a job only fails there, no healthy machine
// shows whether the job or the machine is broken. So the allocator doubts (suspects) that machine,
// once for each job: it drains the machine's workers, and the retries wait for another machine. The
// running attempts continue, and one success among them ends the doubt.

const (
	// triesBeforeDoubt is the number of attempts of an input after which its next retry needs
	// another machine. The first retry stays on the same machine, because that is cheaper than a
	// wait in Slurm's queue, and cures a transient failure.
	triesBeforeDoubt = 2
	// sampledRetries is the number of the oldest retrying tasks at which the allocator looks.
	sampledRetries = 32
)

// findDoubted begins to doubt a machine if all workers run on it, the job only fails there, and an
// input is about to use up its retries.
func (x *allocator) findDoubted(ctx context.Context, j *tasks.Job) {
	i := slices.IndexFunc(x.live, func(a *allocation) bool { return onlyFails(j, a) })
	state := x.failing[j.ID]
	if i < 0 || state.hasDoubted || j.Computed() > 0 {
		return
	}
	node := x.live[i].Node()
	worksElsewhere := slices.ContainsFunc(x.live, func(a *allocation) bool { return a.ready.Load() && a.Node() != node })
	if worksElsewhere || !x.cfg.Slurm.Options.CanExclude() || !x.needsAnotherMachine(ctx, j) {
		return
	}
	state.hasDoubted, state.doubted = true, node
	x.shun(node)
	x.tell(slog.LevelWarn, "%s: %s has only failed so far, so its retries wait for another machine", node, x.nameOf(j))
}

// needsAnotherMachine reports whether an input waits for its last retry, or has had
// triesBeforeDoubt attempts.
func (x *allocator) needsAnotherMachine(ctx context.Context, j *tasks.Job) bool {
	retrying, _ := x.farm.List(ctx, tasks.Filter{Job: j.ID, State: tasks.Retrying, Limit: sampledRetries}) // the next plan asks again
	retrying = slices.DeleteFunc(retrying, func(t *tasks.Info) bool { return t.State != tasks.Queued })
	if len(retrying) == 0 {
		return false
	}
	t, err := x.farm.Get(ctx, retrying[0].ID)
	if err != nil || t.Options == nil {
		return false
	}
	tries := min(max(t.Options.Retries, j.LeastRetries), triesBeforeDoubt)
	return slices.ContainsFunc(retrying, func(t *tasks.Info) bool { return t.Attempt >= tries })
}

// allocationsOn returns the allocations on a machine that are not dismissed.
func (x *allocator) allocationsOn(node string) []*allocation {
	return slices.DeleteFunc(slices.Clone(x.live), func(a *allocation) bool { return a.Node() != node || a.dismissed })
}

// hasResultsOn reports whether a job has results from a live allocation on a machine.
func (x *allocator) hasResultsOn(j *tasks.Job, node string) bool {
	return slices.ContainsFunc(j.Workers(), func(w tasks.JobWorker) bool {
		a := x.allocationOf(w.ID)
		return w.Done > 0 && a != nil && a.Node() == node
	})
}

// followDoubt takes the allocations on the doubted machine out of use, or ends the doubt.
func (x *allocator) followDoubt(ctx context.Context, j *tasks.Job) {
	state := x.failing[j.ID]
	node := state.doubted
	if node == "" {
		return
	}
	// The policy forgets the machine if Slurm has no other one.
	if x.hasResultsOn(j, node) || !x.isShunned(node) {
		x.endDoubt(ctx, state)
		return
	}
	x.retireAll(ctx, x.allocationsOn(node))
}

// retireAll retires some allocations. It drains all their workers first, because a retry waits only
// a few seconds, and ending one allocation can take longer than that.
func (x *allocator) retireAll(ctx context.Context, allocations []*allocation) {
	for _, a := range allocations {
		x.drainWorker(ctx, a)
	}
	for _, a := range allocations {
		x.retire(ctx, a)
	}
}

// drainWorker keeps new attempts from the worker of an allocation, if the farm knows that worker.
func (x *allocator) drainWorker(ctx context.Context, a *allocation) {
	if !a.drained {
		_, err := x.farm.DrainWorker(ctx, a.worker(), false)
		a.drained = err == nil
	}
}

// retire drains the worker of an allocation, and ends it when it is idle. After an error, the next
// plan tries again.
func (x *allocator) retire(ctx context.Context, a *allocation) {
	if !a.ready.Load() {
		x.dismiss(ctx, a)
		return
	}
	x.drainWorker(ctx, a)
	status, err := x.farm.PeekStatus(ctx, false)
	if a.drained && err == nil && !hasWork(status, a.worker()) {
		x.dismiss(ctx, a)
	}
}

// hasWork reports whether the end of a worker would cut work short. A list of its running tasks
// would not show that, because the rounds of a loop can run without tasks. During a drain, Assigned
// also counts the namespaces that such a loop must still store.
func hasWork(status *tasks.Status, worker string) bool {
	return slices.ContainsFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.ID == worker && w.Assigned+w.Busy > 0 })
}

// endDoubt uses a machine and its allocations again.
func (x *allocator) endDoubt(ctx context.Context, state *failingJob) {
	node := state.doubted
	for _, a := range x.allocationsOn(node) {
		if !a.drained {
			continue
		}
		if _, err := x.farm.DrainWorker(ctx, a.worker(), true); err != nil { // true undoes the drain
			return // the next plan tries again
		}
		a.drained = false
	}
	state.doubted = ""
	x.policy.Pardon(node)
	x.forgetPardoned()
	x.tell(slog.LevelInfo, "%s: farm uses this machine again", node)
}
