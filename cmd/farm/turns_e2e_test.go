package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// A colleague's endless input has the only slot, so the log stands still while the others wait.
func TestWaitingWorkNamesItsCause(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports, secret := portstest.Reserve(t, 2), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	awaitReady(t, startNode(t.Context(), t, "", "--id", "n1", "--slots", "1", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret))
	admin := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	guest := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN="+admin.want(0, "", "token", "create", "--role", "run", "--ns", "c*", "guest"))

	guest.want(0, "", "exec", "c0", "n := 0")
	code := filepath.Join(t.TempDir(), "fit.go")
	if err := os.WriteFile(code, []byte(`import "time"; func Fit(n int) int { time.Sleep(time.Hour); return n }`), 0o600); err != nil {
		t.Fatal(err)
	}
	admin.want(0, "", "map", "--detach", "--id", "fits", "--chunk", "1", "--cpus", "1", "--grid", "n=1..9", "--call", "Fit", code)
	admin.want(0, "", "submit", "--detach", "--id", "prompt", "-c", "1")
	admin.want(0, "behind job fits of the same token, which only a higher --priority passes", "task", "show", "prompt")
	admin.want(0, "", "task", "cancel", "prompt")
	admin.want(0, "", "map", "--detach", "--id", "later", "--grid", "n=1..2", "--call", "Fit", code)
	admin.want(0, "behind job fits of the same token", "job", "show", "--json", "later")

	guest.want(0, "", "exec", "--detach", "--id", "sim", "--rounds", "9", "c0", "n++")
	const cause = "round 1 waits for worker n1, which runs job fits"
	await(t, "the cause of the wait", func() bool { return strings.Contains(admin.want(0, "", "task", "show", "sim"), cause) })
	admin.want(0, "problem: loop sim does not continue: "+cause, "status")
	admin.want(0, `"problem":"`+cause, "status", "--json")
	admin.want(0, `"kind":"round"`, "status", "--json")
	for _, args := range [][]string{{"task", "show", "sim"}, {"status"}, {"status", "--json"}} {
		if out := guest.want(0, "runs another job", args...); strings.Contains(out, "fits") {
			t.Errorf("farm %q names a job that the token may not see: %s", args, out)
		}
	}
}
