package apiconv

import (
	"strings"
	"testing"

	"farm/scheduler"
)

func TestConflictBeginsWithTheEarlierTask(t *testing.T) {
	for state, want := range map[scheduler.TaskState]string{
		scheduler.Queued:    "task pay exists and is queued, ",
		scheduler.Running:   "task pay exists and is running, ",
		scheduler.Succeeded: "task pay exists and has succeeded, ",
		scheduler.Failed:    "task pay exists and has failed, ",
		scheduler.Cancelled: "task pay exists and was cancelled, ",
	} {
		got := OtherTask(&scheduler.TaskRecord{ID: "pay", State: state}, &scheduler.Submit{Namespace: "other"})
		if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "run twice") {
			t.Errorf("%s: the conflict is %q", state, got)
		}
	}
}
