package dashboard

import (
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

func TestOverviewShowsLoops(t *testing.T) {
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
	b.see("header .state", "failed")
	b.see("#problem", "unstable")
	b.see("#store", "19 of these rounds")
	b.see("#output pre", "round 19, rod1: <relaxed>")
	b.see("#value", "e-9 in round 19")
	b.until(`$("#value svg").ariaLabel == "line chart: 19 points" && $("#value .series").getBBox().height > 100`)
	b.see("#value figure", "log₁₀")
	b.audit("loop")

	must(group.Run(t.Context(), tasks.Task{Source: "bad = 0"}))(t)
	b.press("main", "Continue loop")
	b.see("header .state", "running")
	b.until(`parseInt($("#value svg").ariaLabel.split(": ")[1]) > 25`)
	b.press("main", "Stop loop")
	b.press(":popover-open", "Stop loop")
	b.see("header .state", "cancelled")
}
