package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestStepsOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	want := func(code int, out, said string, args ...string) {
		t.Helper()
		r := runProcess(t, dir, "", args...)
		saysTooMuch := said == "" && r.err != ""
		if r.code != code || r.out != out || !strings.Contains(r.err, said) || saysTooMuch {
			t.Errorf("%q: got %+v, want %d, %q and %q", args, r, code, out, said)
		}
	}
	want(0, "", "", "submit", "--ns", "c{0..2}", "-c", `import "farm"; n, d, xs := 0, 0, []int{}; func Take() { xs[0]++ }`)
	want(0, "", "", "exec", "--id", "one", "--timeout", "2h", "c0", "d = 1")
	want(0, "2h0m0s\n", "", "task", "show", "-o", "{{.timeout}}", "one")

	want(1, "", "farm: changed: c0; not changed: c{1..2}\n"+
		"farm: to complete the step: farm exec --id s --resume 'c{1..2}' --messages --priority 1 'c{0..2}' 'n += 1/d'\n",
		"exec", "--messages", "--id=s", "--priority", "1", "c*", "n += 1/d")
	for range 2 {
		want(0, "", "", "exec", "--id", "s", "--resume", "c{1..2}", "c{0..2}", "n++")
	}
	want(0, "c0: 1\nc1: 1\nc2: 1\n", "", "get", "c*", "n")
	want(0, "", "restored c{0..2}; sent messages stay sent", "ns", "undo", "--id", "s", "c*")
	want(0, "c0: 0\nc1: 0\nc2: 0\n", "", "get", "c*", "n")

	const send = `_ = farm.Send("c1", "Take")`
	want(0, "m-0\nm-1\nm-2\n", "", "exec", "--detach", "--id", "m", "c*", send)
	want(1, "", "c1: message m-0/1: call: panic", "exec", "--id", "m", "c*", send)
	want(0, "", "step m", "exec", "--messages=false", "--id", "m", "c*", send)
	want(0, "[]\n", "a message has failed (c1: ", "gather", "c*", "xs")
	want(0, "[]\n", "farm exec --messages", "get", "c1", "xs")
	want(0, "[]\n", "", "get", "c0", "xs")

	want(2, "", "needs the ID", "exec", "--resume", "c0", "c*", "1")
	want(2, "", "outside the step", "exec", "--id", "s", "--resume", "x", "c*", "1")
	want(2, "", "need --ns", "submit", "--messages", "-c", "1")
}
