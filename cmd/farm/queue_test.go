package main

import (
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestQueueCommands(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }

	run("queue", "list").check(t, 0, "default\topen\t0\t0\t0\t-\t0\tnone\tnone\t0\n", "")
	run("queue", "set", "--concurrency", "4", "--rate", "10/s", "--burst", "3", "mail").check(t, 0, "", "")
	run("queue", "set", "--key-rate", "100/m", "--key-concurrency", "1", "mail").check(t, 0, "", "")
	run("queue", "pause", "mail", "default").check(t, 0, "", "")
	run("queue", "resume", "default").check(t, 0, "", "")
	run("queue", "list").check(t, 0, "default\topen\t0\t0\t0\t-\t0\tnone\tnone\t0\nmail\tpaused\t0\t0\t0\t-\t0\t4\t10/s\t0\n", "")
	run("queue", "show", "mail").check(t, 0, `queue            mail
state            paused
waiting          0
running          0
delayed          0
parked           -
limited          0
concurrency      4
rate             10/s, 3 at once
key concurrency  1
key rate         100/m
keys             0
`, "")
	run("queue", "set", "--json", "--rate", "none", "--key-concurrency", "0", "mail").check(t, 0,
		`{"name":"mail","paused":true,"waiting":0,"running":0,"delayed":0,"limited":0,"concurrency":4,"rate":"none","key_concurrency":0,"key_rate":"100/m","keys":0}`+"\n", "")
}

func TestParseRate(t *testing.T) {
	for text, want := range map[string]tasks.Rate{"10/s": {Count: 10, Per: time.Second}, "100/m": {Count: 100, Per: time.Minute}, "5/h": {Count: 5, Per: time.Hour},
		"1/1m30s": {Count: 1, Per: 90 * time.Second}, "none": {}} {
		r, err := tasks.ParseRate(text)
		if err != nil || r != want || r.String() != text {
			t.Errorf("%s: %+v %q, %v", text, r, r.String(), err)
		}
	}
	for _, text := range []string{"", "10", "s", "0/s", "-1/s", "10/", "10/x", "1/0s", "1/-1s"} {
		if r, err := tasks.ParseRate(text); err == nil {
			t.Errorf("%q is %+v", text, r)
		}
	}
}
