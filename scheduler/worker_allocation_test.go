package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
)

func TestOnlySharedAllocationsServeAnotherJob(t *testing.T) {
	s := newReuseScene(t, OwnAllocations-1)
	for name, value := range map[string]string{"of-another-job": kinds.AllocationOfJob("a", "2"), "other-options": "b", "shared": "a"} {
		s.want(OK, "", &WorkerUp{Worker: name, Incarnation: 1, Slots: 4, Has: []string{allocationNeed + value}})
	}
	var ids []string
	submit := func(id string) {
		ids = append(ids, id)
		s.want(OK, s.alice, &Submit{ID: id, Kind: Run, Options: &TaskOptions{Needs: []string{allocationNeed + kinds.AllocationOfJob("a", "1")}}})
	}
	wantWorker := func(want string) {
		t.Helper()
		for _, id := range ids {
			if got := s.state.Task(id).Worker; got != want {
				t.Errorf("at level %d, task %s has the worker %q, want %q", s.state.Level, id, got, want)
			}
		}
	}
	submit("x")
	submit("y")
	wantWorker("")
	s.want(OK, "", &RaiseLevel{Level: OwnAllocations})
	submit("z") // in a state that was loaded at the new level
	wantWorker("shared")
}
