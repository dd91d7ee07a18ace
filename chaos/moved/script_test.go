package moved

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// line is a command of a script.
type line struct {
	source string
	rounds int
}

func randomScript(random *rand.Rand) []line {
	script := []line{
		{source: `import ("farm"; "time"); x, sum, rate := 1, 0, 3; func Add(n int) { sum += n }`},
		{source: `func first() string { names, _ := farm.Group(); return names[0] }`},
		{source: `func mix(k int) { time.Sleep(5 * time.Millisecond); x = (x*31 + sum + rate + k) % 1000003 }`},
	}
	for range 5 {
		l := line{source: fmt.Sprintf("mix(%d)", random.IntN(100)), rounds: random.IntN(3) * 10}
		switch random.IntN(4) {
		case 0:
			l.source += `; _ = farm.Send(first(), "Add", x)`
		case 1:
			l = line{source: fmt.Sprint("rate := ", random.IntN(100))}
		}
		script = append(script, l)
	}
	return script
}

// runScript returns the variables at the end of a script. before runs before each command.
func runScript(ctx context.Context, c *tasks.Client, name string, script []line, before func(index int)) (result string, err error) {
	v := c.View(name+"0", name+"1", name+"2")
	for i, l := range script {
		before(i)
		if _, err := v.Step(ctx, tasks.Task{ID: fmt.Sprint(name, ".", i), Source: l.source}, tasks.StepOptions{Rounds: l.rounds}); err != nil {
			return "", err
		}
	}
	for i := range 3 {
		info, err := c.Namespace(fmt.Sprint(name, i)).Exec(ctx, "[]int{x, sum}")
		if err != nil {
			return "", err
		}
		result += string(info.Value)
	}
	return result, nil
}

// TestScriptsStartAgainAfterTheLossOfTheLeader interrupts scripts of real cells, and kills the
// leader at the same time. The oracle is the same script in other namespaces. Package
// scheduler/internal/scripttest has many more histories, on a model of the worker.
func TestScriptsStartAgainAfterTheLossOfTheLeader(t *testing.T) {
	tier.Nightly(t)
	c, cl := start(t)
	ctx, random := limited(t, 5*time.Minute), rand.New(rand.NewPCG(*moveSeed, 0))
	for i := range 3 {
		name, script := fmt.Sprint("s", i, "-"), randomScript(random)
		want, err := runScript(ctx, cl, "oracle-"+name, script, func(int) {})
		if err != nil {
			t.Fatal(err)
		}
		interrupted, interrupt := context.WithCancel(ctx)
		at, delay, leader := random.IntN(len(script)), time.Duration(random.IntN(30))*time.Millisecond, leaderOf(ctx, t, c, cl)
		killed := make(chan error, 1)
		_, _ = runScript(interrupted, cl, name, script, func(index int) { // it can end anywhere
			if index == at {
				time.AfterFunc(delay, func() { err := c.Kill(leader); interrupt(); killed <- err })
			}
		})
		select {
		case err = <-killed:
		case <-ctx.Done():
			err = ctx.Err()
		}
		interrupt()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Restart(ctx, leader); err != nil {
			t.Fatal(err)
		}
		for start := 2; start <= 3; start++ {
			if got, err := runScript(ctx, cl, name, script, func(int) {}); err != nil || got != want {
				t.Fatalf("start %d of %+v, interrupted at command %d, gives %s, want %s: %v", start, script, at, got, want, err)
			}
		}
	}
	if err := awaitSameReplicas(ctx, cl, 3); err != nil {
		t.Fatal(err)
	}
}

func leaderOf(ctx context.Context, t *testing.T, c *localfarm.Cluster, cl *tasks.Client) int {
	t.Helper()
	status, err := cl.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return slices.IndexFunc(c.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
}
