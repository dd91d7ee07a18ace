package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func TestSubmitExplainsBareDeclarations(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	for source, want := range map[string]bool{
		"func F() {}":                               true,
		"package p\nvar n int\nfunc F() {}":         true,
		"func F() {}\nF()":                          false,
		"package main\nfunc F() {}\nfunc main() {}": false,
		"func F() {} // print hello":                false,
		"func F() int { return 1 }\nvar n = F()":    false,
		"var n int":                                 false,
	} {
		r := farmCommand(t.Context(), t, f, source, "submit", "-")
		if r.code != 0 || strings.Contains(r.err, "stdin only declares functions") != want {
			t.Errorf("%q: %+v", source, r)
		}
	}
	farmCommand(t.Context(), t, f, "func F() {}", "submit", "--ns", "a", "-").check(t, 0, "", "")
}

// commandsWithHandlers returns a function that runs command lines on a farm with the handlers
// "pass" and "fail".
func commandsWithHandlers(t *testing.T) func(line string) commandResult {
	farm, mux := taskstest.New(t), tasks.NewMux()
	tasks.Declare[struct{}, struct{}]("pass", tasks.Task{}).Handle(mux, func(context.Context, struct{}) (struct{}, error) { return struct{}{}, nil })
	tasks.Declare[struct{}, struct{}]("fail", tasks.Task{}).Handle(mux, func(context.Context, struct{}) (struct{}, error) { return struct{}{}, errors.New("declined") })
	tasks.Declare[int, struct{}]("refund", tasks.Task{}).Handle(mux, func(context.Context, int) (struct{}, error) {
		return struct{}{}, tasks.DoNotRetry(errors.New("it may have been paid"))
	})
	farm.Serve(mux, tasks.WorkerOptions{})
	return func(line string) commandResult {
		return farmCommand(t.Context(), t, &fakeFarm{addr: farm.Addr()}, "", strings.Fields(line)...)
	}
}

func TestRetryOfAnUnconfirmedTaskWarns(t *testing.T) {
	tier.Nightly(t)
	run := commandsWithHandlers(t)
	run("submit --id heard --handler fail").has(t, exitFailed)
	run("task retry heard").has(t, 0, "its client may have seen the failure")
	run("submit --id unheard --detach --handler fail").has(t, 0)
	run("submit --after unheard --after-finished --handler pass").has(t, 0)
	run("task retry unheard").check(t, 0, "", "")
}

func TestAdviceForManyDependenciesWorks(t *testing.T) {
	tier.Nightly(t)
	run := commandsWithHandlers(t)
	submit := func(flags string) string {
		return strings.TrimSpace(run("submit --detach --handler pass " + flags).out)
	}
	run("queue pause q1").has(t, 0)
	var invoices, groups []string
	for i := range 101 {
		invoices = append(invoices, submit(fmt.Sprint("--queue q", i/100)))
	}
	run("submit --handler pass --after "+strings.Join(invoices, ",")).has(t, exitRefused, "the limit is 100: let one task wait for each group of up to 100")
	for ids := range slices.Chunk(invoices, 100) {
		groups = append(groups, submit("--after "+strings.Join(ids, ",")))
	}
	summary := submit("--after " + strings.Join(groups, ","))
	run("task wait "+groups[0]).has(t, 0)
	run("task show -o {{.state}} "+summary).check(t, 0, "queued\n", "")
	run("queue resume q1").has(t, 0)
	run("task wait "+summary).has(t, 0)
}
