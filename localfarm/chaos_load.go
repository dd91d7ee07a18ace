package localfarm

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// loadCallers is the number of concurrent calls of ChaosOptions.Load. With several, one kill
	// hits tasks at different points of their work.
	loadCallers = 8
	// loadTimeout limits one such call.
	loadTimeout = 2 * time.Minute
)

// load calls ChaosOptions.Load from several goroutines, until finish is called. A nil load does
// nothing.
type load struct {
	callers   sync.WaitGroup
	started   atomic.Int64
	succeeded atomic.Int64
	finishing atomic.Bool
}

// startLoad starts the callers. It passes their errors to fail, which must end ctx.
func startLoad(ctx context.Context, work func(context.Context, int) error, fail func(error)) *load {
	l := &load{}
	for range loadCallers {
		l.callers.Go(func() {
			for ctx.Err() == nil && !l.finishing.Load() {
				l.call(ctx, work, fail)
			}
		})
	}
	return l
}

// call calls work once with the next number, and passes a failure to fail.
func (l *load) call(ctx context.Context, work func(context.Context, int) error, fail func(error)) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	n := int(l.started.Add(1) - 1)
	returned := false
	defer func() {
		// A t.Fatal in work ends the goroutine. Without an error, awaitProgress could wait for ever.
		if !returned {
			fail(fmt.Errorf("call %d of Load has not returned", n))
		}
	}()
	err := work(ctx, n)
	returned = true
	if err != nil {
		fail(fmt.Errorf("call %d of Load: %w", n, err))
		return
	}
	l.succeeded.Add(1)
}

// awaitProgress waits until a call that has not begun yet has succeeded. Without this wait, all
// kills could be over on a slow machine before the first task starts, and the test would prove
// nothing.
func (l *load) awaitProgress(ctx context.Context) error {
	if l == nil {
		return nil
	}
	earlier := l.started.Load()
	for l.succeeded.Load() <= earlier { // more successes than earlier calls: a later call has succeeded
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// finish waits for the running calls, and begins no others.
func (l *load) finish() {
	if l != nil {
		l.finishing.Store(true)
		l.callers.Wait()
	}
}
