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
		attempt := tasks.FromContext(ctx)
		// Attempt 1 begins with -Inf, and the others with +Inf. So the result has -Inf only if the
		// checkpoints keep a value that JSON lacks.
		p := progress{Inf: math.Inf(attempt.Number - 2)}
		if found, err := attempt.LoadCheckpoint(ctx, &p); err != nil || found != (attempt.Number > 1) {
			return "", tasks.DoNotRetry(fmt.Errorf("found %v: %w", found, err))
		}
		if len(p.steps) == 2 { // the third attempt, which the test cancels
			attempts <- attempt
			<-ctx.Done() // it saves its checkpoint after the cancellation
		}
		p.steps = append(p.steps, attempt.Number)
		if err := attempt.SaveCheckpoint(context.WithoutCancel(ctx), p); err != nil {
			return "", tasks.DoNotRetry(err)
		}
		// The four attempts end differently: with an error, a snooze, a cancellation and a success.
		ends := []error{errors.New("broken"), tasks.Snooze(0), ctx.Err(), nil}
		return fmt.Sprint(p), ends[len(p.steps)-1]
	})
	s.serve(t, mux, tasks.WorkerOptions{Grace: time.Minute})
	task, err := s.Submit(t.Context(), tasks.Task{ID: name, Handler: name, Retries: 1, Backoff: -1})
	if err != nil {
		t.Fatal(err)
	}
	third := receive(t, "the third attempt", attempts)
	if info, err := s.Get(t.Context(), name); err != nil || info.CheckpointBytes == 0 || info.CheckpointSaved.Before(info.Submitted) {
		t.Fatalf("%+v, %v", info, err)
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
	if info, err := s.Wait(t.Context(), name); err != nil || string(info.Value) != `"{[1 2 3 4] -Inf}"` {
		t.Fatalf("%+v, %v", info, err)
	}
	if info, err := s.Get(t.Context(), name); err != nil || info.CheckpointBytes != 0 || !info.CheckpointSaved.IsZero() {
		t.Errorf("after the success: %+v, %v", info, err)
	}
}

// testCheckpointLimits checks the refusals, and that they leave the previous checkpoint.
func testCheckpointLimits(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handleFunc(mux, name, func(ctx context.Context, _ int) error {
		attempt := tasks.FromContext(ctx)
		// check expects the error want, which can be nil, with a message that contains text.
		check := func(err, want error, text string) {
			if !errors.Is(err, want) || (err != nil && !strings.Contains(err.Error(), text)) {
				t.Errorf("got %v, want %v %s", err, want, text)
			}
		}
		// 16 bytes are left for the encoding.
		largest, loaded := strings.Repeat("x", tasks.MaxCheckpoint-16), ""
		check(attempt.SaveCheckpoint(ctx, largest), nil, "")
		check(attempt.SaveCheckpoint(ctx, strings.Repeat("x", tasks.MaxCheckpoint)), tasks.ErrLimit, "1048576 bytes")
		check(attempt.SaveCheckpoint(ctx, func() {}), tasks.ErrInvalid, "func")
		_, err := attempt.LoadCheckpoint(ctx, new(int))
		check(err, tasks.ErrInvalid, "type int")
		if _, err := attempt.LoadCheckpoint(ctx, &loaded); err != nil || loaded != largest {
			t.Errorf("loaded %d bytes, %v", len(loaded), err)
		}
		// Save 0, 1, 2 and so on, until farm refuses because of the rate.
		tries := 0
		for err = nil; err == nil; tries++ {
			err = attempt.SaveCheckpoint(ctx, tries)
		}
		check(err, tasks.ErrLimit, "too often")
		var last int
		// The value tries-1 was refused, so the one before it remains.
		if _, err := attempt.LoadCheckpoint(ctx, &last); err != nil || last != tries-2 || tries < 10 {
			t.Errorf("after %d tries the checkpoint is %d, %v", tries, last, err)
		}
		check(attempt.Tx(ctx).Namespace(name).Set("n", 1), nil, "")
		check(attempt.SaveCheckpoint(ctx, 1), tasks.ErrInvalid, "used its transaction")
		_, err = attempt.Submit(tasks.Task{Handler: name})
		check(err, nil, "")
		check(attempt.SaveCheckpoint(ctx, 1), tasks.ErrInvalid, "submitted a task")
		return errors.New("checked") // a failure discards the transaction and the submitted task
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	if _, err := s.Run(t.Context(), tasks.Task{Handler: name}); taskErrorOf(t, err).Message != "checked" {
		t.Error(err)
	}
}
