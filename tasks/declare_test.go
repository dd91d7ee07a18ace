package tasks_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func panics[In any](name string, options tasks.Task) (did bool) {
	defer func() { did = recover() != nil }()
	tasks.Declare[In, int](name, options)
	return false
}

func TestDeclareRefusesWhatCannotArrive(t *testing.T) {
	type tree struct {
		Children []*tree
		When     time.Time
		Amount   big.Int
		Message  *api.Unique
		Lock     sync.Mutex `json:"-"`
		_        int
	}
	type partial struct {
		ID    int
		cents int //nolint:unused // JSON would lose it
	}
	type User struct{ ID int }
	type Order struct{ ID int }
	type both struct {
		User
		*Order
	}
	type hiding struct {
		User
		ID string
	}
	type named struct {
		User
		Order `json:"order"`
	}
	type stamp struct{ time.Time }
	type event struct {
		time.Time
		Name string
	}
	none := tasks.Task{}
	if panics[named]("h", none) || panics[stamp]("h", none) {
		t.Error("an embedded type that JSON carries is refused")
	}
	if panics[tree]("h", none) || panics[struct{}]("h", none) || panics[map[string]any]("h", none) {
		t.Error("a type that JSON carries is refused")
	}
	for what, refused := range map[string]bool{
		"unexported field": panics[[]partial]("h", none), "error": panics[struct{ Err error }]("h", none), "function": panics[func()]("h", none),
		"two embedded IDs": panics[both]("h", none), "hidden ID": panics[hiding]("h", none), "embedded time": panics[[]*event]("h", none),
		"method without an address": panics[map[string]big.Int]("h", none), "name": panics[int]("a b", none), "ID": panics[int]("h", tasks.Task{ID: "a"}),
	} {
		if !refused {
			t.Errorf("%s: no panic", what)
		}
	}
}

func TestOptionsOfDeclaration(t *testing.T) {
	h := tasks.Declare[int, int]("h", tasks.Task{Queue: "q", Retries: 3, Delay: time.Hour, Within: time.Hour})
	at := time.Unix(1e9, 0)
	x := h.With(tasks.Task{ID: "a", Retries: 5, At: at}).Task(7)
	if x.ID != "a" || x.Queue != "q" || x.Retries != 5 || x.Delay != 0 || !x.At.Equal(at) || x.Within != time.Hour || x.Handler != "h" || string(x.Input) != "7" {
		t.Errorf("with options: %+v", x)
	}
	if x := h.Task(7); x.ID != "" || x.Retries != 3 || x.Delay != time.Hour {
		t.Errorf("With has changed the declaration: %+v", x)
	}
}

// Each way to submit a task refuses an input that would change.
func TestDeclaredInputIsRefusedEverywhere(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, mux, ctx := taskstest.New(t), tasks.NewMux(), t.Context()
		c, h := farm.Client(), tasks.Declare[map[string]any, int]("h", tasks.Task{})
		parent := tasks.Declare[int, bool]("parent", tasks.Task{})
		inputs := []map[string]any{{"name": "M\xfcller"}, {"id": int64(1<<62 + 1)}}
		parent.Handle(mux, func(ctx context.Context, i int) (bool, error) {
			_, err := tasks.FromContext(ctx).Submit(h.Task(inputs[i]))
			return errors.Is(err, tasks.ErrInvalid), nil
		})
		farm.Serve(mux, tasks.WorkerOptions{})
		for i, in := range inputs {
			errs := map[string]error{}
			_, errs["Submit"] = h.Submit(ctx, c, in)
			_, errs["Call"] = h.Call(ctx, c, in)
			_, errs["SubmitMany"] = c.SubmitMany(ctx, []tasks.Task{h.Task(in)})
			_, errs["Schedule"] = c.Schedule(ctx, tasks.Schedule{Name: "s", Spec: "@daily", Task: h.Task(in)})
			for way, err := range errs {
				if !errors.Is(err, tasks.ErrInvalid) {
					t.Errorf("%s of %v: %v", way, in, err)
				}
			}
			if refused, err := parent.Call(ctx, c, i); !refused {
				t.Errorf("a subtask with %v is accepted: %v", in, err)
			}
		}
		if _, err := h.Submit(ctx, c, map[string]any{"n": 3, "order": order{"apple", 2}}); err != nil {
			t.Error(err)
		}
	})
}

// A renamed field fails the attempt instead of arriving as zero. Another worker can then run the
// retry.
func TestUnknownFieldFailsTheAttempt(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		type before struct{ File string }
		type after struct{ Path string }
		farm, oldMux, newMux := taskstest.New(t), tasks.NewMux(), tasks.NewMux()
		oldOne, newOne := tasks.Declare[before, string]("h", tasks.Task{}), tasks.Declare[after, string]("h", tasks.Task{Retries: 1, Backoff: time.Hour})
		oldOne.Handle(oldMux, func(_ context.Context, in before) (string, error) { return in.File, nil })
		newOne.Handle(newMux, func(_ context.Context, in after) (string, error) { return in.Path, nil })
		stop := farm.Serve(oldMux, tasks.WorkerOptions{})
		h, err := newOne.Submit(t.Context(), farm.Client(), after{"a.png"})
		if err != nil {
			t.Fatal(err)
		}
		farm.Advance(time.Minute)
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		farm.Serve(newMux, tasks.WorkerOptions{})
		farm.Advance(time.Hour)
		if path, err := newOne.Result(t.Context(), farm.Client(), h.ID); path != "a.png" || err != nil {
			t.Errorf("%q, %v", path, err)
		}
	})
}

func TestDuplicateSubtasks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, mux, ctx := taskstest.New(t), tasks.NewMux(), t.Context()
		c, child, parent := farm.Client(), tasks.Declare[int, int]("child", tasks.Task{}), tasks.Declare[int, int]("parent", tasks.Task{})
		with := func(id, key string) tasks.Task {
			return child.With(tasks.Task{ID: id, Unique: tasks.Unique{Key: key}}).Task(1)
		}
		parent.Handle(mux, func(ctx context.Context, _ int) (int, error) {
			for _, x := range []tasks.Task{with("", "held"), with("", "free"), with("", "free"), with("first", "held"), with("twice", "own"), with("twice", "own")} {
				if _, err := tasks.FromContext(ctx).Submit(x); err != nil {
					return 0, err
				}
			}
			return 0, nil
		})
		farm.Serve(mux, tasks.WorkerOptions{})
		if _, err := c.Submit(ctx, with("first", "held")); err != nil {
			t.Fatal(err)
		}
		if _, err := parent.With(tasks.Task{ID: "p"}).Call(ctx, c, 0); err != nil {
			t.Fatal(err)
		}
		i, err := c.Get(ctx, "p")
		if want := map[string]string{"p/1": "first", "p/3": "p/2"}; err != nil || !maps.Equal(i.DuplicateSubtasks, want) {
			t.Errorf("%+v, %v; want %v", i, err, want)
		}

		// Nothing waits for the owner, which has no worker.
		if _, err := parent.With(tasks.Task{Unique: tasks.Unique{Key: "held"}}).Call(ctx, c, 0); !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("a call with the key of another handler: %v", err)
		}
		if _, err := c.Schedule(ctx, tasks.Schedule{Name: "s", Spec: "@daily", Task: with("", "held")}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.RunSchedule(ctx, "s"); !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("a run of a schedule whose key is held: %v", err)
		}
	})
}

// logLines passes each line of a log to a channel.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestCutOffWorkerLogs(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, mux, lines := taskstest.New(t), tasks.NewMux(), make(logLines, 100)
		tasks.Declare[int, struct{}]("h", tasks.Task{}).Handle(mux, func(context.Context, int) (struct{}, error) { return struct{}{}, nil })
		c, err := tasks.Options{NoToken: true}.Dial(t.Context(), farm.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			_ = c.Serve(t.Context(), mux, tasks.WorkerOptions{Logger: slog.New(slog.NewTextHandler(lines, nil))})
		}()
		expect := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if len(lines) != want {
				t.Fatalf("%d lines, want %d", len(lines), want)
			}
			for range want {
				if line := <-lines; !strings.Contains(line, "level=WARN") || !strings.Contains(line, "cannot reach the farm") {
					t.Errorf("the worker logs %s", line)
				}
			}
		}
		expect(10*time.Second, 0)
		if err := farm.Close(); err != nil {
			t.Fatal(err)
		}
		expect(5*time.Second, 1)
		expect(2*time.Minute+10*time.Second, 2)
	})
}

// A submission that creates no task is a duplicate, also if the expired owner of its key had the
// same ID.
func TestKeyOutlastsItsTask(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		farm, mux := taskstest.New(t), tasks.NewMux()
		bill := tasks.Declare[int, int]("bill", tasks.Task{Unique: tasks.Unique{Key: "bill", For: 30 * day}}).With(tasks.Task{ID: "bill"})
		bill.Handle(mux, func(_ context.Context, cents int) (int, error) { return cents, nil })
		farm.Serve(mux, tasks.WorkerOptions{})
		for i, duplicate := range []bool{false, true, false} {
			h, err := bill.Submit(t.Context(), farm.Client(), i)
			if err != nil || h.ID != "bill" || h.Duplicate != duplicate {
				t.Errorf("day %d: %+v, %v; want Duplicate %v", 16*i, h, err, duplicate)
			}
			farm.Advance(16 * day)
		}
	})
}
