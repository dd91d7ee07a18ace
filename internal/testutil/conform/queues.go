package conform

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"farm/tasks"
)

// This file tests the limits of queues, their pause, and unique keys.

// newQueueName returns a new name for a queue.
func newQueueName() string { return "q-" + tasks.NewID() }

func (s *suite) setQueue(t *testing.T, name string, c tasks.QueueChange) {
	t.Helper()
	if _, err := s.SetQueue(t.Context(), name, c); err != nil {
		t.Fatal(err)
	}
}

func (s *suite) submit(t *testing.T, handler string, in string, task tasks.Task) *tasks.Submitted {
	t.Helper()
	submitted, err := submit(t.Context(), s.Client, handler, in, task)
	if err != nil {
		t.Fatal(err)
	}
	return submitted
}

// concurrencyMeter counts how many handlers run at the same time. Each handler waits until the peak
// has reached wantPeak, and then a moment longer, in which a further handler could start.
type concurrencyMeter struct {
	running, peak atomic.Int32
	wantPeak      int32
}

func (m *concurrencyMeter) run(ctx context.Context, _ string) (int, error) {
	running := m.running.Add(1)
	defer m.running.Add(-1)
	for {
		if peak := m.peak.Load(); running <= peak || m.peak.CompareAndSwap(peak, running) {
			break
		}
	}
	for reached := false; !reached && ctx.Err() == nil; {
		reached = m.peak.Load() >= m.wantPeak
		time.Sleep(20 * time.Millisecond)
	}
	return 0, nil
}

func testConcurrency(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	meter := concurrencyMeter{wantPeak: 2}
	handle(mux, name, meter.run)
	s.serve(t, mux, tasks.WorkerOptions{Slots: 8})
	s.setQueue(t, queue, tasks.QueueChange{Concurrency: new(2)})
	var list []*tasks.Submitted
	for range 8 {
		list = append(list, s.submit(t, name, "", tasks.Task{Queue: queue, Timeout: time.Minute}))
	}
	for _, submitted := range list {
		if _, err := submitted.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n := meter.peak.Load(); n != 2 {
		t.Errorf("%d ran at the same time, 2 may", n)
	}
}

// testKeys checks that a limit of one attempt for each key lets different keys run at the same
// time.
func testKeys(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	began, release := make(chan string, 4), make(chan bool)
	handle(mux, name, func(_ context.Context, key string) (int, error) {
		began <- key
		<-release
		return 0, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Slots: 8})
	s.setQueue(t, queue, tasks.QueueChange{KeyConcurrency: new(1)})
	var list []*tasks.Submitted
	for _, key := range []string{"a", "a", "b", "b"} {
		list = append(list, s.submit(t, name, key, tasks.Task{Queue: queue, Key: key}))
	}
	first := []string{receive(t, "a key begins", began), receive(t, "the other key begins", began)}
	slices.Sort(first)
	if !slices.Equal(first, []string{"a", "b"}) {
		t.Errorf("%q run at the same time", first)
	}
	info, err := list[1].Get(t.Context())
	if want := "key a of queue " + queue + ", 1 of at most 1 run"; err != nil || info.Waiting != want || info.Key != "a" || info.Queue != queue {
		t.Errorf("the second of a key: %+v, %v", info, err)
	}
	status, err := s.Queue(t.Context(), queue)
	if err != nil || status.Running != 2 || status.Waiting != 2 || status.Limited != 2 || status.Keys != 2 || len(status.Busiest) != 2 || status.Busiest[0] != (tasks.QueueKey{Key: "a", Running: 1, Waiting: 1}) {
		t.Errorf("%+v, %v", status, err)
	}
	close(release)
	for _, submitted := range list {
		if _, err := submitted.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func testRate(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	handle(mux, name, func(context.Context, string) (int, error) { return 0, nil })
	s.serve(t, mux, tasks.WorkerOptions{Slots: 8})
	s.setQueue(t, queue, tasks.QueueChange{Rate: &tasks.Rate{Count: 20, Per: time.Second}})
	list := make([]*tasks.Submitted, 6)
	for i := range list {
		list[i] = s.submit(t, name, "", tasks.Task{Queue: queue})
	}
	var began []time.Time
	for _, submitted := range list {
		info, err := submitted.Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		began = append(began, info.Started)
	}
	slices.SortFunc(began, time.Time.Compare)
	for i := 1; i < len(began); i++ {
		if d := began[i].Sub(began[i-1]); d < 50*time.Millisecond {
			t.Errorf("at 20 a second two began within %v", d)
		}
	}
}

func testPause(t *testing.T, s *suite) {
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	handle(mux, name, func(context.Context, string) (int, error) { return 0, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	if err := s.PauseQueue(t.Context(), queue); err != nil {
		t.Fatal(err)
	}
	submitted := s.submit(t, name, "", tasks.Task{Queue: queue})
	other := s.submit(t, name, "", tasks.Task{})
	if _, err := other.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if info, err := submitted.Get(t.Context()); err != nil || info.Attempt != 0 || info.Waiting != "queue "+queue+", it is paused" {
		t.Errorf("in a paused queue: %+v, %v", info, err)
	}
	list, err := s.Queues(t.Context())
	at := slices.IndexFunc(list, func(q *tasks.Queue) bool { return q.Name == queue })
	if err != nil || at < 0 || !list[at].Paused || list[at].Waiting != 1 {
		t.Errorf("%d of %d queues, %v", at, len(list), err)
	}
	if err := s.ResumeQueue(t.Context(), queue); err != nil {
		t.Fatal(err)
	}
	if _, err := submitted.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	if status, err := s.Queue(t.Context(), queue); err != nil || status.Paused || status.Waiting+status.Running != 0 {
		t.Errorf("%+v, %v", status, err)
	}
}

// testUnique checks that a submission is a duplicate while another task holds its unique key: by
// default until that task ends, with WhileQueued until it starts, and with For for that time.
func testUnique(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, release := make(chan bool, 1), make(chan bool)
	handle(mux, name, func(_ context.Context, in string) (string, error) {
		if in == "first" {
			began <- true
			<-release
		}
		return in, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	unique := tasks.Unique{Key: "only " + name}
	first := s.submit(t, name, "first", tasks.Task{Unique: unique})
	receive(t, "the first begins", began)
	second := s.submit(t, name, "second", tasks.Task{Unique: unique})
	if first.Duplicate || !second.Duplicate || second.ID != first.ID {
		t.Errorf("%+v and %+v", first, second)
	}
	// A task holds a WhileQueued key only until it starts, so a later task can take the key again.
	queued := tasks.Unique{Key: "queued " + name, While: tasks.WhileQueued}
	for range 2 {
		if submitted := s.submit(t, name, "", tasks.Task{Unique: queued}); submitted.Duplicate {
			t.Errorf("%+v", submitted)
		} else if _, err := submitted.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	close(release)
	// Run returns the result of the task that holds the key. That is "first", unless the first task
	// has already ended.
	handler := tasks.Declare[string, string](name, tasks.Task{Unique: unique})
	if info, err := s.Run(t.Context(), handler.Task("third")); err != nil || (string(info.Value) != `"first"` && string(info.Value) != `"third"`) {
		t.Errorf("%+v, %v", info, err)
	}
	if _, err := first.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.eventually(t, "the key is free", func() bool { return !s.submit(t, name, "", tasks.Task{Unique: unique}).Duplicate })

	hour := tasks.Unique{Key: "hour " + name, For: time.Hour}
	done := s.submit(t, name, "", tasks.Task{Unique: hour})
	if _, err := done.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	duplicate := s.submit(t, name, "", tasks.Task{Unique: hour})
	if info, err := duplicate.Wait(t.Context()); err != nil || !duplicate.Duplicate || info.ID != done.ID || info.UniqueKey != hour.Key {
		t.Errorf("%+v, %+v, %v", duplicate, info, err)
	}
}
