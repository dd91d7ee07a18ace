package taskstest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/testutil/faketime"
	"farm/internal/testutil/seeds"
	"farm/replica"
	"farm/tasks"
	"farm/tasks/internal/timeskip"
	"farm/tasks/taskstest"
)

// script tells a handler what to do. It snoozes in the first attempts, fails in the next ones, and
// then does Then.
type script struct {
	Snoozes, Failures int
	Then              string
}

var (
	scripted = tasks.Declare[script, int]("scripted", tasks.Task{})
	watched  = tasks.Declare[script, int]("watched", tasks.Task{})
)

// scriptedHandlers returns the handlers that follow a script. Those that ignore their context
// return when over is closed.
func scriptedHandlers(over <-chan struct{}) *tasks.Mux {
	run := func(ctx context.Context, s script) (int, error) {
		a := tasks.FromContext(ctx)
		switch {
		case a.Number <= s.Snoozes:
			return 0, tasks.Snooze(time.Minute)
		case a.Number <= s.Snoozes+s.Failures:
			return 0, errors.New("as planned")
		}
		switch s.Then {
		case "hang":
			<-ctx.Done()
		case "ignore":
			<-over
		case "beat":
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				a.Beat()
			}
		case "submit":
			_, err := a.Submit(scripted.With(tasks.Task{Delay: 2 * time.Minute}).Task(script{Snoozes: 1}))
			return 0, err
		}
		return a.Number, ctx.Err()
	}
	mux := tasks.NewMux()
	scripted.Handle(mux, run)
	watched.Handle(mux, run, tasks.StuckAfter(2*time.Minute))
	return mux
}

// randomTask returns a task in whose life everything happens in the first 25 seconds of a minute.
func randomTask(r *rand.Rand, earlier []string) tasks.Task {
	minutes := func(least, most int) time.Duration { return time.Duration(least+r.IntN(most-least+1)) * time.Minute }
	then := []string{"return", "return", "submit", "hang", "ignore", "beat"}[r.IntN(6)]
	switch r.IntN(8) {
	case 0, 1:
		return scripted.With(tasks.Task{Queue: "rated"}).Task(script{})
	case 2:
		return scripted.With(tasks.Task{Queue: "single", Timeout: minutes(1, 3)}).Task(script{Then: "hang"})
	case 3:
		return scripted.With(tasks.Task{Retries: 1, Backoff: 80 * time.Second}).Task(script{Failures: 1 + r.IntN(2)})
	case 4:
		return scripted.With(tasks.Task{Within: minutes(1, 4) + 25*time.Second, Delay: minutes(0, 2), Retries: 1}).Task(script{Then: then})
	case 5:
		return scripted.With(tasks.Task{After: earlier[max(len(earlier)-1, 0):], Keep: minutes(1, 3)}).Task(script{})
	}
	h := []tasks.Handler[script, int]{scripted, watched}[r.IntN(2)]
	options := tasks.Task{Delay: minutes(0, 3), Timeout: minutes(0, 2) * 3, Retries: r.IntN(3)}
	return h.With(options).Task(script{Snoozes: r.IntN(2), Failures: r.IntN(2), Then: then})
}

// history submits the work of a seed, and describes all tasks at some later times. passTo lets the
// time pass.
func history(t *testing.T, seed uint64, c *tasks.Client, passTo func(time.Time)) (lines []string) {
	r, ctx := rand.New(rand.NewPCG(seed, 0)), t.Context()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := time.Now().Truncate(time.Minute).Add(time.Minute)
	passTo(start)
	check(c.SetQueue(ctx, "rated", tasks.QueueChange{Rate: &tasks.Rate{Count: 1, Per: time.Minute}}))
	check(c.SetQueue(ctx, "single", tasks.QueueChange{Concurrency: new(1)}))
	check(c.Schedule(ctx, tasks.Schedule{Name: "often", Spec: fmt.Sprintf("*/%d * * * *", 2+r.IntN(2)),
		Task: scripted.With(tasks.Task{Unique: tasks.Unique{Key: "often"}}).Task(script{Snoozes: []int{0, 1, 4}[r.IntN(3)]})}))
	var ids []string
	for i := range 16 {
		x := randomTask(r, ids)
		x.ID = fmt.Sprint("task-", i)
		check(c.Submit(ctx, x))
		ids = append(ids, x.ID)
	}
	for minute := r.IntN(6); minute < 15; minute += 1 + r.IntN(8) {
		passTo(start.Add(time.Duration(minute)*time.Minute + 45*time.Second))
		list, err := c.List(ctx, tasks.Filter{})
		check(list, err)
		for _, i := range list {
			line := fmt.Sprintf("minute %02d: %s is %s in attempt %d", minute, i.ID, i.State, i.Attempt)
			if i.State.Final() {
				line += fmt.Sprintf(" since minute %d", i.Finished.Sub(start)/time.Minute)
			}
			if i.Error != nil {
				line += ": " + i.Error.Kind
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

// dialRealNode starts a node with a disk inside faketime.Test.
func dialRealNode(t *testing.T) *tasks.Client {
	network := faketime.Network()
	node, err := replica.Start(t.Context(), replica.Config{ID: "n1", Data: t.TempDir(), Listen: network.FreeAddr(), Raft: network.FreeAddr(),
		BootstrapExpect: 1, NoWork: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	c, err := tasks.Options{NoToken: true}.Dial(t.Context(), node.API())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// After Advance, all tasks are as on a real node on which that time has passed.
func TestAdvanceIsLikeARealFarm(t *testing.T) {
	options := tasks.WorkerOptions{Slots: 64, DrainTimeout: time.Millisecond}
	for seed := range seeds.Range(1, 10) {
		var got, want []string
		faketime.Test(t, func(t *testing.T) {
			c, over := dialRealNode(t), make(chan struct{})
			defer close(over)
			go func() { _ = c.Serve(t.Context(), scriptedHandlers(over), options) }()
			want = history(t, seed, c, func(at time.Time) { time.Sleep(time.Until(at)) })
		})
		faketime.Test(t, func(t *testing.T) {
			farm, over := taskstest.New(t), make(chan struct{})
			defer synctest.Wait() // Serve does not wait for handlers whose Grace is over, but reports them
			defer close(over)
			farm.Serve(scriptedHandlers(over), options)
			got = history(t, seed, farm.Client(), func(at time.Time) { farm.Advance(at.Sub(farm.Now())) })
		})
		if !slices.Equal(got, want) {
			only := func(in, other []string) string {
				return strings.Join(slices.DeleteFunc(slices.Clone(in), func(line string) bool { return slices.Contains(other, line) }), "\n")
			}
			t.Errorf("seed %d: only in memory:\n%s\nonly on the real node:\n%s", seed, only(got, want), only(want, got))
		}
	}
}

// The same holds on the real clock, also if tasks wait for a slot.
func TestAdvanceWithOneSlot(t *testing.T) {
	farm, ctx := taskstest.New(t), t.Context()
	c := farm.Client()
	farm.Serve(scriptedHandlers(nil), tasks.WorkerOptions{Slots: 1})
	if _, err := c.SetQueue(ctx, "rated", tasks.QueueChange{Rate: &tasks.Rate{Count: 1, Per: time.Minute}}); err != nil {
		t.Fatal(err)
	}
	list := []tasks.Task{scripted.With(tasks.Task{Timeout: time.Hour}).Task(script{Then: "hang"})}
	list = append(list, slices.Repeat([]tasks.Task{scripted.With(tasks.Task{Queue: "rated", Delay: time.Minute}).Task(script{})}, 5)...)
	if _, err := c.SubmitMany(ctx, list); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		by   time.Duration
		want tasks.TaskCounts
	}{{50 * time.Minute, tasks.TaskCounts{Queued: 5, Running: 1}}, {20 * time.Minute, tasks.TaskCounts{Succeeded: 5, Failed: 1}}} {
		farm.Advance(step.by)
		if s, err := c.Status(ctx); err != nil || s.Tasks != step.want {
			t.Fatalf("%+v, %v; want %+v", s, err, step.want)
		}
	}
}

// A test that skips one backoff finds the whole next one ahead, whatever ID the task has.
func TestAdvanceByOneBackoff(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm := taskstest.New(t)
		farm.Serve(scriptedHandlers(nil), tasks.WorkerOptions{})
		task := scripted.With(tasks.Task{Retries: 2, Backoff: time.Hour, BackoffMax: 9 * time.Hour}).Task(script{Failures: 2})
		task.ID = "failing"
		if _, err := farm.Client().Submit(t.Context(), task); err != nil {
			t.Fatal(err)
		}
		for _, want := range []time.Duration{time.Hour, 2 * time.Hour} {
			info, err := farm.Settled(t.Context(), task.ID)
			if err != nil {
				t.Fatal(err)
			}
			if wait := info.NotBefore.Sub(farm.Now()).Round(time.Minute); wait != want {
				t.Errorf("the wait after attempt %d is %s, not %s", info.Attempt, wait, want)
			}
			farm.Advance(want)
		}
	})
}

// A handler that computes for long, as it does on a loaded machine, does not reach its timeout in
// the skipped time.
func TestAdvanceWaitsForHandlerThatComputes(t *testing.T) {
	farm, mux := taskstest.New(t), tasks.NewMux()
	scripted.Handle(mux, func(ctx context.Context, _ script) (rounds int, _ error) {
		for began := time.Now(); time.Since(began) < timeskip.Wait*3/2; {
			rounds++
		}
		return rounds, ctx.Err()
	})
	farm.Serve(mux, tasks.WorkerOptions{})
	h, err := scripted.With(tasks.Task{Delay: time.Minute, Timeout: time.Minute}).Submit(t.Context(), farm.Client(), script{})
	if err != nil {
		t.Fatal(err)
	}
	farm.Advance(time.Hour)
	if i, err := h.Get(t.Context()); err != nil || i.State != tasks.Succeeded {
		t.Errorf("%+v, %v", i, err)
	}
}

// The same holds for a handler that computes after the end of its context. Its slot is then free
// for the next task.
func TestAdvanceWaitsForHandlerThatComputesAtItsEnd(t *testing.T) {
	farm, mux := taskstest.New(t), tasks.NewMux()
	scripted.Handle(mux, func(ctx context.Context, s script) (rounds int, _ error) {
		if s.Then != "hang" {
			return 0, nil
		}
		<-ctx.Done()
		for began := time.Now(); time.Since(began) < timeskip.Wait*3/2; {
			rounds++
		}
		return rounds, ctx.Err()
	})
	farm.Serve(mux, tasks.WorkerOptions{Slots: 1})
	list := []tasks.Task{
		scripted.With(tasks.Task{Timeout: time.Hour}).Task(script{Then: "hang"}),
		scripted.With(tasks.Task{Delay: 30 * time.Minute}).Task(script{}),
	}
	if _, err := farm.Client().SubmitMany(t.Context(), list); err != nil {
		t.Fatal(err)
	}
	farm.Advance(2 * time.Hour)
	if s, err := farm.Client().Status(t.Context()); err != nil || s.Tasks != (tasks.TaskCounts{Succeeded: 1, Failed: 1}) {
		t.Errorf("%+v, %v", s, err)
	}
}

// Advance returns although a task repeats without a pause.
func TestAdvanceWithEndlessTask(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, mux := taskstest.New(t), tasks.NewMux()
		scripted.Handle(mux, func(context.Context, script) (int, error) {
			time.Sleep(100 * time.Millisecond)
			return 0, tasks.Snooze(0)
		})
		farm.Serve(mux, tasks.WorkerOptions{})
		if _, err := scripted.Submit(t.Context(), farm.Client(), script{}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		farm.Advance(time.Hour)
		if waited, skipped := time.Since(began), farm.Now().Sub(began); waited > time.Minute || skipped != time.Hour {
			t.Errorf("Advance has waited for %v, and moved the clock by %v", waited, skipped)
		}
	})
}
