package replica

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"farm/internal/testutil/tier"
	"farm/replica/internal/membership"
	"farm/scheduler"
)

// A node whose memory has changed ends its process, so the farm runs in a child process.
func TestOddReplicaExits(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const inChild = "FARM_TEST_ODD_REPLICA"
	if os.Getenv(inChild) != "" {
		c := startCluster(t)
		cl := dial(t, c.nodes[0].API())
		c.nodes[2].store.FSM.View(func(s *scheduler.State) { s.Order += 1000 })
		for i := range 200 { // enough log entries for a mark
			cl.set(fmt.Sprint("s", i), "c0", "x", fmt.Sprint(i))
		}
		eventually(t, "the end of the process", func() bool { return false })
		return
	}
	child := exec.CommandContext(testContext(t), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), inChild+"=1", "TMPDIR="+t.TempDir())
	out, err := child.CombinedOutput()
	if child.ProcessState.ExitCode() != membership.DivergedExit || !regexp.MustCompile(`its state differs.* node=n3 `).Match(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
