package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// The rounds of a store interval pass through the leader's memory. The loop runs on a worker that
// is no node, so only the leader itself can save them.
func TestLeaderHandsOverDuringAStoreInterval(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	nodes, f := startFarm(t, dir), loopFarm{t, dir}
	worker := farmProcess(t.Context(), t.TempDir(), "worker", "--join", strings.Join(nodes.Addrs(), ","), "--token", nodes.Token(), "--label", "for=ring")
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = worker.Wait() }) // the end of the context has killed it
	f.want(0, "", "", "exec", "s{0..4}", ringCell)
	f.want(0, "", "", "exec", "--detach", "--id", "s", "--label", "for=ring", "--rounds", "1000000000", "--store-every", "1h", "s{0..4}", "turn()")

	var done, running, losses int
	look := func() {
		_, _ = fmt.Sscan(f.want(0, "", "", "task", "show", "-o", "{{.done}} {{.running_round}} {{or .losses 0}}", "s"), &done, &running, &losses)
	}
	awaitProgress := func() (leader string) {
		look()
		before := running
		await(t, "further rounds", func() bool {
			look()
			return running > before+10 || losses > 0
		})
		return f.want(0, "", "", "status", "-o", "{{.leader}}")
	}
	f.want(0, "", "", "node", "drain", awaitProgress())
	leader := awaitProgress()
	if done != 1 {
		t.Errorf("the drain has caused a store of round %d", done)
	}
	if err := nodes.Terminate(slices.IndexFunc(nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == leader })); err != nil {
		t.Fatal(err)
	}
	awaitProgress()
	if losses != 0 {
		t.Errorf("the loop has stored round %d, and has %d losses: %s", done, losses, f.want(0, "", "", "task", "show", "s"))
	}
	f.want(0, "", "", "task", "cancel", "s")
	runProcess(t, dir, "", "task", "wait", "s") // its error is the stop
	look()
	f.want(0, inEach("s", done*(done+1)/2), "", "get", "s*", "sum")
}
