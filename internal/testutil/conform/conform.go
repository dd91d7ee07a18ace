// Package conform contains the tests that every farm must pass for its handlers. They run on the
// farm in memory of package taskstest, and on real nodes. It is not meant for users.
//
// All tests share one farm. A typical test registers a handler under a new name (see handlers.go),
// starts a worker for it with suite.serve, and submits tasks. In their options, "Backoff: -1"
// retries at once.
package conform

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/tasks"
)

// suite is a farm under test.
type suite struct {
	*tasks.Client
	addrs []string
}

// Run tests the farm at the given addresses. The farm can have other workers and tasks.
func Run(t *testing.T, addrs ...string) {
	s := &suite{addrs: addrs}
	s.Client = s.dial(t)
	for _, c := range cases() {
		t.Run(c.name, func(t *testing.T) { c.test(t, s) })
	}
}

// testCase is one test of the suite.
type testCase struct {
	name string
	test func(*testing.T, *suite)
}

func cases() []testCase {
	return []testCase{
		{"result", testResult}, {"retries", testRetries}, {"do not retry", testDoNotRetry}, {"panic", testPanic}, {"wrong input", testWrongInput},
		{"snooze", testSnooze}, {"cancel", testCancel}, {"cancel queued", testCancelQueued}, {"timeout", testTimeout}, {"watch", testWatch},
		{"stuck", testStuck}, {"many", testMany}, {"repeated", testRepeated}, {"content", testContent}, {"drain", testDrain}, {"drain is over", testDrainOver},
		{"does not return", testNotReturning}, {"middleware", testMiddleware}, {"limits", testLimits}, {"name taken", testNameTaken},
		{"drained worker", testDrainedWorker}, {"labels", testLabels}, {"order of priority", testPriority}, {"delay", testDelay}, {"job", testJob},
		{"retried job", testRetryJob}, {"inspected and removed job", testRemoveJob}, {"backoff", testBackoff}, {"deadline", testDeadline}, {"run at", testRunAt}, {"after", testAfter}, {"keep", testKeep}, {"cron", testCron}, {"cron changes", testCronChanges},
		{"parked", testParked}, {"cancel all", testCancelAll}, {"filter", testFilter}, {"labelled", testLabelled}, {"unique while", testUniqueWhile},
		{"children", testChildren}, {"invalid text", testInvalidText}, {"any bytes", testAnyBytes}, {"raw result", testRawResult},
		{"states", testStates}, {"closed client", testClosedClient}, {"unique key without a task", testUniqueGone},
		{"context", testContext}, {"last failure", testLastFailure}, {"results of others", testAfterResults}, {"parent", testParent},
		{"time of a schedule", testScheduledTime}, {"thousand watches", testManyWatches}, {"earlier attempts", testEarlier},
		{"concurrency", testConcurrency}, {"keys", testKeys}, {"rate", testRate}, {"pause", testPause}, {"unique", testUnique},
		{"key of another handler", testKeyOfOtherHandler}, {"key of another input", testKeyOfOtherInput}, {"deadline exceeded", testDeadlineExceeded},
		{"checkpoint", testCheckpoint}, {"checkpoint limits", testCheckpointLimits},
	}
}

func (s *suite) dial(t *testing.T) *tasks.Client {
	t.Helper()
	client, err := tasks.Dial(t.Context(), s.addrs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// worker is a worker that a test has started.
type worker struct {
	name string
	stop func() error // drains the worker and returns the error of Serve
}

// serve starts a worker and waits until the farm knows it.
func (s *suite) serve(t *testing.T, mux *tasks.Mux, o tasks.WorkerOptions) *worker {
	t.Helper()
	if o.Name == "" {
		o.Name = "w-" + tasks.NewID()
	}
	// The default depends on the processors, and some tests run a task beside a blocked one.
	o.Slots = cmp.Or(o.Slots, 2)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, mux, o) }()
	var serveErr error
	hasEnded := false
	w := &worker{name: o.Name, stop: func() error {
		cancel()
		if !hasEnded {
			serveErr = <-ended
			hasEnded = true
		}
		return serveErr
	}}
	t.Cleanup(func() { _ = w.stop() })
	s.eventually(t, "the worker is there", func() bool { return s.workerStatus(t, o.Name).State == "ready" })
	return w
}

// workerStatus returns the status of a worker. Its State is empty if the farm does not know the
// worker.
func (s *suite) workerStatus(t *testing.T, name string) tasks.WorkerStatus {
	t.Helper()
	status, err := s.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.ID == name })
	if i < 0 {
		return tasks.WorkerStatus{}
	}
	return status.Workers[i]
}

// eventually waits until a condition is true, and fails the test after a while.
func (s *suite) eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}

// receive waits for a value from a handler.
func receive[T any](t *testing.T, what string, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(20 * time.Second):
		t.Fatalf("not in time: %s", what)
	}
	return v
}

// newHandlerName returns a new name for a handler.
func newHandlerName() string { return "h-" + tasks.NewID() }

// taskErrorOf returns the TaskError in err, and ends the test if there is none.
func taskErrorOf(t *testing.T, err error) *tasks.TaskError {
	t.Helper()
	var taskErr *tasks.TaskError
	if !errors.As(err, &taskErr) {
		t.Fatalf("the error is %v, not that of a task", err)
	}
	return taskErr
}

type point struct{ X, Y int }

func testResult(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, p point) (point, error) {
		if a := tasks.FromContext(ctx); a.Handler != name || a.Number != 1 || a.Task != "swap-"+name || a.Args["by"] != "me" {
			return p, fmt.Errorf("the attempt is %+v", a)
		}
		return point{p.Y, p.X}, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	got, err := call[point](t.Context(), s.Client, name, point{1, 2}, tasks.Task{ID: "swap-" + name, Args: map[string]string{"by": "me"}})
	if err != nil || got != (point{2, 1}) {
		t.Fatalf("%v, %v", got, err)
	}
	reread, err := tasks.Result[point](t.Context(), s.dial(t), "swap-"+name)
	if err != nil || reread != got {
		t.Fatalf("later: %v, %v", reread, err)
	}
	info, err := s.Get(t.Context(), "swap-"+name)
	if err != nil || info.State != tasks.Succeeded || info.Handler != name || info.Type != "conform.point" || string(info.Value) != `{"X":2,"Y":1}` {
		t.Fatalf("%+v, %v", info, err)
	}
}

func testRetries(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, _ struct{}) (int, error) {
		n := tasks.FromContext(ctx).Number
		if n < 3 {
			return 0, fmt.Errorf("try %d", n)
		}
		return n, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	id := tasks.NewID()
	n, err := call[int](t.Context(), s.Client, name, struct{}{}, tasks.Task{ID: id, Retries: 2})
	if err != nil || n != 3 {
		t.Fatalf("%d, %v", n, err)
	}
	if info, err := s.Get(t.Context(), id); err != nil || len(info.Causes) != 2 || !strings.Contains(info.Causes[1], "error: try 2") {
		t.Fatalf("causes %q, %v", info.Causes, err)
	}
	_, err = call[int](t.Context(), s.Client, name, struct{}{}, tasks.Task{Retries: 1})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "error" || taskErr.Message != "try 2" {
		t.Fatalf("%+v", taskErr)
	}
}

func testDoNotRetry(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	var calls atomic.Int32
	handle(mux, name, func(context.Context, int) (int, error) {
		calls.Add(1)
		return 0, tasks.DoNotRetry(errors.New("no use"))
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	_, err := call[int](t.Context(), s.Client, name, 1, tasks.Task{Retries: 5})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "error" || taskErr.Message != "no use" || calls.Load() != 1 {
		t.Fatalf("%+v after %d calls", taskErr, calls.Load())
	}
}

func testPanic(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(_ context.Context, list []int) (int, error) { return list[3], nil })
	s.serve(t, mux, tasks.WorkerOptions{Slots: 1})
	for range 2 { // the worker continues after the first failure
		_, err := call[int](t.Context(), s.Client, name, []int{1}, tasks.Task{})
		taskErr := taskErrorOf(t, err)
		if taskErr.Kind != "panic" || !strings.Contains(taskErr.Message, "index out of range [3]") || len(taskErr.Stack) == 0 ||
			!strings.Contains(strings.Join(taskErr.Stack, "\n"), "conform.testPanic.func1") {
			t.Fatalf("%+v\n%s", taskErr, strings.Join(taskErr.Stack, "\n"))
		}
	}
}

// testWrongInput checks that an input of the wrong type is an invalid task, which uses its retries.
func testWrongInput(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(context.Context, point) (int, error) { return 1, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	_, err := call[int](t.Context(), s.Client, name, "a string", tasks.Task{Retries: 1, Backoff: -1})
	taskErr := taskErrorOf(t, err)
	if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(taskErr.Message, "conform.point") {
		t.Fatalf("%+v", taskErr)
	}
	if info, err := s.Get(t.Context(), taskErr.Task); err != nil || info.Attempt != 2 {
		t.Fatalf("attempt %d, %v", info.Attempt, err)
	}
}

// testSnooze checks that a snooze delays the next attempt, and counts as no failure.
func testSnooze(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	const nap = 200 * time.Millisecond
	var first atomic.Int64
	handle(mux, name, func(ctx context.Context, _ int) (time.Duration, error) {
		a := tasks.FromContext(ctx)
		if a.Number == 1 {
			a.Log("not kept")
			first.Store(time.Now().UnixNano())
			return 0, tasks.Snooze(nap)
		}
		return time.Duration(time.Now().UnixNano() - first.Load()), nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	id := tasks.NewID()
	slept, err := call[time.Duration](t.Context(), s.Client, name, 0, tasks.Task{ID: id})
	if err != nil || slept < nap {
		t.Fatalf("%v, %v", slept, err)
	}
	if info, err := s.Get(t.Context(), id); err != nil || info.Attempt != 2 || len(info.Causes) != 0 || info.Stdout != "" {
		t.Fatalf("%+v, %v", info, err)
	}
}

// handleWaiting registers a handler that announces its start, waits until its context ends, and
// returns the cause. began receives the ID of each task, and ended each cause.
func handleWaiting(mux *tasks.Mux, name string, o ...tasks.HandlerOption) (began <-chan string, ended <-chan error) {
	taskIDs, causes := make(chan string, 100), make(chan error, 100)
	handle(mux, name, func(ctx context.Context, _ int) (int, error) {
		taskIDs <- tasks.FromContext(ctx).Task
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return 0, context.Cause(ctx)
	}, o...)
	return taskIDs, causes
}

func testCancel(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, ended := handleWaiting(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Retries: 3})
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	if _, err := submitted.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrCancelled) {
		t.Errorf("the cause is %v", cause)
	}
	info, err := submitted.Wait(t.Context())
	if !errors.Is(err, tasks.ErrCancelled) || info.State != tasks.Cancelled || info.Attempt != 1 {
		t.Fatalf("%+v, %v", info, err)
	}
}

func testCancelQueued(t *testing.T, s *suite) {
	submitted, err := submit(t.Context(), s.Client, newHandlerName(), 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	if info, err := submitted.Get(t.Context()); err != nil || info.State != tasks.Queued {
		t.Fatalf("without a worker: %+v, %v", info, err)
	}
	if info, err := submitted.Cancel(t.Context()); err != nil || info.State != tasks.Cancelled {
		t.Fatalf("%+v, %v", info, err)
	}
}

func testTimeout(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	_, ended := handleWaiting(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	_, err := call[int](t.Context(), s.Client, name, 1, tasks.Task{Timeout: 50 * time.Millisecond})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "timeout" {
		t.Fatalf("%+v", taskErr)
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrTimeout) {
		t.Errorf("the cause is %v", cause)
	}
}

// testWatch checks that a watch delivers the output and progress of a running task, and its end.
func testWatch(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, proceed := make(chan string, 1), make(chan string, 2)
	handle(mux, name, func(ctx context.Context, _ int) (string, error) {
		a := tasks.FromContext(ctx)
		began <- a.Task
		<-proceed
		a.Log("%s %d", "line", 1)
		a.Progress(3, 7, "halfway")
		<-proceed
		fmt.Fprint(a, "the end")
		return "done", nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	proceed <- ""
	output, sawProgress := "", false
	for event, err := range submitted.Watch(t.Context()) {
		switch {
		case err != nil:
			t.Fatal(err)
		case event.Output != nil:
			output += string(event.Output.Data)
		case event.Progress != nil:
			if *event.Progress != (tasks.Progress{Attempt: 1, Done: 3, Total: 7, Message: "halfway"}) {
				t.Errorf("progress %+v", event.Progress)
			}
			if info, err := submitted.Get(t.Context()); err != nil || info.Progress == nil || info.Progress.Message != "halfway" {
				t.Errorf("asked for, the progress is %+v, %v", info.Progress, err)
			}
			if !sawProgress {
				sawProgress = true
				proceed <- ""
			}
		case event.Task != nil:
			if event.Task.State != tasks.Succeeded || event.Task.Stdout != "line 1\nthe end" || string(event.Task.Value) != `"done"` || event.Task.Progress != nil {
				t.Errorf("%+v", event.Task)
			}
		}
	}
	if !sawProgress || !strings.HasPrefix("line 1\nthe end", output) || output == "" {
		t.Errorf("watched %q, progress %v", output, sawProgress)
	}
}

// testStuck checks that an attempt fails if it gives no sign of life for the time of StuckAfter,
// and that beats keep it alive for longer.
func testStuck(t *testing.T, s *suite) {
	mux, hanging, beating := tasks.NewMux(), newHandlerName(), newHandlerName()
	const limit = 300 * time.Millisecond
	const longLimit = 2 * time.Second // a busy machine can delay a beat by a second
	_, ended := handleWaiting(mux, hanging, tasks.StuckAfter(limit))
	handle(mux, beating, func(ctx context.Context, _ int) (int, error) {
		tick := time.NewTicker(longLimit / 20)
		defer tick.Stop()
		for range 30 {
			select {
			case <-ctx.Done():
				return 0, context.Cause(ctx)
			case <-tick.C:
				tasks.FromContext(ctx).Beat()
			}
		}
		return 1, nil
	}, tasks.StuckAfter(longLimit))
	s.serve(t, mux, tasks.WorkerOptions{Slots: 2})
	_, err := call[int](t.Context(), s.Client, hanging, 1, tasks.Task{})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "stuck" {
		t.Fatalf("%+v", taskErr)
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrStuck) {
		t.Errorf("the cause is %v", cause)
	}
	if _, err := call[int](t.Context(), s.Client, beating, 1, tasks.Task{}); err != nil {
		t.Errorf("one that beats: %v", err)
	}
}

func testMany(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(_ context.Context, n int) (int, error) { return n * n, nil })
	s.serve(t, mux, tasks.WorkerOptions{Slots: 8})
	in := make([]int, 500)
	for i := range in {
		in[i] = i
	}
	list, err := submitMany(t.Context(), s.Client, name, in, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	other := s.dial(t)
	for i, submitted := range list {
		n, err := tasks.Result[int](t.Context(), other, submitted.ID)
		if err != nil || n != i*i {
			t.Fatalf("%s: %d, %v", submitted.ID, n, err)
		}
	}
}

// testRepeated checks that calls with the same ID run the handler once.
func testRepeated(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	var calls atomic.Int32
	handle(mux, name, func(context.Context, int) (int32, error) { return calls.Add(1), nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	id := tasks.NewID()
	for range 3 {
		if n, err := call[int32](t.Context(), s.Client, name, 1, tasks.Task{ID: id}); err != nil || n != 1 {
			t.Fatalf("%d, %v", n, err)
		}
	}
}

// testDrain checks that a worker which stops finishes its running attempts, and that another worker
// gets the others.
func testDrain(t *testing.T, s *suite) {
	name := newHandlerName()
	began, release := make(chan string, 10), make(chan bool)
	mux := tasks.NewMux()
	handle(mux, name, func(ctx context.Context, _ int) (string, error) {
		began <- tasks.FromContext(ctx).Task
		<-release
		return "first", nil
	})
	first := s.serve(t, mux, tasks.WorkerOptions{Slots: 1})
	list, err := submitMany(t.Context(), s.Client, name, []int{1, 2, 3}, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	runningID := receive(t, "a handler begins", began)
	ended := make(chan error, 1)
	go func() { ended <- first.stop() }()
	s.eventually(t, "the worker drains", func() bool { return s.workerStatus(t, first.name).State == "draining" })
	secondMux := tasks.NewMux()
	handle(secondMux, name, func(context.Context, int) (string, error) { return "second", nil })
	s.serve(t, secondMux, tasks.WorkerOptions{})
	for _, submitted := range list {
		if submitted.ID == runningID {
			continue
		}
		if result, err := tasks.Result[string](t.Context(), s.Client, submitted.ID); err != nil || result != "second" {
			t.Fatalf("%q, %v", result, err)
		}
	}
	close(release)
	if result, err := tasks.Result[string](t.Context(), s.Client, runningID); err != nil || result != "first" {
		t.Fatalf("%q, %v", result, err)
	}
	if err := receive(t, "the worker ends", ended); err != nil {
		t.Fatal(err)
	}
}

// testDrainOver checks that another worker repeats the running attempts when DrainTimeout is over,
// and that this costs no retry.
func testDrainOver(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, ended := handleWaiting(mux, name)
	first := s.serve(t, mux, tasks.WorkerOptions{DrainTimeout: 50 * time.Millisecond})
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	if err := first.stop(); err != nil {
		t.Fatal(err)
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrDraining) {
		t.Errorf("the cause is %v", cause)
	}
	secondMux := tasks.NewMux()
	handle(secondMux, name, func(context.Context, int) (string, error) { return "second", nil })
	s.serve(t, secondMux, tasks.WorkerOptions{})
	if info, err := submitted.Wait(t.Context()); err != nil || string(info.Value) != `"second"` || len(info.Causes) != 0 || info.Attempt != 2 {
		t.Fatalf("%+v, %v", info, err)
	}
}

// testNotReturning checks that a handler that does not return occupies its slot and delays nothing
// else.
func testNotReturning(t *testing.T, s *suite) {
	mux, name, other := tasks.NewMux(), newHandlerName(), newHandlerName()
	release := make(chan bool)
	handle(mux, name, func(context.Context, int) (int, error) {
		<-release
		return 1, nil
	})
	handle(mux, other, func(context.Context, int) (int, error) { return 2, nil })
	w := s.serve(t, mux, tasks.WorkerOptions{Slots: 2, Grace: 20 * time.Millisecond})
	_, err := call[int](t.Context(), s.Client, name, 1, tasks.Task{Timeout: 50 * time.Millisecond})
	if taskErr := taskErrorOf(t, err); taskErr.Kind != "timeout" || !strings.Contains(taskErr.Message, "did not return within 20ms") {
		t.Fatalf("%+v", taskErr)
	}
	s.eventually(t, "a slot is lost", func() bool { return s.workerStatus(t, w.name).Slots == 1 })
	if _, err := call[int](t.Context(), s.Client, other, 1, tasks.Task{}); err != nil {
		t.Fatal(err)
	}
	close(release)
	s.eventually(t, "the slot is back", func() bool { return s.workerStatus(t, w.name).Slots == 2 })
	if err := w.stop(); err != nil {
		t.Fatal(err)
	}
}

func testMiddleware(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	var order []string
	around := func(tag string) tasks.Middleware {
		return func(next tasks.HandlerFunc) tasks.HandlerFunc {
			return func(ctx context.Context, in json.RawMessage) (json.RawMessage, error) {
				order = append(order, tag+" before "+tasks.FromContext(ctx).Handler[:2])
				out, err := next(ctx, in)
				order = append(order, tag+" after "+string(out))
				return out, err
			}
		}
	}
	mux.Use(around("a"), around("b"))
	handle(mux, name, func(_ context.Context, n int) (int, error) {
		order = append(order, "handler")
		return n + 1, nil
	})
	mux.Use(around("c"))
	s.serve(t, mux, tasks.WorkerOptions{})
	if n, err := call[int](t.Context(), s.Client, name, 1, tasks.Task{}); err != nil || n != 2 {
		t.Fatal(n, err)
	}
	want := "a before h-,b before h-,c before h-,handler,c after 2,b after 2,a after 2"
	if got := strings.Join(order, ","); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func testLimits(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	if got, err := call[string](t.Context(), s.Client, name, 400<<10, tasks.Task{}); err != nil || len(got) != 400<<10 {
		t.Errorf("a large result: %d bytes, %v", len(got), err)
	}
	_, err := call[string](t.Context(), s.Client, name, tasks.MaxResult, tasks.Task{Retries: 3})
	if !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("too large a result: %v", err)
	}
	if _, err := submit(t.Context(), s.Client, name, strings.Repeat("x", tasks.MaxInput), tasks.Task{}); !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("too large an input: %v", err)
	}
	if _, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Namespace: "n"}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("in a namespace: %v", err)
	}
	if _, err := s.Submit(t.Context(), tasks.Task{Handler: "no name"}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("a name that is none: %v", err)
	}
	if err := s.Serve(t.Context(), tasks.NewMux(), tasks.WorkerOptions{}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("no handlers: %v", err)
	}
}

// testNameTaken checks that a new worker replaces an older one of the same name, and gets its task.
func testNameTaken(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, ended := handleWaiting(mux, name)
	o := tasks.WorkerOptions{Name: "w-" + tasks.NewID()}
	first := s.serve(t, mux, o)
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	secondMux := tasks.NewMux()
	handle(secondMux, name, func(context.Context, int) (string, error) { return "second", nil })
	// Farm tells two workers with one name apart by their start times, and a fake clock may not
	// have moved.
	time.Sleep(time.Millisecond)
	second := s.serve(t, secondMux, o)
	if info, err := submitted.Wait(t.Context()); err != nil || string(info.Value) != `"second"` {
		t.Fatalf("%+v, %v", info, err)
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrLost) {
		t.Errorf("the cause is %v", cause)
	}
	if err := first.stop(); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("the first worker ended with %v", err)
	}
	if err := second.stop(); err != nil {
		t.Error(err)
	}
}

// testDrainedWorker checks that a worker gets no task while a client has drained it.
func testDrainedWorker(t *testing.T, s *suite) {
	const drain, undoDrain = false, true
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(context.Context, int) (int, error) { return 1, nil })
	w := s.serve(t, mux, tasks.WorkerOptions{})
	if status, err := s.DrainWorker(t.Context(), w.name, drain); err != nil || status.State != "draining" {
		t.Fatalf("%+v, %v", status, err)
	}
	submitted, err := submit(t.Context(), s.Client, name, 1, tasks.Task{})
	if err != nil {
		t.Fatal(err)
	}
	if info, err := submitted.Get(t.Context()); err != nil || info.State != tasks.Queued {
		t.Fatalf("%+v, %v", info, err)
	}
	if status, err := s.DrainWorker(t.Context(), w.name, undoDrain); err != nil || status.State != "ready" {
		t.Fatalf("%+v, %v", status, err)
	}
	if _, err := submitted.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.DrainWorker(t.Context(), "nobody", drain); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("a worker that there is not: %v", err)
	}
}

func testLabels(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(context.Context, int) (int, error) { return 1, nil })
	w := s.serve(t, mux, tasks.WorkerOptions{Labels: map[string]string{"zone": "b", "gpu": "1"}})
	status := s.workerStatus(t, w.name)
	if !maps.Equal(status.Labels, map[string]string{"gpu": "1", "zone": "b"}) || !slices.Equal(status.Handlers, []string{name}) {
		t.Errorf("%+v", status)
	}
}

// testPriority occupies the only slot with task 0, and checks that the tasks behind it run by
// priority.
func testPriority(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	var order []int
	began, release := make(chan bool, 1), make(chan bool)
	handle(mux, name, func(_ context.Context, n int) (int, error) {
		if n == 0 {
			began <- true
			<-release
		}
		order = append(order, n)
		return n, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Slots: 1})
	list := make([]*tasks.Submitted, 4)
	for i := range list { // the last one has the highest priority
		var err error
		if list[i], err = submit(t.Context(), s.Client, name, i, tasks.Task{Priority: i}); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			receive(t, "the handler begins", began)
		}
	}
	// A worker can get tasks before it has a free slot. Wait until it has returned them, so that
	// the scheduler decides their order.
	s.eventually(t, "only one is with the worker", func() bool {
		running, err := s.List(t.Context(), tasks.Filter{State: tasks.Running})
		if err != nil {
			t.Fatal(err)
		}
		return !slices.ContainsFunc(running, func(info *tasks.Info) bool { return info.ID != list[0].ID && info.Handler == name })
	})
	close(release)
	for _, submitted := range list {
		if _, err := submitted.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if fmt.Sprint(order) != "[0 3 2 1]" {
		t.Errorf("they ran as %v", order)
	}
}

func testDelay(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	const delay = 200 * time.Millisecond
	handle(mux, name, func(context.Context, int) (int64, error) { return time.Now().UnixNano(), nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	began := time.Now()
	at, err := call[int64](t.Context(), s.Client, name, 0, tasks.Task{Delay: delay})
	if err != nil || time.Unix(0, at).Sub(began) < delay {
		t.Fatalf("after %v, %v", time.Unix(0, at).Sub(began), err)
	}
}

func testJob(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(_ context.Context, n int) (int, error) {
		if n == 3 {
			return 0, errors.New("three")
		}
		return n, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	id, err := s.OpenJob(t.Context(), tasks.JobSpec{})
	if err != nil {
		t.Fatal(err)
	}
	list, err := submitMany(t.Context(), s.Client, name, []int{1, 2, 3, 4}, tasks.Task{Job: id})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.SealJob(t.Context(), id, len(list)); err != nil {
		t.Fatal(err)
	}
	job, err := s.JobHandle(id).Wait(t.Context())
	if err != nil || job.Total != 4 || job.Succeeded != 3 || job.Failed != 1 || job.FirstError != list[2].ID {
		t.Fatalf("%+v, %v", job, err)
	}
}
