package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// The short names of verbs work, and the help does not show them.
func TestShortNamesOfVerbs(t *testing.T) {
	for short, full := range map[string]string{
		"ns ls":           "ns list",
		"ns rm c0":        "ns remove c0",
		"task ls":         "task list",
		"job ls":          "job list",
		"queue ls":        "queue list",
		"cron ls":         "cron list",
		"cron rm nightly": "cron remove nightly",
		"node ls":         "node list",
	} {
		run := func(line string) (commandResult, string) {
			f := newFakeFarm(t)
			f.vars["c0"] = map[string]string{"x": "1"}
			f.tasks["t"] = &api.Task{Id: "t", State: "failed"}
			r := farmCommand(t.Context(), t, f, "", strings.Fields(line)...)
			return r, fmt.Sprintf("%v, %v, %d calls", f.vars, f.tasks, len(f.calls))
		}
		got, state := run(short)
		want, wantState := run(full)
		if got != want || want.code != 0 || state != wantState {
			t.Errorf("farm %s: %+v, %s\nfarm %s: %+v, %s", short, got, state, full, want, wantState)
		}
	}
	shown := regexp.MustCompile(`(?m)^  (.*, )?(rm|ls)[ ,]`)
	for _, group := range []string{"", "ns", "task", "job", "queue", "cron", "node"} {
		help := farmCommand(t.Context(), t, nil, "", strings.Fields("help "+group)...)
		if m := shown.FindString(help.out); m != "" || help.code != 0 {
			t.Errorf("farm help %s shows a short name: %q", group, m)
		}
	}
}

// The engine vm is called ssa in the API. Earlier versions used this name also for --engine.
func TestNamesOfEngines(t *testing.T) {
	tier.Nightly(t)
	for name, want := range map[string]string{"vm": "ssa", "ssa": "ssa", "yaegi": "yaegi"} {
		f := newFakeFarm(t)
		farmCommand(t.Context(), t, f, "", "submit", "--engine", name, "-c", "1 // value 1").check(t, 0, "1\n", "")
		if got := f.submitted()[0].Work.Engine; got != want {
			t.Errorf("--engine %s submits the engine %q, want %q", name, got, want)
		}
	}
	if r := farmCommand(t.Context(), t, nil, "", "submit", "--engine", "v8", "-c", "1"); r.code != exitUsage || !strings.Contains(r.err, "the engines are vm and yaegi") {
		t.Errorf("%+v", r)
	}
}
