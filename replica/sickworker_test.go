package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
)

// A handler fails at once on one of two workers. No task fails, and only tokens that see the work
// see the reason. After its repair, the worker gets tasks again.
func TestSickWorkerIsQuarantined(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		ctx, stop := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		defer workers.Wait()
		defer stop()
		var repaired atomic.Bool
		for _, name := range []string{"sick", "well"} {
			mux := tasks.NewMux()
			tasks.Declare[int, struct{}]("h", tasks.Task{}).Handle(mux, func(context.Context, int) (struct{}, error) {
				if name == "sick" && !repaired.Load() {
					return struct{}{}, errors.New("no library")
				}
				time.Sleep(100 * time.Millisecond)
				return struct{}{}, nil
			})
			workers.Go(func() {
				_ = c.admin.Serve(ctx, mux, tasks.WorkerOptions{Name: name, Slots: 1, Logger: testLogger(t)}) // it ends with ctx
			})
		}
		status := func(client *tasks.Client) *tasks.Status {
			s, err := client.Status(ctx)
			c.must(err)
			return s
		}
		eventually(t, "two workers", func() bool { return len(status(c.admin).Workers) == 2 })
		sick := status(c.admin).Workers[0].ID
		run := func() string {
			i, err := c.admin.Run(ctx, tasks.Task{Handler: "h", Input: []byte("1"), Retries: 1})
			if err != nil {
				t.Error(err)
				return ""
			}
			return i.Worker
		}
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() { run() })
		}
		clients.Wait()

		s := status(c.admin)
		if aside := s.Workers[0].SetAside; len(aside) != 1 || aside[0].Work != "handler h" || aside[0].Reason != "error: no library" || !aside[0].Until.After(time.Now()) {
			t.Errorf("worker %s is set aside for %+v", sick, aside)
		}
		isAside := func(p tasks.Problem) bool { return p.Kind == "aside" }
		if !slices.ContainsFunc(s.Problems, isAside) {
			t.Errorf("the problems are %+v", s.Problems)
		}
		s = status(c.login(c.token(tasks.TokenOptions{Role: tasks.RoleRun, Queues: []string{"other"}, Handlers: []string{"h"}})))
		if len(s.Workers) != 2 || len(s.Workers[0].SetAside) > 0 || slices.ContainsFunc(s.Problems, isAside) {
			t.Errorf("a token of another queue sees %+v and %+v", s.Workers, s.Problems)
		}

		repaired.Store(true)
		if worker := run(); worker == sick {
			t.Errorf("worker %s gets a task although it is set aside", sick)
		}
		time.Sleep(40 * time.Second)
		if worker := run(); worker != sick || len(status(c.admin).Workers[0].SetAside) > 0 {
			t.Errorf("after its pause, worker %s is still set aside: the task ran on %s", sick, worker)
		}
	})
}
