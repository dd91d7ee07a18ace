package view

import (
	"testing"

	"farm/tasks"
)

func TestStageProgressTellsTasksFromInputs(t *testing.T) {
	for want, j := range map[string]*tasks.Job{
		"6/9 done, 1 failed, 2 skipped":         {State: "failed", Inputs: 9, Done: 6, Total: 9, Failed: 3, Skipped: 2, SkippedTasks: 2},
		"60/90 done, 1 task failed, 20 skipped": {State: "failed", Inputs: 90, Done: 60, Total: 9, Failed: 3, Skipped: 20, SkippedTasks: 2},
	} {
		if got := StageProgress(j); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
