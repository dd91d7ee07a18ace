package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestRetryWithoutCautions(t *testing.T) {
	tier.Nightly(t)
	run := commandsWithHandlers(t)
	run("submit --id seen --handler fail").has(t, exitFailed)
	run("submit --id plain --detach --handler fail").has(t, 0)
	run("submit --id keyed --detach --unique pay --fail-after-losses 1 --handler fail").has(t, 0)
	run("submit --after plain --after keyed --after-finished --handler pass").has(t, 0)

	run("task show -o {{.cautions}} keyed").check(t, 0, "[unique once]\n", "")
	if shown := run("task show seen").out; !strings.Contains(shown, "caution    seen: its client may have seen the failure") {
		t.Errorf("the task is shown as %s", shown)
	}
	listed := run("task list --state failed")
	listed.has(t, 0, "listed 2 tasks with cautions", "1 once: it was meant")
	if !strings.Contains(listed.out, "declined\tunique,once\n") {
		t.Errorf("the list is %s", listed.out)
	}
	run("task retry --without-cautions plain").has(t, exitUsage, "needs --all")

	run("queue pause default").has(t, 0)
	spared := run("task retry --all --without-cautions")
	spared.has(t, 0, "left out 2 tasks with cautions", "1 unique:", "retried 1 task\n")
	if spared.out != "plain\n" {
		t.Errorf("the command has retried %q", spared.out)
	}
	run("task retry --all").has(t, exitRefused, "retried 0 tasks", "left out 2 tasks with cautions", "add --accept once or --accept seen")
	run("task retry --all --accept typo").has(t, exitUsage, "use one of")
	run("task retry --all --accept once").has(t, exitRefused, "retried 1 task\n", "add --accept seen")
	run("task retry --all --accept seen").check(t, 0, "seen\n", "farm: retried 1 task\n")
}

func TestCautionsTellWhatHasHappened(t *testing.T) {
	tier.Nightly(t)
	run := commandsWithHandlers(t)
	wantShown := func(id string, lines ...string) {
		t.Helper()
		for _, line := range lines {
			if shown := run("task show " + id).out; !strings.Contains(shown, line+"\n") {
				t.Errorf("task %s lacks the line %q:\n%s", id, line, shown)
			}
		}
	}
	run("submit --id refund --detach --retries 5 --handler refund --json-input 250").has(t, 0)
	run("submit --id keyed --detach --unique pay --handler fail").has(t, 0)
	run("submit --after refund --after keyed --after-finished --handler pass").has(t, 0)
	wantShown("refund", "input      250", "caution    no-retry: its handler has failed through tasks.DoNotRetry")
	wantShown("keyed", "again; no task with that key has succeeded since")
	run("submit --unique pay --handler pass").has(t, 0)
	wantShown("keyed", "again; a task with that key has succeeded since")
	run("task retry --all --without-cautions").has(t, 0, "left out 2 tasks with cautions", "1 no-retry:")
}
