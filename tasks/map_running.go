package tasks

import (
	"context"

	"farm/internal/base/lookahead"
	"farm/tasks/internal/job/send"
)

// joinRunning lets a map continue a running job with the same work, instead of writing the same
// files a second time. It applies to a map with Here and without an ID, and gives it that job's ID.
// The inputs that it reads for the comparison are kept for the submission.
func (r *MapRun) joinRunning(ctx context.Context) error {
	if !r.mayJoin || r.spec.Supplied != nil {
		return nil
	}
	m := r.describe()
	r.mayJoin = false
	if r.inputs != nil {
		inputs := lookahead.Of(r.inputs)
		m.Inputs, r.inputs = inputs.Peek, inputs.All
	}
	id, err := send.FindRunning(ctx, r.c.farm, m)
	if id != "" {
		r.ID, r.spec.ID = id, id
	}
	return err
}
