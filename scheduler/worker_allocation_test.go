package scheduler

import "testing"

func TestOnlySharedAllocationsServeAnotherJob(t *testing.T) {
	s := newReuseScene(t, OwnAllocations-1)
	for name, value := range map[string]string{"of-another-job": "a.job-2", "other-options": "b", "shared": "a"} {
		s.want(OK, "", &WorkerUp{Worker: name, Incarnation: 1, Slots: 4, Has: []string{allocationNeed + value}})
	}
	ids := []string{"x", "y", "z"}
	for _, id := range ids {
		s.want(OK, s.alice, &Submit{ID: id, Kind: Run, Options: &TaskOptions{Needs: []string{allocationNeed + "a.job-1"}}})
	}
	wantWorker := func(want string) {
		t.Helper()
		for _, id := range ids {
			if got := s.Task(id).Worker; got != want {
				t.Errorf("at level %d, task %s has the worker %q, want %q", s.Level, id, got, want)
			}
		}
	}
	wantWorker("")
	s.want(OK, "", &RaiseLevel{Level: OwnAllocations})
	wantWorker("shared")
}
