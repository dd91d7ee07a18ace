package cmdline

import (
	"context"
	"sync/atomic"
)

type cleanupKey struct{}

// WatchCleanup returns a context for a command with a time limit, and a value that NeedsCleanup
// sets.
func WatchCleanup(ctx context.Context) (context.Context, *atomic.Bool) {
	needed := new(atomic.Bool)
	return context.WithValue(ctx, cleanupKey{}, needed), needed
}

// NeedsCleanup asks for more time after the command's time limit, in which it cancels many tasks
// and reports their outcomes.
func NeedsCleanup(ctx context.Context) {
	if needed, ok := ctx.Value(cleanupKey{}).(*atomic.Bool); ok {
		needed.Store(true)
	}
}
