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

	"farm/internal/dev/seeds"
	. "farm/scheduler"
)

// Two farms play the same plan, one at each level of a pair. After each event, a user must see the
// same in both. A fact may differ only if a row of the pair expects exactly the value that the newer
// level shows. The history then ends, because the farms no longer get the same commands.

// difference is a fact with two values.
type difference struct {
	fact
	older, newer string
	reason       string // of the row that expects the newer value, or empty
	expected     []string
}

// comparison is two farms that play one plan.
type comparison struct {
	pair         *levelPair
	plan         *plan // without the searches
	older, newer *history
	seen         *sightings
	previous     view // of both farms, before the event
	differences  []difference
	isComplete   bool // the farms have made all moves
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
func (pair *levelPair) compare(p *plan, tracing bool) *comparison {
	c := &comparison{pair: pair, plan: p, seen: newSightings()}
	p = p.without("earlier level", "look at everything", "send damaged commands").without(pair.newFeatures...)
	p.moves = withSearches(p.moves)
	c.older, c.newer = newHistory(p, pair.newer-1), newHistory(p, pair.newer)
	for _, h := range []*history{c.older, c.newer} {
		h.isAlone, h.tracing = true, tracing
		h.guard(h.begin)
	}
	c.seen.noteTasks(c.older, c.older.finished())
	if !c.compareViews(&event{}) {
		return c
	}
	for _, m := range p.moves {
		if !c.compareEvents(m) || (m.action == searchAction && !c.compareSearches()) {
			return c
		}
	}
	c.isComplete = true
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
		if !olderGoesOn {
			e = &event{}
		}
		c.seen.follow(c.older, e)
		if !c.compareViews(e) {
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

// compareViews reports whether the farms look alike after an event of the older one.
func (c *comparison) compareViews(e *event) bool {
	older, newer := c.older.view(), c.newer.view()
	if !maps.Equal(older, newer) {
		c.judge(e, older, newer)
		return false
	}
	c.previous = older
	return true
}

// compareSearches reports whether the history can go on. It can after an intended difference of
// the filters, because no action depends on them.
func (c *comparison) compareSearches() bool {
	c.judge(&event{}, c.older.searches(), c.newer.searches())
	return !c.isUnexplained()
}

// judge records the differences of two views, each with the row that expects it.
func (c *comparison) judge(e *event, older, newer view) {
	known := &evidence{history: c.older, seen: c.seen, event: e, previous: c.previous, older: older}
	wanted := make([]view, len(c.pair.rows))
	for i, row := range c.pair.rows {
		wanted[i] = view{}
		row.expect(known, wanted[i])
	}
	facts := maps.Clone(older)
	maps.Copy(facts, newer)
	for f := range facts {
		if older[f] == newer[f] {
			continue
		}
		d := difference{fact: f, older: older[f], newer: newer[f]}
		for i, row := range c.pair.rows {
			switch value, isStated := wanted[i][f]; {
			case isStated && value == d.newer:
				d.reason = row.reason
			case isStated:
				d.expected = append(d.expected, value)
			}
		}
		c.differences = append(c.differences, d)
	}
}

// has reports whether a difference has a reason.
func (c *comparison) has(reason string) bool {
	return slices.ContainsFunc(c.differences, func(d difference) bool { return d.reason == reason })
}

func (c *comparison) isUnexplained() bool {
	return c.has("") || len(c.older.faults)+len(c.newer.faults) > 0
}

// explain describes the differences, with the commands of a short history that has them.
func (c *comparison) explain() string {
	features := slices.Sorted(maps.Keys(c.newer.tookEffect))
	p := c.plan.shrink(features, func(q *plan) bool { return c.pair.compare(q, false).isUnexplained() })
	short := c.pair.compare(p, true)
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
		text := fmt.Sprintf("%s %s changes from %q to %q", d.aspect, d.name, d.older, d.newer)
		if d.reason != "" {
			findings = append(findings, fmt.Sprintf("intended: %s, because %s", text, d.reason))
		} else {
			findings = append(findings, fmt.Sprintf("DIFFERENCE: %s; the rows expect %q", text, d.expected))
		}
	}
	slices.Sort(findings)
	return fmt.Sprintf("seed %d, about %s: mend the code, or add a row for level %d\n%s",
		p.seed, p.subject.name, c.pair.newer, strings.Join(append(lines, findings...), "\n"))
}

// check is like compare, but ends the test at a difference that no row expects.
func (pair *levelPair) check(t *testing.T, p *plan) *comparison {
	t.Helper()
	c := pair.compare(p, false)
	if c.isUnexplained() {
		t.Fatal(c.explain())
	}
	return c
}

func TestGeneratedLevelsDifferOnlyOnPurpose(t *testing.T) {
	for _, pair := range levelPairs {
		t.Run(fmt.Sprint(pair.newer, "/mixed"), pair.checkMixedHistories)
		t.Run(fmt.Sprint(pair.newer, "/rows"), pair.checkHistoriesOfRows)
	}
}

// checkMixedHistories compares histories with all features that the pair does not avoid.
func (pair *levelPair) checkMixedHistories(t *testing.T) {
	const ofGate = 60 // only these fixed seeds count, so that no other seed fails by chance
	var stops []string
	for seed := range seeds.Range(ofGate, 250) {
		c := pair.check(t, pair.mixedPlan(seed))
		if seed < ofGate && !c.isComplete {
			stops = append(stops, c.differences[len(c.differences)-1].reason)
		}
	}
	slices.Sort(stops)
	t.Logf("%d of the gate's %d histories have stopped at an intended difference: %q", len(stops), ofGate, stops)
	if len(stops) > ofGate/6 {
		t.Error("five of six must run to their end: let the pair avoid a feature that these rows need")
	}
}

// checkHistoriesOfRows compares histories with only the features of one row. A rule that goes
// too far shows there, because they have many cases in which it nearly applies.
func (pair *levelPair) checkHistoriesOfRows(t *testing.T) {
	for _, row := range pair.rows {
		for seed := range seeds.Range(12, 40) {
			pair.check(t, newPlanAbout(row.subject(), seed))
		}
	}
}

// A row that no history meets could only hide a fault.
func TestGeneratedDifferencesOccur(t *testing.T) {
	for _, pair := range levelPairs {
		for _, row := range pair.rows {
			t.Run(fmt.Sprint(pair.newer, "/", row.reason), func(t *testing.T) {
				for seed := row.seed; seed < row.seed+maxSearched; seed++ {
					if pair.check(t, newPlanAbout(row.subject(), seed)).has(row.reason) {
						t.Logf("seed %d", seed)
						return
					}
				}
				t.Errorf("no history with only %q has this difference", row.needs)
			})
		}
	}
}

func TestGeneratedPairsReachTheNewestLevel(t *testing.T) {
	for i, pair := range slices.Backward(levelPairs) {
		if want := NewestLevel - uint64(len(levelPairs)-1-i); pair.newer != want {
			t.Errorf("levelPairs[%d] is for level %d, want %d", i, pair.newer, want)
		}
	}
}

func TestGeneratedDifferencesNameAnOrdinaryUse(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var tests strings.Builder
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		tests.Write(text)
	}
	for _, pair := range levelPairs {
		for _, row := range pair.rows {
			if !strings.Contains(tests.String(), "\nfunc "+row.ordinaryUse+"(t *testing.T)") {
				t.Errorf("the row %q names the test %q, which this package lacks", row.reason, row.ordinaryUse)
			}
		}
	}
}
