package taskstest_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
)

// sequence returns the numbers below n.
func sequence(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}

// await returns when done reports true, and fails the test when ctx ends.
func await(ctx context.Context, t *testing.T, what string, done func() bool) {
	t.Helper()
	for !done() {
		if ctx.Err() != nil {
			t.Errorf("the wait has ended, but not because %s", what)
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestMapComputesBehindASlowInput(t *testing.T) {
	for _, slow := range []int{0, 1, 40} {
		faketime.Test(t, func(t *testing.T) {
			const inputs = 300
			var run *tasks.MapRun
			ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, func(ctx context.Context, n int) (int, error) {
				if n == slow {
					await(ctx, t, "all other inputs are done", func() bool {
						_, done := run.Progress()
						return done == inputs-1
					})
				}
				return n, nil
			})
			run = c.Map(tasks.Map{Handler: "h"}, tasks.Values(sequence(inputs)))
			serve()
			results := 0
			for _, err := range run.Results(ctx) {
				if err != nil {
					t.Fatal(err)
				}
				results++
			}
			if results != inputs {
				t.Errorf("%d results", results)
			}
		})
	}
}

// The job has all its inputs before the first one ends, so the death of its client would not
// matter.
func TestMapSubmitsSlowInputsWithoutResults(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const inputs = 300
		var c *tasks.Client
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 1}, func(ctx context.Context, n int) (int, error) {
			await(ctx, t, "the job has all inputs", func() bool {
				job, err := c.JobHandle("m").Get(ctx)
				return err == nil && job.State == "running" && job.Inputs == inputs
			})
			return n, nil
		})
		serve()
		for _, err := range c.Map(tasks.Map{ID: "m", Handler: "h"}, tasks.Values(sequence(inputs))).Results(ctx) {
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestMapComputesBehindASlowReader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const inputs = 300
		var runs atomic.Int32
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, func(_ context.Context, n int) (int, error) {
			runs.Add(1)
			return n, nil
		})
		serve()
		var got strings.Builder
		for r, err := range c.Map(tasks.Map{Handler: "h"}, tasks.Values(sequence(inputs))).Results(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			await(ctx, t, "all inputs have run", func() bool { return runs.Load() == inputs })
			got.Write(r)
		}
		if !strings.HasPrefix(got.String(), "0123456789101112") || !strings.HasSuffix(got.String(), "298299") {
			t.Errorf("the results are %s", got.String())
		}
	})
}
