package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// showVerdict adds the state of a job to its description, and what is wrong with its fold. Every
// interface shows this state.
func showVerdict(v *api.Job, j *record.Job) {
	v.FoldNamespace, v.FoldGuarded = j.Fold, j.Guard != nil
	if j.Disturbed() {
		v.Disturbed = warning.DisturbedFold(j.ID, j.Guard.Job, j.Fold)
	}
	v.State = jobState(j)
	// OutOfOrder means that a retried result was folded after later ones.
	v.OutOfOrder = v.State == "succeeded" && j.Progress.OutOfOrder
}

// jobState returns the state of a job as the API names it.
func jobState(j *record.Job) string {
	switch {
	case j.Finished == 0 && j.Sealed: // a sealed job gets no further tasks from its client
		return "running"
	case j.Finished == 0:
		return "open"
	case j.Cancelled:
		return "cancelled"
	case j.Failed+j.FoldFailed > 0 || j.Disturbed():
		return "failed"
	}
	return "succeeded"
}

// ForeseeDisturbance sets v.Disturbed if the job is open or cancelled, and continuing it would
// disturb its fold. A fold is disturbed if its total is known to be wrong.
func ForeseeDisturbance(s *scheduler.State, j *record.Job, v *api.Job) {
	if j.Sealed && !j.Cancelled {
		return
	}
	if d := s.NextDisturbance(j); d != (record.Disturbance{}) {
		v.Disturbed = warning.DisturbedFold(j.ID, d.Job, j.Fold)
	}
}
