package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// timing returns random options.
func (g *traffic) timing() (o Timing) {
	if g.one(3) {
		o.Backoff = 1 + g.rnd.Int64N(2*second)
		o.BackoffMax = o.Backoff + g.rnd.Int64N(3*second)
	}
	if g.one(4) {
		o.Within = 1 + g.rnd.Int64N(4*second)
	} else if g.one(8) {
		o.Deadline = g.now + g.rnd.Int64N(3*second)
	}
	if g.one(6) {
		o.At = g.now + g.rnd.Int64N(2*second)
	}
	if g.one(4) {
		o.Keep = []int64{MinKeep, 5 * second, Retention + second, MaxKeep}[g.rnd.IntN(4)]
	}
	if g.one(2) {
		o.AfterWhen = When(1 + g.rnd.IntN(3))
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
func (h *history) recordLive(s *State, c Command, effects []Effect) {
	switch c := c.(type) {
	case *Submit:
		if h.answer == OK { // the ID can belong to an earlier task, which the same step removed
			delete(h.after, c.ID)
			delete(h.ended, c.ID)
		}
		h.recordDependencies(s, c.ID)
	case *Complete:
		for _, child := range c.Submits {
			h.recordDependencies(s, child.ID)
		}
	case *Replace:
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
	case *Retry:
		again := slices.ContainsFunc(effects, func(e Effect) bool { return e.Kind == TaskEnded && e.Task.ID == c.ID })
		if !h.ended[c.ID] || (s.tasks.byID[c.ID] == nil && !again) {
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
func (h *history) taskEnded(t *TaskRecord) {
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
	for id, t := range s.tasks.byID {
		d := t.Deadline()
		if d == 0 {
			continue
		}
		with++
		if d <= s.Clock {
			return fmt.Errorf("task %s is live at %d after its deadline %d", id, s.Clock, d)
		}
	}
	for i, d := range s.deadlines.byTime {
		if !inOrder(s.deadlines.byTime, i) || s.tasks.byID[d.task.ID] != d.task {
			return fmt.Errorf("the heap of deadlines is wrong at %d", i)
		}
	}
	if with != len(s.deadlines.byTime) {
		return fmt.Errorf("%d live tasks have deadlines, %d are in the heap", with, len(s.deadlines.byTime))
	}
	return nil
}

// scene is a state with one worker, for tests with a fixed sequence of events.
type scene struct {
	state *State
	t     *testing.T
	now   int64
}

func newScene(t *testing.T, slots uint32) *scene {
	s := &scene{state: mustLoad(plainRecords{}), t: t, now: 1000 * second}
	s.state.Advance(s.now)
	s.do(&WorkerUp{Worker: "w", Incarnation: 1, Slots: slots})
	return s
}

// do applies a command that must succeed.
func (s *scene) do(c Command) {
	s.t.Helper()
	if r := s.state.Step(c); r.Code != OK {
		s.t.Fatalf("%T %+v: %v %s", c, c, r.Code, r.Detail)
	}
}

func (s *scene) refused(c Command, code Code, text string) {
	s.t.Helper()
	if r := s.state.Step(c); r.Code != code || !strings.Contains(r.Detail, text) {
		s.t.Errorf("%T %+v: %v %q, want %v %q", c, c, r.Code, r.Detail, code, text)
	}
}

func (s *scene) wait(d int64) {
	s.now += d
	s.state.Advance(s.now)
}

func (s *scene) submit(id, ns string, o Timing) {
	s.t.Helper()
	s.do(&Submit{ID: id, Namespace: ns, Kind: Run, Retries: 5, Body: []byte("body of " + id), Options: &TaskOptions{Timing: o}})
}

// end completes a running task.
func (s *scene) end(id string, st Status) {
	s.t.Helper()
	t := s.state.tasks.byID[id]
	if t == nil || t.State != Running {
		s.t.Fatalf("task %s does not run: %+v", id, t)
	}
	c := &Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: st, Cause: "failed"}
	if n := s.state.namespaces.get(t.Namespace); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	s.do(c)
}

// wantState checks the state of a task.
func (s *scene) wantState(id string, want TaskState) *TaskRecord {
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
	s.submit("a", "", Timing{Backoff: second, BackoffMax: 5 * second})
	for i, want := range []int64{second, 2 * second, 4 * second, 5 * second, 5 * second} {
		s.end("a", Failure)
		x := s.wantState("a", Queued)
		if d := x.NotBefore - s.state.Clock; d > want || d <= want*3/4 {
			t.Errorf("after failure %d it waits %d, want up to %d", i+1, d, want)
		}
		if s.state.NextDeadline() != x.NotBefore {
			t.Errorf("the next deadline is %d, the task waits until %d", s.state.NextDeadline(), x.NotBefore)
		}
		s.reload()
		until := s.state.tasks.byID["a"].NotBefore
		s.wait(until - s.now - 1)
		s.wantState("a", Queued)
		s.wait(1)
		s.wantState("a", Running)
	}
	s.end("a", Failure)
	s.wantState("a", Failed)
	a, b := &TaskRecord{ID: "a", Attempt: 1, Failures: 1}, &TaskRecord{ID: "b", Attempt: 1, Failures: 1}
	a.Options = &TaskOptions{Timing: Timing{Backoff: second, BackoffMax: second}}
	b.Options = a.Options
	if a.backoff() == b.backoff() {
		t.Error("two tasks wait equally long")
	}
}

// TestBackoffKeepsOrder checks that the tasks of a namespace wait behind a task in backoff, and
// that other tasks do not.
func TestBackoffKeepsOrder(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "n", Timing{Backoff: second, BackoffMax: second})
	s.submit("b", "n", Timing{})
	s.end("a", Failure)
	s.submit("c", "m", Timing{})
	for range 2 {
		s.wantState("a", Queued)
		s.wantState("b", Queued)
		s.wantState("c", Running)
		s.reload()
	}
	s.do(&WorkerLost{Worker: "w", Incarnation: 1, Cause: "gone"})
	s.do(&WorkerUp{Worker: "v", Incarnation: 1, Slots: 2})
	s.wantState("b", Queued)
	s.wait(second)
	s.wantState("a", Running)
	s.end("a", Success)
	s.wantState("b", Running)
	s.do(&Cancel{ID: "b"})
}

// TestDeadline checks that a task fails at its deadline, whether it runs or waits.
func TestDeadline(t *testing.T) {
	s := newScene(t, 1)
	s.submit("runs", "n", Timing{Within: 2 * second})
	s.submit("behind", "n", Timing{})
	s.submit("waits", "", Timing{Deadline: s.now + 2*second})
	s.submit("delayed", "n", Timing{Within: 2 * second, At: s.now + 3*second})
	s.submit("held", "n", Timing{Within: 2 * second, After: []string{"runs"}, AfterWhen: AllFinished})
	if s.state.NextDeadline() != s.now+2*second {
		t.Errorf("the next deadline is %d", s.state.NextDeadline())
	}
	s.reload()
	s.wait(2*second - 1)
	old := *s.wantState("runs", Running)
	s.state.Effects()
	s.wait(1)
	for _, id := range []string{"runs", "waits", "delayed", "held"} {
		x := s.wantState(id, Failed)
		if kind, why := x.Verdict(); kind != "expired" || !strings.Contains(why, "deadline") {
			t.Errorf("%s: %q %q %q", id, kind, why, x.Causes)
		}
	}
	if e := s.state.take(); !slices.ContainsFunc(e, func(x string) bool { return strings.HasPrefix(x, "voided runs attempt 1 on w/1") }) {
		t.Errorf("the worker is not told: %q", e)
	}
	s.refused(&Complete{Task: "runs", Attempt: 1, Worker: "w", Incarnation: 1, Epoch: old.Epoch, Status: Success}, Stale, "")
	s.wantState("behind", Running)
	s.submit("late", "", Timing{Deadline: s.now})
	s.wantState("late", Failed)
	s.do(&Retry{ID: "runs"})
	if x := s.wantState("runs", Running); x.Deadline() != s.now+2*second {
		t.Errorf("a duration begins anew when the task is live again, it is %d", x.Deadline())
	}
	s.do(&Retry{ID: "waits"})
	if x := s.state.Task("waits"); x.State.Final() || x.Deadline() != 0 {
		t.Errorf("a time that is over counts again: %+v", x)
	}
}

// TestDeadlineInAdvance checks the deadline of a task that was assigned in advance. The task
// before it continues.
func TestDeadlineInAdvance(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "n", Timing{})
	s.submit("b", "n", Timing{Within: second})
	s.submit("c", "n", Timing{})
	for _, id := range []string{"a", "b", "c"} {
		s.wantState(id, Running)
	}
	s.wait(second)
	s.wantState("b", Failed)
	if x := s.wantState("a", Running); x.Attempt != 1 {
		t.Errorf("the task before it was taken away: %+v", x)
	}
	s.end("a", Success)
	s.end("c", Success)
}

// TestStartTime checks that a task starts at its time and not before.
func TestStartTime(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "", Timing{At: s.now + second})
	s.submit("past", "", Timing{At: s.now - second})
	s.wantState("past", Running)
	s.end("past", Success)
	s.wait(second - 1)
	s.wantState("a", Queued)
	s.wait(1)
	s.wantState("a", Running)
	s.refused(&Submit{ID: "far", Kind: Run, Options: &TaskOptions{Timing: Timing{At: s.now + MaxAhead + 1}}}, Invalid, "days ahead")
}
