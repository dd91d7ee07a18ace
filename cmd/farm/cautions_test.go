package main

import (
	"strings"
	"testing"
)

func TestRetryWithoutCautions(t *testing.T) {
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
	run("task retry --all").has(t, 0, "retried 2 tasks with cautions", "1 seen:", "1 unique:", "1 once:")
}
