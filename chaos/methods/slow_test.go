package methods

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/internal/work/warning"
	"farm/tasks"
)

// The labels force the namespace to another worker for each call, as if its holder were always
// busy.
func TestMovingNamespaceGetsOneWarning(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	var notices []string
	for i := range 2*warning.SlowRepeats + 2 {
		task := u.task("Buffer.Bump")
		task.Labels = map[string]string{"node": []string{"a", "b"}[i%2]}
		info := u.run(task)
		if info.Notice != "" {
			notices = append(notices, info.Notice)
		}
		if i < warning.SlowRepeats && info.Notice != "" {
			t.Errorf("call %d already has the notice %q", i, info.Notice)
		}
		isLoad := func(s tasks.SlowStep) bool { return strings.HasPrefix(s.Text, "loaded all of Data (2MiB), because ") }
		if loads := slices.ContainsFunc(info.Slow, isLoad); loads != (i > 0) {
			t.Errorf("call %d has the steps %+v", i, info.Slow)
		}
	}
	want := "namespace " + u.ns.Name() + " is slow: task after task has loaded all of Data"
	if len(notices) != 1 || !strings.Contains(notices[0], want) {
		t.Errorf("the notices are %q, want one with %q", notices, want)
	}
}

func TestWarmMethodHasNoSlowStep(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	task := u.task("Buffer.Bump")
	task.Labels = map[string]string{"node": "a"}
	if steps := u.run(task).Slow; len(steps) != 1 || steps[0].Cause != "new" {
		t.Errorf("the first call has the steps %+v, want one for a new variable", steps)
	}
	if steps := u.run(task).Slow; len(steps) > 0 {
		t.Errorf("the second call has the steps %+v", steps)
	}
}
