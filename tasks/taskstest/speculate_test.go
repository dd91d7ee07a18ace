package taskstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/command/here"
	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// A job of handlers waits for a hung worker until a map asks for second attempts. These continue
// from the checkpoints, use no retry, and end the hung calls.
func TestSpeculateRescuesHungHandlers(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const inputs, slots, saved = 8, 2, 100
		f := taskstest.New(t)
		ctx, c := t.Context(), f.Client()
		var stopped atomic.Int32
		hung, healthy := tasks.NewMux(), tasks.NewMux()
		tasks.Declare[int, int]("h", tasks.Task{}).Handle(hung, func(ctx context.Context, _ int) (int, error) {
			if err := tasks.FromContext(ctx).SaveCheckpoint(ctx, saved); err != nil {
				return 0, err
			}
			<-ctx.Done()
			stopped.Add(1)
			return 0, ctx.Err()
		})
		tasks.Declare[int, int]("h", tasks.Task{}).Handle(healthy, func(ctx context.Context, n int) (progress int, err error) {
			time.Sleep(time.Second)
			_, err = tasks.FromContext(ctx).LoadCheckpoint(ctx, &progress)
			return progress + n, err
		})
		f.Serve(hung, tasks.WorkerOptions{Slots: slots})
		f.Serve(healthy, tasks.WorkerOptions{Slots: slots})
		list := make([]int, inputs)
		for i := range list {
			list[i] = i
		}
		m := tasks.Map{ID: "m", Handler: "h"}
		if _, err := c.Map(m, tasks.Values(list)).Submit(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if j, err := c.JobHandle("m").Get(ctx); err != nil || j.Done != inputs-slots || j.SecondAttempts != 0 {
			t.Fatalf("without Speculate: %+v, %v", j, err)
		}

		m.Speculate = new(true)
		if _, err := c.Map(m, tasks.Values(list)).Submit(ctx); err != nil {
			t.Fatal(err)
		}
		j, err := c.JobHandle("m").Wait(ctx)
		if err != nil || j.Done != inputs || j.SecondAttempts != slots || j.SecondAttemptsWon != slots || j.ExtraTime < slots*time.Second {
			t.Fatalf("with Speculate: %+v, %v", j, err)
		}
		sum := 0
		for r, err := range c.JobHandle("m").Results(ctx) {
			var n int
			if err = errors.Join(err, json.Unmarshal(r, &n)); err != nil {
				t.Fatal(err)
			}
			sum += n
		}
		time.Sleep(time.Second)
		if want := inputs*(inputs-1)/2 + slots*saved; sum != want || stopped.Load() != slots {
			t.Errorf("the results have the sum %d, want %d; %d hung calls were stopped, want %d", sum, want, stopped.Load(), slots)
		}
	})
}

func TestSpeculateIsRefusedWithHere(t *testing.T) {
	m := tasks.Map{Command: []string{"echo", "{}"}, Here: true, Speculate: new(true)}
	_, err := taskstest.New(t).Client().Map(m, tasks.Values([]int{1})).Submit(t.Context())
	if !errors.Is(err, tasks.ErrInvalid) || !errors.Is(err, here.ErrSpeculation) {
		t.Error(err)
	}
}
