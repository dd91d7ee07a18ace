package conform

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"farm/tasks"
)

// testStates watches a task that waits for a worker, fails once and succeeds.
func testStates(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, _ int) (int, error) {
		if tasks.FromContext(ctx).Number == 1 {
			return 0, errors.New("try again")
		}
		return 1, nil
	})
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Retries: 1, Backoff: 300 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	var states []tasks.State
	for event, err := range submitted.Watch(t.Context()) {
		switch {
		case err != nil:
			t.Fatal(err)
		case event.State != "":
			states = append(states, event.State)
		case event.Task != nil:
			states = append(states, event.Task.State)
		}
		if len(states) == 1 && event.State != "" { // the watch has started, so the task may start
			s.serve(t, mux, tasks.WorkerOptions{})
		}
	}
	want := []tasks.State{tasks.Queued, tasks.Running, tasks.Queued, tasks.Running, tasks.Succeeded}
	if !slices.Equal(states, want) {
		t.Errorf("the watch told %q, not %q", states, want)
	}
}

// testClosedClient closes the client of a worker with a running task. Serve returns, and another
// worker gets the task without the loss of a retry.
func testClosedClient(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	begun := make(chan string, 2)
	handle(mux, name, func(ctx context.Context, _ int) (int, error) {
		begun <- tasks.FromContext(ctx).Task
		if len(begun) == 1 { // nothing receives from begun, so its length counts the attempts
			<-ctx.Done()
			return 0, context.Cause(ctx)
		}
		return 1, nil
	})
	client := s.dial(t)
	served := make(chan error, 1)
	go func() { served <- client.Serve(context.Background(), mux, tasks.WorkerOptions{}) }()
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	s.eventually(t, "the task begins", func() bool { return len(begun) == 1 })
	if err := client.Close(); err != nil {
		t.Error(err)
	}
	if err := receive(t, "Serve returns", served); !errors.Is(err, tasks.ErrClosed) {
		t.Errorf("Serve returned %v", err)
	}
	s.serve(t, mux, tasks.WorkerOptions{})
	if _, err := submitted.Wait(t.Context()); err != nil {
		t.Error(err)
	}
}

// testUniqueGone submits a task with a unique key that another task still holds, although farm no
// longer keeps that task.
func testUniqueGone(t *testing.T, s *suite) {
	key := tasks.Unique{Key: "unique " + tasks.NewID(), For: time.Hour}
	task := func() tasks.Task {
		return tasks.Task{Handler: newHandlerName(), Input: json.RawMessage("1"), Delay: time.Hour, Unique: key}
	}
	first, err := s.Submit(t.Context(), task())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := first.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Drop(t.Context(), first.ID); err != nil {
		t.Fatal(err)
	}
	second, err := s.Submit(t.Context(), task())
	if err != nil || !second.Duplicate || second.ID != first.ID {
		t.Errorf("the second task is %+v, %v; the key is that of %s", second, err, first.ID)
	}
}
