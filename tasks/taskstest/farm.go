package taskstest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"farm/internal/base/net/hosts"
	"farm/replica/memnode"
	"farm/tasks"
)

// startTimeout limits the start of a farm, and of a worker in it.
const startTimeout = 10 * time.Second

// Times between two looks at a worker that starts, and at a task that runs.
const (
	attachPoll  = 100 * time.Microsecond
	settledPoll = 5 * time.Millisecond
)

// Farm is a farm in memory. It is safe for concurrent use.
type Farm struct {
	node   *memnode.Node
	clock  *clock
	client *tasks.Client
	addr   string

	mu    sync.Mutex
	stops []func() error // functions that stop the workers
}

// New starts a farm that is closed when the test ends.
func New(t testing.TB) *Farm {
	t.Helper()
	f, err := Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	return f
}

// Start starts a farm outside a test, for example in a testable example. Close it after use.
func Start() (*Farm, error) {
	l, err := hosts.Listen("127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("taskstest: %w", err)
	}
	node, err := memnode.Start(l)
	if err != nil {
		return nil, fmt.Errorf("taskstest: %w", err)
	}
	f := &Farm{node: node, clock: newClock(node), addr: l.Addr().String()}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if f.client, err = (tasks.Options{NoToken: true}).Dial(ctx, f.addr); err != nil {
		return nil, errors.Join(fmt.Errorf("taskstest: %w", err), f.Close())
	}
	return f, nil
}

// Close drains and stops the workers, and then stops the farm. It returns the errors of
// tasks.Client.Serve. Further calls have no effect.
func (f *Farm) Close() error {
	f.mu.Lock()
	stops := f.stops
	f.stops = nil
	f.mu.Unlock()
	var errs []error
	for _, stop := range slices.Backward(stops) {
		errs = append(errs, stop())
	}
	if f.client != nil {
		errs = append(errs, f.client.Close())
	}
	f.node.Stop()
	return errors.Join(errs...)
}

// Client returns a client of the farm. Farm.Close closes it.
func (f *Farm) Client() *tasks.Client { return f.client }

// Addr returns the address of the farm, for tasks.Dial.
func (f *Farm) Addr() string { return f.addr }

// Serve starts a worker with the handlers, and returns when it is ready. The function stop drains
// the worker and returns the error of tasks.Client.Serve; Farm.Close does this too. Serve panics if
// the worker does not start, for example because of invalid options.
func (f *Farm) Serve(mux *tasks.Mux, o tasks.WorkerOptions) (stop func() error) {
	if o.Name == "" {
		o.Name = "worker-" + tasks.NewID()
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- f.client.Serve(ctx, mux, o) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	limit := time.NewTimer(startTimeout)
	defer limit.Stop()
	for !f.node.Attached(o.Name) {
		select {
		case <-time.After(attachPoll):
		case err := <-ended:
			cancel()
			panic(fmt.Sprintf("taskstest: the worker ended: %v", err))
		case <-limit.C:
			panic("taskstest: the worker did not connect")
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stops = append(f.stops, stop)
	return stop
}

// Settled waits until no attempt of the task is running, and returns the task. Then the task has
// ended, or waits, for example for a retry.
func (f *Farm) Settled(ctx context.Context, id string) (*tasks.Info, error) {
	tick := time.NewTicker(settledPoll)
	defer tick.Stop()
	for {
		info, err := f.client.Get(ctx, id)
		if err != nil || info.State != tasks.Running {
			return info, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return info, context.Cause(ctx)
		}
	}
}

// Advance sets the farm's clock forward, and does in order what a real farm would do in that time.
// It starts delayed tasks, retries, handlers whose wait is over and the tasks of schedules, and
// keeps to the rates of queues. It ends attempts at their timeouts, deadlines and StuckAfter, and
// removes expired tasks. It returns when the handlers that are due have run. A retry waits for its
// whole backoff, which a real farm shortens by up to a quarter.
//
// Advance waits for a handler for up to one real second, and for another one after the handler's
// context has ended. While the process computes or waits for a processor, each of these waits lasts
// up to ten seconds. A handler that has not returned by then counts as running throughout the
// skipped time. If tasks follow each other without a pause for 30 real seconds, Advance stops
// waiting for handlers.
//
// Advance changes tasks.Attempt.Now, but not time.Now or the timers of a handler.
// It ends attempts only for workers in this process.
func (f *Farm) Advance(d time.Duration) { f.clock.advance(d) }

// Now returns the time of the farm's clock.
func (f *Farm) Now() time.Time { return time.Unix(0, f.node.Now()) }
