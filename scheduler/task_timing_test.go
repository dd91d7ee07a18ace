package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
)

// timing returns random options.
func (g *traffic) timing() (o record.Timing) {
	if g.one(3) {
		o.Backoff = 1 + g.rnd.Int64N(2*record.Second)
		o.BackoffMax = o.Backoff + g.rnd.Int64N(3*record.Second)
	}
	if g.one(4) {
		o.Within = 1 + g.rnd.Int64N(4*record.Second)
	} else if g.one(8) {
		o.Deadline = g.now + g.rnd.Int64N(3*record.Second)
	}
	if g.one(6) {
		o.At = g.now + g.rnd.Int64N(2*record.Second)
	}
	if g.one(4) {
		o.Keep = []int64{record.MinKeep, 5 * record.Second, record.Retention + record.Second, record.MaxKeep}[g.rnd.IntN(4)]
	}
	if g.one(2) {
		o.AfterWhen = record.When(1 + g.rnd.IntN(3))
		for range 1 + g.rnd.IntN(4) {
			if id := fmt.Sprint("t", max(0, g.ids-g.rnd.IntN(8))); !slices.Contains(o.After, id) {
				o.After = append(o.After, id)
			}
		}
	}
	return o
}

// recordLive records the dependencies of tasks that a command made live. effects shows whether
// the command also ended them.
func (h *history) recordLive(s *State, c record.Command, effects []record.Effect) {
	switch c := c.(type) {
	case *record.Submit:
		if h.answer == record.OK { // the ID can belong to an earlier task, which the same step removed
			delete(h.after, c.ID)
			delete(h.ended, c.ID)
		}
		h.recordDependencies(s, c.ID)
	case *record.Complete:
		for _, child := range c.Submits {
			h.recordDependencies(s, child.ID)
		}
	case *record.Replace:
		old := h.after[c.Task]
		if old == nil {
			return
		}
		for _, it := range c.Items { // the new tasks have the dependencies of the replaced one
			if s.Task(it.ID) == nil || h.after[it.ID] != nil || h.ended[it.ID] {
				continue
			}
			a := &awaited{old.when, maps.Clone(old.endStates)}
			for id := range a.endStates {
				a.update(s, id)
			}
			h.after[it.ID] = a
		}
	case *record.Retry:
		again := slices.ContainsFunc(effects, func(e record.Effect) bool { return e.Kind == record.TaskEnded && e.Task.ID == c.ID })
		if !h.ended[c.ID] || (s.tasks.Live(c.ID) == nil && !again) {
			return
		}
		delete(h.ended, c.ID)
		if a := h.after[c.ID]; a != nil {
			for id := range a.endStates {
				a.update(s, id)
			}
		}
	}
}

// taskEnded records the end of a task on which others depend.
func (h *history) taskEnded(t *record.Task) {
	for _, a := range h.after {
		if is, there := a.endStates[t.ID]; there && is == 0 {
			a.endStates[t.ID] = t.State
		}
	}
}

// checkDue checks that the heap of deadlines contains each live task with a deadline, and that
// no deadline has passed.
func checkDue(s *State) error {
	with := 0
	for id, t := range liveTasks(s) {
		d := t.Deadline()
		if d == 0 {
			continue
		}
		with++
		if d <= s.Clock {
			return fmt.Errorf("task %s is live at %d after its deadline %d", id, s.Clock, d)
		}
	}
	return s.deadlines.Check(s.tasks, with)
}

// scene is a state with one worker, for tests with a fixed sequence of events.
type scene struct {
	state *State
	t     *testing.T
	now   int64
}

func newScene(t *testing.T, slots uint32) *scene {
	s := &scene{state: mustLoad(plainRecords{}), t: t, now: 1000 * record.Second}
	s.state.Advance(s.now)
	s.do(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: slots})
	return s
}

// do applies a command that must succeed.
func (s *scene) do(c record.Command) {
	s.t.Helper()
	if r := s.state.Step(c); r.Code != record.OK {
		s.t.Fatalf("%T %+v: %v %s", c, c, r.Code, r.Detail)
	}
}

func (s *scene) refused(c record.Command, code record.Code, text string) {
	s.t.Helper()
	if r := s.state.Step(c); r.Code != code || !strings.Contains(r.Detail, text) {
		s.t.Errorf("%T %+v: %v %q, want %v %q", c, c, r.Code, r.Detail, code, text)
	}
}

func (s *scene) wait(d int64) {
	s.now += d
	s.state.Advance(s.now)
}

func (s *scene) submit(id, ns string, o record.Timing) {
	s.t.Helper()
	s.do(&record.Submit{ID: id, Namespace: ns, Kind: record.Run, Retries: 5, Body: []byte("body of " + id), Options: &record.TaskOptions{Timing: o}})
}

// end completes a running task.
func (s *scene) end(id string, st record.Status) {
	s.t.Helper()
	t := s.state.tasks.Live(id)
	if t == nil || t.State != record.Running {
		s.t.Fatalf("task %s does not run: %+v", id, t)
	}
	c := &record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: st, Cause: "failed"}
	if n := s.state.namespaces.Get(t.Namespace); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	s.do(c)
}

// wantState checks the state of a task.
func (s *scene) wantState(id string, want record.TaskState) *record.Task {
	s.t.Helper()
	t := s.state.Task(id)
	if t == nil || t.State != want {
		s.t.Fatalf("task %s is %+v, want %s", id, t, want)
	}
	return t
}

// reload loads the state again from its records.
func (s *scene) reload() { s.state = mustLoad(s.state.settled()) }

// TestBackoff checks that the waits double and are shortened by less than a quarter, also after
// the state was loaded again.
func TestBackoff(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "", record.Timing{Backoff: record.Second, BackoffMax: 5 * record.Second})
	for i, want := range []int64{record.Second, 2 * record.Second, 4 * record.Second, 5 * record.Second, 5 * record.Second} {
		s.end("a", record.Failure)
		x := s.wantState("a", record.Queued)
		if d := x.NotBefore - s.state.Clock; d > want || d <= want*3/4 {
			t.Errorf("after failure %d it waits %d, want up to %d", i+1, d, want)
		}
		if s.state.NextDeadline() != x.NotBefore {
			t.Errorf("the next deadline is %d, the task waits until %d", s.state.NextDeadline(), x.NotBefore)
		}
		s.reload()
		until := s.state.tasks.Live("a").NotBefore
		s.wait(until - s.now - 1)
		s.wantState("a", record.Queued)
		s.wait(1)
		s.wantState("a", record.Running)
	}
	s.end("a", record.Failure)
	s.wantState("a", record.Failed)
	a, b := &record.Task{ID: "a", Attempt: 1, Failures: 1}, &record.Task{ID: "b", Attempt: 1, Failures: 1}
	a.Options = &record.TaskOptions{Timing: record.Timing{Backoff: record.Second, BackoffMax: record.Second}}
	b.Options = a.Options
	if a.Backoff() == b.Backoff() {
		t.Error("two tasks wait equally long")
	}
}

// TestBackoffKeepsOrder checks that the tasks of a namespace wait behind a task in backoff, and
// that other tasks do not.
func TestBackoffKeepsOrder(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "n", record.Timing{Backoff: record.Second, BackoffMax: record.Second})
	s.submit("b", "n", record.Timing{})
	s.end("a", record.Failure)
	s.submit("c", "m", record.Timing{})
	for range 2 {
		s.wantState("a", record.Queued)
		s.wantState("b", record.Queued)
		s.wantState("c", record.Running)
		s.reload()
	}
	s.do(&record.WorkerLost{Worker: "w", Incarnation: 1, Cause: "gone"})
	s.do(&record.WorkerUp{Worker: "v", Incarnation: 1, Slots: 2})
	s.wantState("b", record.Queued)
	s.wait(record.Second)
	s.wantState("a", record.Running)
	s.end("a", record.Success)
	s.wantState("b", record.Running)
	s.do(&record.Cancel{ID: "b"})
}

// TestDeadline checks that a task fails at its deadline, whether it runs or waits.
func TestDeadline(t *testing.T) {
	s := newScene(t, 1)
	s.submit("runs", "n", record.Timing{Within: 2 * record.Second})
	s.submit("behind", "n", record.Timing{})
	s.submit("waits", "", record.Timing{Deadline: s.now + 2*record.Second})
	s.submit("delayed", "n", record.Timing{Within: 2 * record.Second, At: s.now + 3*record.Second})
	s.submit("held", "n", record.Timing{Within: 2 * record.Second, After: []string{"runs"}, AfterWhen: record.AllFinished})
	if s.state.NextDeadline() != s.now+2*record.Second {
		t.Errorf("the next deadline is %d", s.state.NextDeadline())
	}
	s.reload()
	s.wait(2*record.Second - 1)
	old := *s.wantState("runs", record.Running)
	s.state.Effects()
	s.wait(1)
	for _, id := range []string{"runs", "waits", "delayed", "held"} {
		x := s.wantState(id, record.Failed)
		if kind, why := x.Verdict(); kind != "expired" || !strings.Contains(why, "deadline") {
			t.Errorf("%s: %q %q %q", id, kind, why, x.Causes)
		}
	}
	if e := s.state.take(); !slices.ContainsFunc(e, func(x string) bool { return strings.HasPrefix(x, "voided runs attempt 1 on w/1") }) {
		t.Errorf("the worker is not told: %q", e)
	}
	s.refused(&record.Complete{Task: "runs", Attempt: 1, Worker: "w", Incarnation: 1, Epoch: old.Epoch, Status: record.Success}, record.Stale, "")
	s.wantState("behind", record.Running)
	s.submit("late", "", record.Timing{Deadline: s.now})
	s.wantState("late", record.Failed)
	s.do(&record.Retry{ID: "runs"})
	if x := s.wantState("runs", record.Running); x.Deadline() != s.now+2*record.Second {
		t.Errorf("a duration begins anew when the task is live again, it is %d", x.Deadline())
	}
	s.do(&record.Retry{ID: "waits"})
	if x := s.state.Task("waits"); x.State.Final() || x.Deadline() != 0 {
		t.Errorf("a time that is over counts again: %+v", x)
	}
}

// TestDeadlineInAdvance checks the deadline of a task that was assigned in advance. The task
// before it continues.
func TestDeadlineInAdvance(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "n", record.Timing{})
	s.submit("b", "n", record.Timing{Within: record.Second})
	s.submit("c", "n", record.Timing{})
	for _, id := range []string{"a", "b", "c"} {
		s.wantState(id, record.Running)
	}
	s.wait(record.Second)
	s.wantState("b", record.Failed)
	if x := s.wantState("a", record.Running); x.Attempt != 1 {
		t.Errorf("the task before it was taken away: %+v", x)
	}
	s.end("a", record.Success)
	s.end("c", record.Success)
}

// TestStartTime checks that a task starts at its time and not before.
func TestStartTime(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "", record.Timing{At: s.now + record.Second})
	s.submit("past", "", record.Timing{At: s.now - record.Second})
	s.wantState("past", record.Running)
	s.end("past", record.Success)
	s.wait(record.Second - 1)
	s.wantState("a", record.Queued)
	s.wait(1)
	s.wantState("a", record.Running)
	s.refused(&record.Submit{ID: "far", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{At: s.now + record.MaxAhead + 1}}}, record.Invalid, "days ahead")
}
