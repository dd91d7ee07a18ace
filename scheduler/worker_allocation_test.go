package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestOnlySharedAllocationsServeAnotherJob(t *testing.T) {
	s := newReuseScene(t, since.OwnAllocations-1)
	for name, value := range map[string]string{"of-another-job": kinds.AllocationOfJob("a", "2"), "other-options": "b", "shared": "a"} {
		s.want(record.OK, "", &record.WorkerUp{Worker: name, Incarnation: 1, Slots: 4, Has: []string{record.AllocationNeed + value}})
	}
	var ids []string
	submit := func(id string) {
		ids = append(ids, id)
		s.want(record.OK, s.alice, &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Needs: []string{record.AllocationNeed + kinds.AllocationOfJob("a", "1")}}})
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
	s.want(record.OK, "", &record.RaiseLevel{Level: since.OwnAllocations})
	submit("z") // in a state that was loaded at the new level
	wantWorker("shared")
}
