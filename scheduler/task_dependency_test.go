package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
)

// awaited is the condition of a dependent task, recorded independently of the state.
type awaited struct {
	when      record.When
	endStates map[string]record.TaskState // final states of the other tasks; 0: not final
}

// recordDependencies records the dependencies of a submitted task, unless they are recorded
// already.
func (h *history) recordDependencies(s *State, task string) {
	t := s.Task(task)
	if t == nil || len(t.Timing().After) == 0 || h.after[task] != nil || h.ended[task] {
		return
	}
	a := &awaited{t.Options.AfterWhen, map[string]record.TaskState{}}
	for _, id := range t.Options.After {
		a.update(s, id) // the same command may have removed the other task
	}
	h.after[task] = a
}

func finalState(s *State, id string) record.TaskState {
	if t := s.Task(id); t.State.Final() {
		return t.State
	}
	return 0
}

// update records the current state of a task. A removed task counts as failed if its final state
// was not recorded.
func (a *awaited) update(s *State, id string) {
	if s.Task(id) != nil {
		a.endStates[id] = finalState(s, id)
	} else if a.endStates[id] == 0 {
		a.endStates[id] = record.Failed
	}
}

// evaluate evaluates the condition: whether it holds now, and whether it can still hold later.
func (a *awaited) evaluate() (now, ever bool) {
	live, good, bad := 0, 0, 0
	for _, st := range a.endStates {
		switch st {
		case 0:
			live++
		case record.Succeeded:
			good++
		default:
			bad++
		}
	}
	switch a.when {
	case record.AllSucceeded:
		return live+bad == 0, bad == 0
	case record.AnySucceeded:
		return good > 0, good+live > 0
	default:
		return live == 0, true
	}
}

// checkDependents checks that a task waits exactly while its condition is open.
func (h *history) checkDependents(s *State) error {
	waiting := map[string][]*record.Task{}
	for id, t := range liveTasks(s) {
		now, ever := true, true
		if a := h.after[id]; a != nil && len(a.endStates) > 0 {
			now, ever = a.evaluate()
		}
		if (t.State == record.Queued && t.Awaiting == now) || (t.State == record.Running && !now) || (!ever && !now) {
			return fmt.Errorf("%s task %s is held: %v, may go: %v, ever: %v", t.State, id, t.Awaiting, now, ever)
		}
		for _, x := range t.Awaits() {
			waiting[x] = append(waiting[x], t)
		}
	}
	for id, list := range waiting {
		slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
		if !slices.Equal(list, s.dependencies.WaitingFor(id)) || s.tasks.Live(id) == nil {
			return fmt.Errorf("%d tasks wait for %s, %d are noted", len(list), id, len(s.dependencies.WaitingFor(id)))
		}
	}
	if err := s.dependencies.Check(&s.live); err != nil {
		return err
	}
	for id := range h.after {
		if s.tasks.Live(id) == nil && !h.ended[id] {
			delete(h.after, id)
		}
	}
	return nil
}

func (s *State) awaitingIn(space string) (n int) {
	for _, t := range liveTasks(s) {
		if t.Awaiting && t.Home() == space {
			n++
		}
	}
	return n
}

// TestDependencies checks each condition with different ends of two tasks.
func TestDependencies(t *testing.T) {
	both := []string{"a", "b"}
	for _, c := range []struct {
		when  record.When
		ends  []record.Status // of a and b
		after []record.TaskState
	}{
		{record.AllSucceeded, []record.Status{record.Success, record.Success}, []record.TaskState{record.Queued, record.Running}},
		{record.AllSucceeded, []record.Status{record.Success, record.Permanent}, []record.TaskState{record.Queued, record.Failed}},
		{record.AllSucceeded, []record.Status{record.Stopped, record.Success}, []record.TaskState{record.Failed, record.Failed}},
		{record.AnySucceeded, []record.Status{record.Permanent, record.Success}, []record.TaskState{record.Queued, record.Running}},
		{record.AnySucceeded, []record.Status{record.Success, record.Permanent}, []record.TaskState{record.Running, record.Running}},
		{record.AnySucceeded, []record.Status{record.Permanent, record.Stopped}, []record.TaskState{record.Queued, record.Failed}},
		{record.AllFinished, []record.Status{record.Permanent, record.Stopped}, []record.TaskState{record.Queued, record.Running}},
	} {
		s := newScene(t, 9)
		s.submit("a", "", record.Timing{})
		s.submit("b", "", record.Timing{})
		s.submit("x", "n", record.Timing{After: both, AfterWhen: c.when})
		s.submit("other", "n", record.Timing{})
		s.wantState("other", record.Running) // x does not delay other tasks
		if got := s.wantState("x", record.Queued).Awaits(); !slices.Equal(got, both) {
			t.Errorf("it waits for %q", got)
		}
		for i, id := range both {
			s.end(id, c.ends[i])
			s.reload()
			s.wantState("x", c.after[i])
		}
		if x := s.state.Task("x"); x.State == record.Failed {
			if kind, why := x.Verdict(); kind != "dependency" || (c.when == record.AllSucceeded && !strings.Contains(why, "task ")) {
				t.Errorf("%v: %q %q", c, kind, why)
			}
		}
	}
}

// TestRefusedDependencies checks unknown tasks, cycles and limits.
func TestRefusedDependencies(t *testing.T) {
	s := newScene(t, 1)
	after := func(id string, o record.Timing) *record.Submit {
		return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Timing: o}}
	}
	s.submit("a", "", record.Timing{})
	s.refused(after("x", record.Timing{After: []string{"a", "b"}, AfterWhen: record.AllSucceeded}), record.NotFound, "no task b")
	s.refused(after("x", record.Timing{After: []string{"x"}, AfterWhen: record.AllSucceeded}), record.Invalid, "cycle")
	s.refused(after("x", record.Timing{After: []string{"a", "a"}, AfterWhen: record.AllSucceeded}), record.Invalid, "twice")
	s.refused(after("x", record.Timing{After: []string{"a"}}), record.Invalid, "does not say")
	s.refused(after("x", record.Timing{AfterWhen: record.AllFinished}), record.Invalid, "waits for no other")
	var many []string
	for i := range record.MaxAfter + 1 {
		many = append(many, fmt.Sprint("a", i))
	}
	s.refused(after("x", record.Timing{After: many, AfterWhen: record.AllSucceeded}), record.Limit, fmt.Sprint(record.MaxAfter))
	for i := range record.MaxDependents {
		s.do(after(fmt.Sprint("d", i), record.Timing{After: []string{"a"}, AfterWhen: record.AllSucceeded}))
	}
	s.refused(after("x", record.Timing{After: []string{"a"}, AfterWhen: record.AllSucceeded}), record.Limit, fmt.Sprint(record.MaxDependents))
	s.end("a", record.Success)
	if s.state.dependencies.Check(&s.state.live) != nil || s.state.live.Any(func(t *record.Task) bool { return t.Awaits() != nil }) || s.state.Task("d0").Awaits() != nil {
		t.Error("what waited still does")
	}
}

// TestRetriedDependency checks that a retried task does not affect the tasks that waited for
// its first end.
func TestRetriedDependency(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", record.Timing{})
	s.submit("x", "", record.Timing{After: []string{"a"}, AfterWhen: record.AllSucceeded})
	s.submit("y", "", record.Timing{After: []string{"x"}, AfterWhen: record.AllSucceeded})
	s.end("a", record.Permanent)
	s.wantState("x", record.Failed)
	s.wantState("y", record.Failed) // the failure affects indirect dependents too
	s.refused(&record.Retry{ID: "x"}, record.Conflict, "task a, which it was to run after, failed")
	s.do(&record.Retry{ID: "a"})
	s.do(&record.Retry{ID: "x"})
	if got := s.wantState("x", record.Queued).Awaits(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("x waits for %q", got)
	}
	s.end("a", record.Success)
	s.end("x", record.Success)
	s.wantState("y", record.Failed)
	// Finished tasks count at once.
	s.submit("z", "", record.Timing{After: []string{"a", "x"}, AfterWhen: record.AllSucceeded})
	s.wantState("z", record.Running)
}

// TestRetryAfterRemoved retries tasks that depend on a removed task, whose final state is
// unknown.
func TestRetryAfterRemoved(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", record.Timing{})
	for id, when := range map[string]record.When{"all": record.AllSucceeded, "any": record.AnySucceeded, "finished": record.AllFinished} {
		s.submit(id, "", record.Timing{After: []string{"a"}, AfterWhen: when})
		s.do(&record.Cancel{ID: id})
	}
	s.end("a", record.Permanent)
	s.do(&record.RemoveTask{ID: "a"})
	s.refused(&record.Retry{ID: "all"}, record.Conflict, "task a, which it was to run after, is no longer kept")
	s.refused(&record.Retry{ID: "any"}, record.Conflict, "none of the 1 tasks it was to run after succeeded")
	s.do(&record.Retry{ID: "finished"})
	s.wantState("finished", record.Running)
}

// TestReplaceAfterRemoved replaces tasks that depend on a removed task. The new tasks start or
// fail, and do not wait for ever.
func TestReplaceAfterRemoved(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", record.Timing{})
	s.do(&record.OpenJob{ID: "j"})
	for id, when := range map[string]record.When{"all": record.AllSucceeded, "finished": record.AllFinished} {
		s.do(&record.Submit{ID: id, Job: "j", Kind: record.Run, Inputs: 1, Options: &record.TaskOptions{Timing: record.Timing{After: []string{"a"}, AfterWhen: when}}})
	}
	s.do(&record.CancelJob{ID: "j"})
	s.end("a", record.Permanent)
	s.do(&record.RemoveTask{ID: "a"})
	for _, id := range []string{"all", "finished"} {
		s.do(&record.Replace{Job: "j", Round: 1, Task: id, Items: []record.Replacement{{ID: id + "/0/r1"}}, Last: true})
	}
	s.wantState("all/0/r1", record.Failed)
	s.end("finished/0/r1", record.Success)
	if j := s.state.Job("j"); j.Finished == 0 || j.Succeeded != 1 || j.Failed != 1 {
		t.Errorf("the job is %+v", j)
	}
}

// TestLongDependencyChain checks the failure of a task on which 20,000 others depend in a
// chain.
func TestLongDependencyChain(t *testing.T) {
	s := newScene(t, 1)
	s.submit("t0", "", record.Timing{})
	const n = 20_000
	for i := 1; i < n; i++ {
		s.submit(fmt.Sprint("t", i), "", record.Timing{After: []string{fmt.Sprint("t", i-1)}, AfterWhen: record.AllSucceeded})
	}
	s.end("t0", record.Permanent)
	if s.state.tasks.Len() != 0 || s.state.Counts().Failed != n {
		t.Errorf("%d tasks live, %d failed", s.state.tasks.Len(), s.state.Counts().Failed)
	}
}
