package conform

import (
	"context"
	"errors"
	"testing"
	"time"

	"farm/tasks"
)

// testKeyOfOtherHandler checks that no call takes the result of another handler that holds its
// unique key.
func testKeyOfOtherHandler(t *testing.T, s *suite) {
	type mailed struct{ Sent bool }
	type bill struct{ Cents int }
	key, ctx := tasks.Task{Unique: tasks.Unique{Key: tasks.NewID(), For: time.Hour}}, t.Context()
	mux, welcome, charge := tasks.NewMux(), tasks.Declare[int, mailed](newHandlerName(), key), tasks.Declare[int, bill](newHandlerName(), key)
	welcome.Handle(mux, func(context.Context, int) (mailed, error) { return mailed{true}, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	first, err := s.Run(ctx, welcome.Task(42))
	if err != nil || first.Duplicate {
		t.Fatalf("%+v, %v", first, err)
	}
	if again, err := s.Run(ctx, welcome.Task(42)); err != nil || !again.Duplicate || again.ID != first.ID {
		t.Errorf("the same handler: %+v, %v", again, err)
	}

	errs, async := map[string]error{}, make(chan error, 1)
	_, errs["Handler.Call"] = charge.Call(ctx, s.Client, 42)
	_, errs["Handler.Submit"] = charge.Submit(ctx, s.Client, 42)
	_, errs["Handler.Result"] = charge.Result(ctx, s.Client, first.ID)
	_, errs["a cell"] = s.Run(ctx, tasks.Task{Source: "1", Unique: key.Unique})
	if err := s.RunAsync(ctx, charge.Task(42), func(_ *tasks.Info, err error) { async <- err }); err != nil {
		t.Fatal(err)
	}
	errs["RunAsync"] = receive(t, "RunAsync ends", async)
	for call, err := range errs {
		if !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("%s: %v", call, err)
		}
	}
	if h, err := s.Submit(ctx, charge.Task(42)); err != nil || !h.Duplicate || h.ID != first.ID {
		t.Errorf("Submit: %+v, %v", h, err)
	}
}

// testKeyOfOtherInput checks that a declared call takes the result of a duplicate only if that has
// the same input.
func testKeyOfOtherInput(t *testing.T, s *suite) {
	mux, ctx := tasks.NewMux(), t.Context()
	double := tasks.Declare[int, int](newHandlerName(), tasks.Task{Unique: tasks.Unique{Key: tasks.NewID(), For: time.Hour}})
	double.Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	for range 2 {
		if got, err := double.Call(ctx, s.Client, 21); err != nil || got != 42 {
			t.Errorf("the same input: %d, %v", got, err)
		}
	}
	if got, err := double.Call(ctx, s.Client, 5); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("another input: %d, %v", got, err)
	}
}

// testDeadlineExceeded checks the error of a handler's context at the timeout of its attempt and
// the deadline of its task.
func testDeadlineExceeded(t *testing.T, s *suite) {
	mux, h, seen := tasks.NewMux(), tasks.Declare[int, int](newHandlerName(), tasks.Task{}), make(chan [3]error, 100)
	h.Handle(mux, func(ctx context.Context, _ int) (int, error) {
		inner, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		<-inner.Done()
		seen <- [3]error{ctx.Err(), inner.Err(), context.Cause(inner)}
		return 0, inner.Err()
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	for _, c := range []struct {
		kind    string
		options tasks.Task
	}{{"timeout", tasks.Task{Timeout: 50 * time.Millisecond}}, {"expired", tasks.Task{Within: 2 * time.Second}}} {
		_, err := h.With(c.options).Call(t.Context(), s.Client, 1)
		if e := failure(t, err); e.Kind != c.kind {
			t.Errorf("%+v, want the kind %s", e, c.kind)
		}
		for i, err := range receive(t, "the context ends", seen) {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: error %d is %v", c.kind, i, err)
			}
		}
	}
}
