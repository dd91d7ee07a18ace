package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
)

// Whoever stops a loop wants to read its namespaces next, so a command waits until the loop has
// stored its last round. But that round may never end. The wait therefore lasts only as long as the
// round should take, judging by the rounds before it. It begins anew whenever the loop shows
// progress.
const (
	// stopTimeout is the time for which a stop waits beyond twice the duration of a recent round.
	stopTimeout = 10 * time.Second
	// maxStopWait limits the whole wait.
	maxStopWait = 5 * time.Minute
	// silentStopWait is the time after which the user learns what the stop waits for.
	silentStopWait = 3 * time.Second
)

// StopLoop lets a loop begin no further round, and does not wait for the current one; WaitLoop
// does. The same call of View.Step continues the loop. A loop for which the farm has no suitable
// worker stops at once.
//
// If the loop is already Stopping, StopLoop cancels the tasks of its round, so that also an endless
// round ends. The earlier rounds stay. If some results of the cancelled round are already stored,
// the loop then counts as failed, and RetryLoop completes that round.
func (c *Client) StopLoop(ctx context.Context, id string) (*Loop, error) {
	record, err := c.findLoop(ctx, id, false /* details */)
	if err != nil {
		return nil, err
	}
	q := &api.ChangeStep{Id: id, Change: api.ChangeStep_STOP}
	if record.Stopping { // the client decides, because the farm cannot tell a second request from a repeated one
		q.CutRound = record.RunningRound // cancels the tasks of that round
	}
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ChangeStep{ChangeStep: q}})
	if err != nil {
		return nil, err
	}
	record = r.GetStep()
	if taskopts.AwaitsStop(ctx) { // the caller has asked to wait for the stop
		record = c.awaitStop(ctx, record, nil)
	}
	return newLoop(record), nil
}

// stopsLoop reports whether the end of a context stops the loop. Like a job, a loop continues if
// the cause is ErrDetached.
func (o *StepOptions) stopsLoop(ctx context.Context) bool {
	return o.Cancel && ctx.Err() != nil && !errors.Is(context.Cause(ctx), ErrDetached)
}

// interruptLoop stops a loop after the end of ctx, and waits for its round and its store. It
// returns the last known state, or nil. It never cancels the tasks of the round, even if somebody
// else has stopped the loop before.
//
// A client whose farm ends with it waits without a limit, because the rounds since the last store
// would be lost.
func (c *Client) interruptLoop(ctx context.Context, id string, watch func(*Loop)) *api.Step {
	uncancelled := context.WithoutCancel(ctx)
	requestCtx, cancel := context.WithTimeout(uncancelled, cancelTime)
	defer cancel()
	record, err := c.changeStep(requestCtx, id, api.ChangeStep_STOP)
	if err != nil {
		return nil
	}
	if record.GetStoreEvery() > 0 && taskopts.AwaitsStore(ctx) { // the farm ends with this client
		record, _ = c.awaitLoop(uncancelled, record, withStopNotice(uncancelled, watch))
		return record
	}
	return c.awaitStop(uncancelled, record, watch)
}

// awaitStop waits for a loop that was told to stop. It returns the last known state, which shows
// whether the loop still runs. watch can be nil.
func (c *Client) awaitStop(ctx context.Context, record *api.Step, watch func(*Loop)) *api.Step {
	ctx, cancel := context.WithTimeout(ctx, maxStopWait)
	defer cancel()
	limit := stopTimeout + 2*time.Duration(record.GetRoundTime())
	giveUp := time.AfterFunc(limit, cancel)
	defer giveUp.Stop()
	watch = withStopNotice(ctx, watch)
	last := newLoop(record)
	record, _ = c.awaitLoop(ctx, record, func(l *Loop) {
		hasAdvanced := l.Done != last.Done || l.RunningRound != last.RunningRound
		switch {
		case !l.Stopping: // somebody has continued it
			cancel()
		case hasAdvanced, l.Storing && l.Problem == "": // it makes progress
			giveUp.Reset(limit)
		}
		last = l
		watch(l)
	})
	return record
}

// withStopNotice wraps a callback for the progress of a loop, which can be nil. The wrapper also
// tells the user once if a round delays the stop.
func withStopNotice(ctx context.Context, watch func(*Loop)) func(*Loop) {
	round, since := 0, time.Now() // the current round, and when the wait for it began
	isTold := false
	return func(l *Loop) {
		if watch != nil {
			watch(l)
		}
		if current := cmp.Or(l.RunningRound, l.Done+1); current != round || l.Storing {
			since, round = time.Now(), current
		}
		if !isTold && time.Since(since) >= silentStopWait {
			isTold = true
			warning.Tell(ctx, fmt.Sprintf("waiting for round %d of loop %s; %s", round, l.ID, taskopts.CutAdvice(l.ID)))
		}
	}
}

// skipMessage removes a failed message for which a loop waits. refusal is the error of the usual
// removal, and skipMessage returns it if the task is no such message.
func (c *Client) skipMessage(ctx context.Context, id string, refusal error) error {
	_, err := c.changeStep(ctx, id, api.ChangeStep_SKIP)
	switch {
	case errors.Is(err, ErrNotFound):
		return refusal
	case err != nil:
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}
