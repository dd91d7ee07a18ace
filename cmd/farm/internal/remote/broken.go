package remote

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/tasks"
)

const (
	// attemptWindow is the time for which the allocator looks back at the attempts of the farm.
	attemptWindow = 30 * time.Second
	// maxAttempts limits these attempts. The farm lists the running ones first, and then the failed
	// ones.
	maxAttempts = 5000
	// maxFailingJobs limits the jobs that a fleet for all work follows at once.
	maxFailingJobs = 16
)

// failingJob is what the allocator remembers about a job that may have met a broken machine.
type failingJob struct {
	hasDoubted bool   // a machine has been suspected; that happens once for each job
	doubted    string // the suspected machine, or "" once the doubt has ended
}

// leaveBroken stops using the machines on which a job has failures but no success. Such a machine
// is broken if the job succeeds elsewhere. It is only doubted (suspected) if the job has no result
// at all, because the job itself may be at fault.
func (x *allocator) leaveBroken(ctx context.Context, j *tasks.Job) {
	if x.failing[j.ID] == nil {
		x.failing[j.ID] = &failingJob{}
	}
	x.findBroken(ctx, j)
	x.dismissBroken(ctx, j)
	x.findDoubted(ctx, j)
	x.followDoubt(ctx, j)
}

// followFailingJobs calls leaveBroken for each job that has recently failed in an allocation. It
// serves a fleet that takes all work, instead of one job.
func (x *allocator) followFailingJobs(ctx context.Context) {
	for _, span := range x.recentAttempts(ctx) {
		isNew := span.Job != "" && x.failing[span.Job] == nil
		// Cause is set if the attempt has failed, was lost, or needed a rerun.
		if isNew && span.Cause != "" && len(x.failing) < maxFailingJobs {
			x.failing[span.Job] = &failingJob{}
		}
	}
	for id, state := range x.failing {
		j, err := x.farm.InspectJob(ctx, id)
		switch {
		case errors.Is(err, tasks.ErrNotFound):
			x.forgetJob(ctx, &tasks.Job{ID: id})
		case err != nil: // the next plan asks again
		case !j.Finished.IsZero():
			x.forgetJob(ctx, j)
		case state.hasDoubted, slices.ContainsFunc(x.live, func(a *allocation) bool { return onlyFails(j, a) }):
			x.leaveBroken(ctx, j)
		default:
			delete(x.failing, id)
		}
	}
}

// forgetJob stops following a job that has ended. A job without any result proves nothing against
// its doubted machine.
func (x *allocator) forgetJob(ctx context.Context, j *tasks.Job) {
	state := x.failing[j.ID]
	if state.doubted != "" && (j.Computed() == 0 || x.hasResultsOn(j, state.doubted)) {
		x.endDoubt(ctx, state)
	}
	delete(x.failing, j.ID)
}

// recentAttempts returns the recent attempts in the live allocations. After an error it returns
// none, and the next plan asks again.
func (x *allocator) recentAttempts(ctx context.Context) []tasks.AttemptSpan {
	workers := map[string]bool{}
	for _, a := range x.live {
		if a.ready.Load() {
			workers[a.worker()] = true
		}
	}
	if len(workers) == 0 {
		return nil
	}
	timeline, err := x.farm.Attempts(ctx, tasks.AttemptFilter{Job: x.cfg.Slurm.Job, Window: attemptWindow, Limit: maxAttempts})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(timeline.Attempts, func(span tasks.AttemptSpan) bool { return !workers[span.Worker] })
}

// onlyFails reports whether a job has had failures but no success in an allocation.
func onlyFails(j *tasks.Job, a *allocation) bool {
	return slices.ContainsFunc(j.Workers(), func(w tasks.JobWorker) bool { return w.ID == a.worker() && w.Failures > 0 && w.Done == 0 })
}

// nameOf returns the words for a job in a notice.
func (x *allocator) nameOf(j *tasks.Job) string {
	if j.ID == x.cfg.Slurm.Job {
		return "the job"
	}
	return "job " + j.ID
}

// findBroken avoids the machines on which an allocation stands idle because the job only fails
// there.
func (x *allocator) findBroken(ctx context.Context, j *tasks.Job) {
	// Without exclusions, only the idle allocation keeps a new worker off that machine.
	if !x.cfg.Slurm.Options.CanExclude() {
		return
	}
	isSuspect := func(a *allocation) bool { return a != nil && !a.dismissed && onlyFails(j, a) }
	if j.Computed() == 0 || x.needed == 0 || !slices.ContainsFunc(x.live, isSuspect) {
		return
	}
	status, err := x.farm.PeekStatus(ctx, false)
	if err != nil {
		return
	}
	for _, w := range status.Workers {
		// After failures, the scheduler gives a worker a cooldown for one job (Rests), or
		// quarantines it (SetAside).
		isCooling := slices.ContainsFunc(j.Workers(), func(o tasks.JobWorker) bool { return o.ID == w.ID && o.Rests })
		getsNoInputs := isCooling || len(w.SetAside) > 0
		if a := x.allocationOf(w.ID); isSuspect(a) && getsNoInputs && !hasWork(status, w.ID) {
			x.shun(a.Node())
			x.broken = append(x.broken, a.Node())
			x.tell(slog.LevelWarn, "%s: %s only fails there, so farm asks Slurm for another machine", a.Node(), x.nameOf(j))
		}
	}
}

// dismissBroken ends the allocations on broken machines in which the job only fails, or whose
// workers are not ready yet.
func (x *allocator) dismissBroken(ctx context.Context, j *tasks.Job) {
	for _, a := range x.live {
		switch {
		case a.dismissed, !slices.Contains(x.broken, a.Node()):
			// Already ended, or on a healthy machine.
		case x.cfg.Slurm.Job == "" && onlyFails(j, a):
			// A fleet for all work: the attempts of other jobs must not be cut short.
			x.retire(ctx, a)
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
