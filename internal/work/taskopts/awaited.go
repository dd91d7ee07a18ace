package taskopts

import (
	"context"
	"time"

	"farm/internal/work/kinds"
)

// This file lets the command, the notebook and the HTTP API declare that they will wait for the
// tasks which they submit. Without that, the library takes a task for detached unless the same
// request waits for it. The farm uses the difference to decide whether anybody knows of a failure.

type awaitedKey struct{}

// Awaited returns a context for submissions and watches whose outcomes the caller will pass on to
// its user.
func Awaited(ctx context.Context) context.Context { return Lingering(ctx, 0) }

// MaxLinger is the longest time for which a submission waits for the end of its task. It is far
// below the time after which a client takes an unanswered submission for lost.
const MaxLinger = 500 * time.Millisecond

// Lingering is like Awaited, but lets Client.Submit wait up to d for the end of the task.
// Submitted.Wait then needs no request.
func Lingering(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, awaitedKey{}, d)
}

// Linger returns the time that Lingering has put into a context, or 0.
func Linger(ctx context.Context) time.Duration {
	d, _ := ctx.Value(awaitedKey{}).(time.Duration)
	return d
}

// IsAwaited reports whether a context comes from Awaited or Lingering.
func IsAwaited(ctx context.Context) bool { return ctx.Value(awaitedKey{}) != nil }

// leaveTimeout limits the last request of a caller that stops waiting.
const leaveTimeout = 2 * time.Second

// LeaveTask tells the farm that the caller has stopped waiting for the call of a method, even if
// the context has ended. The function detach sends that request. LeaveTask does nothing for other
// tasks.
func LeaveTask(ctx context.Context, id, call string, detach func(context.Context, string) error) {
	if kinds.ReceiverOf(call) == "" { // the task calls no method
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_ = detach(ctx, id) // the caller reports anyway that it lacks the outcome
}
