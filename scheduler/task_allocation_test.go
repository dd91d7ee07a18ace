package scheduler

import (
	"slices"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestReuseIgnoresTheAllocations(t *testing.T) {
	in := func(hash string) func(*record.TaskOptions) {
		return func(o *record.TaskOptions) { o.Needs = append(o.Needs, record.AllocationNeed+hash) }
	}
	for level, from := range map[uint64]string{since.AllocationLabels - 1: "", since.AllocationLabels: "first"} {
		s := newReuseScene(t, level)
		has := slices.Sorted(slices.Values(append([]string{record.AllocationNeed + "a"}, runsEverything...)))
		s.want(record.OK, "", &record.WorkerUp{Worker: "lab", Incarnation: 1, Slots: 1, Has: has})
		s.submit(s.alice, "first", "", in("a"))
		s.want(record.OK, "", &record.Complete{Task: "first", Attempt: s.state.Task("first").Attempt, Worker: "lab", Incarnation: 1, Status: record.Success, InputsDone: 1})
		s.submit(s.alice, "longer", from, in("b"))
	}
}

func TestSubtasksOfAJobStayInItsAllocations(t *testing.T) {
	for level, want := range map[uint64]bool{since.AllocationLabels - 1: false, since.AllocationLabels: true} {
		s, needs := newReuseScene(t, level), []string{record.AllocationNeed + "a"}
		s.want(record.OK, "", &record.WorkerUp{Worker: "lab", Incarnation: 1, Slots: 1, Has: needs})
		s.want(record.OK, s.alice, &record.OpenJob{ID: "j"})
		s.want(record.OK, s.alice, &record.Submit{ID: "p", Job: "j", Kind: record.Run, Inputs: 1, Options: &record.TaskOptions{Needs: needs}})
		s.want(record.OK, "", &record.Complete{Task: "p", Attempt: s.state.Task("p").Attempt, Worker: "lab", Incarnation: 1, Status: record.Success, InputsDone: 1,
			Submits: []*record.Submit{{ID: "p/1", Job: "j", Kind: record.Run, Inputs: 1}, {ID: "p/2", Kind: record.Run}}})
		inside, outside := s.state.Task("p/1").Scope().Needs, s.state.Task("p/2").Scope().Needs
		if slices.Equal(inside, needs) != want || len(outside) > 0 {
			t.Errorf("level %d: the subtask in the job needs %v, and the other one %v", level, inside, outside)
		}
	}
}
