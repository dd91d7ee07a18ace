package mutations

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

const (
	// maxHistories ends a search instead of a time, so that a busy machine gives the same verdict.
	maxHistories = 1000
	// maxRuns is the number of seeds for a scenario, because some faults only sometimes cause a
	// violation.
	maxRuns = 4
)

// TestMutationsAreCaught builds farm with each mutation, and requires a failure of the right check.
func TestMutationsAreCaught(t *testing.T) {
	tier.Nightly(t)
	all, faults := combine(t)
	overlay, err := faults.WriteOverlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	faultless := build(t, simulator, nil)
	for i, m := range all {
		t.Run(m.name, func(t *testing.T) {
			seeds.TakeTurns(t, i, 3)
			t.Parallel()
			t.Log("fault:", m.fault)
			flags := []string{"-overlay=" + overlay, faults.LinkerFlag(i)}
			switch c := m.caughtBy.(type) {
			case simulation:
				c.catch(t, flags, faultless)
			case test:
				c.catch(t, flags)
			case scenario:
				c.catch(t, flags)
			}
		})
	}
}

// run returns the output of a command in the checkout, and reports whether the command has failed.
func run(t *testing.T, program string, args ...string) (output string, failed bool) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return string(out), err != nil
}

// build returns the path of the command in a folder, built with the flags.
func build(t *testing.T, folder string, flags []string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), filepath.Base(folder))
	if out, failed := run(t, "go", slices.Concat([]string{"build", "-o", program}, flags, []string{"./" + folder})...); failed {
		t.Fatalf("build %s:\n%s", folder, out)
	}
	return program
}

// simulator is the folder of the command that runs simulations.
const simulator = "replica/internal/sim/simulate"

// catch needs the path of a simulator without any mutation.
func (s simulation) catch(t *testing.T, flags []string, faultless string) {
	args := []string{s.transcript()}
	if s.isGenerated() {
		args = s.search(1, maxHistories)
	}
	out, failed := run(t, build(t, simulator, flags), args...)
	violation := regexp.MustCompile(`(?m)^(?:#|[0-9]\S*s) +((?:` + s.checks + `): .*)`).FindStringSubmatch(out)
	if !failed || violation == nil {
		t.Fatalf("no check %q has caught the fault:\n%s", s.checks, out)
	}
	t.Logf("caught: %.200s", violation[1])
	if s.isGenerated() { // package sim runs the transcripts without a fault
		s.checkWithoutFault(t, faultless, out)
	}
}

// checkWithoutFault repeats the failed history with the real code. A history that fails there too
// says nothing about the mutation.
func (s simulation) checkWithoutFault(t *testing.T, faultless, report string) {
	var seed uint64
	_, verdict, _ := strings.Cut(report, "the history of seed ")
	if _, err := fmt.Sscan(verdict, &seed); err != nil {
		t.Fatalf("the report names no seed: %v\n%s", err, report)
	}
	t.Log("seed:", seed)
	if out, failed := run(t, faultless, s.search(seed, 1)...); failed {
		t.Errorf("the history also fails without the fault:\n%s", out)
	}
}

// search returns the arguments with which the simulator runs a number of generated histories.
func (s simulation) search(firstSeed uint64, histories int) []string {
	return []string{fmt.Sprint("-seed=", firstSeed), fmt.Sprint("-histories=", histories), "-seconds=3600", "-shrink=0",
		fmt.Sprint("-objects=", s.histories == objects), fmt.Sprint("-steps=", s.histories == steps), fmt.Sprint("-pipelines=", s.histories == pipelines)}
}

func (c test) catch(t *testing.T, flags []string) {
	args := slices.Concat([]string{"test", "-tags=slow", "-count=1", "-failfast", "-vet=off", "-run=^" + c.name + "$"}, flags, []string{"./" + c.folder})
	out, _ := run(t, "go", args...)
	_, failure, failed := strings.Cut(out, "--- FAIL: "+c.name)
	if !failed {
		t.Fatalf("%s has not caught the fault:\n%s", c.name, out)
	}
	t.Logf("caught: %s%.300s", c.name, failure)
}

func (s scenario) catch(t *testing.T, flags []string) {
	farm := build(t, "cmd/farm", flags)
	broken := regexp.MustCompile(`(?m)^BROKEN.*(?:` + s.report + `).*`)
	for seed := 1; seed <= maxRuns; seed++ {
		out, failed := run(t, farm, "chaos", "--scenario", s.name, "--seed", strconv.Itoa(seed),
			"--minutes", strconv.Itoa(s.minutes), "--dir", t.TempDir())
		if violation := broken.FindString(out); failed && violation != "" {
			t.Logf("caught with seed %d: %.200s", seed, violation)
			return
		}
		t.Logf("seed %d:\n%s", seed, out)
	}
	t.Errorf("%d runs of the scenario %s have not reported %q", maxRuns, s.name, s.report)
}
