package main

import (
	"fmt"
	"slices"
)

// part is a set of tests that one target of the Makefile runs.
type part string

const (
	exact  part = "exact"  // "make test-exact"
	short  part = "short"  // "make test"
	outer  part = "outer"  // "make test-outer"
	long   part = "long"   // "make test-long"
	gate   part = "gate"   // "make test-gate"
	rest   part = "rest"   // "make test-rest"
	search part = "search" // "make test-search"
)

// starters start real nodes, the go command or a browser.
var starters = []string{
	goCommand,
	"farm/localfarm.Build",
	"farm/localfarm.Start",
	"farm/replica.Start",
	"farm/embedded.Open",
	"farm/internal/run/program/gobuild.Load",
	"golang.org/x/tools/go/packages.Load",
	"github.com/chromedp/chromedp.NewContext",
}

// scaled do less work under the flag -short.
var scaled = []string{
	"testing.Short",
	"pgregory.net/rapid.Check",
	"farm/internal/dev/damage.Copies",
	"farm/internal/dev/seeds.Count",
	"farm/internal/dev/seeds.Range",
}

// chosenSeed returns another seed in the part search.
const chosenSeed = "farm/internal/dev/seeds.Chosen"

// fakeTime run a test in which waiting takes no time.
var fakeTime = []string{"testing/synctest.Test", "farm/internal/dev/faketime.Test"}

// testsOf returns the tests of a package that belong to a part.
func (s *source) testsOf(p part) ([]string, error) {
	var tests []string
	for _, test := range s.tests {
		parts, err := s.partsOf(test)
		if err != nil {
			return nil, err
		}
		if slices.Contains(parts, p) {
			tests = append(tests, test)
		}
	}
	return tests, nil
}

// partsOf applies the rule that the comment of the package states.
func (s *source) partsOf(test string) ([]part, error) {
	reached := s.reach(test)
	reachesAny := func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return reached[name] })
	}
	var isLong bool
	switch directive := s.decls[test].directive; directive {
	case "short", "long":
		isLong = directive == "long"
	case "":
		isSlow := reachesAny(starters) || s.hasLongHelper(reached)
		isLong = isSlow && !reachesAny(fakeTime)
	default:
		return nil, fmt.Errorf("%s: %s has the directive //farm:%s; use short or long", s.pkg, test, directive)
	}
	var parts []part
	switch {
	case isLong && !gateChoices[s.pkg].has(test):
		parts = []part{long, rest}
	case isLong:
		parts = []part{long, gate}
	default:
		parts = s.shortParts(test)
	}
	if reachesAny(scaled) {
		parts = append(parts, long, rest, search) // it must run at its full size somewhere
	}
	if reached[chosenSeed] {
		parts = append(parts, search)
	}
	return parts, nil
}

// hasLongHelper reports whether one of the names has the directive //farm:long.
func (s *source) hasLongHelper(names map[string]bool) bool {
	for name := range names {
		if d := s.decls[name]; d != nil && d.directive == "long" {
			return true
		}
	}
	return false
}
