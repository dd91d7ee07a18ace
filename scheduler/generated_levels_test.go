package scheduler_test

import (
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// Two farms play the same plan, one at the level of the last release and one at the open level.
// After each event, a user must see the same in both, until the situation of an intended difference
// has occurred. The history ends at its first difference, because the farms no longer get the same
// commands.

// difference is a fact with two values.
type difference struct {
	fact
	older, newer string
}

// comparison is two farms that play one plan.
type comparison struct {
	change       *levelChange
	plan         *plan // without the searches
	older, newer *history
	reasons      []string // of the intended differences whose situation has occurred
	differences  []difference
}

// movesPerSearch is the number of moves between two comparisons of the filters.
const movesPerSearch = 30

// searchAction begins the entry at which the filters are compared.
var searchAction = &action{name: "search", do: func(h *history) bool {
	h.nextEntry()
	return true
}}

func withSearches(moves []move) (all []move) {
	for part := range slices.Chunk(moves, movesPerSearch) {
		all = append(append(all, part...), move{action: searchAction})
	}
	return all
}

// compare plays a plan until the farms differ.
func (change *levelChange) compare(p *plan, tracing bool) *comparison {
	c := &comparison{change: change, plan: p}
	p = p.without("earlier level", "look at everything", "send damaged commands").without(change.newFeatures...)
	c.older, c.newer = newHistory(p, releasedLevel), newHistory(p, NewestLevel)
	c.newer.edit = change.planted
	for _, h := range []*history{c.older, c.newer} {
		h.isAlone, h.tracing = true, tracing
		h.guard(h.begin)
	}
	if !c.areAlike((*history).view) {
		return c
	}
	for _, m := range withSearches(p.moves) {
		if !c.compareEvents(m) || (m.action == searchAction && !c.areAlike((*history).searches)) {
			break
		}
	}
	return c
}

// compareEvents lets both farms make a move, and reports whether they look alike after each event.
func (c *comparison) compareEvents(m move) bool {
	nextOfOlder, stopOlder := iter.Pull(c.older.events(m))
	defer stopOlder()
	nextOfNewer, stopNewer := iter.Pull(c.newer.events(m))
	defer stopNewer()
	for {
		e, olderGoesOn := nextOfOlder()
		_, newerGoesOn := nextOfNewer()
		if !olderGoesOn && !newerGoesOn {
			return true
		}
		if olderGoesOn {
			c.noteSituations(e)
		}
		if !c.areAlike((*history).view) {
			return false
		}
	}
}

// events makes a move for as long as the caller asks for its next event.
func (h *history) events(m move) iter.Seq[*event] {
	return func(yield func(*event) bool) {
		h.promises = []promise{breakpoint(yield)} // other tests check the real ones
		h.guard(func() { h.act(m) })
	}
}

// breakpoint ends the history if it returns false.
type breakpoint func(*event) bool

func (b breakpoint) follow(h *history, e *event) {
	if !b(e) {
		panic(h)
	}
}

// noteSituations follows an event of the older farm.
func (c *comparison) noteSituations(e *event) {
	for _, d := range c.change.intended {
		if !slices.Contains(c.reasons, d.reason) && d.occurs(c.older, e) {
			c.reasons = append(c.reasons, d.reason)
		}
	}
}

// areAlike reports whether both farms show the same facts, and records those that differ.
func (c *comparison) areAlike(look func(*history) view) bool {
	older, newer := look(c.older), look(c.newer)
	if maps.Equal(older, newer) {
		return true
	}
	facts := maps.Clone(older)
	maps.Copy(facts, newer)
	for f := range facts {
		if older[f] != newer[f] {
			c.differences = append(c.differences, difference{f, older[f], newer[f]})
		}
	}
	return len(c.differences) == 0
}

func (c *comparison) isUnexplained() bool {
	isUnintended := len(c.differences) > 0 && len(c.reasons) == 0
	return isUnintended || len(c.older.faults)+len(c.newer.faults) > 0
}

// explain describes the differences, with the commands of a short history that has them.
func (c *comparison) explain() string {
	features := slices.Sorted(maps.Keys(c.newer.tookEffect))
	p := c.plan.shrink(features, func(q *plan) bool { return c.change.compare(q, false).isUnexplained() })
	short := c.change.compare(p, true)
	older, newer := short.older.trace, short.newer.trace
	common := 0
	for common < min(len(older), len(newer)) && (older[common] == newer[common] || strings.Contains(newer[common], "RaiseLevel")) {
		common++
	}
	lines := slices.Concat(newer[:common], []string{"--- at the older level"}, older[common:], []string{"--- at the newer level"}, newer[common:])
	for _, f := range slices.Concat(short.older.faults, short.newer.faults) {
		lines = append(lines, faultMark+f.detail)
	}
	var findings []string
	for _, d := range short.differences {
		findings = append(findings, fmt.Sprintf("DIFFERENCE: %s %s changes from %q to %q", d.aspect, d.name, d.older, d.newer))
	}
	slices.Sort(findings)
	return fmt.Sprintf("seed %d, about %s: mend the code, or state an intended difference in openLevel\n%s",
		p.seed, p.subject.name, strings.Join(append(lines, findings...), "\n"))
}

// check is like compare, but ends the test at a difference that is not intended.
func (change *levelChange) check(t *testing.T, p *plan) *comparison {
	t.Helper()
	c := change.compare(p, false)
	if c.isUnexplained() {
		t.Fatal(c.explain())
	}
	return c
}

func TestGeneratedLevelsDifferOnlyOnPurpose(t *testing.T) {
	var played, excused int
	for seed := range seeds.Range(33, 250) {
		played++
		if c := openLevel.check(t, newPlan(seed).without(openLevel.avoided...)); len(c.reasons) > 0 {
			excused++
		}
	}
	if HasUsualSeed() && excused > played/3 {
		t.Errorf("%d of %d histories may differ on purpose; narrow a situation, or avoid one of its features", excused, played)
	}
	// A rule that goes too far shows in these histories, because it often nearly applies there.
	for _, d := range openLevel.intended {
		for seed := range seeds.Range(4, 40) {
			openLevel.check(t, newPlanAbout(d.subject(), seed))
		}
	}
}

// find returns a comparison that has an intended difference, and no other reason to differ, or nil.
func (change *levelChange) find(t *testing.T, d intendedDifference) *comparison {
	t.Helper()
	for seed := range uint64(maxSearched) {
		if c := change.check(t, newPlanAbout(d.subject(), seed)); len(c.differences) > 0 && slices.Equal(c.reasons, []string{d.reason}) {
			return c
		}
	}
	return nil
}

// An intended difference that no history has could only hide a fault.
func TestGeneratedDifferencesOccur(t *testing.T) {
	tier.Gate(t)
	for _, d := range openLevel.intended {
		if openLevel.find(t, d) == nil {
			t.Errorf("no history with only %q shows that %s", d.needs, d.reason)
		}
		if _, err := os.Stat(filepath.Join("testdata", d.transcript+".txt")); err != nil {
			t.Errorf("no transcript shows that %s: %v", d.reason, err)
		}
	}
}

func TestGeneratedComparisonFindsAPlantedRule(t *testing.T) {
	hasKey := func(command Command) bool {
		c, submits := command.(*Submit)
		return submits && c.Options != nil && c.Options.Key != ""
	}
	d := intendedDifference{
		reason: "a task with a key is urgent",
		needs:  "submit, key",
		occurs: func(_ *history, e *event) bool { return hasKey(e.command) },
	}
	change := openLevel
	change.planted = func(c Command) {
		if hasKey(c) {
			c.(*Submit).Priority++
		}
	}
	stated := change
	stated.intended = []intendedDifference{d}
	c := stated.find(t, d)
	if c == nil {
		t.Fatal("no history has the difference")
	}
	if !change.compare(c.plan, false).isUnexplained() {
		t.Error("the difference passes although nobody has stated it")
	}
}
