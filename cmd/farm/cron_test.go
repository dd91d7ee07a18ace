package main

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// TestCronAddTakesOptions checks that "farm cron add" and "farm submit" create the same
// task from the same flags.
func TestCronAddTakesOptions(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	options := []string{"--queue", "q", "--key", "k", "--label", "gpu=1", "--unique", "u", "--unique-while", "1h", "--priority", "3", "--retries", "2", "--backoff", "2s",
		"--backoff-max", "3s", "--timeout", "4s", "--delay", "5s", "--keep", "6h", "--deadline", "7h"}
	for _, what := range [][]string{{"-c", "6*7", "--ns", "n", "--engine", "ssa", "--arg", "a=b"}, {"--handler", "resize", "--json-input", "[1]"}} {
		run := func(verb []string, args ...string) *api.Call {
			t.Helper()
			if r := farmCommand(t.Context(), t, f, "", append(append(append(verb, options...), what...), args...)...); r.code != 0 {
				t.Fatalf("%+v", r)
			}
			for _, c := range slices.Backward(f.calls) {
				if c.GetSubmit() != nil || c.GetPutSchedule() != nil {
					return c
				}
			}
			return nil
		}
		once := run([]string{"submit", "--detach"}).GetSubmit()
		often := run([]string{"cron", "add"}, "nightly", "@daily").GetPutSchedule().GetSchedule().GetTask()
		once.Id = ""
		once.ReportsWaits = false // it describes the client, and is not an option
		if !proto.Equal(once, often) || once.Queue != "q" || once.Unique.GetPeriod() != 3600e9 || once.Keep != 6*3600e9 {
			t.Errorf("submitted once:\n%v\nand often:\n%v", once, often)
		}
	}
	if r := farmCommand(t.Context(), t, f, "", "cron", "add", "--handler", "h", "--engine", "ssa", "n", "@daily"); r.code != exitUsage {
		t.Errorf("a handler with an engine: %+v", r)
	}
}

// TestCron checks the verbs of "farm cron" and their requests to the farm.
func TestCron(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult {
		return farmCommand(t.Context(), t, f, "", append([]string{"cron"}, args...)...)
	}
	r := run("add", "--tz", "Europe/Berlin", "--catch-up", "one", "--retries", "2", "--deadline", "1h", "--replace", "-c", "6*7", "n", "*/5 * * * mon")
	if r.code != 0 || !strings.Contains(r.err, "next at 2026-11-27T02:30:00+01:00") {
		t.Errorf("%+v", r)
	}
	p := f.calls[len(f.calls)-1].GetPutSchedule()
	if s := p.GetSchedule(); !p.GetReplace() || s.Name != "n" || s.Spec != "*/5 * * * mon" || s.Zone != "Europe/Berlin" || s.CatchUp != "one" || s.Task.Id != "" ||
		s.Task.Work.Source != "6*7" || s.Task.Within != 3600e9 || s.Task.Retries != 2 || s.Task.Backoff != 1e9 {
		t.Errorf("%v", p)
	}
	n := len(f.calls)
	for _, bad := range [][]string{{"add", "n", "* * * * *"}, {"add", "-c", "1", "n", "* * *"}, {"add", "-c", "1", "--tz", "Mars", "n", "@daily"}, {"add", "-c", "1", "--catch-up", "some", "n", "@daily"},
		{"add", "-c", "1", "--deadline", "-1s", "n", "@daily"}, {"pause"}, {"show", "a", "b"}} {
		if r := run(bad...); r.code != exitUsage {
			t.Errorf("%q: %+v", bad, r)
		}
	}
	if len(f.calls) != n {
		t.Error("wrong usage reached the farm")
	}
	if r := run("add", "-c", "x +", "n", "@daily"); r.code != exitFailed || len(f.calls) != n {
		t.Errorf("a typo: %+v", r)
	}
	if r := run("list"); r.code != 0 || !strings.Contains(r.out, "nightly") || !strings.Contains(r.out, "2026-11-27T02:30:00+01:00") {
		t.Errorf("%+v", r)
	}
	if r := run("show", "nightly"); r.code != 0 || !strings.Contains(r.out, "2026-11-27T02:30:00+01:00") || !strings.Contains(r.out, "source     6*7") {
		t.Errorf("%+v", r)
	}
	if r := run("pause", "--json", "nightly"); r.code != 0 || !strings.Contains(r.out, `"paused":true`) || strings.Contains(r.out, `"next"`) {
		t.Errorf("%+v", r)
	}
	run("show", "-o", "{{.name}} {{.namespace}} {{.source}}", "nightly").check(t, 0, "nightly c0 6*7\n", "")
	run("run-now", "nightly").check(t, 0, "nightly.run-1\n", "")
	run("remove", "nightly").check(t, 0, "", "")
	if r := run("resume", "other"); r.code != exitFailed || !strings.Contains(r.err, "no schedule other") {
		t.Errorf("%+v", r)
	}
}
