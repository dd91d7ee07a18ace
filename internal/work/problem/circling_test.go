package problem

import (
	"testing"

	"farm/internal/api"
)

func TestReturnedTasksAreStuck(t *testing.T) {
	f := healthy()
	f.Overview.RetryingTasks, f.Overview.Retrying = 2, []*api.FailureGroup{{Cause: "returned: workers keep stopping", Count: 2, Task: "long"}}
	if found := Find(f); len(found) != 1 || found[0].Kind != string(Stuck) || found[0].Task != "long" {
		t.Errorf("%v", found)
	}
	f.Overview.RetryingTasks, f.Overview.Retrying = 3, append(f.Overview.Retrying, &api.FailureGroup{Cause: "panic: no", Count: 1, Task: "bad"})
	if found := Find(f); len(found) != 2 || found[1].Message != "1 task tries again after a failed attempt" || found[1].Task != "bad" {
		t.Errorf("%v", found)
	}
}
