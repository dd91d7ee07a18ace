package remote

import (
	"context"
	"log/slog"
	"slices"

	"farm/tasks"
)

// Slurm packs small allocations onto one machine. If a job only fails there, no healthy machine
// shows whether the job or the machine is broken. So the allocator suspects that machine,
// once for each job: it drains the machine's workers, and the retries wait for another machine. The
// running attempts continue, and one success among them ends the suspicion.

const (
	// triesBeforeSuspicion is the number of attempts of an input after which its next retry needs
	// another machine. The first retry stays on the same machine, because that is cheaper than a
	// wait in Slurm's queue, and cures a transient failure.
	triesBeforeSuspicion = 2
	// sampledRetries is the number of the oldest retrying tasks at which the allocator looks.
	sampledRetries = 32
)

// findSuspect begins to suspect a machine if all ready workers run on it, the job only fails there,
// Slurm can exclude machines, and the next retry of an input needs another machine.
func (al *allocator) findSuspect(ctx context.Context, job *tasks.Job) {
	i := slices.IndexFunc(al.live, func(alloc *allocation) bool { return onlyFails(job, alloc) })
	state := al.failing[job.ID]
	if i < 0 || state.hasSuspected || job.Computed() > 0 {
		return
	}
	node := al.live[i].Node()
	worksElsewhere := slices.ContainsFunc(al.live, func(alloc *allocation) bool { return alloc.ready.Load() && alloc.Node() != node })
	if worksElsewhere || !al.cfg.Slurm.Options.CanExclude() || !al.needsAnotherMachine(ctx, job) {
		return
	}
	state.hasSuspected = true
	state.suspect = node
	al.shun(node)
	al.notifyOnce(slog.LevelWarn, "%s: %s has only failed so far, so its retries wait for another machine", node, al.jobTitle(job))
}

// needsAnotherMachine reports whether an input waits for its last retry, or has had
// triesBeforeSuspicion attempts.
func (al *allocator) needsAnotherMachine(ctx context.Context, job *tasks.Job) bool {
	filter := tasks.Filter{Job: job.ID, State: tasks.Retrying, Limit: sampledRetries}
	retrying, _ := al.client.List(ctx, filter) // after an error, the next plan asks again
	retrying = slices.DeleteFunc(retrying, func(t *tasks.Info) bool { return t.State != tasks.Queued })
	if len(retrying) == 0 {
		return false
	}
	// List omits the options, so one task stands for all.
	sample, err := al.client.Get(ctx, retrying[0].ID)
	if err != nil || sample.Options == nil {
		return false
	}
	attemptLimit := min(max(sample.Options.Retries, job.LeastRetries), triesBeforeSuspicion)
	return slices.ContainsFunc(retrying, func(t *tasks.Info) bool { return t.Attempt >= attemptLimit })
}

// allocationsOn returns the allocations on a machine that are not dismissed.
func (al *allocator) allocationsOn(node string) []*allocation {
	return slices.DeleteFunc(slices.Clone(al.live), func(alloc *allocation) bool { return alloc.Node() != node || alloc.dismissed })
}

// hasResultsOn reports whether a job has results from a live allocation on a machine.
func (al *allocator) hasResultsOn(job *tasks.Job, node string) bool {
	return slices.ContainsFunc(job.Workers(), func(w tasks.JobWorker) bool {
		alloc := al.allocationOf(w.ID)
		return w.Done > 0 && alloc != nil && alloc.Node() == node
	})
}

// updateSuspicion takes the allocations on the suspected machine out of use, or ends the suspicion.
func (al *allocator) updateSuspicion(ctx context.Context, job *tasks.Job) {
	state := al.failing[job.ID]
	node := state.suspect
	if node == "" {
		return
	}
	// The policy forgets the machine if Slurm has no other one.
	if al.hasResultsOn(job, node) || !al.isShunned(node) {
		al.endSuspicion(ctx, state)
		return
	}
	al.retireAll(ctx, al.allocationsOn(node))
}

// retireAll retires some allocations. It drains all their workers first, because a retry waits only
// a few seconds, and ending one allocation can take longer than that.
func (al *allocator) retireAll(ctx context.Context, allocations []*allocation) {
	for _, alloc := range allocations {
		al.drainWorker(ctx, alloc)
	}
	for _, alloc := range allocations {
		al.retire(ctx, alloc)
	}
}

// drainWorker keeps new attempts from the worker of an allocation, if the farm knows that worker.
func (al *allocator) drainWorker(ctx context.Context, alloc *allocation) {
	if !alloc.drained {
		const undo = false
		_, err := al.client.DrainWorker(ctx, alloc.worker(), undo)
		alloc.drained = err == nil
	}
}

// retire drains the worker of an allocation, and ends it when it is idle. After an error, the next
// plan tries again.
func (al *allocator) retire(ctx context.Context, alloc *allocation) {
	if !alloc.ready.Load() {
		al.dismiss(ctx, alloc)
		return
	}
	al.drainWorker(ctx, alloc)
	status, err := leaderStatus(ctx, al.client)
	if alloc.drained && err == nil && !hasWork(status, alloc.worker()) {
		al.dismiss(ctx, alloc)
	}
}

// hasWork reports whether the end of a worker would cut work short. A list of its running tasks
// would not show that, because the rounds of a loop can run without tasks. During a drain, Assigned
// also counts the namespaces that such a loop must still store.
func hasWork(status *tasks.Status, worker string) bool {
	return slices.ContainsFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.ID == worker && w.Assigned+w.Busy > 0 })
}

// endSuspicion uses a machine and its allocations again.
func (al *allocator) endSuspicion(ctx context.Context, state *failingJob) {
	node := state.suspect
	for _, alloc := range al.allocationsOn(node) {
		if !alloc.drained {
			continue
		}
		const undo = true
		if _, err := al.client.DrainWorker(ctx, alloc.worker(), undo); err != nil {
			return // the next plan tries again
		}
		alloc.drained = false
	}
	state.suspect = ""
	al.policy.Pardon(node)
	al.forgetPardoned()
	al.notifyOnce(slog.LevelInfo, "%s: farm uses this machine again", node)
}
