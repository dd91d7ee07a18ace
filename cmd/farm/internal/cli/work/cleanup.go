package work

import (
	"context"
	"time"

	"farm/cmd/farm/internal/cli/connect"
)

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
