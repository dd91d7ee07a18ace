package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A fold combines the results of a job in the variables of a namespace. The fold is guarded if the
// job notices when another job changes these variables, or the namespace is removed. The fold is
// then disturbed: its total is known to be wrong, and the job counts as failed.

// addVerdict adds the state of a job to its description, and what is wrong with its fold. Every
// interface shows this state.
func addVerdict(desc *api.Job, job *record.Job) {
	desc.FoldNamespace = job.Fold
	desc.FoldGuarded = job.Guard != nil
	if job.Disturbed() {
		desc.Disturbed = warning.DisturbedFold(job.ID, job.Guard.Job, job.Fold)
	}
	desc.State = jobState(job)
	// OutOfOrder means that a retried result was folded after later ones.
	desc.OutOfOrder = desc.State == "succeeded" && job.Progress.OutOfOrder
}

// jobState returns the state of a job as the API names it.
func jobState(job *record.Job) string {
	hasFinished := job.Finished != 0
	switch {
	case !hasFinished && job.Sealed: // a sealed job gets no further tasks from its client
		return "running"
	case !hasFinished:
		return "open"
	case job.Cancelled:
		return "cancelled"
	case job.Failed+job.FoldFailed > 0 || job.Disturbed():
		return "failed"
	}
	return "succeeded"
}

// ForeseeDisturbance sets desc.Disturbed if a client could continue the job, but a further result
// would disturb its fold.
func ForeseeDisturbance(s *scheduler.State, job *record.Job, desc *api.Job) {
	canContinue := !job.Sealed || job.Cancelled
	if !canContinue {
		return
	}
	if d := s.NextDisturbance(job); d != (record.Disturbance{}) {
		desc.Disturbed = warning.DisturbedFold(job.ID, d.Job, job.Fold)
	}
}
