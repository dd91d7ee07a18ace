package tasks

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/warning"
)

// A script that starts again skips the work that has already run under its IDs. Each namespace
// keeps a receipt of such work, which outlasts the task, but has only a small part of its result.

// HasRun reports whether the task, step or loop with an ID has taken effect in the namespace, so
// that the farm would skip it. The ID of a set has the form ID=VARIABLE.
//
// It serves farm's own tools, and other programs do not need it.
func (n *Namespace) HasRun(ctx context.Context, id string) (bool, error) {
	r, err := n.c.do(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: n.name, Receipt: id}}})
	switch {
	case errors.Is(err, ErrNotFound):
		return false, nil
	case err != nil, r.GetHistory().GetKeepsReceipts(): // the answer of a farm with receipts is final
		return r.GetHistory().GetRanAt() != 0, err
	}
	// A leader of release 0.12 serves for a moment before an upgraded farm has receipts.
	t, err := n.c.findTask(ctx, id)
	return State(t.GetState()) == Succeeded, err
}

// goneError returns the error for a part of a task's result that its receipt lacks. It is no
// *TaskError, because the task has succeeded, and nobody should repeat it under another ID.
func (i *Info) goneError(part string) error {
	return fmt.Errorf("%w: task %s has succeeded on %s, but farm no longer keeps %s", ErrNotFound, i.ID, warning.Date(i.RanAt), part)
}
