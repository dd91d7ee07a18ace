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

// This file tests the options that say when a task runs and how long farm keeps it, and schedules.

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
	attemptTimes := make(chan time.Time, 10)
	handle(mux, name, func(ctx context.Context, _ string) (int, error) {
		attemptTimes <- time.Now()
		return 0, fmt.Errorf("try %d", tasks.FromContext(ctx).Number)
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	const wait = 200 * time.Millisecond
	submitted := s.submit(t, name, "", tasks.Task{Retries: 2, Backoff: wait, BackoffMax: wait})
	first := receive(t, "the first attempt", attemptTimes)
	s.eventually(t, "it waits", func() bool {
		info, err := submitted.Get(t.Context())
		return err == nil && info.State == tasks.Queued && info.NotBefore.After(first)
	})
	second, third := receive(t, "a retry", attemptTimes), receive(t, "the last retry", attemptTimes)
	for _, d := range []time.Duration{second.Sub(first), third.Sub(second)} {
		if d < wait*3/4 {
			t.Errorf("a retry came after %v", d)
		}
	}
	if info, err := submitted.Wait(t.Context()); taskErrorOf(t, err).Message != "try 3" || info.Attempt != 3 {
		t.Errorf("%+v, %v", info, err)
	}
	immediate := s.submit(t, name, "", tasks.Task{Retries: 1, Backoff: -1}) // it retries at once
	first = receive(t, "an attempt", attemptTimes)
	s.eventually(t, "its retry", func() bool {
		if info, err := immediate.Get(t.Context()); err == nil && info.NotBefore.After(first) {
			t.Fatalf("a retry without a backoff waits for %v", info.NotBefore.Sub(first))
		}
		return len(attemptTimes) > 0
	})
	_, _ = immediate.Wait(t.Context())
}

// testDeadline checks that a task fails at its deadline, whether it is running or waiting.
func testDeadline(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	began, ended := handleWaiting(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	running, err := submit(t.Context(), s.Client, name, 1, tasks.Task{Within: 2 * time.Second, Retries: 3}) // it must begin in this time
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the handler begins", began)
	waiting := s.submit(t, newHandlerName(), "", tasks.Task{Deadline: time.Now().Add(100 * time.Millisecond)})
	for _, submitted := range []*tasks.Submitted{running, waiting} {
		info, err := submitted.Wait(t.Context())
		if taskErr := taskErrorOf(t, err); taskErr.Kind != "expired" || info.State != tasks.Failed || info.Deadline.IsZero() {
			t.Errorf("%+v, %v", info, err)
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
	waiting := s.submit(t, name, "", tasks.Task{At: later})
	if info, err := waiting.Get(t.Context()); err != nil || info.State != tasks.Queued || !info.NotBefore.Equal(later) {
		t.Errorf("%+v, %v", info, err)
	}
	if _, err := waiting.Cancel(t.Context()); err != nil {
		t.Error(err)
	}
	at := time.Now().Add(200 * time.Millisecond)
	submitted := s.submit(t, name, "", tasks.Task{At: at})
	ran, err := tasks.Result[int64](t.Context(), s.Client, submitted.ID)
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
	handle(mux, hold, func(context.Context, string) (int, error) {
		<-release
		return 1, nil
	})
	s.serve(t, mux, tasks.WorkerOptions{Slots: 4})
	// Each task below depends on two tasks: one that succeeds after the release, and a failed one.
	held, failed := s.submit(t, hold, "", tasks.Task{}), s.submit(t, name, "fail", tasks.Task{})
	if _, err := failed.Wait(t.Context()); err == nil {
		t.Fatal("it did not fail")
	}
	for _, tc := range []struct {
		when tasks.When
		want tasks.State
	}{{"", tasks.Failed}, {tasks.AllSucceeded, tasks.Failed}, {tasks.AnySucceeded, tasks.Succeeded}, {tasks.AllFinished, tasks.Succeeded}} {
		submitted := s.submit(t, name, "next", tasks.Task{After: []string{held.ID, failed.ID}, AfterWhen: tc.when})
		if tc.want == tasks.Succeeded {
			info, err := submitted.Get(t.Context())
			if err != nil || info.State != tasks.Queued || !slices.Equal(info.Awaits, []string{held.ID}) || info.AfterWhen != tc.when || !strings.Contains(info.Waiting, held.ID) {
				t.Errorf("%q: %+v, %v", tc.when, info, err)
			}
			defer func() { // the task can end only after close(release)
				if info, err := submitted.Wait(t.Context()); err != nil || info.State != tc.want {
					t.Errorf("%q: %+v, %v", tc.when, info, err)
				}
			}()
			continue
		}
		_, err := submitted.Wait(t.Context())
		if taskErr := taskErrorOf(t, err); taskErr.Kind != "dependency" || !strings.Contains(taskErr.Message, failed.ID) {
			t.Errorf("%q: %v", tc.when, err)
		}
	}
	close(release)
	for want, task := range map[error]tasks.Task{
		tasks.ErrNotFound: {After: []string{"nobody-" + tasks.NewID()}},
		tasks.ErrInvalid:  {ID: "self-" + name, After: []string{"self-" + name}},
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
	info, err := short.Wait(t.Context())
	if err != nil || info.Keep != time.Second {
		t.Fatalf("%+v, %v", info, err)
	}
	s.eventually(t, "it is forgotten", func() bool { return errors.Is(errorOf(short.Get(t.Context())), tasks.ErrNotFound) })
	if gone := time.Now(); gone.Sub(info.Finished) < time.Second-50*time.Millisecond {
		t.Errorf("it was forgotten after %v", gone.Sub(info.Finished))
	}
	if info, err := long.Wait(t.Context()); err != nil || info.Keep != time.Hour {
		t.Errorf("%+v, %v", info, err)
	}
	if _, err := submit(t.Context(), s.Client, name, "", tasks.Task{Keep: time.Millisecond}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("too short: %v", err)
	}
}

// startTicking starts a worker, and returns a schedule for it that is due every second and whose
// task has all options.
func (s *suite) startTicking(t *testing.T) tasks.Schedule {
	t.Helper()
	mux, name, queue := tasks.NewMux(), newHandlerName(), newQueueName()
	handleEcho(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{Labels: map[string]string{"cron": "1"}})
	task := tasks.Task{
		Handler: name, Input: []byte(`"tick"`), Queue: queue, Key: "k", Priority: 3,
		Retries: 2, Backoff: time.Second, BackoffMax: time.Minute,
		Timeout: time.Minute, Within: time.Hour, Keep: time.Hour,
		Labels: map[string]string{"cron": "1"},
		Unique: tasks.Unique{Key: "u-" + queue, While: tasks.WhileQueued},
	}
	return tasks.Schedule{Name: "s-" + tasks.NewID(), Spec: "@every 1s", Task: task}
}

// testCron checks that a schedule submits its task once for each of its times, with all options.
func testCron(t *testing.T, s *suite) {
	schedule := s.startTicking(t)
	created, err := s.Schedule(t.Context(), schedule)
	if err != nil || created.Next.IsZero() {
		t.Fatalf("%+v, %v", created, err)
	}
	if got, want := fmt.Sprintf("%+v", created.Task), fmt.Sprintf("%+v", schedule.Task); got != want {
		t.Errorf("its task is\n%s\nwant\n%s", got, want)
	}
	if repeated, err := s.Schedule(t.Context(), schedule); err != nil || !repeated.Created.Equal(created.Created) {
		t.Errorf("the same again: %+v, %v", repeated, err)
	}
	var info *tasks.ScheduleInfo
	s.eventually(t, "it fires twice", func() bool {
		info, err = s.GetSchedule(t.Context(), schedule.Name)
		return err == nil && info.Submitted >= 2
	})
	last, err := s.Wait(t.Context(), info.LastTask)
	if want := schedule.Name + "." + info.Last.UTC().Format("20060102T150405Z"); err != nil || last.ID != want || string(last.Value) != `"tick"` {
		t.Fatalf("%s: %+v, %v", want, last, err)
	}
	if last.Queue != schedule.Task.Queue || last.Key != "k" || last.UniqueKey != schedule.Task.Unique.Key || last.Keep != time.Hour || last.Deadline.IsZero() || last.Labels["cron"] != "1" {
		t.Errorf("%+v", last)
	}
	if err := s.RemoveSchedule(t.Context(), schedule.Name); err != nil {
		t.Error(err)
	}
	if _, err := s.GetSchedule(t.Context(), schedule.Name); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("removed: %v", err)
	}
}

// testCronChanges pauses, starts, changes and lists a schedule, and tries to create invalid ones.
func testCronChanges(t *testing.T, s *suite) {
	schedule := s.startTicking(t)
	if _, err := s.Schedule(t.Context(), schedule); err != nil {
		t.Fatal(err)
	}
	if info, err := s.PauseSchedule(t.Context(), schedule.Name); err != nil || !info.Paused || !info.Next.IsZero() {
		t.Errorf("paused: %+v, %v", info, err)
	}
	started, err := s.RunSchedule(t.Context(), schedule.Name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Wait(t.Context(), started.ID); err != nil {
		t.Error(err)
	}
	other := schedule
	other.Spec = "@daily"
	if _, err := s.Schedule(t.Context(), other); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("another one of the name: %v", err)
	}
	other.Replace = true
	if info, err := s.Schedule(t.Context(), other); err != nil || info.Spec != "@daily" {
		t.Errorf("replaced: %+v, %v", info, err)
	}
	if info, err := s.ResumeSchedule(t.Context(), schedule.Name); err != nil || info.Paused || info.Next.Before(time.Now()) {
		t.Errorf("resumed: %+v, %v", info, err)
	}
	listed := func(info *tasks.ScheduleInfo) bool {
		return info.Name == schedule.Name && info.Task.Queue == schedule.Task.Queue && info.Task.Handler == schedule.Task.Handler
	}
	if list, err := s.Schedules(t.Context()); err != nil || !slices.ContainsFunc(list, listed) {
		t.Errorf("%+v, %v", list, err)
	}
	for _, bad := range []tasks.Schedule{
		{Name: "x", Spec: "every day", Task: schedule.Task},
		{Name: "x", Spec: "@daily", Zone: "Nowhere", Task: schedule.Task},
		{Name: "a b", Spec: "@daily", Task: schedule.Task},
	} {
		if _, err := s.Schedule(t.Context(), bad); !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("%s %s: %v", bad.Name, bad.Spec, err)
		}
	}
	if err := s.RemoveSchedule(t.Context(), schedule.Name); err != nil {
		t.Error(err)
	}
}
