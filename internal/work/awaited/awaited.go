// Package awaited lets an interface of farm say that it waits for the tasks which it submits. Without that note, the library
// takes each task for detached unless the same request waits for it.
package awaited

import (
	"context"
	"time"

	"farm/internal/work/kinds"
)

type key struct{}

// Context returns a context for submissions and watches whose outcomes the caller will pass on to its user.
func Context(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In reports whether a context comes from Context.
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// leaveTimeout limits the last request of a caller that stops waiting.
const leaveTimeout = 2 * time.Second

// Leave calls detach for a task whose call names a method, even if the context has ended.
func Leave(ctx context.Context, id, call string, detach func(context.Context, string) error) {
	if kinds.ReceiverOf(call) == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_ = detach(ctx, id) // the caller reports anyway that it lacks the outcome
}
