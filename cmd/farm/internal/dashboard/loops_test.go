package dashboard

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"farm/internal/testutil/tier"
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
	b.see("header .state", "stopped")
}

func TestLoopsThatCannotEndTheirRound(t *testing.T) {
	tier.Gate(t)
	b, f := newTab(t)
	group := f.View("hang0", "hang1")
	must(group.Run(t.Context(), tasks.Task{Source: `import ("farm"; "time"); n := 0`}))(t)
	options := tasks.StepOptions{Rounds: 5000, StoreEvery: time.Hour, Detach: true}

	must(group.Step(t.Context(), tasks.Task{ID: "unserved", Source: "n++", Labels: map[string]string{"gpu": "none"}}, options))(t)
	b.open("loop?id=unserved")
	b.press("main", "Stop loop")
	b.press(":popover-open", "Stop loop")
	b.see("header .state", "stopped")
	b.open("")
	b.see("#loops .state", "stopped")
	check(t, f.DropLoop(t.Context(), "unserved"))

	cell := tasks.Task{ID: "hanging", Source: `n++; if farm.Round() == 8 { time.Sleep(time.Hour) }`}
	must(group.Step(t.Context(), cell, options))(t)
	defer func() { check(t, f.DropLoop(t.Context(), cell.ID)) }()
	b.open("")
	b.see("#loops", "7 of 5,000 rounds")
	b.see("#loops", "1 stored")
	b.open("namespace?name=hang1")
	b.audit("member-of-a-loop")
	b.press("#loops", "hanging")
	b.press("main", "Stop loop")
	b.press(":popover-open", "Stop loop")
	b.see("header .state", "stopping")
	b.audit("stopping-loop")
	b.press("main", "Cancel round")
	b.press(":popover-open", "Cancel round")
	b.see("header .state", "stopped")
	b.see("#store", "7 of these rounds")
}

func TestFinishedLoopAndItsTasksStayInReach(t *testing.T) {
	tier.Gate(t)
	b, f := newTab(t)
	group := f.View("bar0")
	must(group.Run(t.Context(), tasks.Task{Source: `import "farm"; n, bad := 0, 3`}))(t)
	cell := tasks.Task{ID: "cooling", Source: `if farm.Round() == bad { panic("unstable") }; n++`}
	report, err := group.Step(t.Context(), cell, tasks.StepOptions{Rounds: 6, StoreEvery: time.Nanosecond})
	if err == nil {
		t.Fatal("the loop has succeeded")
	}
	defer func() { check(t, f.DropLoop(t.Context(), cell.ID)) }()
	must(group.Run(t.Context(), tasks.Task{Source: "bad = 0"}))(t)

	failed, _ := errors.AsType[*tasks.TaskError](report.Loop.Err())
	b.open(address("task", "id", failed.Task))
	b.press("main", "Retry")
	b.see("h1", "Loop cooling")
	b.see("header .state", "succeeded")

	b.open("namespace?name=bar0")
	b.eval(`$$("#history a").filter((a) => a.href.includes("cooling")).at(-1).click()`)
	b.see("#gone", "cooling/r")
	b.press(".top", "Loops")
	b.see("#loops [data-key=cooling]", "6 of 6 rounds")
	b.audit("loops")
}

func TestOutputOfALoopHoldsStill(t *testing.T) {
	tier.Gate(t)
	b, f := newTab(t)
	cell := tasks.Task{ID: "chatter", Source: `import ("fmt"; "time"); time.Sleep(20 * time.Millisecond); fmt.Print("a\nb\nc\n")`}
	must(f.View("talker").Step(t.Context(), cell, tasks.StepOptions{Rounds: 1e6, Detach: true}))(t)
	defer func() {
		must(f.StopLoop(t.Context(), cell.ID))(t)
		_, _ = f.WaitLoop(t.Context(), cell.ID, nil) // a stopped loop has an error
		check(t, f.DropLoop(t.Context(), cell.ID))
	}()
	b.open("loop?id=chatter")
	b.until(`$("#output pre").scrollHeight > $("#output pre").clientHeight + 200`)
	before := b.eval(`($("#output pre").scrollTop = -100, window.seen = $("#output pre").textContent, $("#progress b").innerText)`)
	b.until(fmt.Sprintf(`$("#progress b").innerText != %q && !$("#changes").hidden`, before))
	b.until(`$("#output pre").textContent == seen && $("#output pre").scrollTop == -100`)
	b.eval(`$("#output pre").scrollTop = 0`)
	b.until(`$("#output pre").textContent != seen && $("#output pre").scrollTop == 0`)

	b.press("body", "Pause updates")
	b.do(chromedp.EmulateViewport(390, windowHeight))
	b.eval(`$("#rate b").innerHTML = "0.01234 <small>rounds/min</small>"`)
	b.until(`$("#rate small").getBoundingClientRect().right < $("#rate").getBoundingClientRect().right`)
}

func TestRateOfALoop(t *testing.T) {
	var paces rateMeters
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
		d := &loopData{loopRow: loopRow{&tasks.Loop{ID: "heat", State: c.state, Rounds: 1000, Done: c.done}}}
		d.rate = paces.rate(d, time.Unix(int64(c.second), 0))
		if got := d.Remaining(); got != c.remaining {
			t.Errorf("after %d s, the remaining time is %v, want %v", c.second, got, c.remaining)
		}
	}
}
