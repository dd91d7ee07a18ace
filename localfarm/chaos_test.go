package localfarm

import (
	"context"
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestKillWaitsForRecovery(t *testing.T) {
	own := []NodeAddresses{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}
	voter := func(id string, applied uint64) tasks.NodeStatus {
		return tasks.NodeStatus{ID: id, Reachable: true, Voter: true, Applied: applied}
	}
	var progress recovery
	for _, step := range []struct {
		name, leader string
		newest       uint64
		third        tasks.NodeStatus
		safe         bool
	}{
		{"election", "", 10, voter("n3", 10), false},
		{"no vote", "n1", 10, tasks.NodeStatus{ID: "n3", Reachable: true, Applied: 10}, false},
		{"replaced", "n1", 10, voter("n4", 10), false},
		{"behind", "n1", 20, voter("n3", 10), false},
		{"down again", "n1", 30, tasks.NodeStatus{ID: "n3", Voter: true}, false},
		{"at the outdated goal", "n1", 40, voter("n3", 20), false},
		{"following under load", "n1", 50, voter("n3", 40), true},
	} {
		s := &tasks.Status{Leader: step.leader, Nodes: []tasks.NodeStatus{voter("n1", step.newest), voter("n2", step.newest), step.third}}
		if err := progress.check(s, own); (err == nil) != step.safe {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}

func TestNoVictimWhileANodeIsDown(t *testing.T) {
	tier.Gate(t)
	c := start(t, ClusterOptions{Dir: t.TempDir(), Nodes: 5}, "good")
	c.Kill(3)
	if c.claimVictim(0) == nil {
		t.Fatal("a victim beside a dead node")
	}
	if err := c.startProcess(3, nil); err != nil {
		t.Fatal(err)
	}
	if c.claimVictim(3) == nil {
		t.Fatal("a victim whose restart has not returned")
	}
	if err := errors.Join(c.awaitServing(t.Context(), 3), c.claimVictim(0)); err != nil {
		t.Fatal(err)
	}
	if c.claimVictim(1) == nil {
		t.Fatal("two victims")
	}
}

func TestNodeStartsNoCopiesOfItself(t *testing.T) {
	tier.Gate(t)
	defer func(args []string) { os.Args = args }(os.Args)
	os.Args = []string{"shop.test", "node", "--data", "n1"}
	_, err := Start(t.Context(), ClusterOptions{Dir: t.TempDir(), Env: []string{nodeEnv + "=dies"}})
	if err == nil || !strings.Contains(err.Error(), "set ClusterOptions.Binary") {
		t.Fatal(err)
	}
}

func TestChaosReportsMistakes(t *testing.T) {
	tier.Gate(t)
	c := start(t, ClusterOptions{Dir: t.TempDir()}, "good")
	wait := func(ctx context.Context, _ int) error {
		<-ctx.Done()
		return ctx.Err()
	}
	fatal := func(context.Context, int) error {
		runtime.Goexit()
		return nil
	}
	for want, o := range map[string]ChaosOptions{
		"cannot be negative":       {Rounds: -1},
		"needs a Load":             {Worker: []string{"true"}},
		"start of the worker":      {Worker: []string{"./missing"}, Load: wait},
		"by itself: exit status 1": {Worker: []string{"false"}, Load: wait},
		"of Load: wrong sum":       {Load: func(context.Context, int) error { return errors.New("wrong sum") }},
		"has not returned":         {Load: fatal},
	} {
		if err := c.Chaos(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	small := start(t, ClusterOptions{Dir: t.TempDir(), Nodes: 2}, "good")
	if err := small.Chaos(t.Context(), ChaosOptions{}); !errors.Is(err, ErrNodes) {
		t.Errorf("two nodes: %v", err)
	}
}
