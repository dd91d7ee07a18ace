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

// This file finds the machines on which a job only fails although it succeeds elsewhere, and ends
// the allocations there. The allocator shuns such a machine: it excludes the machine from
// submissions, and starts no further worker on it. suspect.go covers a job that has succeeded
// nowhere yet.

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
	hasSuspected bool   // a machine has been suspected; that happens once for each job
	suspect      string // the suspected machine, or "" once the suspicion has ended
}

// avoidBrokenMachines stops using the machines on which a job has failures but no success. Such a
// machine is broken if the job succeeds elsewhere. It is only suspected if the job has no result at
// all, because the job itself may be at fault.
func (al *allocator) avoidBrokenMachines(ctx context.Context, job *tasks.Job) {
	if al.failing[job.ID] == nil {
		al.failing[job.ID] = &failingJob{}
	}
	al.findBroken(ctx, job)
	al.dismissBroken(ctx, job)
	al.findSuspect(ctx, job)
	al.updateSuspicion(ctx, job)
}

// followFailingJobs calls avoidBrokenMachines for each job that has recently failed in an
// allocation. It serves a fleet that takes all work, instead of one job.
func (al *allocator) followFailingJobs(ctx context.Context) {
	for _, span := range al.recentAttempts(ctx) {
		isNew := span.Job != "" && al.failing[span.Job] == nil
		// Cause is set if the attempt has failed, was lost, or needed a rerun.
		if isNew && span.Cause != "" && len(al.failing) < maxFailingJobs {
			al.failing[span.Job] = &failingJob{}
		}
	}
	for id, state := range al.failing {
		job, err := al.client.InspectJob(ctx, id)
		onlyFailsIn := func(alloc *allocation) bool { return onlyFails(job, alloc) }
		switch {
		case errors.Is(err, tasks.ErrNotFound):
			al.forgetJob(ctx, &tasks.Job{ID: id})
		case err != nil:
			continue // the next plan asks again
		case !job.Finished.IsZero():
			al.forgetJob(ctx, job)
		case state.hasSuspected, slices.ContainsFunc(al.live, onlyFailsIn):
			al.avoidBrokenMachines(ctx, job)
		default:
			delete(al.failing, id)
		}
	}
}

// forgetJob stops following a job that has ended. A job without any result proves nothing against
// its suspected machine.
func (al *allocator) forgetJob(ctx context.Context, job *tasks.Job) {
	state := al.failing[job.ID]
	if state.suspect != "" && (job.Computed() == 0 || al.hasResultsOn(job, state.suspect)) {
		al.endSuspicion(ctx, state)
	}
	delete(al.failing, job.ID)
}

// recentAttempts returns the recent attempts in the live allocations. After an error it returns
// none, and the next plan asks again.
func (al *allocator) recentAttempts(ctx context.Context) []tasks.AttemptSpan {
	workers := map[string]bool{}
	for _, alloc := range al.live {
		if alloc.ready.Load() {
			workers[alloc.worker()] = true
		}
	}
	if len(workers) == 0 {
		return nil
	}
	timeline, err := al.client.Attempts(ctx, tasks.AttemptFilter{Job: al.cfg.Slurm.Job, Window: attemptWindow, Limit: maxAttempts})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(timeline.Attempts, func(span tasks.AttemptSpan) bool { return !workers[span.Worker] })
}

// onlyFails reports whether a job has had failures but no success in an allocation.
func onlyFails(job *tasks.Job, alloc *allocation) bool {
	return slices.ContainsFunc(job.Workers(), func(w tasks.JobWorker) bool { return w.ID == alloc.worker() && w.Failures > 0 && w.Done == 0 })
}

// jobTitle returns the words for a job in a notice.
func (al *allocator) jobTitle(job *tasks.Job) string {
	if job.ID == al.cfg.Slurm.Job {
		return "the job"
	}
	return "job " + job.ID
}

// findBroken shuns the machines on which an allocation stands idle because the job only fails
// there. It does so only if the job has succeeded elsewhere and needs further workers.
func (al *allocator) findBroken(ctx context.Context, job *tasks.Job) {
	// Without exclusions, only the idle allocation keeps a new worker off that machine.
	if !al.cfg.Slurm.Options.CanExclude() {
		return
	}
	isFailing := func(alloc *allocation) bool { return alloc != nil && !alloc.dismissed && onlyFails(job, alloc) }
	if job.Computed() == 0 || al.needed == 0 || !slices.ContainsFunc(al.live, isFailing) {
		return
	}
	status, err := leaderStatus(ctx, al.client)
	if err != nil {
		return
	}
	for _, w := range status.Workers {
		// After failures, the scheduler gives a worker a cooldown for one job (Rests), or
		// quarantines it (SetAside).
		isCooling := slices.ContainsFunc(job.Workers(), func(o tasks.JobWorker) bool { return o.ID == w.ID && o.Rests })
		getsNoInputs := isCooling || len(w.SetAside) > 0
		if alloc := al.allocationOf(w.ID); isFailing(alloc) && getsNoInputs && !hasWork(status, w.ID) {
			al.shun(alloc.Node())
			al.broken = append(al.broken, alloc.Node())
			al.notifyOnce(slog.LevelWarn, "%s: %s only fails there, so farm asks Slurm for another machine", alloc.Node(), al.jobTitle(job))
		}
	}
}

// dismissBroken ends the allocations on broken machines in which the job only fails, or whose
// workers are not ready yet.
func (al *allocator) dismissBroken(ctx context.Context, job *tasks.Job) {
	for _, alloc := range al.live {
		if alloc.dismissed || !slices.Contains(al.broken, alloc.Node()) {
			continue
		}
		switch {
		case al.cfg.Slurm.Job == "" && onlyFails(job, alloc):
			// A fleet for all work: the attempts of other jobs must not be cut short.
			al.retire(ctx, alloc)
		case !alloc.ready.Load(), onlyFails(job, alloc):
			al.dismiss(ctx, alloc)
		}
	}
}

// dismiss ends a granted allocation, without counting it as useless.
func (al *allocator) dismiss(ctx context.Context, alloc *allocation) {
	if alloc.ready.Load() {
		alloc.dismissed = al.client.StopWorker(ctx, alloc.worker()) == nil
	} else {
		alloc.dismissed = slurm.Cancel(alloc.ID()) == nil
	}
}
