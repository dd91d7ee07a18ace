package read

import (
	"context"

	"farm/internal/work/warning"
	"farm/tasks/internal/job/record"
)

// Limit ends the results of a map where its job stops.
//
// The farm stops a job at its limit of failed inputs, and when the task that begins its fold has
// failed. The client counts the failures too, in the order of the inputs, so that its results end
// at the same input. If the farm has not stopped the job there, the map cancels the job.
type Limit struct {
	StopAfter int // number of failed inputs at which the results end; not positive: none
	HasFold   bool

	Reached error // why the results end, or nil
	ByFarm  bool  // the farm has stopped the job at the same input

	failed       int
	sawCancelled bool // an input was cancelled for another reason than the fold
}

// countFailure counts a failed input of a job, and sets Reached if the results end there. It
// reports whether the consumer gets this result, which it does unless the fold could not begin.
func (l *Limit) countFailure(ctx context.Context, farm record.Farm, jobID string, result *Result) (deliver bool) {
	l.failed++
	// If the fold cannot begin, the farm cancels the inputs. So the first cancelled input is a
	// reason to ask the farm.
	firstCancelled := result.State == record.Cancelled && l.HasFold && !l.sawCancelled
	if l.failed != l.StopAfter && !firstCancelled {
		return true
	}
	job, err := farm.Job(ctx, jobID)
	if err == nil && job.BeginFailed {
		l.Reached, l.ByFarm = farm.WhyStopped(ctx, job), true
		return false
	}
	l.sawCancelled = l.sawCancelled || firstCancelled
	if l.failed == l.StopAfter {
		l.Reached = record.StoppedError(warning.StoppedJob(jobID, result.Position, l.StopAfter))
		l.ByFarm = err == nil && job.LimitReached() && job.GetStoppedAt() <= result.Position
	}
	if l.ByFarm && l.HasFold {
		_, _ = farm.WaitJob(ctx, jobID) // the farm folds the earlier results even if this wait fails
	}
	return true
}
