package work

import (
	"context"
	"time"

	"farm/cmd/farm/internal/cli/connect"
)

// cancelTimeout limits the time for cancelling a task after Ctrl-C.
const cancelTimeout = 5 * time.Second

// CancelInterrupted cancels a task if ctx has ended, as after Ctrl-C. It reports whether the farm
// has accepted the cancellation.
func CancelInterrupted(ctx context.Context, conn *connect.Connection, id string) bool {
	if ctx.Err() == nil {
		return false
	}
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_, err := conn.Cancel(cleanupCtx, id)
	return err == nil
}
