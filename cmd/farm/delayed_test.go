package main

import (
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks/taskstest"
)

// Commands that leave a delayed or cancelled task as it is say so.
func TestUnchangedTaskIsNamed(t *testing.T) {
	tier.Nightly(t)
	f := &fakeFarm{addr: taskstest.New(t).Addr()}
	run := func(args ...string) commandResult { return farmCommand(t.Context(), t, f, "", args...) }
	submit := []string{"submit", "--detach", "--json", "--id", "later", "--delay", "1h", "--handler", "h"}
	run(submit...).check(t, 0, `{"id":"later"}`+"\n", "")
	run("task", "retry", "later").check(t, 0, "",
		"farm: task later has not run yet, so it keeps its start time: to run it now, cancel it and then retry it\n")
	run("task", "cancel", "later").check(t, 0, "", "")
	run(submit...).check(t, 0, `{"id":"later","existing":"cancelled"}`+"\n",
		`farm: no new task, because a cancelled task has this ID: to run the work a second time, use another ID or "farm task retry later"`+"\n")
	run("task", "retry", "later").has(t, 0, "task later runs at once")
}
