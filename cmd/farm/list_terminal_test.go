package main

import (
	"context"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/testutil/tier"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// onTerminal runs a command whose output is a terminal of 80 columns.
func onTerminal(t *testing.T, f *fakeFarm, args ...string) commandResult {
	var out, errs strings.Builder
	a := fakeApp(t, f, &console.Streams{In: strings.NewReader(""), Out: &out, Err: &errs, OutTerm: true, Width: 80})
	code := a.run(t.Context(), append([]string{"farm"}, args...))
	return commandResult{code, out.String(), errs.String()}
}

// shows checks that a command has succeeded, and has printed each text to one of its streams.
func (r commandResult) shows(t *testing.T, texts ...string) {
	t.Helper()
	r.err += r.out
	r.has(t, 0, texts...)
}

func TestTaskListLeavesOutBatchesOnATerminal(t *testing.T) {
	tier.Nightly(t)
	farm, mux := taskstest.New(t), tasks.NewMux()
	tasks.Declare[int, int]("divide", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return 9876 / n, nil })
	farm.Serve(mux, tasks.WorkerOptions{})
	f := &fakeFarm{addr: farm.Addr()}
	run := func(input, line string) commandResult {
		return farmCommand(t.Context(), t, f, input, strings.Fields(line)...)
	}
	run("", "submit --id mine --handler divide --json-input 2").has(t, 0)
	run("1\n1\n", "map --handler divide").has(t, 0)
	onTerminal(t, f, "task", "list").shows(t, "HANDLER", "divide", "mine", "2 of the newest 3 tasks")
	run(strings.Repeat("1\n", 110), "map --id large --handler divide").has(t, 0)
	run("0\n", "map --id broken --retries 0 --handler divide").has(t, exitFailed)
	onTerminal(t, f, "task", "list").shows(t, "mine", "4938", "broken.0", "112 of the newest 114 tasks")

	for flags, want := range map[string]int{"": 3, "--job large": 101, "--state succeeded": 101, "--limit 7": 8, "-o {{.id}}": 100} {
		r := onTerminal(t, f, strings.Fields("task list "+flags)...)
		if got := strings.Count(r.out, "\n"); got != want {
			t.Errorf("%q: %d lines, want %d", flags, got, want)
		}
	}
	if r := run("", "task list --state succeeded"); strings.Count(r.out, "\t") != 100*8 || r.err != "" {
		t.Errorf("a pipe gets %+v, want 100 rows of 9 columns", r)
	}
	if r := run("", "task list"); strings.Count(r.out, "\t") != 100*9 {
		t.Errorf("a pipe gets %+v, want 100 rows with a further column for the cautions", r)
	}
}

// Like release 0.8, the fake farm names no sources.
func TestTaskListWithoutSourcesOnATerminal(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	onTerminal(t, f, "submit", "--id", "mine", "-c", "1").has(t, 0)
	onTerminal(t, f, "task", "list").shows(t, "mine")
}

func TestQueueListShowsLimitsOfKeysOnATerminal(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	onTerminal(t, f, "queue", "set", "--key-rate", "100/m", "--key-concurrency", "2", "mail").has(t, 0)
	onTerminal(t, f, "queue", "list").shows(t, "DELAYED", "LIMITED", "KEYS", "mail limits each key to 100/m, 2 at a time")
	if r := farmCommand(t.Context(), t, f, "", "queue", "list"); strings.Contains(r.out+r.err, "100/m") {
		t.Errorf("a pipe gets the limits of keys: %+v", r)
	}
}
