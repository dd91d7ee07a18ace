package cmdline

import (
	"context"
	"sync/atomic"
)

type cleanupKey struct{}

// WatchCleanup returns a context for a command with a time limit, and a flag that becomes true when
// NeedsCleanup is called with that context.
func WatchCleanup(ctx context.Context) (context.Context, *atomic.Bool) {
	needed := new(atomic.Bool)
	return context.WithValue(ctx, cleanupKey{}, needed), needed
}

// NeedsCleanup asks for extra time after the command's --timeout has passed. A command calls it if
// it must then cancel many tasks and report their outcomes.
func NeedsCleanup(ctx context.Context) {
	if needed, ok := ctx.Value(cleanupKey{}).(*atomic.Bool); ok {
		needed.Store(true)
	}
}
