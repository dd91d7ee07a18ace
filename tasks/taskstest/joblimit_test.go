package taskstest_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
)

// gauge counts the calls of a handler that run at once.
type gauge struct {
	mu        sync.Mutex
	now, most int
}

// handle fails after a second.
func (g *gauge) handle(context.Context, int) (int, error) {
	g.mu.Lock()
	g.now++
	g.most = max(g.most, g.now)
	g.mu.Unlock()
	time.Sleep(time.Second)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now--
	return 0, errors.New("broken")
}

// reset returns the greatest number of calls so far, and forgets it.
func (g *gauge) reset() (most int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	most, g.most = g.most, 0
	return most
}

func TestLimitOfJobLasts(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const slots = 6
		g := &gauge{}
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: slots}, g.handle)
		serve()
		submit := func(limit int) (*tasks.Job, error) {
			m := tasks.Map{ID: "m", Handler: "h", Key: "k", Retries: 1, Backoff: -1, Concurrency: limit}
			return c.Map(m, tasks.Values(make([]int, 8))).Submit(ctx)
		}
		retry := func(limit int) (*tasks.Job, error) {
			if _, err := submit(limit); err != nil {
				return nil, err
			}
			return c.JobHandle("m").Retry(ctx)
		}
		for _, step := range []struct {
			name                string
			start               func(limit int) (*tasks.Job, error)
			limit, stored, most int
		}{
			{"a detached job", submit, 3, 3, 3},
			{"the same limit", retry, 0, 3, 3},
			{"another limit", retry, 2, 2, 2},
			{"no limit", retry, tasks.NoLimit, 0, slots},
		} {
			if _, err := step.start(step.limit); err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
			j, err := c.JobHandle("m").Wait(ctx)
			if most := g.reset(); err != nil || j.Concurrency != step.stored || most != step.most {
				t.Errorf("%s: %d inputs at once, want %d: %+v, %v", step.name, most, step.most, j, err)
			}
		}
		if _, err := submit(-2); !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("a negative limit: %v", err)
		}
	})
}
