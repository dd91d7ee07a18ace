package taskstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// release lets hung handlers return, and waits for that. Otherwise their worker would end with
// ErrStuck.
func release(hung chan<- struct{}) {
	close(hung)
	synctest.Wait()
}

// A goroutine can outlive its handler, and a handler can outlive its attempt.
func TestAttemptIsClosedAfterItsEnd(t *testing.T) {
	for name, x := range map[string]struct {
		task  tasks.Task
		hangs bool
	}{
		"a goroutine of the handler":    {},
		"a handler beyond its timeout":  {task: tasks.Task{Timeout: time.Second}, hangs: true},
		"a handler beyond its deadline": {task: tasks.Task{Within: time.Second}, hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				f := taskstest.New(t)
				contexts, testEnded := make(chan context.Context, 1), make(chan struct{})
				defer release(testEnded)
				mux := tasks.NewMux()
				handler := tasks.Declare[int, int]("h", x.task)
				handler.Handle(mux, func(ctx context.Context, _ int) (int, error) {
					tasks.FromContext(ctx).Tx(ctx)
					contexts <- context.WithoutCancel(ctx)
					if x.hangs {
						<-testEnded
					}
					return 0, nil
				}, tasks.OnLastFailure(func(context.Context, json.RawMessage, error) {}))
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
				if err := attempt.Tx(ctx).Namespace("n").Set("note", 1); !errors.Is(err, tasks.ErrClosed) {
					t.Errorf("a write gives %v, want ErrClosed", err)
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

func TestLastFailureRunsOnceForALateHandler(t *testing.T) {
	for name, x := range map[string]struct {
		task  tasks.Task
		takes time.Duration
		want  int
	}{
		"within the grace": {task: tasks.Task{Timeout: time.Second}, takes: 2 * time.Second, want: 1},
		"beyond the grace": {task: tasks.Task{Timeout: time.Second}, takes: time.Minute, want: 1},
		"with a retry":     {task: tasks.Task{Timeout: time.Second, Retries: 1}, takes: time.Minute, want: 1},
		"that has expired": {task: tasks.Task{Within: time.Second}, takes: time.Minute},
		"that never ends":  {task: tasks.Task{Timeout: time.Second}, takes: 24 * time.Hour, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				f := taskstest.New(t)
				failures, testEnded := make(chan error, 9), make(chan struct{})
				defer release(testEnded)
				mux := tasks.NewMux()
				handler := tasks.Declare[int, int]("h", x.task)
				handler.Handle(mux, func(ctx context.Context, _ int) (int, error) {
					select {
					case <-time.After(x.takes):
					case <-testEnded:
					}
					return 0, context.Cause(ctx)
				}, tasks.OnLastFailure(func(_ context.Context, input json.RawMessage, err error) {
					if string(input) != "7" || !errors.Is(err, tasks.ErrTimeout) {
						t.Errorf("the function got %s and %v, want 7 and ErrTimeout", input, err)
					}
					failures <- err
				}))
				f.Serve(mux, tasks.WorkerOptions{Slots: 2})
				if _, err := f.Client().Submit(t.Context(), handler.Task(7)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Minute)
				if len(failures) != x.want {
					t.Errorf("the function has run %d times, want %d", len(failures), x.want)
				}
			})
		})
	}
}

func TestServeWaitsForTheLastFailureOfALateHandler(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := taskstest.New(t)
		began := make(chan struct{})
		var hasAlerted atomic.Bool
		mux := tasks.NewMux()
		handler := tasks.Declare[int, int]("h", tasks.Task{Timeout: time.Second})
		handler.Handle(mux, func(context.Context, int) (int, error) {
			<-t.Context().Done()
			return 0, nil
		}, tasks.OnLastFailure(func(context.Context, json.RawMessage, error) {
			close(began)
			time.Sleep(3 * time.Second)
			hasAlerted.Store(true)
		}))
		ctx, stopWorker := context.WithCancel(t.Context())
		go func() {
			<-began
			stopWorker()
		}()
		if _, err := f.Client().Submit(t.Context(), handler.Task(0)); err != nil {
			t.Fatal(err)
		}
		if err := f.Client().Serve(ctx, mux, tasks.WorkerOptions{}); !errors.Is(err, tasks.ErrStuck) || !hasAlerted.Load() {
			t.Errorf("Serve has returned %v, want ErrStuck; the function had returned: %t", err, hasAlerted.Load())
		}
	})
}

// The worker ends an attempt with its lock held. If it waited for the read, all its other handlers
// would wait too.
func TestEndOfAHandlerStopsTheReadsOfItsGoroutines(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := taskstest.New(t)
		// The client of the farm would close with the farm.
		client, err := tasks.Options{NoToken: true}.Dial(t.Context(), f.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		started, isDown, read := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		mux := tasks.NewMux()
		handler := tasks.Declare[int, int]("h", tasks.Task{})
		handler.Handle(mux, func(ctx context.Context, _ int) (int, error) {
			close(started)
			<-isDown
			tx := tasks.FromContext(ctx).Tx(context.WithoutCancel(ctx))
			go func() { read <- tx.Load("note", "n") }()
			time.Sleep(time.Second)
			return 0, errors.New("the farm does not answer")
		}, tasks.OnLastFailure(func(context.Context, json.RawMessage, error) {}))
		ctx, stopWorker := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- client.Serve(ctx, mux, tasks.WorkerOptions{DrainTimeout: time.Second}) }()
		if _, err := client.Submit(t.Context(), handler.Task(0)); err != nil {
			t.Fatal(err)
		}
		<-started
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		close(isDown)
		if err := <-read; !errors.Is(err, tasks.ErrClosed) {
			t.Errorf("the read has ended with %v, want ErrClosed", err)
		}
		stopWorker()
		<-served
	})
}
