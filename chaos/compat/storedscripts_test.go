package compat

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// The named work that release 0.11 has stored becomes receipts. Each script of the archive exists
// twice: one starts again right after the upgrade, and both do on day 100, when the farm has
// forgotten their tasks.
func TestStoredScripts(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	stopped := unpackOpen(t, "testdata/stored/0.11-scripts.tar.gz")
	soon, late := readOldScripts(t, stopped, "soon"), readOldScripts(t, stopped, "late")
	t.Run("after the upgrade", func(t *testing.T) { soon.startAgain(t, stopped.startFolder(t, "n1")) })
	stopped.moveClock(t, 100*day)
	t.Run("on day 100", func(t *testing.T) {
		farm := stopped.startFolder(t, "n1")
		soon.startAgain(t, farm)
		late.startAgain(t, farm)
		for _, kind := range oldScriptKinds {
			farm.mustRun(t, "ns", "remove", late.group(kind))
			farm.follow(t, late.steps(kind))
		}
	})
}

// oldScriptKinds lists the states in which the release has left a script. Its loop was stopped,
// Ctrl-C has ended its step in one of two namespaces, or a set without an ID has overwritten its
// result. A further script, "reset", has got such a set before its loop.
var oldScriptKinds = []string{"finished", "stopped", "interrupted", "overwritten"}

// oldScripts has one script for each state in which the release leaves it.
type oldScripts struct {
	name         string
	stoppedAfter int // rounds
}

func readOldScripts(t *testing.T, stopped *dev, name string) *oldScripts {
	rounds, err := strconv.Atoi(readText(t, stopped.dir, name+"-stopped.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return &oldScripts{name: name, stoppedAfter: rounds}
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
