package main

import (
	"flag"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks/taskstest"
)

func TestEachFlagForHoursTakesDays(t *testing.T) {
	for path, verb := range verbsByPath(allCommands(), "") {
		for _, f := range verb.Flags {
			set, name := flag.NewFlagSet(path, flag.ContinueOnError), f.Names()[0]
			if err := f.Apply(set); err != nil {
				t.Fatal(err)
			}
			if set.Set(name, "36h") == nil && set.Set(name, "1d12h") != nil {
				t.Errorf("%s --%s refuses days", path, name)
			}
		}
	}
}

func TestDaysReachTheFarm(t *testing.T) {
	tier.Nightly(t)
	t.Setenv(timeoutEnv, "1d")
	f := &fakeFarm{addr: taskstest.New(t).Addr()}
	run := func(args ...string) commandResult { return farmCommand(t.Context(), t, f, "", args...) }
	run("cron", "add", "--deadline", "1d12h", "--handler", "h", "report", "@weekly").has(t, 0)
	run("--timeout", "2d", "cron", "show", "report").shows(t, "36h")
	run("queue", "set", "--rate", "1000/d", "--key-rate", "1/7d", "mail").has(t, 0)
	run("queue", "show", "mail").shows(t, "1000/24h", "1/168h")
}
