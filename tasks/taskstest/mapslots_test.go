package taskstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// startWorker returns a client of a new farm, and a function that starts a worker with the handler
// "h".
func startWorker(t *testing.T, o tasks.WorkerOptions, h func(context.Context, int) (int, error)) (context.Context, *tasks.Client, func()) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	c, err := tasks.Dial(ctx, taskstest.New(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	mux := tasks.NewMux()
	tasks.Declare[int, int]("h", tasks.Task{}).Handle(mux, h)
	return ctx, c, func() {
		ended := make(chan error, 1)
		go func() { ended <- c.Serve(ctx, mux, o) }()
		t.Cleanup(func() { <-ended })
	}
}

// No input has a result before all slots are busy, and the worker joins after the start of the map.
func TestMapFillsAllSlots(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const slots = 250
		var running atomic.Int32
		all := make(chan struct{})
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: slots}, func(ctx context.Context, n int) (int, error) {
			if running.Add(1) == slots {
				close(all)
			}
			select {
			case <-all:
				return n, nil
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		})
		inputs := func(yield func(json.RawMessage, error) bool) {
			serve()
			tasks.Values(make([]int, 2*slots))(yield)
		}
		results := 0
		for _, err := range c.Map(tasks.Map{Handler: "h"}, inputs).Results(ctx) {
			if err != nil {
				t.Fatalf("%d slots were busy: %v", running.Load(), err)
			}
			results++
		}
		if results != 2*slots {
			t.Errorf("%d results", results)
		}
	})
}

func TestRetryWithMoreMemory(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const little, much = 1 << 20, 1 << 30
		for _, how := range []string{"retry", "repeat"} {
			var firstRuns atomic.Int32
			ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 1, CPUs: 2, Memory: much}, func(ctx context.Context, n int) (int, error) {
				switch a := tasks.FromContext(ctx); {
				case n == 0:
					firstRuns.Add(1)
				case a.Memory == much && a.CPUs == 2:
				case n == 2 && how == "repeat": // so that the job is cancelled before its end
					<-ctx.Done()
					return 0, ctx.Err()
				default:
					return 0, errors.New("out of memory")
				}
				return n, nil
			})
			serve()
			m := tasks.Map{ID: "m", Handler: "h", CPUs: 2, Memory: little}
			run := func() (results []string) {
				for r, err := range c.Map(m, tasks.Values([]int{0, 1, 2})).Results(ctx) {
					if err == nil {
						results = append(results, string(r))
					} else if how == "repeat" {
						break
					}
				}
				return results
			}
			if got := run(); slices.Contains(got, "1") {
				t.Fatalf("%s: the first results are %v", how, got)
			}
			if how == "retry" {
				if _, err := c.RetryJobWithTimeout(ctx, "m", tasks.RetryOptions{Memory: -1}, 0); !errors.Is(err, tasks.ErrInvalid) {
					t.Errorf("with negative memory: %v", err)
				}
				if _, err := c.RetryJobWithTimeout(ctx, "m", tasks.RetryOptions{Memory: much}, 0); err != nil {
					t.Fatal(err)
				}
			} else {
				m.Memory = much
			}
			if got := run(); !slices.Equal(got, []string{"0", "1", "2"}) || firstRuns.Load() != 1 {
				t.Errorf("%s: the results are %v, and the first input has run %d times", how, got, firstRuns.Load())
			}
		}
	})
}
