package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// awaited is the condition of a dependent task, recorded independently of the state.
type awaited struct {
	when      When
	endStates map[string]TaskState // final states of the other tasks; 0: not final
}

// recordDependencies records the dependencies of a submitted task, unless they are recorded
// already.
func (h *history) recordDependencies(s *State, task string) {
	t := s.Task(task)
	if t == nil || len(t.timing().After) == 0 || h.after[task] != nil || h.ended[task] {
		return
	}
	a := &awaited{t.Options.AfterWhen, map[string]TaskState{}}
	for _, id := range t.Options.After {
		a.update(s, id) // the same command may have removed the other task
	}
	h.after[task] = a
}

func finalState(s *State, id string) TaskState {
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
		a.endStates[id] = Failed
	}
}

// evaluate evaluates the condition: whether it holds now, and whether it can still hold later.
func (a *awaited) evaluate() (now, ever bool) {
	live, good, bad := 0, 0, 0
	for _, st := range a.endStates {
		switch st {
		case 0:
			live++
		case Succeeded:
			good++
		default:
			bad++
		}
	}
	switch a.when {
	case AllSucceeded:
		return live+bad == 0, bad == 0
	case AnySucceeded:
		return good > 0, good+live > 0
	default:
		return live == 0, true
	}
}

// checkDependents checks that a task waits exactly while its condition is open.
func (h *history) checkDependents(s *State) error {
	waiting := map[string][]*TaskRecord{}
	for id, t := range s.tasks.byID {
		now, ever := true, true
		if a := h.after[id]; a != nil && len(a.endStates) > 0 {
			now, ever = a.evaluate()
		}
		if t.State == Queued && t.awaiting == now || t.State == Running && !now || !ever && !now {
			return fmt.Errorf("%s task %s is held: %v, may go: %v, ever: %v", t.State, id, t.awaiting, now, ever)
		}
		for _, x := range t.Awaits() {
			waiting[x] = append(waiting[x], t)
		}
	}
	for id, list := range waiting {
		slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
		if !slices.Equal(list, s.dependencies.waiting[id]) || s.tasks.byID[id] == nil {
			return fmt.Errorf("%d tasks wait for %s, %d are noted", len(list), id, len(s.dependencies.waiting[id]))
		}
	}
	if len(waiting) != len(s.dependencies.waiting) || len(s.dependencies.ended) > 0 {
		return fmt.Errorf("%d tasks are waited for, %d are noted, %d have not fired", len(waiting), len(s.dependencies.waiting), len(s.dependencies.ended))
	}
	for id := range h.after {
		if s.tasks.byID[id] == nil && !h.ended[id] {
			delete(h.after, id)
		}
	}
	return nil
}

func (s *State) awaitingIn(space string) (n int) {
	for _, t := range s.tasks.byID {
		if t.awaiting && t.Home() == space {
			n++
		}
	}
	return n
}

// TestDependencies checks each condition with different ends of two tasks.
func TestDependencies(t *testing.T) {
	both := []string{"a", "b"}
	for _, c := range []struct {
		when  When
		ends  []Status // of a and b
		after []TaskState
	}{
		{AllSucceeded, []Status{Success, Success}, []TaskState{Queued, Running}},
		{AllSucceeded, []Status{Success, Permanent}, []TaskState{Queued, Failed}},
		{AllSucceeded, []Status{Stopped, Success}, []TaskState{Failed, Failed}},
		{AnySucceeded, []Status{Permanent, Success}, []TaskState{Queued, Running}},
		{AnySucceeded, []Status{Success, Permanent}, []TaskState{Running, Running}},
		{AnySucceeded, []Status{Permanent, Stopped}, []TaskState{Queued, Failed}},
		{AllFinished, []Status{Permanent, Stopped}, []TaskState{Queued, Running}},
	} {
		s := newScene(t, 9)
		s.submit("a", "", Timing{})
		s.submit("b", "", Timing{})
		s.submit("x", "n", Timing{After: both, AfterWhen: c.when})
		s.submit("other", "n", Timing{})
		s.wantState("other", Running) // x does not delay other tasks
		if got := s.wantState("x", Queued).Awaits(); !slices.Equal(got, both) {
			t.Errorf("it waits for %q", got)
		}
		for i, id := range both {
			s.end(id, c.ends[i])
			s.reload()
			s.wantState("x", c.after[i])
		}
		if x := s.state.Task("x"); x.State == Failed {
			if kind, why := x.Verdict(); kind != "dependency" || c.when == AllSucceeded && !strings.Contains(why, "task ") {
				t.Errorf("%v: %q %q", c, kind, why)
			}
		}
	}
}

// TestRefusedDependencies checks unknown tasks, cycles and limits.
func TestRefusedDependencies(t *testing.T) {
	s := newScene(t, 1)
	after := func(id string, o Timing) *Submit { return &Submit{ID: id, Kind: Run, Options: &TaskOptions{Timing: o}} }
	s.submit("a", "", Timing{})
	s.refused(after("x", Timing{After: []string{"a", "b"}, AfterWhen: AllSucceeded}), NotFound, "no task b")
	s.refused(after("x", Timing{After: []string{"x"}, AfterWhen: AllSucceeded}), Invalid, "cycle")
	s.refused(after("x", Timing{After: []string{"a", "a"}, AfterWhen: AllSucceeded}), Invalid, "twice")
	s.refused(after("x", Timing{After: []string{"a"}}), Invalid, "does not say")
	s.refused(after("x", Timing{AfterWhen: AllFinished}), Invalid, "waits for no other")
	var many []string
	for i := range MaxAfter + 1 {
		many = append(many, fmt.Sprint("a", i))
	}
	s.refused(after("x", Timing{After: many, AfterWhen: AllSucceeded}), Limit, fmt.Sprint(MaxAfter))
	for i := range MaxDependents {
		s.do(after(fmt.Sprint("d", i), Timing{After: []string{"a"}, AfterWhen: AllSucceeded}))
	}
	s.refused(after("x", Timing{After: []string{"a"}, AfterWhen: AllSucceeded}), Limit, fmt.Sprint(MaxDependents))
	s.end("a", Success)
	if len(s.state.dependencies.waiting) != 0 || s.state.Task("d0").Awaits() != nil {
		t.Error("what waited still does")
	}
}

// TestRetriedDependency checks that a retried task does not affect the tasks that waited for
// its first end.
func TestRetriedDependency(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", Timing{})
	s.submit("x", "", Timing{After: []string{"a"}, AfterWhen: AllSucceeded})
	s.submit("y", "", Timing{After: []string{"x"}, AfterWhen: AllSucceeded})
	s.end("a", Permanent)
	s.wantState("x", Failed)
	s.wantState("y", Failed) // the failure affects indirect dependents too
	s.refused(&Retry{ID: "x"}, Conflict, "task a, which it was to run after, failed")
	s.do(&Retry{ID: "a"})
	s.do(&Retry{ID: "x"})
	if got := s.wantState("x", Queued).Awaits(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("x waits for %q", got)
	}
	s.end("a", Success)
	s.end("x", Success)
	s.wantState("y", Failed)
	// Finished tasks count at once.
	s.submit("z", "", Timing{After: []string{"a", "x"}, AfterWhen: AllSucceeded})
	s.wantState("z", Running)
}

// TestRetryAfterRemoved retries tasks that depend on a removed task, whose final state is
// unknown.
func TestRetryAfterRemoved(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", Timing{})
	for id, when := range map[string]When{"all": AllSucceeded, "any": AnySucceeded, "finished": AllFinished} {
		s.submit(id, "", Timing{After: []string{"a"}, AfterWhen: when})
		s.do(&Cancel{ID: id})
	}
	s.end("a", Permanent)
	s.do(&RemoveTask{ID: "a"})
	s.refused(&Retry{ID: "all"}, Conflict, "task a, which it was to run after, is no longer kept")
	s.refused(&Retry{ID: "any"}, Conflict, "none of the 1 tasks it was to run after succeeded")
	s.do(&Retry{ID: "finished"})
	s.wantState("finished", Running)
}

// TestReplaceAfterRemoved replaces tasks that depend on a removed task. The new tasks start or
// fail, and do not wait for ever.
func TestReplaceAfterRemoved(t *testing.T) {
	s := newScene(t, 2)
	s.submit("a", "", Timing{})
	s.do(&OpenJob{ID: "j"})
	for id, when := range map[string]When{"all": AllSucceeded, "finished": AllFinished} {
		s.do(&Submit{ID: id, Job: "j", Kind: Run, Inputs: 1, Options: &TaskOptions{Timing: Timing{After: []string{"a"}, AfterWhen: when}}})
	}
	s.do(&CancelJob{ID: "j"})
	s.end("a", Permanent)
	s.do(&RemoveTask{ID: "a"})
	for _, id := range []string{"all", "finished"} {
		s.do(&Replace{Job: "j", Round: 1, Task: id, Items: []Replacement{{ID: id + "/0/r1"}}, Last: true})
	}
	s.wantState("all/0/r1", Failed)
	s.end("finished/0/r1", Success)
	if j := s.state.Job("j"); j.Finished == 0 || j.Succeeded != 1 || j.Failed != 1 {
		t.Errorf("the job is %+v", j)
	}
}

// TestLongDependencyChain checks the failure of a task on which 20,000 others depend in a
// chain.
func TestLongDependencyChain(t *testing.T) {
	s := newScene(t, 1)
	s.submit("t0", "", Timing{})
	const n = 20_000
	for i := 1; i < n; i++ {
		s.submit(fmt.Sprint("t", i), "", Timing{After: []string{fmt.Sprint("t", i-1)}, AfterWhen: AllSucceeded})
	}
	s.end("t0", Permanent)
	if len(s.state.tasks.byID) != 0 || s.state.Failed != n {
		t.Errorf("%d tasks live, %d failed", len(s.state.tasks.byID), s.state.Failed)
	}
}
