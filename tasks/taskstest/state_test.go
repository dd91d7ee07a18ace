package taskstest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

var (
	counter = tasks.DeclareVar[int]("counter")
	step    = tasks.Declare[int, string]("step", tasks.Task{})
	side    = tasks.Declare[int, int]("side", tasks.Task{})
)

// shop is a farm with the handlers step and side on one slot.
type shop struct {
	*taskstest.Farm
	t   *testing.T
	c   *tasks.Client
	log bytes.Buffer
}

// stepFunc is the handler step. home is namespace "n" in its transaction.
type stepFunc func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, in int) (string, error)

func openShop(t *testing.T, fn stepFunc, options ...tasks.HandlerOption) *shop {
	s, mux := &shop{Farm: taskstest.New(t), t: t}, tasks.NewMux()
	s.c = s.Client()
	s.must(counter.Set(t.Context(), s.c.Namespace("n"), 0))
	step.Handle(mux, func(ctx context.Context, in int) (string, error) {
		a := tasks.FromContext(ctx)
		return fn(ctx, a, a.Tx(ctx).Namespace("n"), in)
	}, options...)
	side.Handle(mux, func(_ context.Context, in int) (int, error) { return in, nil })
	s.Serve(mux, tasks.WorkerOptions{Slots: 1, Logger: slog.New(slog.NewTextHandler(&s.log, nil))})
	return s
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// after submits a task, and returns it after some time.
func (s *shop) after(d time.Duration, task tasks.Task) *tasks.Info {
	s.t.Helper()
	h, err := s.c.Submit(s.t.Context(), task)
	s.must(err)
	s.Advance(d)
	i, err := h.Get(s.t.Context())
	s.must(err)
	return i
}

// A counter grows once an hour. Each task must end when the counter reaches its goal or at its own
// time, whichever is first.
func TestWaitsEndWithTheirFirstEvent(t *testing.T) {
	const hours = 10
	rnd, start := rand.New(rand.NewPCG(1, 2)), time.Now()
	goals, limits := make([]int, 30), make([]time.Duration, 30)
	for i := range goals {
		goals[i], limits[i] = rnd.IntN(hours), time.Duration(rnd.IntN(hours))*time.Hour+30*time.Minute
	}
	s := openShop(t, func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, i int) (string, error) {
		n, err := counter.Get(ctx, home)
		if until := start.Add(limits[i]); err == nil && n < goals[i] && a.Now().Before(until) {
			return "", fmt.Errorf("wrapped: %w", tasks.WaitForChange(until))
		}
		return a.Now().Sub(start).Round(10 * time.Minute).String(), err
	})
	var ids []string
	for i := range goals {
		ids = append(ids, s.after(0, step.Task(i)).ID)
	}
	for n := 1; n <= hours; n++ {
		s.Advance(time.Hour)
		status, err := s.c.Status(t.Context())
		if err != nil || len(status.Problems) > 0 {
			t.Fatalf("%+v, %v", status, err)
		}
		s.must(counter.Set(t.Context(), s.c.Namespace("n"), n))
	}
	for i, id := range ids {
		want := min(time.Duration(goals[i])*time.Hour, limits[i]).String()
		if got, err := step.Result(t.Context(), s.c, id); got != want || err != nil {
			t.Errorf("task %d has ended after %s, %v; want %s", i, got, err, want)
		}
	}
}

func TestChangeBeforeTheWaitIsNotLost(t *testing.T) {
	clients := make(chan *tasks.Client, 1)
	s := openShop(t, func(ctx context.Context, _ *tasks.Attempt, home tasks.Scope, _ int) (string, error) {
		if n, err := counter.Get(ctx, home); n > 0 || err != nil {
			return "", err
		}
		return "", errors.Join(counter.Set(ctx, (<-clients).Namespace("n"), 1), tasks.WaitForChange(time.Time{}))
	})
	clients <- s.c
	if i := s.after(0, step.Task(0)); i.State != tasks.Succeeded || i.Attempt != 2 {
		t.Errorf("%+v", i)
	}
}

func TestEachKindOfChangeEndsAWait(t *testing.T) {
	ctx := t.Context()
	type change = func(*tasks.Namespace) error
	set := func(n *tasks.Namespace) error { return counter.Set(ctx, n, 1) }
	remove := func(n *tasks.Namespace) error { return n.Delete(ctx, counter.Name()) }
	drop := func(n *tasks.Namespace) error { return n.Drop(ctx) }
	restore := func(n *tasks.Namespace) error { return n.Restore(ctx, 1) }
	for name, c := range map[string]struct{ before, during change }{
		"new variable": {remove, set}, "new namespace": {drop, set}, "delete": {set, remove}, "drop": {set, drop}, "restore": {set, restore},
	} {
		s := openShop(t, func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, _ int) (string, error) {
			if _, err := counter.Get(ctx, home); err != nil && !errors.Is(err, tasks.ErrNotFound) {
				return "", err
			}
			if a.Number == 1 {
				return "", tasks.WaitForChange(time.Time{})
			}
			return "", nil
		})
		s.must(c.before(s.c.Namespace("n")))
		waiting := s.after(time.Hour, step.Task(0))
		s.must(c.during(s.c.Namespace("n")))
		s.Advance(0)
		if i, err := s.c.Get(ctx, waiting.ID); err != nil || !waiting.Blocked || i.State != tasks.Succeeded {
			t.Errorf("%s: %+v, then %+v, %v", name, waiting, i, err)
		}
	}
}

func TestMistakenWaitsFail(t *testing.T) {
	mistakes := []string{"would discard the attempt's writes", "would discard the attempt's subtasks", "has read nothing", "that time has passed"}
	soon := time.Now().Add(time.Hour)
	s := openShop(t, func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, i int) (_ string, err error) {
		var until time.Time
		switch i {
		case 0:
			err = counter.Set(ctx, home, 1)
		case 1:
			_, err = a.Submit(side.Task(1))
		case 3:
			until = soon.Add(6 * time.Hour)
		}
		return "", errors.Join(err, tasks.WaitForChange(until))
	})
	for i, want := range mistakes {
		if err := s.after(2*time.Hour, step.Task(i)).Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSnoozeDiscardsNothing(t *testing.T) {
	const onlyReads, submits, writes = 0, 1, 2
	s := openShop(t, func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, deed int) (string, error) {
		_, err := counter.Get(ctx, home)
		switch deed {
		case submits:
			_, err = a.Submit(side.Task(1))
		case writes:
			err = counter.Set(ctx, home, 7)
		}
		if err != nil || a.Number == 3 {
			return "done", err
		}
		return "", tasks.Snooze(time.Minute)
	})
	if i := s.after(time.Hour, step.Task(onlyReads)); string(i.Value) != `"done"` {
		t.Errorf("a handler that reads and snoozes ends with %s, %v", i.Value, i.Err())
	}
	for deed, want := range map[int]string{submits: "subtasks (1)", writes: "writes (1)"} {
		err := s.after(time.Hour, step.Task(deed)).Err()
		if !strings.Contains(fmt.Sprint(err), "Snooze would discard the attempt's "+want) {
			t.Errorf("a handler with %s that snoozes ends with %v", want, err)
		}
	}
}

func TestLastFailureCanOnlyRead(t *testing.T) {
	s := openShop(t, declined, tasks.OnLastFailure(func(ctx context.Context, _ json.RawMessage, _ error) {
		a := tasks.FromContext(ctx)
		_, read := counter.Get(ctx, a.Tx(ctx).Namespace("n"))
		_, submitted := a.Submit(side.Task(1))
		set := counter.Set(ctx, a.Tx(ctx).Namespace("n"), 1)
		if read != nil || !errors.Is(submitted, tasks.ErrInvalid) || !errors.Is(set, tasks.ErrInvalid) {
			t.Errorf("read: %v, submit: %v, set: %v", read, submitted, set)
		}
	}))
	if i := s.after(0, step.Task(0)); strings.Count(i.Stdout, "OnLastFailure cannot") != 2 {
		t.Errorf("the log is %q", i.Stdout)
	}
}

func declined(context.Context, *tasks.Attempt, tasks.Scope, int) (string, error) {
	return "", errors.New("declined")
}

func TestSubtaskWhoseKeyIsHeld(t *testing.T) {
	key := func(i int) tasks.Task {
		return tasks.Task{Unique: tasks.Unique{Key: fmt.Sprint(i), For: time.Hour}, Keep: time.Second}
	}
	s := openShop(t, func(_ context.Context, a *tasks.Attempt, _ tasks.Scope, i int) (string, error) {
		if i == 0 {
			return "", nil
		}
		id, err := a.Submit(side.With(key(i)).Task(0))
		_, second := a.Submit(step.With(key(i)).Task(0))
		return id, errors.Join(err, second)
	})
	waiting := tasks.Task{Unique: tasks.Unique{Key: "3"}, Delay: time.Hour}
	_, err := s.c.SubmitMany(t.Context(), []tasks.Task{side.With(key(1)).Task(0), step.With(key(2)).Task(0), step.With(waiting).Task(0)})
	s.must(err)
	s.Advance(time.Minute) // the first two owners expire
	for i := range 4 {     // the last key goes to the first subtask
		parent := s.after(0, step.Task(i+1))
		s.must(parent.Err())
		if got := strings.Count(fmt.Sprint(parent.Causes), "of another handler holds its unique key"); got != 1 {
			t.Errorf("key %d: the causes %q name %d dropped subtasks, want 1", i+1, parent.Causes, got)
		}
	}
}

func TestExistingIDsShow(t *testing.T) {
	renewal := side.With(tasks.Task{ID: "renew", Delay: time.Hour}).Task(1)
	s := openShop(t, func(_ context.Context, a *tasks.Attempt, _ tasks.Scope, _ int) (string, error) {
		return a.Submit(renewal)
	})
	for _, want := range []tasks.State{"", tasks.Queued, tasks.Cancelled} {
		h, err := s.c.Submit(t.Context(), renewal)
		if err != nil || h.Existing != want || h.Duplicate {
			t.Fatalf("got %+v, %v; want %q", h, err, want)
		}
		if want == tasks.Queued {
			_, err = h.Cancel(t.Context())
			s.must(err)
		}
	}
	if i := s.after(0, step.Task(0)); !strings.Contains(fmt.Sprint(i.Causes), "a cancelled task has this ID") {
		t.Errorf("the causes are %q", i.Causes)
	}
}

// The first subtask of each round expires with its parent. The second one stays, finished or not.
func TestFreeIDGetsSubtasksOfItsOwn(t *testing.T) {
	for _, delay := range []time.Duration{0, 24 * time.Hour} {
		s := openShop(t, func(_ context.Context, a *tasks.Attempt, _ tasks.Scope, round int) (string, error) {
			if _, err := a.Submit(side.With(tasks.Task{Keep: time.Minute}).Task(-1)); err != nil {
				return "", err
			}
			return a.Submit(side.With(tasks.Task{Delay: delay}).Task(round))
		})
		var ids []string
		for round := range 3 {
			id, err := step.With(tasks.Task{ID: "sync", Keep: time.Minute}).Call(t.Context(), s.c, round)
			s.must(err)
			ids = append(ids, id)
			s.Advance(time.Hour)
		}
		s.Advance(delay)
		for round, id := range ids {
			if got, err := side.Result(t.Context(), s.c, id); got != round || err != nil || ids[0] != "sync/2" {
				t.Errorf("subtask %s of round %d: %d, %v", id, round, got, err)
			}
		}
	}
}

func TestShortKeepLeavesAProblem(t *testing.T) {
	s := openShop(t, declined)
	s.after(0, step.With(tasks.Task{ID: "pay:17", Keep: time.Hour}).Task(0))
	for _, want := range []bool{true, false} {
		s.Advance(4 * 24 * time.Hour)
		status, err := s.c.Status(t.Context())
		s.must(err)
		if strings.Contains(fmt.Sprint(status.Problems), "the last one was pay:17") != want {
			t.Errorf("the problems are %+v", status.Problems)
		}
	}
}

func TestWithCompletesUnique(t *testing.T) {
	type unique = tasks.Unique
	for _, c := range [][3]unique{
		{{For: time.Hour}, {Key: "b"}, {Key: "b", For: time.Hour}},
		{{While: tasks.WhileQueued}, {Key: "b"}, {Key: "b", While: tasks.WhileQueued}},
		{{For: time.Hour}, {Key: "b", While: tasks.WhileQueued}, {Key: "b", While: tasks.WhileQueued}},
		{{Key: "a"}, {For: time.Hour}, {Key: "a", For: time.Hour}},
		{{Key: "a", For: time.Hour}, {Key: "b"}, {Key: "b"}},
		{{Key: "a", For: time.Hour}, {}, {Key: "a", For: time.Hour}},
	} {
		if got := side.With(tasks.Task{Unique: c[0]}).With(tasks.Task{Unique: c[1]}).Task(0).Unique; got != c[2] {
			t.Errorf("%+v with %+v is %+v", c[0], c[1], got)
		}
	}
}

// The node forgets deleted records from time to time, which a value in chunks must survive.
func TestLargeVariableOutlastsManyTasks(t *testing.T) {
	s, large := openShop(t, declined), tasks.DeclareVar[[]byte]("large")
	want := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	s.must(large.Set(t.Context(), s.c.Namespace("n"), want))
	_, err := s.c.SubmitMany(t.Context(), slices.Repeat([]tasks.Task{side.Task(1)}, 2100))
	s.must(err)
	s.Advance(time.Hour)
	if got, err := large.Get(t.Context(), s.c.Namespace("n")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}
