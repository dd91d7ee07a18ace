package chaos

import (
	"testing"

	"farm/tasks"
)

func TestRunWithoutReplaysFails(t *testing.T) {
	const loss = "attempt 1: worker n1 was lost: its lease has ended"
	for _, c := range []struct {
		name, worker, cause string
		state               tasks.State
		replayed            int
	}{
		{"on a survivor", "n2", loss, tasks.Succeeded, 1},
		{"on the restarted node", "n1", loss, tasks.Succeeded, 0},
		{"failed", "n2", loss, tasks.Failed, 0},
		{"retried", "n2", "attempt 1: panic: worker n1 was lost", tasks.Succeeded, 0},
	} {
		x := &harness{scenario: sample(t, "nodes"), options: RunOptions{Logf: t.Logf}, history: &history{}, report: &Report{}}
		x.checkReplays(map[string]*tasks.Info{"a": {State: c.state, Attempt: 2, Worker: c.worker, Causes: []string{c.cause}}})
		if x.report.Replayed != c.replayed || len(x.report.Violations) != 1-c.replayed {
			t.Errorf("%s: %d replays, violations %v", c.name, x.report.Replayed, x.report.Violations)
		}
	}
}
