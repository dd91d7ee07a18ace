package conform

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/tasks"
)

// This file tests the calls that select tasks with a tasks.Filter, and further the labels, unique
// keys and subtasks of tasks. A task is parked if it has failed and farm keeps it for a retry.

// collectIDs returns the IDs that a call such as RetryAll yields. It fails the test if there is an
// error.
func collectIDs(t *testing.T, list iter.Seq2[string, error]) (out []string) {
	t.Helper()
	for id, err := range list {
		if err != nil {
			t.Errorf("%s: %v", id, err)
		}
		out = append(out, id)
	}
	return out
}

func idsOf(list []*tasks.Submitted) (out []string) {
	for _, submitted := range list {
		out = append(out, submitted.ID)
	}
	return out
}

// sameIDs reports whether two lists contain the same IDs in any order.
func sameIDs(a, b []string) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}

// testParked checks that queues count their failed tasks, and that these can be retried and
// dropped, one at a time or together.
func testParked(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	var fixed atomic.Bool
	handle(mux, name, func(_ context.Context, in string) (string, error) {
		if !fixed.Load() {
			return "", errors.New("not yet")
		}
		return in, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Slots: 4})
	var list []*tasks.Submitted
	for range 3 {
		list = append(list, s.submit(t, name, "x", tasks.Task{Queue: queue}))
	}
	other := s.submit(t, name, "x", tasks.Task{Queue: queue + "-other", Keep: time.Hour})
	// The fourth task of the queue fails because the first one does.
	list = append(list, s.submit(t, name, "x", tasks.Task{Queue: queue, After: []string{list[0].ID}}))
	for _, submitted := range append(slices.Clone(list), other) {
		if _, err := submitted.Wait(t.Context()); err == nil {
			t.Fatal("it did not fail")
		}
	}
	wantParked := func(want int) {
		t.Helper()
		if status, err := s.Queue(t.Context(), queue); err != nil || status.Parked != want {
			t.Errorf("%+v, %v, want %d parked", status, err, want)
		}
	}
	wantParked(4)
	status, err := s.Status(t.Context())
	if err != nil || !slices.ContainsFunc(status.Queues, func(q *tasks.Queue) bool { return q.Name == queue && q.Parked == 4 && q.Running == 0 }) {
		t.Errorf("%+v, %v", status.Queues, err)
	}
	if got := collectIDs(t, s.DropAll(t.Context(), tasks.Filter{Queue: queue + "-other"})); !slices.Equal(got, []string{other.ID}) {
		t.Errorf("dropped %q", got)
	}
	if _, err := other.Get(t.Context()); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("dropped: %v", err)
	}
	fixed.Store(true)
	// The test has waited for these tasks, so each has the caution "seen". A bulk retry leaves such
	// tasks out unless the filter accepts that caution.
	if got := collectIDs(t, s.RetryAll(t.Context(), tasks.Filter{Queue: queue, Accept: []string{"seen"}})); !sameIDs(got, idsOf(list)) {
		t.Errorf("retried %q", got)
	}
	for _, submitted := range list {
		if info, err := submitted.Wait(t.Context()); err != nil || info.State != tasks.Succeeded {
			t.Errorf("%+v, %v", info, err)
		}
	}
	wantParked(0)
	if _, err := s.Retry(t.Context(), list[0].ID); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("one that succeeded: %v", err)
	}
	if err := s.Drop(t.Context(), list[0].ID); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("one that succeeded: %v", err)
	}
	if _, err := s.Retry(t.Context(), "nobody-"+name); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("nobody: %v", err)
	}
}

// testCancelAll cancels all tasks of a queue: queued, dependent and running ones.
func testCancelAll(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	began, _ := handleWaiting(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{Slots: 1})
	var list []*tasks.Submitted
	for i := range 3 {
		task := tasks.Task{Queue: queue}
		if i == 2 {
			task.After = []string{list[0].ID}
		}
		submitted, err := submit(t.Context(), s.Client, name, 1, task)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, submitted)
	}
	receive(t, "the handler begins", began)
	s.eventually(t, "it is known what runs", func() bool {
		status, err := s.Queue(t.Context(), queue)
		return err == nil && status.Running >= 1 && status.Delayed == 1 && status.Running+status.Waiting == 2
	})
	if got := collectIDs(t, s.CancelAll(t.Context(), tasks.Filter{Queue: queue})); !sameIDs(got, idsOf(list)) {
		t.Errorf("cancelled %q", got)
	}
	for _, submitted := range list { // the last one depends on the first, and is cancelled before it
		if info, err := submitted.Wait(t.Context()); !errors.Is(err, tasks.ErrCancelled) || info.State != tasks.Cancelled {
			t.Errorf("%+v, %v", info, err)
		}
	}
	if got := collectIDs(t, s.CancelAll(t.Context(), tasks.Filter{Queue: queue})); len(got) != 0 {
		t.Errorf("cancelled again %q", got)
	}
	for _, err := range s.CancelAll(t.Context(), tasks.Filter{State: tasks.Failed}) {
		if !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("failed ones: %v", err)
		}
	}
}

// testFilter lists tasks by queue, key, handler and label.
func testFilter(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	handleEcho(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	var done []*tasks.Submitted
	for _, key := range []string{"k", ""} { // one after the other, because a list is in the order of their ends
		submitted := s.submit(t, name, "a", tasks.Task{Queue: queue, Key: key})
		if _, err := submitted.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		done = append(done, submitted)
	}
	var live []*tasks.Submitted // they stay queued, because no worker has their labels
	for range 5 {
		live = append(live, s.submit(t, name, "c", tasks.Task{Queue: queue, Key: "k", Labels: map[string]string{"moon": "full", "tide": "high"}}))
	}
	for _, tc := range []struct {
		name   string
		filter tasks.Filter
		want   []string
	}{
		{"queue", tasks.Filter{Queue: queue}, append(idsOf(live), done[1].ID, done[0].ID)},
		{"live", tasks.Filter{Queue: queue, State: tasks.Queued}, idsOf(live)},
		{"some live", tasks.Filter{Queue: queue, State: tasks.Queued, Limit: 2}, idsOf(live)[:2]},
		{"some", tasks.Filter{Queue: queue, Limit: 6}, append(idsOf(live), done[1].ID)},
		{"finished", tasks.Filter{Queue: queue, State: tasks.Succeeded}, []string{done[1].ID, done[0].ID}},
		{"key", tasks.Filter{Handler: name, Key: "k", State: tasks.Succeeded}, []string{done[0].ID}},
		{"label", tasks.Filter{Queue: queue, Labels: map[string]string{"moon": "full"}}, idsOf(live)},
		{"other label", tasks.Filter{Queue: queue, Labels: map[string]string{"moon": "new"}}, nil},
		{"handler", tasks.Filter{Handler: name, Limit: 1000}, append(idsOf(live), done[1].ID, done[0].ID)},
	} {
		list, err := s.List(t.Context(), tc.filter)
		var got []string
		for _, info := range list {
			got = append(got, info.ID)
		}
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, %v, want %q", tc.name, got, err, tc.want)
		}
	}
	if got := collectIDs(t, s.CancelAll(t.Context(), tasks.Filter{Labels: map[string]string{"moon": "full"}, Queue: queue})); !sameIDs(got, idsOf(live)) {
		t.Errorf("cancelled %q", got)
	}
	if _, err := s.List(t.Context(), tasks.Filter{Labels: map[string]string{"a b": "c"}}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("a label that is none: %v", err)
	}
}

// testLabelled checks that a task waits for a worker with the required labels.
func testLabelled(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(context.Context, string) (string, error) { return "plain", nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	submitted := s.submit(t, name, "", tasks.Task{Labels: map[string]string{"sort": name}})
	if info, err := submitted.Get(t.Context()); err != nil || info.State != tasks.Queued || !strings.Contains(info.Waiting, "sort="+name) {
		t.Errorf("%+v, %v", info, err)
	}
	secondMux := tasks.NewMux()
	handle(secondMux, name, func(context.Context, string) (string, error) { return "labelled", nil })
	s.serve(t, secondMux, tasks.WorkerOptions{Labels: map[string]string{"sort": name}})
	if got, err := tasks.Result[string](t.Context(), s.Client, submitted.ID); err != nil || got != "labelled" {
		t.Errorf("%q, %v", got, err)
	}
}

// testUniqueWhile checks how long tasks hold their unique keys.
func testUniqueWhile(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, release := make(chan bool, 1), make(chan bool)
	handle(mux, name, func(_ context.Context, in string) (string, error) {
		if in == "hold" {
			began <- true
			<-release
		}
		return in, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Slots: 2})
	hour := tasks.Task{Unique: tasks.Unique{Key: "hour-" + name, For: time.Hour}}
	first := s.submit(t, name, "a", hour)
	if _, err := first.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if submitted := s.submit(t, name, "b", hour); !submitted.Duplicate || submitted.ID != first.ID {
		t.Errorf("within the hour: %+v", submitted)
	}
	moment := tasks.Task{Unique: tasks.Unique{Key: "moment-" + name, For: 200 * time.Millisecond}}
	start := time.Now()
	s.submit(t, name, "a", moment)
	s.eventually(t, "the key is free", func() bool { return !s.submit(t, name, "b", moment).Duplicate })
	const tolerance = 20 * time.Millisecond
	if d := time.Since(start); d < moment.Unique.For-tolerance {
		t.Errorf("it was free after %v", d)
	}
	queued := tasks.Task{Unique: tasks.Unique{Key: "queued-" + name, While: tasks.WhileQueued}}
	holder := s.submit(t, name, "hold", queued)
	receive(t, "it begins", began)
	if submitted := s.submit(t, name, "b", queued); submitted.Duplicate {
		t.Errorf("while one runs: %+v", submitted)
	}
	close(release)
	if _, err := holder.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := submit(t.Context(), s.Client, name, "", tasks.Task{Unique: tasks.Unique{While: tasks.WhileQueued}}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("without a key: %v", err)
	}
}

// testChildren checks that farm creates the tasks that a handler submits exactly once and with all
// their options when the handler succeeds, and not at all when it fails.
func testChildren(t *testing.T, s *suite) {
	mux, name, child, queue := tasks.NewMux(), newHandlerName(), newHandlerName(), newQueueName()
	handleEcho(mux, child)
	submitChild := func(ctx context.Context, task tasks.Task) string {
		task.Handler, task.Queue = child, queue
		id, err := tasks.FromContext(ctx).Submit(task)
		if err != nil {
			t.Errorf("%+v: %v", task, err)
		}
		return id
	}
	handle(mux, name, func(ctx context.Context, in string) ([]string, error) {
		switch in {
		case "refused": // the scheduler refuses the second subtask, and with it the first
			submitChild(ctx, tasks.Task{})
			submitChild(ctx, tasks.Task{After: []string{"nobody-" + name}})
			return nil, nil
		case "wrong": // Submit itself refuses the option
			_, err := tasks.FromContext(ctx).Submit(tasks.Task{Handler: child, Retries: -1})
			return nil, tasks.DoNotRetry(err)
		}
		first := submitChild(ctx, tasks.Task{Input: []byte(`"a"`), Key: "k", Keep: time.Hour, Unique: tasks.Unique{Key: "u-" + name}})
		second := submitChild(ctx, tasks.Task{Input: []byte(`"b"`), After: []string{first}, Within: time.Hour, Delay: 50 * time.Millisecond})
		if tasks.FromContext(ctx).Number == 1 {
			return nil, errors.New("not yet")
		}
		return []string{first, second}, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	id := "parent-" + name
	got, err := call[[]string](t.Context(), s.Client, name, "", tasks.Task{ID: id, Retries: 1, Backoff: -1})
	if err != nil || !slices.Equal(got, []string{id + "/1", id + "/2"}) {
		t.Fatalf("%q, %v", got, err)
	}
	second, err := s.Wait(t.Context(), got[1])
	if err != nil || string(second.Value) != `"b"` || second.Parent != id || second.Queue != queue || !slices.Equal(second.After, got[:1]) || second.Deadline.IsZero() {
		t.Errorf("%+v, %v", second, err)
	}
	first, err := s.Get(t.Context(), got[0])
	if err != nil || first.Key != "k" || first.Keep != time.Hour || first.UniqueKey != "u-"+name || first.Finished.After(second.Started) {
		t.Errorf("%+v, %v", first, err)
	}
	if list, err := s.List(t.Context(), tasks.Filter{Queue: queue}); err != nil || len(list) != 2 {
		t.Errorf("%d tasks, %v", len(list), err)
	}

	_, err = call[[]string](t.Context(), s.Client, name, "refused", tasks.Task{ID: "refused-" + name, Retries: 2})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "not-found" || !strings.Contains(taskErr.Message, "submission 2, task refused-"+name+"/2: there is no task nobody-"+name) {
		t.Errorf("%+v", taskErr)
	}
	_, err = call[[]string](t.Context(), s.Client, name, "wrong", tasks.Task{})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "invalid" || !strings.Contains(taskErr.Message, "Retries") {
		t.Errorf("%+v", taskErr)
	}
	if _, err := s.Get(t.Context(), "refused-"+name+"/1"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("what was submitted beside one that is refused: %v", err)
	}
	if _, err := tasks.FromContext(t.Context()).Submit(tasks.Task{Handler: child}); !errors.Is(err, tasks.ErrClosed) {
		t.Errorf("outside of a worker: %v", err)
	}
}
