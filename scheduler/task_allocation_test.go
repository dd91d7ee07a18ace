package scheduler

import (
	"slices"
	"testing"
)

func TestReuseIgnoresTheAllocations(t *testing.T) {
	in := func(hash string) func(*TaskOptions) {
		return func(o *TaskOptions) { o.Needs = append(o.Needs, allocationNeed+hash) }
	}
	for level, from := range map[uint64]string{allocationLabels - 1: "", allocationLabels: "first"} {
		s := newReuseScene(t, level)
		has := slices.Sorted(slices.Values(append([]string{allocationNeed + "a"}, runsEverything...)))
		s.want(OK, "", &WorkerUp{Worker: "lab", Incarnation: 1, Slots: 1, Has: has})
		s.submit(s.alice, "first", "", in("a"))
		s.want(OK, "", &Complete{Task: "first", Attempt: s.state.Task("first").Attempt, Worker: "lab", Incarnation: 1, Status: Success, InputsDone: 1})
		s.submit(s.alice, "longer", from, in("b"))
	}
}

func TestSubtasksOfAJobStayInItsAllocations(t *testing.T) {
	for level, want := range map[uint64]bool{allocationLabels - 1: false, allocationLabels: true} {
		s, needs := newReuseScene(t, level), []string{allocationNeed + "a"}
		s.want(OK, "", &WorkerUp{Worker: "lab", Incarnation: 1, Slots: 1, Has: needs})
		s.want(OK, s.alice, &OpenJob{ID: "j"})
		s.want(OK, s.alice, &Submit{ID: "p", Job: "j", Kind: Run, Inputs: 1, Options: &TaskOptions{Needs: needs}})
		s.want(OK, "", &Complete{Task: "p", Attempt: s.state.Task("p").Attempt, Worker: "lab", Incarnation: 1, Status: Success, InputsDone: 1,
			Submits: []*Submit{{ID: "p/1", Job: "j", Kind: Run, Inputs: 1}, {ID: "p/2", Kind: Run}}})
		inside, outside := s.state.Task("p/1").Scope().Needs, s.state.Task("p/2").Scope().Needs
		if slices.Equal(inside, needs) != want || len(outside) > 0 {
			t.Errorf("level %d: the subtask in the job needs %v, and the other one %v", level, inside, outside)
		}
	}
}
