package work

import (
	"context"
	"errors"
	"time"

	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/tasks"
)

// RemoveTypo removes the task of a cell that a person has typed, if its outcome is that it does not
// compile. The person corrects the cell and runs it again, so a retry would repeat its effect.
func RemoveTypo(ctx context.Context, streams *console.Streams, conn *connect.Connection, id string, outcome error) {
	e, ok := errors.AsType[*tasks.TaskError](outcome)
	if !ok || e.Kind != "compile" && e.Kind != "not-allowed" {
		return
	}
	if err := conn.Drop(ctx, id); err != nil {
		streams.Message("a retry of all failed tasks would run this cell again: %v", err)
	}
}

// cancelTimeout limits the time for cancelling a task after Ctrl-C.
const cancelTimeout = 5 * time.Second

// CancelInterrupted cancels a task if ctx has ended, and reports whether it succeeded.
func CancelInterrupted(ctx context.Context, conn *connect.Connection, id string) bool {
	if ctx.Err() == nil {
		return false
	}
	late, done := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer done()
	_, err := conn.Cancel(late, id)
	return err == nil
}
