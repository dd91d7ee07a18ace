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
	mux, ctx := tasks.NewMux(), t.Context()
	options := tasks.Task{Unique: tasks.Unique{Key: tasks.NewID(), For: time.Hour}}
	welcome := tasks.Declare[int, mailed](newHandlerName(), options)
	charge := tasks.Declare[int, bill](newHandlerName(), options)
	welcome.Handle(mux, func(context.Context, int) (mailed, error) { return mailed{true}, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	first, err := s.Run(ctx, welcome.Task(42))
	if err != nil || first.Duplicate {
		t.Fatalf("%+v, %v", first, err)
	}
	if duplicate, err := s.Run(ctx, welcome.Task(42)); err != nil || !duplicate.Duplicate || duplicate.ID != first.ID {
		t.Errorf("the same handler: %+v, %v", duplicate, err)
	}

	// Each way to get a result for the key from other work must report a conflict.
	errs, async := map[string]error{}, make(chan error, 1)
	_, errs["Handler.Call"] = charge.Call(ctx, s.Client, 42)
	_, errs["Handler.Submit"] = charge.Submit(ctx, s.Client, 42)
	_, errs["Handler.Result"] = charge.Result(ctx, s.Client, first.ID)
	_, errs["a cell"] = s.Run(ctx, tasks.Task{Source: "1", Unique: options.Unique})
	if err := s.RunAsync(ctx, charge.Task(42), func(_ *tasks.Info, err error) { async <- err }); err != nil {
		t.Fatal(err)
	}
	errs["RunAsync"] = receive(t, "RunAsync ends", async)
	for call, err := range errs {
		if !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("%s: %v", call, err)
		}
	}
	// A plain submission asks for no result, so it only reports the duplicate.
	if submitted, err := s.Submit(ctx, charge.Task(42)); err != nil || !submitted.Duplicate || submitted.ID != first.ID {
		t.Errorf("Submit: %+v, %v", submitted, err)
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
	mux := tasks.NewMux()
	handler := tasks.Declare[int, int](newHandlerName(), tasks.Task{})
	contextErrs := make(chan [3]error, 100)
	handler.Handle(mux, func(ctx context.Context, _ int) (int, error) {
		inner, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		<-inner.Done()
		contextErrs <- [3]error{ctx.Err(), inner.Err(), context.Cause(inner)}
		return 0, inner.Err()
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	for _, tc := range []struct {
		kind    string
		options tasks.Task
	}{{"timeout", tasks.Task{Timeout: 50 * time.Millisecond}}, {"expired", tasks.Task{Within: 2 * time.Second}}} {
		_, err := handler.With(tc.options).Call(t.Context(), s.Client, 1)
		if taskErr := taskErrorOf(t, err); taskErr.Kind != tc.kind {
			t.Errorf("%+v, want the kind %s", taskErr, tc.kind)
		}
		for i, err := range receive(t, "the context ends", contextErrs) {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: error %d is %v", tc.kind, i, err)
			}
		}
	}
}
