package remote

import (
	"testing"

	"farm/tasks"
)

func TestRoundsWithoutTasksKeepAnAllocation(t *testing.T) {
	status := &tasks.Status{Workers: []tasks.WorkerStatus{
		{ID: "idle", State: "draining"},
		{ID: "in a sprint", State: "ready", Busy: 2},
		{ID: "before a store", State: "draining", Assigned: 2},
	}}
	for worker, want := range map[string]bool{"idle": false, "gone": false, "in a sprint": true, "before a store": true} {
		if got := hasWork(status, worker); got != want {
			t.Errorf("the worker that is %s has work: %t", worker, got)
		}
	}
}
