package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// This file decides when a runner calls the function from OnLastFailure. The lock in its
// comments is runner.agent's lock.

// runLastFailure calls the function from OnLastFailure if the attempt has failed and farm will
// not retry the task.
func (r *runner) runLastFailure(a *assignment, out outcome) {
	if out.err == nil || !a.hasLastFailure() || !r.settleFinalFailure(a, out) {
		return
	}
	ctx, cancel := r.lastFailureContext(a)
	defer cancel()
	r.callLastFailure(ctx, a, a.input, out.err)
}

// startLastFailure calls that function on a goroutine of its own, for a handler that has not
// returned. The caller must hold the lock.
func (r *runner) startLastFailure(a *assignment) {
	ctx, cancel := r.lastFailureContext(a)
	r.lastFailures = slices.DeleteFunc(r.lastFailures, func(earlier context.Context) bool { return earlier.Err() != nil })
	r.lastFailures = append(r.lastFailures, ctx)
	input, cause := a.input, a.cause
	go func() {
		defer cancel()
		r.callLastFailure(ctx, a, input, cause)
	}()
}

// awaitLastFailures waits until each call of startLastFailure has returned, or has used its time.
func (r *runner) awaitLastFailures() {
	r.agent.Lock()
	calls := slices.Clone(r.lastFailures)
	r.agent.Unlock()
	for _, ctx := range calls {
		<-ctx.Done()
	}
}

func (r *runner) lastFailureContext(a *assignment) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(a.ctx), r.options.Grace)
}

// hasLastFailure reports whether the attempt has a function from OnLastFailure, and an input for it.
func (a *assignment) hasLastFailure() bool { return a.handler.lastFailure != nil && !a.lacksInput }

// isWithdrawn reports whether the farm wants no failure of the attempt. The caller must hold the
// lock.
func (a *assignment) isWithdrawn() bool {
	return a.State == attempts.Removed || errors.Is(a.cause, ErrCancelled) || errors.Is(a.cause, ErrDraining) || errors.Is(a.cause, ErrLost)
}

func (r *runner) callLastFailure(ctx context.Context, a *assignment, input json.RawMessage, err error) {
	defer func() {
		if p := recover(); p != nil {
			r.warnings.Error("a function of OnLastFailure panicked", "task", a.Task, "handler", a.public.Handler, "panic", p)
		}
	}()
	a.public.live.inLastFailure.Store(true) // from now on the attempt cannot submit or write
	a.handler.lastFailure(ctx, input, err)
}

// settledFailure is a failure that the function from OnLastFailure has got.
type settledFailure struct {
	outcome
	cause error // assignment.cause at that time
}

// settleFinalFailure reports whether the task fails for good with this outcome. If so, the outcome
// is settled: no later conflict, drain or cancellation changes it.
func (r *runner) settleFinalFailure(a *assignment, out outcome) bool {
	r.agent.Lock()
	defer r.agent.Unlock()
	switch {
	case a.detached: // runner.detach has dealt with the failure
		return false
	case a.isWithdrawn() || out.snoozed() != nil:
		return false
	case !a.public.Last && out.ending(a) != api.Ending_PERMANENT: // a retry follows
		return false
	}
	if !a.public.live.settleFailure() { // an outdated read lets the handler run again
		return false
	}
	a.final = &settledFailure{out, a.cause}
	return true
}
