package conform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/tasks"
)

// This file tests what a handler learns from its context and its tasks.Attempt, and what clients
// see of attempts.

// testContext checks that the deadline of a handler's context is the end of the attempt's time or
// the task's deadline, whichever is earlier.
func testContext(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, _ int) (time.Duration, error) {
		deadline, ok := ctx.Deadline()
		if !ok {
			return 0, errors.New("there is no deadline")
		}
		inner, stop := context.WithTimeout(ctx, 24*time.Hour)
		defer stop()
		if innerDeadline, _ := inner.Deadline(); !innerDeadline.Equal(deadline) || tasks.FromContext(inner).Handler != name {
			return 0, errors.New("a context made of it differs")
		}
		return time.Until(deadline), nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Timeout: 3 * time.Hour})
	for _, tc := range []struct {
		task tasks.Task
		want time.Duration
	}{
		{tasks.Task{}, 3 * time.Hour},
		{tasks.Task{Timeout: time.Hour}, time.Hour},
		{tasks.Task{Timeout: time.Hour, Within: 2 * time.Hour}, time.Hour},
		{tasks.Task{Within: 2 * time.Hour}, 2 * time.Hour},
		{tasks.Task{Deadline: time.Now().Add(30 * time.Minute)}, 30 * time.Minute},
	} {
		got, err := call[time.Duration](t.Context(), s.Client, name, 1, tc.task)
		if err != nil || got > tc.want+time.Second || got < tc.want-time.Minute {
			t.Errorf("the handler has %v, %v; it should have %v", got, err, tc.want)
		}
	}
}

// testLastFailure checks Attempt.Last, and that the function from OnLastFailure runs only after the
// last failure.
func testLastFailure(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	var mu sync.Mutex
	last := map[string][]bool{}       // by task: Attempt.Last in each attempt
	failures := map[string][]string{} // by task: the calls of the function from OnLastFailure
	handleFunc(mux, name, func(ctx context.Context, how string) error {
		attempt := tasks.FromContext(ctx)
		mu.Lock()
		last[attempt.Task] = append(last[attempt.Task], attempt.Last)
		mu.Unlock()
		switch {
		case how == "panic":
			panic("broken")
		case how == "final":
			return tasks.DoNotRetry(errors.New("broken"))
		case how == "timeout":
			<-ctx.Done()
			return context.Cause(ctx)
		case how == "snooze" && attempt.Number == 1:
			return tasks.Snooze(0)
		case how == "recovers" && !attempt.Last:
			return errors.New("broken")
		case how == "fails":
			return errors.New("broken")
		}
		return nil
	}, tasks.OnLastFailure(func(ctx context.Context, input json.RawMessage, err error) {
		attempt := tasks.FromContext(ctx)
		mu.Lock()
		defer mu.Unlock()
		failures[attempt.Task] = append(failures[attempt.Task], fmt.Sprint(attempt.Number, string(input), err != nil, ctx.Err()))
	}))
	s.serve(t, mux, tasks.WorkerOptions{})
	for _, tc := range []struct {
		how     string
		options tasks.Task
		last    []bool // Attempt.Last in each attempt
		failed  int    // the attempt after which the function runs; 0: none
	}{
		// A negative backoff retries at once.
		{"fails", tasks.Task{Retries: 2, Backoff: -1}, []bool{false, false, true}, 3},
		{"fails", tasks.Task{}, []bool{true}, 1},
		{"panic", tasks.Task{}, []bool{true}, 1},
		{"final", tasks.Task{Retries: 5}, []bool{false}, 1},
		{"timeout", tasks.Task{Timeout: 50 * time.Millisecond}, []bool{true}, 1},
		{"recovers", tasks.Task{Retries: 1, Backoff: -1}, []bool{false, true}, 0},
		{"snooze", tasks.Task{}, []bool{true, true}, 0},
		{"succeeds", tasks.Task{}, []bool{true}, 0},
	} {
		tc.options.ID = tasks.NewID()
		_, err := call[any](t.Context(), s.Client, name, tc.how, tc.options)
		mu.Lock()
		if got := last[tc.options.ID]; !slices.Equal(got, tc.last) {
			t.Errorf("%s: the attempts were told %v, not %v", tc.how, got, tc.last)
		}
		var want []string
		if tc.failed > 0 {
			// The function has recorded the attempt, the input, err != nil and ctx.Err().
			want = []string{fmt.Sprint(tc.failed, `"`+tc.how+`"`, true, nil)}
		}
		if got := failures[tc.options.ID]; !slices.Equal(got, want) || (err != nil) != (tc.failed > 0) {
			t.Errorf("%s: the function ran for %q, not %q; the task ended with %v", tc.how, got, want, err)
		}
		mu.Unlock()
	}
}

// testAfterResults checks that a task can read the results of the tasks on which it depends.
func testAfterResults(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, n int) (int, error) {
		others, err := tasks.FromContext(ctx).After(ctx)
		for _, other := range others {
			var result int
			if err := other.Decode(&result); err != nil {
				return 0, err
			}
			n = 10*n + result // the results 1, 2 and 3 give 123
		}
		return n, err
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	var after []string
	for i := range 3 {
		submitted, err := submit(t.Context(), s.Client, name, i+1, tasks.Task{})
		if err != nil {
			t.Fatal(err)
		}
		after = append(after, submitted.ID)
	}
	if got, err := call[int](t.Context(), s.Client, name, 0, tasks.Task{After: after}); err != nil || got != 123 {
		t.Errorf("got %d, %v", got, err)
	}
	testResultOf(t, s, after)
	if _, err := (&tasks.Attempt{}).After(t.Context()); !errors.Is(err, tasks.ErrClosed) {
		t.Errorf("outside of a worker: %v", err)
	}
}

// testResultOf reads the results 1, 2 and 3 of three tasks by their IDs.
func testResultOf(t *testing.T, s *suite, after []string) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, id string) (n int, err error) {
		err = tasks.FromContext(ctx).Result(ctx, id, &n)
		return n, tasks.DoNotRetry(err)
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	if got, err := call[int](t.Context(), s.Client, name, after[1], tasks.Task{After: after}); err != nil || got != 2 {
		t.Errorf("the result of another task is %d, %v", got, err)
	}
	self := tasks.NewID()
	if _, err := call[int](t.Context(), s.Client, name, self, tasks.Task{ID: self}); err == nil || !strings.Contains(err.Error(), "running") {
		t.Errorf("the result of a task that has not ended: %v", err)
	}
}

// testParent lists and cancels the tasks that one task has submitted, and no others.
func testParent(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, n int) (int, error) {
		for range n {
			if _, err := tasks.FromContext(ctx).Submit(tasks.Task{Handler: name, Input: json.RawMessage("0"), Delay: time.Hour}); err != nil {
				return 0, err
			}
		}
		return n, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	parents := []string{tasks.NewID(), tasks.NewID()}
	for _, id := range parents {
		if _, err := call[int](t.Context(), s.Client, name, 3, tasks.Task{ID: id}); err != nil {
			t.Fatal(err)
		}
	}
	list, err := s.List(t.Context(), tasks.Filter{Parent: parents[0]})
	if err != nil || len(list) != 3 {
		t.Fatalf("%d children, %v", len(list), err)
	}
	cancelled := 0
	for _, err := range s.CancelAll(t.Context(), tasks.Filter{Parent: parents[0]}) {
		if err != nil {
			t.Fatal(err)
		}
		cancelled++
	}
	for i, want := range []tasks.State{tasks.Cancelled, tasks.Queued} {
		list, err := s.List(t.Context(), tasks.Filter{Parent: parents[i], State: want})
		if err != nil || len(list) != 3 || cancelled != 3 {
			t.Errorf("%d of the children of task %d are %s, %v", len(list), i, want, err)
		}
	}
	for id, err := range s.CancelAll(t.Context(), tasks.Filter{Parent: parents[1]}) {
		if err != nil {
			t.Errorf("cancel %s: %v", id, err)
		}
	}
}

// testScheduledTime checks that a task of a schedule knows its time, and that other tasks have
// none.
func testScheduledTime(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	scheduledTimes := make(chan time.Time, 1000)
	handleFunc(mux, name, func(ctx context.Context, _ int) error {
		scheduledTimes <- tasks.FromContext(ctx).Scheduled
		return nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	if _, err := call[any](t.Context(), s.Client, name, 1, tasks.Task{}); err != nil {
		t.Fatal(err)
	}
	if at := receive(t, "a task of a client", scheduledTimes); !at.IsZero() {
		t.Errorf("a task of a client is for %v", at)
	}
	schedule := tasks.Schedule{Name: "dots.in." + tasks.NewID(), Spec: "@every 1s", Task: tasks.Task{Handler: name, Input: json.RawMessage("1")}}
	if _, err := s.Client.Schedule(t.Context(), schedule); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.RemoveSchedule(context.WithoutCancel(t.Context()), schedule.Name) }()
	first, second := receive(t, "the first", scheduledTimes), receive(t, "the second", scheduledTimes)
	gap := second.Sub(first) // whole seconds, because the times are those of the schedule
	if first.IsZero() || gap < time.Second || gap%time.Second != 0 || time.Since(first).Abs() > time.Hour {
		t.Errorf("the tasks are for %v and %v", first, second)
	}
}

// testManyWatches watches more tasks at once than an HTTP/2 connection has streams by default.
func testManyWatches(t *testing.T, s *suite) {
	const watches = 1100
	submitted, err := s.Submit(t.Context(), tasks.Task{Handler: newHandlerName(), Input: json.RawMessage("1"), Delay: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	var watchers, begun sync.WaitGroup
	endErrs := make(chan error, watches)
	for range watches {
		begun.Add(1)
		watchers.Go(func() {
			first := true
			endErr := errors.New("the watch ended without the task")
			for event, err := range submitted.Watch(t.Context()) {
				if first {
					first = false
					begun.Done()
				}
				if err != nil || event.Task != nil {
					endErr = err
				}
			}
			endErrs <- endErr
		})
	}
	allBegun := make(chan struct{})
	go func() {
		begun.Wait()
		close(allBegun)
	}()
	receive(t, "all watches tell the state", allBegun)
	if _, err := submitted.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	watchers.Wait()
	for range watches {
		if err := <-endErrs; err != nil {
			t.Fatal(err)
		}
	}
}

// testEarlier checks that farm keeps the output and error of each failed attempt, also when a
// client retries the task.
func testEarlier(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handleFunc(mux, name, func(ctx context.Context, _ int) error {
		a := tasks.FromContext(ctx)
		fmt.Fprint(a, "output ", a.Number)
		if a.Number < 4 {
			return fmt.Errorf("error %d", a.Number)
		}
		return nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Retries: 2, Backoff: -1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := submitted.Wait(t.Context()); err == nil {
		t.Fatal("the task succeeded in its third attempt")
	}
	if _, err := s.Retry(t.Context(), submitted.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := submitted.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	info, err := submitted.Get(t.Context())
	if err != nil || info.Stdout != "output 4" || len(info.Earlier) != 3 {
		t.Fatalf("%+v, %v", info, err)
	}
	for i, earlier := range info.Earlier {
		if earlier.Number != i+1 || earlier.Stdout != fmt.Sprint("output ", i+1) || earlier.Error == nil || earlier.Error.Message != fmt.Sprint("error ", i+1) {
			t.Errorf("attempt %d is kept as %+v", i+1, earlier)
		}
	}
}
