package conform

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// handleEcho registers a handler that returns its input, or fails if that is "fail".
func handleEcho(mux *tasks.Mux, name string) {
	handle(mux, name, func(_ context.Context, in string) (string, error) {
		if in == "fail" {
			return "", tasks.DoNotRetry(errors.New("as asked for"))
		}
		return in, nil
	})
}

// testBackoff checks that the wait before a retry is the backoff, shortened by at most a quarter.
func testBackoff(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	tries := make(chan time.Time, 10)
	handle(mux, name, func(ctx context.Context, _ string) (int, error) {
		tries <- time.Now()
		return 0, fmt.Errorf("try %d", tasks.FromContext(ctx).Number)
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	const wait = 200 * time.Millisecond
	h := s.submit(t, name, "", tasks.Task{Retries: 2, Backoff: wait, BackoffMax: wait})
	first := receive(t, "the first attempt", tries)
	s.eventually(t, "it waits", func() bool {
		i, err := h.Get(t.Context())
		return err == nil && i.State == tasks.Queued && i.NotBefore.After(first)
	})
	second, third := receive(t, "a retry", tries), receive(t, "the last retry", tries)
	for _, d := range []time.Duration{second.Sub(first), third.Sub(second)} {
		if d < wait*3/4 {
			t.Errorf("a retry came after %v", d)
		}
	}
	if i, err := h.Wait(t.Context()); failure(t, err).Message != "try 3" || i.Attempt != 3 {
		t.Errorf("%+v, %v", i, err)
	}
	at := s.submit(t, name, "", tasks.Task{Retries: 1, Backoff: -1}) // it retries at once
	first = receive(t, "an attempt", tries)
	s.eventually(t, "its retry", func() bool {
		if i, err := at.Get(t.Context()); err == nil && i.NotBefore.After(first) {
			t.Fatalf("a retry without a backoff waits for %v", i.NotBefore.Sub(first))
		}
		return len(tries) > 0
	})
	_, _ = at.Wait(t.Context())
}

// testDeadline checks that a task fails at its deadline, whether it is running or waiting.
func testDeadline(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, ended := handleWaiting(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	runs, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Within: 2 * time.Second, Retries: 3}) // it must begin in this time
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	waits := s.submit(t, newHandlerName(), "", tasks.Task{Deadline: time.Now().Add(100 * time.Millisecond)})
	for _, h := range []*tasks.Submitted{runs, waits} {
		i, err := h.Wait(t.Context())
		if e := failure(t, err); e.Kind != "expired" || i.State != tasks.Failed || i.Deadline.IsZero() {
			t.Errorf("%+v, %v", i, err)
		}
	}
	if cause := receive(t, "its context ends", ended); !errors.Is(cause, tasks.ErrLost) {
		t.Errorf("the cause is %v", cause)
	}
	if _, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Within: time.Second, Deadline: time.Now()}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("both: %v", err)
	}
}

func testRunAt(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(context.Context, string) (int64, error) { return time.Now().UnixNano(), nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	later := time.Now().Add(time.Hour)
	waits := s.submit(t, name, "", tasks.Task{At: later})
	if i, err := waits.Get(t.Context()); err != nil || i.State != tasks.Queued || !i.NotBefore.Equal(later) {
		t.Errorf("%+v, %v", i, err)
	}
	if _, err := waits.Cancel(t.Context()); err != nil {
		t.Error(err)
	}
	at := time.Now().Add(200 * time.Millisecond)
	h := s.submit(t, name, "", tasks.Task{At: at})
	ran, err := tasks.Result[int64](t.Context(), s.Client, h.ID)
	if err != nil || time.Unix(0, ran).Before(at) {
		t.Errorf("it ran at %v and not at %v, %v", time.Unix(0, ran), at, err)
	}
	if _, err := submit(t.Context(), s.Client, name, "", tasks.Task{At: at, Delay: 1}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("both: %v", err)
	}
	if _, err := submit(t.Context(), s.Client, name, "", tasks.Task{At: at.AddDate(101, 0, 0)}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("in 101 years: %v", err)
	}
}

// testAfter checks that a task starts when the tasks on which it depends fulfil its condition, and
// fails when they no longer can.
func testAfter(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handleEcho(mux, name)
	hold := newHandlerName()
	release := make(chan bool)
	handle(mux, hold, func(context.Context, string) (int, error) { <-release; return 1, nil })
	s.serve(t, mux, tasks.WorkerOptions{Slots: 4})
	first, bad := s.submit(t, hold, "", tasks.Task{}), s.submit(t, name, "fail", tasks.Task{})
	if _, err := bad.Wait(t.Context()); err == nil {
		t.Fatal("it did not fail")
	}
	for _, c := range []struct {
		when tasks.When
		want tasks.State
	}{{"", tasks.Failed}, {tasks.AllSucceeded, tasks.Failed}, {tasks.AnySucceeded, tasks.Succeeded}, {tasks.AllFinished, tasks.Succeeded}} {
		h := s.submit(t, name, "next", tasks.Task{After: []string{first.ID, bad.ID}, AfterWhen: c.when})
		if c.want == tasks.Succeeded {
			i, err := h.Get(t.Context())
			if err != nil || i.State != tasks.Queued || !slices.Equal(i.Awaits, []string{first.ID}) || i.AfterWhen != c.when || !strings.Contains(i.Waiting, first.ID) {
				t.Errorf("%q: %+v, %v", c.when, i, err)
			}
			defer func() { // the task can end only after close(release)
				if i, err := h.Wait(t.Context()); err != nil || i.State != c.want {
					t.Errorf("%q: %+v, %v", c.when, i, err)
				}
			}()
			continue
		}
		_, err := h.Wait(t.Context())
		if e := failure(t, err); e.Kind != "dependency" || !strings.Contains(e.Message, bad.ID) {
			t.Errorf("%q: %v", c.when, err)
		}
	}
	close(release)
	for want, task := range map[error]tasks.Task{
		tasks.ErrNotFound: {After: []string{"nobody-" + tasks.NewID()}}, tasks.ErrInvalid: {ID: "self-" + name, After: []string{"self-" + name}},
	} {
		if _, err := submit(t.Context(), s.Client, name, "", task); !errors.Is(err, want) {
			t.Errorf("after %q: %v, want %v", task.After, err, want)
		}
	}
}

// testKeep checks how long farm keeps finished tasks.
func testKeep(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	handleEcho(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	long, short := s.submit(t, name, "b", tasks.Task{Keep: time.Hour}), s.submit(t, name, "a", tasks.Task{Keep: time.Second})
	i, err := short.Wait(t.Context())
	if err != nil || i.Keep != time.Second {
		t.Fatalf("%+v, %v", i, err)
	}
	s.eventually(t, "it is forgotten", func() bool { _, err := short.Get(t.Context()); return errors.Is(err, tasks.ErrNotFound) })
	if gone := time.Now(); gone.Sub(i.Finished) < time.Second-50*time.Millisecond {
		t.Errorf("it was forgotten after %v", gone.Sub(i.Finished))
	}
	if i, err := long.Wait(t.Context()); err != nil || i.Keep != time.Hour {
		t.Errorf("%+v, %v", i, err)
	}
	if _, err := submit(t.Context(), s.Client, name, "", tasks.Task{Keep: time.Millisecond}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("too short: %v", err)
	}
}

// startTicking starts a worker, and returns a schedule for it that is due every second and whose
// task has all options.
func (s *suite) startTicking(t *testing.T) tasks.Schedule {
	t.Helper()
	mux, name, q := tasks.NewMux(), newHandlerName(), newQueueName()
	handleEcho(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{Labels: map[string]string{"cron": "1"}})
	return tasks.Schedule{Name: "s-" + tasks.NewID(), Spec: "@every 1s", Task: tasks.Task{Handler: name, Input: []byte(`"tick"`), Queue: q, Key: "k", Priority: 3,
		Retries: 2, Backoff: time.Second, BackoffMax: time.Minute, Timeout: time.Minute, Within: time.Hour, Keep: time.Hour, Labels: map[string]string{"cron": "1"},
		Unique: tasks.Unique{Key: "u-" + q, While: tasks.WhileQueued}}}
}

// testCron checks that a schedule submits its task once for each of its times, with all options.
func testCron(t *testing.T, s *suite) {
	plan := s.startTicking(t)
	made, err := s.Schedule(t.Context(), plan)
	if err != nil || made.Next.IsZero() {
		t.Fatalf("%+v, %v", made, err)
	}
	if got, want := fmt.Sprintf("%+v", made.Task), fmt.Sprintf("%+v", plan.Task); got != want {
		t.Errorf("its task is\n%s\nwant\n%s", got, want)
	}
	if again, err := s.Schedule(t.Context(), plan); err != nil || !again.Created.Equal(made.Created) {
		t.Errorf("the same again: %+v, %v", again, err)
	}
	var i *tasks.ScheduleInfo
	s.eventually(t, "it fires twice", func() bool {
		i, err = s.GetSchedule(t.Context(), plan.Name)
		return err == nil && i.Submitted >= 2
	})
	last, err := s.Wait(t.Context(), i.LastTask)
	if want := plan.Name + "." + i.Last.UTC().Format("20060102T150405Z"); err != nil || last.ID != want || string(last.Value) != `"tick"` {
		t.Fatalf("%s: %+v, %v", want, last, err)
	}
	if last.Queue != plan.Task.Queue || last.Key != "k" || last.UniqueKey != plan.Task.Unique.Key || last.Keep != time.Hour || last.Deadline.IsZero() || last.Labels["cron"] != "1" {
		t.Errorf("%+v", last)
	}
	if err := s.RemoveSchedule(t.Context(), plan.Name); err != nil {
		t.Error(err)
	}
	if _, err := s.GetSchedule(t.Context(), plan.Name); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("removed: %v", err)
	}
}

// testCronChanges pauses, starts, changes and lists a schedule, and tries to create invalid ones.
func testCronChanges(t *testing.T, s *suite) {
	plan := s.startTicking(t)
	if _, err := s.Schedule(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
	if i, err := s.PauseSchedule(t.Context(), plan.Name); err != nil || !i.Paused || !i.Next.IsZero() {
		t.Errorf("paused: %+v, %v", i, err)
	}
	now, err := s.RunSchedule(t.Context(), plan.Name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Wait(t.Context(), now.ID); err != nil {
		t.Error(err)
	}
	other := plan
	other.Spec = "@daily"
	if _, err := s.Schedule(t.Context(), other); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("another one of the name: %v", err)
	}
	other.Replace = true
	if i, err := s.Schedule(t.Context(), other); err != nil || i.Spec != "@daily" {
		t.Errorf("replaced: %+v, %v", i, err)
	}
	if i, err := s.ResumeSchedule(t.Context(), plan.Name); err != nil || i.Paused || i.Next.Before(time.Now()) {
		t.Errorf("resumed: %+v, %v", i, err)
	}
	listed := func(i *tasks.ScheduleInfo) bool {
		return i.Name == plan.Name && i.Task.Queue == plan.Task.Queue && i.Task.Handler == plan.Task.Handler
	}
	if list, err := s.Schedules(t.Context()); err != nil || !slices.ContainsFunc(list, listed) {
		t.Errorf("%+v, %v", list, err)
	}
	for _, bad := range []tasks.Schedule{{Name: "x", Spec: "every day", Task: plan.Task}, {Name: "x", Spec: "@daily", Zone: "Nowhere", Task: plan.Task}, {Name: "a b", Spec: "@daily", Task: plan.Task}} {
		if _, err := s.Schedule(t.Context(), bad); !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("%s %s: %v", bad.Name, bad.Spec, err)
		}
	}
	if err := s.RemoveSchedule(t.Context(), plan.Name); err != nil {
		t.Error(err)
	}
}
