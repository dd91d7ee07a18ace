package tasks

import (
	"context"

	"farm/internal/base/lookahead"
	"farm/tasks/internal/job/send"
)

// joinRunning gives a map with Here and without an ID of its own the ID of the running job that it
// repeats, if there is one.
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
