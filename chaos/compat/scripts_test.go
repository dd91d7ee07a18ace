package compat

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/testutil/tier"
)

// The named work of a stored farm becomes receipts. Each script exists twice: one starts again
// right after the upgrade, and both do on day 100, when the farm has forgotten their tasks.
func TestScriptsThatTheReleaseHasBegun(t *testing.T) {
	tier.Gate(t)
	release, dir := releaseBinary(t), t.TempDir()
	flags := []string{"--data", "data", "--slots", "2"}
	soon, late := &oldScripts{name: "soon"}, &oldScripts{name: "late"}
	t.Run("in the release", func(t *testing.T) {
		farm := startNodeOf(t, release, dir, nil, flags...)
		soon.begin(t, farm, release)
		late.begin(t, farm, release)
	})
	t.Run("after the upgrade", func(t *testing.T) { soon.startAgain(t, startNode(t, dir, nil, flags...)) })
	t.Run("on day 100", func(t *testing.T) {
		farm := startNode(t, dir, []string{clock.Variable + "=" + clockAt(t, time.Now().Add(100*24*time.Hour))}, flags...)
		soon.startAgain(t, farm)
		late.startAgain(t, farm)
		for _, kind := range oldScriptKinds {
			farm.mustRun(t, "ns", "remove", late.group(kind))
			farm.follow(t, late.steps(kind))
		}
	})
}

var oldScriptKinds = []string{"finished", "stopped", "interrupted", "overwritten"}

// oldScripts has one script for each state in which the release leaves it.
type oldScripts struct {
	name         string
	stoppedAfter int // rounds
}

func (s *oldScripts) group(kind string) string { return s.name + "-" + kind + "{0..1}" }

func (s *oldScripts) rounds(kind string) int {
	if kind == "stopped" {
		return s.stoppedAfter + 3
	}
	return 3
}

// commands returns a setup, a set, a step and a loop.
func (s *oldScripts) commands(kind string, rounds int) []args {
	id, group := s.name+"-"+kind, s.group(kind)
	return []args{
		{"exec", "--id", id + ".setup", group, `import "time"; x, rate := 5, 0; func grow() { time.Sleep(20 * time.Millisecond); x += rate }`},
		{"set", "--id", id + ".rate", group, "rate", "7"},
		{"exec", "--id", id + ".double", group, "x *= 2"},
		{"exec", "--id", id, "--rounds", fmt.Sprint(rounds), group, "grow()"},
	}
}

// steps returns the whole script, and the check of its result.
func (s *oldScripts) steps(kind string) (list []step) {
	for _, command := range s.commands(kind, s.rounds(kind)) {
		list = append(list, prints(kind+" script", anything, command...))
	}
	x := 10 + 7*s.rounds(kind)
	return append(list, prints("result of the "+kind+" script", fmt.Sprint(x, "\n", x), "get", "-o", "{{.value}}", s.group(kind), "x"))
}

func (s *oldScripts) begin(t *testing.T, farm *dev, release string) {
	run := func(commands ...args) (last string) {
		t.Helper()
		for _, command := range commands {
			out, err := farm.program(t, release, command...).Output()
			if err != nil {
				t.Fatalf("farm %q: %v", command, err)
			}
			last = strings.TrimSpace(string(out))
		}
		return last
	}
	run(s.commands("finished", 3)...)
	run(s.commands("overwritten", 3)...)
	run(args{"set", s.group("overwritten"), "x", "1"})
	run(s.commands("reset", 3)[:3]...)
	run(args{"set", s.group("reset"), "x", "1"})

	loop, stopped := s.name+"-stopped", s.commands("stopped", endlessRounds)
	run(stopped[:3]...)
	run(append(args{"exec", "--detach", "--store-every", "1ms"}, stopped[3][1:]...))
	done := args{"task", "show", "-o", "{{.done}}", loop}
	for run(done) == "0" {
	}
	run(args{"task", "cancel", loop})
	_ = farm.program(t, release, "task", "wait", loop).Run() // it fails, because the loop is stopped
	s.stoppedAfter, _ = strconv.Atoi(run(done))              // the result of the script shows a wrong number

	// A task in a paused queue lets the step wait in the second namespace.
	name, interrupted := s.name+"-interrupted", s.commands("interrupted", 3)
	run(interrupted[:2]...)
	run(args{"queue", "pause", "held"}, args{"exec", "--detach", "--queue", "held", name + "1", "x"})
	client := farm.program(t, release, interrupted[2]...)
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	for run(args{"get", name + "0", "x"}) != "10" {
	}
	if err := client.Process.Signal(os.Interrupt); err != nil || client.Wait() == nil {
		t.Fatalf("the step was not interrupted: %v", err)
	}
	run(args{"queue", "resume", "held"}, args{"exec", name + "1", "x"})
}

func (s *oldScripts) startAgain(t *testing.T, farm *dev) {
	for _, kind := range oldScriptKinds[:3] {
		farm.follow(t, s.steps(kind))
	}
	farm.mustFail(t, "has changed x", s.commands("reset", 3)[2]...)
	for _, command := range s.commands("overwritten", 3) {
		if out, err := farm.run(t, command...); err != nil {
			if !strings.Contains(out, "has changed x") {
				t.Errorf("the overwritten script must be refused for x, but has ended with %v: %s", err, out)
			}
			return
		}
	}
	t.Error("the overwritten script is not refused")
}
