package dashboard

import (
	"strings"
	"testing"
	"time"

	"farm/internal/dev/tier"
	"farm/tasks"
)

func TestOverviewShowsLoops(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	cell := tasks.Task{ID: "annealing", Source: `import "farm"; 1 / (3 - farm.Round())`}
	if _, err := f.View("melt0", "melt1").Step(t.Context(), cell, tasks.StepOptions{Rounds: 5}); err == nil {
		t.Fatal("the loop has succeeded")
	}
	defer func() { check(t, f.DropLoop(t.Context(), cell.ID)) }()

	reader, _ := f.newToken(t, tasks.TokenOptions{})
	_, page := f.signIn(t, reader).get("")
	for _, want := range []string{"annealing", "failed", "2 of 5 rounds", "2 namespaces"} {
		if !strings.Contains(between(page, `id="loops"`, "</section>"), want) {
			t.Errorf("the loops lack %q: %s", want, page)
		}
	}
	narrow, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"own-*"}})
	if _, page := f.signIn(t, narrow).get(""); strings.Contains(page, "annealing") {
		t.Error("a token for other namespaces sees the loop")
	}
}

func TestPageOfALoop(t *testing.T) {
	tier.Gate(t)
	b, f := newTab(t)
	group := f.View("rod0", "rod1")
	must(group.Run(t.Context(), tasks.Task{Source: `import ("farm"; "fmt"; "math"); bad := 20`}))(t)
	cell := tasks.Task{ID: "heat", Source: `if farm.Round() == bad { panic("unstable") }
fmt.Println("<relaxed>")
math.Exp(-float64(min(farm.Round(), 600)))`}
	if _, err := group.Step(t.Context(), cell, tasks.StepOptions{Rounds: 1e6, StoreEvery: time.Nanosecond}); err == nil {
		t.Fatal("the loop has succeeded")
	}
	defer func() { check(t, f.DropLoop(t.Context(), cell.ID)) }()

	b.open("")
	b.press("#loops", "heat")
	b.see("h1", "Loop heat")
	b.open("tasks")
	b.fill("input[name=id]", "heat")
	b.press("main", "Open")
	b.see("h1", "Loop heat")
	b.open(newRemedy("See: farm task show heat").Address)
	b.see("header .state", "failed")
	b.see("#problem", "unstable")
	b.see("#store", "19 of these rounds")
	b.see("#output pre", "round 19, rod1: <relaxed>")
	b.see("#value", "e-9 in round 19")
	b.until(`$("#value svg").ariaLabel == "line chart: 19 points" && $("#value .series").getBBox().height > 100`)
	b.see("#value figure", "log₁₀")
	b.audit("loop") // it ends at the width of a phone
	b.until(`$$("#value svg").filter((e) => e.checkVisibility()).map((e) => e.clientWidth / e.viewBox.baseVal.width > 0.85) == "true"`)

	must(group.Run(t.Context(), tasks.Task{Source: "bad = 0"}))(t)
	b.press("main", "Continue loop")
	b.see("header .state", "running")
	b.until(`parseInt($("#value svg").ariaLabel.split(": ")[1]) > 25`)
	b.see("#rate", "rounds/")
	b.audit("running-loop")
	b.press("main", "Stop loop")
	b.press(":popover-open", "Stop loop")
	b.see("header .state", "cancelled")
}

func TestRateOfALoop(t *testing.T) {
	var paces loopPaces
	for _, c := range []struct {
		second, done int
		state        tasks.State
		remaining    time.Duration
	}{
		{0, 100, tasks.Running, 0},
		{2, 120, tasks.Running, 0},
		{4, 140, tasks.Running, 86 * time.Second},
		{6, 150, tasks.Cancelled, 0},
		{20, 160, tasks.Running, 0}, // the pause does not count
		{22, 200, tasks.Running, 0},
		{24, 240, tasks.Running, 38 * time.Second},
		{500, 260, tasks.Running, 0}, // nobody has looked at the page
	} {
		d := &loopData{Loop: &tasks.Loop{ID: "heat", State: c.state, Rounds: 1000, Done: c.done}}
		d.rate = paces.rate(d, time.Unix(int64(c.second), 0))
		if got := d.Remaining(); got != c.remaining {
			t.Errorf("after %d s, the remaining time is %v, want %v", c.second, got, c.remaining)
		}
	}
}
