package remote

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"farm/tasks"
)

// Slurm packs small allocations onto one machine. If a job only fails there, no healthy machine shows whether the job or the
// machine is broken. So the allocator doubts that machine, once: it drains its workers, and the retries wait for another machine.
// The attempts that run continue, and one success among them ends the doubt.

const (
	// triesBeforeDoubt is the number of attempts of an input after which its next retry needs another machine. The retry before
	// it is cheaper than a wait in the queue, and cures a passing failure.
	triesBeforeDoubt = 2
	// sampledRetries is the number of the oldest retrying tasks at which the allocator looks.
	sampledRetries = 32
)

// errDoubted is the error for an allocation that Slurm has granted on the doubted machine.
var errDoubted = errors.New("the job has only failed on this machine")

// findDoubted doubts the machine of all workers, if the job only fails there and would use up its retries.
func (x *allocator) findDoubted(ctx context.Context, j *tasks.Job) {
	i := slices.IndexFunc(x.live, func(a *allocation) bool { return onlyFails(j, a) })
	if i < 0 || x.hasDoubted || j.Computed() > 0 {
		return
	}
	node := x.live[i].Node()
	worksElsewhere := slices.ContainsFunc(x.live, func(a *allocation) bool { return a.ready.Load() && a.Node() != node })
	if worksElsewhere || !x.cfg.Slurm.Options.CanExclude() || !x.needsAnotherMachine(ctx, j) {
		return
	}
	x.hasDoubted = true
	x.doubted.Store(node)
	x.policy.Avoid(node, time.Now())
	x.tell(slog.LevelWarn, "%s: the job has only failed so far, so its retries wait for another machine", node)
}

// needsAnotherMachine reports whether an input waits for its last retry, or has had triesBeforeDoubt attempts.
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

// doubtedNode returns the doubted machine, or "".
func (f *Fleet) doubtedNode() string {
	node, _ := f.doubted.Load().(string)
	return node
}

// followDoubt takes the allocations on the doubted machine out of use, or ends the doubt.
func (x *allocator) followDoubt(ctx context.Context, j *tasks.Job) {
	node := x.doubtedNode()
	if node == "" {
		return
	}
	there := slices.DeleteFunc(slices.Clone(x.live), func(a *allocation) bool { return a.Node() != node || a.dismissed })
	hasResults := slices.ContainsFunc(j.Workers(), func(w tasks.JobWorker) bool {
		a := x.allocationOf(w.ID)
		return w.Done > 0 && a != nil && a.Node() == node
	})
	// The policy forgets the machine if Slurm has no other one.
	if hasResults || !slices.Contains(x.policy.Avoided(time.Now()), node) {
		x.endDoubt(ctx, node, there)
		return
	}
	for _, a := range there {
		x.retire(ctx, a)
	}
}

// retire drains the worker of an allocation, and ends it when it is idle. After an error, the next plan tries again.
func (x *allocator) retire(ctx context.Context, a *allocation) {
	if !a.ready.Load() {
		x.dismiss(ctx, a)
		return
	}
	if !a.drained {
		_, err := x.farm.DrainWorker(ctx, a.worker(), false)
		a.drained = err == nil
	}
	running, err := x.farm.List(ctx, tasks.Filter{State: tasks.Running, Worker: a.worker(), Limit: 1})
	if a.drained && err == nil && len(running) == 0 {
		x.dismiss(ctx, a)
	}
}

// endDoubt uses a machine and its allocations again.
func (x *allocator) endDoubt(ctx context.Context, node string, there []*allocation) {
	for _, a := range there {
		if !a.drained {
			continue
		}
		if _, err := x.farm.DrainWorker(ctx, a.worker(), true); err != nil {
			return // the next plan tries again
		}
		a.drained = false
	}
	x.doubted.Store("")
	x.policy.Pardon(node)
	x.tell(slog.LevelInfo, "%s: farm uses this machine again", node)
}
