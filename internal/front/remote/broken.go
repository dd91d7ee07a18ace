package remote

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"farm/internal/front/remote/slurm"
	"farm/tasks"
)

// onlyFails reports whether a job has had failures but no success in an allocation.
func onlyFails(j *tasks.Job, a *allocation) bool {
	return slices.ContainsFunc(j.Workers(), func(w tasks.JobWorker) bool { return w.ID == a.worker() && w.Failures > 0 && w.Done == 0 })
}

// findBroken avoids the machines on which an allocation stands idle because the job only fails there.
func (x *allocator) findBroken(ctx context.Context, j *tasks.Job) {
	isSuspect := func(a *allocation) bool { return a != nil && !a.dismissed && onlyFails(j, a) }
	if j.Computed() == 0 || x.needed == 0 || !slices.ContainsFunc(x.live, isSuspect) {
		return
	}
	status, err := x.farm.PeekStatus(ctx, false)
	if err != nil {
		return
	}
	for _, w := range status.Workers {
		rests := slices.ContainsFunc(j.Workers(), func(o tasks.JobWorker) bool { return o.ID == w.ID && o.Rests })
		isShunned := rests || len(w.SetAside) > 0
		if a := x.allocationOf(w.ID); isSuspect(a) && isShunned && w.Assigned == 0 {
			x.policy.Avoid(a.Node(), time.Now())
			x.broken = append(x.broken, a.Node())
			x.tell(slog.LevelWarn, "%s: the job only fails there, so farm asks Slurm for another machine", a.Node())
		}
	}
}

// dismissBroken ends the allocations on broken machines that only fail, or whose workers have not connected yet. If one of them
// stayed, it would use up the retries: the scheduler forgets the failures of a worker that has left.
func (x *allocator) dismissBroken(ctx context.Context, j *tasks.Job) {
	avoided := x.policy.Avoided(time.Now())
	x.broken = slices.DeleteFunc(x.broken, func(node string) bool { return !slices.Contains(avoided, node) })
	for _, a := range x.live {
		switch {
		case a.dismissed, !slices.Contains(x.broken, a.Node()):
		case !a.ready.Load(), onlyFails(j, a):
			x.dismiss(ctx, a)
		}
	}
}

// dismiss ends a granted allocation, without counting it as useless.
func (x *allocator) dismiss(ctx context.Context, a *allocation) {
	if a.ready.Load() {
		a.dismissed = x.farm.StopWorker(ctx, a.worker()) == nil
	} else {
		a.dismissed = slurm.Cancel(a.ID()) == nil
	}
}
