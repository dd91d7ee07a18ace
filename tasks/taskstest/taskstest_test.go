package taskstest_test

import (
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestAdvance moves the clock forward by a week.
func TestAdvance(t *testing.T) {
	farm := taskstest.New(t)
	mux := tasks.NewMux()
	tasks.Declare[string, int]("remind", tasks.Task{}).Handle(mux, func(context.Context, string) (int, error) { return 1, nil })
	farm.Serve(mux, tasks.WorkerOptions{})
	const week = 7 * 24 * time.Hour
	before := farm.Now()
	h, err := tasks.Declare[string, any]("remind", tasks.Task{Delay: week}).Submit(t.Context(), farm.Client(), "tea")
	if err != nil {
		t.Fatal(err)
	}
	if i, err := h.Get(t.Context()); err != nil || i.State != tasks.Queued {
		t.Fatalf("%+v, %v", i, err)
	}
	farm.Advance(week)
	i, err := h.Wait(t.Context())
	if err != nil || i.Finished.Before(before.Add(week)) {
		t.Fatalf("%+v, %v", i, err)
	}
}

// A farm waits for no timer when it starts or closes, so that each test can have its own.
func TestStartsAtOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		began := time.Now()
		f, err := taskstest.Start()
		if err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("Start has waited for %v", waited)
		}
		began = time.Now()
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("Close has waited for %v", waited)
		}
	})
}

func TestServePanicsOnInvalidOptions(t *testing.T) {
	farm := taskstest.New(t)
	defer func() {
		if recover() == nil {
			t.Error("a worker without handlers was started")
		}
	}()
	farm.Serve(tasks.NewMux(), tasks.WorkerOptions{})
}
