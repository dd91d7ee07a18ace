package conform

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// testCheckpoint checks that each attempt continues from the checkpoint of the one before, however
// that one ended.
func testCheckpoint(t *testing.T, s *suite) {
	type progress struct {
		steps []int
		Inf   float64
	}
	mux, name := tasks.NewMux(), newHandlerName()
	attempts := make(chan *tasks.Attempt, 5)
	handle(mux, name, func(ctx context.Context, _ int) (string, error) {
		a := tasks.FromContext(ctx)
		// Only attempt 1 begins with -Inf, which must survive.
		p := progress{Inf: math.Inf(a.Number - 2)}
		if found, err := a.LoadCheckpoint(ctx, &p); err != nil || found != (a.Number > 1) {
			return "", tasks.DoNotRetry(fmt.Errorf("found %v: %w", found, err))
		}
		if len(p.steps) == 2 {
			attempts <- a
			<-ctx.Done() // the last checkpoint follows the cancellation
		}
		p.steps = append(p.steps, a.Number)
		if err := a.SaveCheckpoint(context.WithoutCancel(ctx), p); err != nil {
			return "", tasks.DoNotRetry(err)
		}
		// The four attempts end differently: with an error, a snooze, a cancellation and a success.
		return fmt.Sprint(p), []error{errors.New("broken"), tasks.Snooze(0), ctx.Err(), nil}[len(p.steps)-1]
	})
	s.serve(t, mux, tasks.WorkerOptions{Grace: time.Minute})
	task, err := s.Submit(t.Context(), tasks.Task{ID: name, Handler: name, Retries: 1, Backoff: -1})
	if err != nil {
		t.Fatal(err)
	}
	third := receive(t, "the third attempt", attempts)
	if i, err := s.Get(t.Context(), name); err != nil || i.CheckpointBytes == 0 || i.CheckpointSaved.Before(i.Submitted) {
		t.Fatalf("%+v, %v", i, err)
	}
	if _, err := s.Cancel(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	if _, err := task.Wait(t.Context()); !errors.Is(err, tasks.ErrCancelled) {
		t.Fatal(err)
	}
	if err := third.SaveCheckpoint(t.Context(), progress{}); !errors.Is(err, tasks.ErrLost) {
		t.Errorf("an attempt that is over saves with %v", err)
	}
	if _, err := s.Retry(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	if i, err := s.Wait(t.Context(), name); err != nil || string(i.Value) != `"{[1 2 3 4] -Inf}"` {
		t.Fatalf("%+v, %v", i, err)
	}
	if i, err := s.Get(t.Context(), name); err != nil || i.CheckpointBytes != 0 || !i.CheckpointSaved.IsZero() {
		t.Errorf("after the success: %+v, %v", i, err)
	}
}

// testCheckpointLimits checks the refusals, and that they leave the previous checkpoint.
func testCheckpointLimits(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handleFunc(mux, name, func(ctx context.Context, _ int) error {
		a := tasks.FromContext(ctx)
		check := func(err, want error, text string) {
			if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %v %s", err, want, text)
			}
		}
		// 16 bytes are left for the encoding.
		largest, loaded := strings.Repeat("x", tasks.MaxCheckpoint-16), ""
		check(a.SaveCheckpoint(ctx, largest), nil, "")
		check(a.SaveCheckpoint(ctx, strings.Repeat("x", tasks.MaxCheckpoint)), tasks.ErrLimit, "1048576 bytes")
		check(a.SaveCheckpoint(ctx, func() {}), tasks.ErrInvalid, "func")
		_, err := a.LoadCheckpoint(ctx, new(int))
		check(err, tasks.ErrInvalid, "type int")
		if _, err := a.LoadCheckpoint(ctx, &loaded); err != nil || loaded != largest {
			t.Errorf("loaded %d bytes, %v", len(loaded), err)
		}
		n := 0
		for err = nil; err == nil; n++ {
			err = a.SaveCheckpoint(ctx, n)
		}
		check(err, tasks.ErrLimit, "too often")
		var last int
		// The try n-1 was refused.
		if _, err := a.LoadCheckpoint(ctx, &last); err != nil || last != n-2 || n < 10 {
			t.Errorf("after %d tries the checkpoint is %d, %v", n, last, err)
		}
		check(a.Tx(ctx).Namespace(name).Set("n", 1), nil, "")
		check(a.SaveCheckpoint(ctx, 1), tasks.ErrInvalid, "used its transaction")
		_, err = a.Submit(tasks.Task{Handler: name})
		check(err, nil, "")
		check(a.SaveCheckpoint(ctx, 1), tasks.ErrInvalid, "submitted a task")
		return errors.New("checked")
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	if _, err := s.Run(t.Context(), tasks.Task{Handler: name}); failure(t, err).Message != "checked" {
		t.Error(err)
	}
}
