package task

import (
	"context"
	"sync"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// slowAfter is the time after which the command explains why a task or submission still
// waits.
const slowAfter = 2 * time.Second

// explainWaiting explains why a task has not started if it still waits after slowAfter. The
// caller must call end.
func explainWaiting(ctx context.Context, streams *console.Streams, conn *connect.Connection, id string) (end func()) {
	return callIfSlow(ctx, streams, func(ctx context.Context) {
		if info, err := conn.Get(ctx, id); err == nil && info.State == tasks.Queued && info.Waiting != "" {
			streams.Message("task %s waits for: %s", id, info.Waiting)
		}
	})
}

// callIfSlow calls tell after slowAfter if standard error is a terminal. The function end
// prevents the call, or waits until tell has returned.
func callIfSlow(ctx context.Context, streams *console.Streams, tell func(context.Context)) (end func()) {
	if !streams.ErrTerm {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var told sync.WaitGroup
	told.Go(func() {
		select {
		case <-time.After(slowAfter):
			tell(ctx)
		case <-ctx.Done():
		}
	})
	return func() {
		cancel()
		told.Wait()
	}
}
