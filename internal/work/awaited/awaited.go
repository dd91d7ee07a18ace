// Package awaited lets an interface of farm say that it waits for the tasks which it submits. Without that mark, the library
// takes each task for detached unless the same request waits for it.
package awaited

import (
	"context"
	"time"

	"farm/internal/work/kinds"
)

type key struct{}

// Context returns a context for submissions and watches whose outcomes the caller will pass on to its user.
func Context(ctx context.Context) context.Context { return Lingering(ctx, 0) }

// MaxLinger is far below the time after which a client takes an unanswered submission for lost.
const MaxLinger = 500 * time.Millisecond

// Lingering is like Context, but lets Client.Submit wait up to d for the end of the task. Submitted.Wait
// then needs no request.
func Lingering(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, key{}, d)
}

// Linger returns the time that Lingering has put into a context, or 0.
func Linger(ctx context.Context) time.Duration {
	d, _ := ctx.Value(key{}).(time.Duration)
	return d
}

// In reports whether a context comes from Context or Lingering.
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
