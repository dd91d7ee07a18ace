package main

import (
	"regexp"
	"strings"
	"testing"

	"farm/internal/credential"
	"farm/internal/testutil/tier"
)

const programWithLargeField = `package big

import "math/rand/v2"

type Big struct {
	Noise  []uint64
	Rounds int
}

func (b *Big) Fill() {
	for range 500_000 {
		b.Noise = append(b.Noise, rand.Uint64())
	}
}

func (b *Big) Round() { b.Rounds += len(b.Noise) / 500_000 }
`

// A worker with a token gets only the chunks of its work. The rounds of a fast-path run are work,
// although they are no tasks.
func TestWorkerWithATokenLoadsTheMembersOfAFastPath(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	nodes := startFarm(t, t.TempDir(), "--no-work")
	admin := newUser(t, "FARM_ADDR="+nodes.Addrs()[0], "FARM_TOKEN="+nodes.Token())
	writeTree(t, admin.dir, map[string]string{"big/big.go": programWithLargeField})
	token := admin.want(0, "", "token", "create", "--worker")
	start := func() *runningWorker {
		return startWorker(t, credential.ConfigVariable+"="+t.TempDir(),
			"--join", nodes.Addrs()[0], "--token", token, "--allow", "programs", "--work-dir", t.TempDir())
	}
	first := start()
	admin.want(0, "", strings.Fields("submit --ns own{1..2} --call Big.Fill ./big")...)
	first.stop()

	fresh := start() // it has neither the values nor the program
	admin.want(0, "", strings.Fields("submit --rounds 50 --store-every 1h --call Big.Round --ns own{1..2} ./big")...)
	admin.want(0, "50", "get", "own2", "Rounds")
	fresh.stop()
	if said := fresh.errs.String(); strings.Contains(said, "cannot fetch") {
		t.Errorf("the worker has said:\n%s", said)
	}
	fastPath := regexp.MustCompile(`(?m)^farm_loop_rounds_total\{via="memory"\} [1-9]`)
	if !fastPath.MatchString(metricsOfAllNodes(t, nodes)) {
		t.Error("no round has run in memory")
	}
}
