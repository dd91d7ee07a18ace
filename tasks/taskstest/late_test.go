package taskstest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// A goroutine can outlive its handler, and a handler can outlive its timeout.
func TestAttemptIsUsableAfterItsReport(t *testing.T) {
	for name, hangs := range map[string]bool{"a goroutine of the handler": false, "a late handler": true} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				f := taskstest.New(t)
				contexts, testEnded := make(chan context.Context, 1), make(chan struct{})
				defer close(testEnded)
				mux := tasks.NewMux()
				handler := tasks.Declare[int, int]("h", tasks.Task{Timeout: time.Second})
				handler.Handle(mux, func(ctx context.Context, _ int) (int, error) {
					contexts <- context.WithoutCancel(ctx)
					if hangs {
						<-testEnded
					}
					return 0, nil
				})
				f.Serve(mux, tasks.WorkerOptions{})
				if _, err := f.Client().Submit(t.Context(), handler.Task(0)); err != nil {
					t.Fatal(err)
				}
				ctx := <-contexts
				time.Sleep(time.Minute)

				attempt := tasks.FromContext(ctx)
				if got, want := attempt.Now(), f.Now(); got.Sub(want).Abs() > time.Second {
					t.Errorf("the time is %v, want %v", got, want)
				}
				if _, err := attempt.Submit(handler.Task(1)); !errors.Is(err, tasks.ErrClosed) {
					t.Errorf("a subtask gives %v, want ErrClosed", err)
				}
				if err := attempt.SaveCheckpoint(ctx, 1); err == nil {
					t.Error("the attempt has saved a checkpoint")
				}
				if err := f.Client().Namespace("n").Set(ctx, "note", 1); err != nil {
					t.Errorf("a client cannot use the context: %v", err)
				}
			})
		})
	}
}
