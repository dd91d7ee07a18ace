package scheduler_test

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/api"
	"farm/internal/dev/seeds"
	"farm/internal/work/source"
	. "farm/scheduler"
)

// Two farms play the same plan, one at each level of a pair. After each
// action, and if necessary after each of its events, a user must see the same in both. A history ends at its first difference, because all
// later ones could be consequences. A row of the pair must explain that first one.

// fact is something that a user can see.
type fact struct {
	aspect aspect
	name   string // of a task, namespace, job, loop, token or filter
}

type aspect string

const (
	answers    aspect = "the answers to the commands"
	taskState  aspect = "the state of task"
	token      aspect = "the token"
	priority   aspect = "the priority of task"
	limits     aspect = "the resources, timeout and retries of task"
	taskBody   aspect = "the body of task"
	obstacle   aspect = "the obstacle of task"
	lineOrder  aspect = "the order of the tasks in namespace"
	content    aspect = "the content of namespace"
	jobState   aspect = "the progress of job"
	loopState  aspect = "the progress of loop"
	selection  aspect = "the tasks of the filter"
	statusLine aspect = "the problems in the status"
)

// difference is a fact with two values. A missing fact has the value "".
type difference struct {
	fact
	before, now string
	*comparison
}

func (d difference) String() string {
	return fmt.Sprintf("%s %s: %q at level %d, but %q at level %d", d.aspect, d.name, d.before, d.released.level, d.now, d.newest.level)
}

// tasks returns the task that the fact names, at the released and the newest level. Each can be nil.
func (d difference) tasks() (before, now *TaskRecord) {
	find := func(h *history) *TaskRecord {
		for _, t := range slices.Concat(h.live(), h.finished()) {
			if stableID(t.ID) == d.name {
				return t
			}
		}
		return nil
	}
	return find(d.released), find(d.newest)
}

// view returns the facts that are cheap to find.
func (h *history) view() map[fact]string {
	v := map[fact]string{{answers, "of the action"}: fmt.Sprint(h.answers)}
	for _, t := range slices.Backward(h.finished()) {
		v[fact{taskState, stableID(t.ID)}] = t.State.String()
	}
	for _, t := range h.live() {
		id := stableID(t.ID)
		v[fact{taskState, id}] = t.State.String() + " " + t.Worker
		v[fact{priority, id}] = fmt.Sprint(t.Priority)
		v[fact{limits, id}] = fmt.Sprint(t.Requirements(), durationOf(t), t.Timeout, t.Retries, backoffOf(t))
		v[fact{taskBody, id}] = string(t.ReadBody())
		switch {
		case t.State == Running || h.s.Waiting(t):
			for _, name := range t.Namespaces() {
				v[fact{lineOrder, name}] += id + " "
			}
		case strings.Contains(h.s.WaitsFor(t), "earlier message"):
			v[fact{obstacle, id}] = "withheld messages"
		}
	}
	for _, name := range allNamespaces {
		h.s.Items(name, 0, func(key string, value []byte, _ uint64) { v[fact{content, name}] += key + "=" + string(value) + " " })
	}
	for _, id := range jobIDs {
		if j := h.s.Job(id); j != nil {
			v[fact{jobState, id}] = fmt.Sprint(j.Finished != 0, j.Cancelled, j.Inputs, j.Done, j.Failed, j.Folded, j.FoldFailed)
		}
	}
	for _, x := range h.s.Loops(nil) {
		v[fact{loopState, x.ID}] = fmt.Sprint(x.State, x.Done, x.Failures)
	}
	for _, x := range h.s.Tokens() {
		v[fact{token, x.ID}] = "known"
	}
	return v
}

// durationOf returns the time for which the worker of a task must still live.
func durationOf(t *TaskRecord) int64 {
	if r := t.Requirements(); r != nil {
		return r.Duration
	}
	return 0
}

// backoffOf returns the longest wait before a retry of a task.
func backoffOf(t *TaskRecord) int64 {
	if t.Options == nil {
		return 0
	}
	return t.Options.BackoffMax
}

// searches returns the facts that come from the index.
func (h *history) searches() map[fact]string {
	h.nextEntry()
	v := map[fact]string{}
	add := func(name string, q *api.SearchTasks) {
		ids := h.search(q)
		for i := range ids {
			ids[i] = stableID(ids[i])
		}
		slices.Sort(ids)
		v[fact{selection, name}] = strings.Join(ids, " ")
	}
	for _, state := range []string{"queued", "running", "retrying", "succeeded", "failed", "unheard", "unconfirmed", "cancelled"} {
		add("--state "+state, &api.SearchTasks{List: &api.ListTasks{State: state}})
	}
	for _, s := range source.All() {
		add("--source "+s.String(), &api.SearchTasks{List: &api.ListTasks{}, Source: s.String()})
	}
	for _, id := range jobIDs {
		add("--job "+id, &api.SearchTasks{List: &api.ListTasks{Job: id}})
	}
	for _, name := range queueNames {
		add("--queue "+name, &api.SearchTasks{List: &api.ListTasks{Queue: name}})
	}
	for name, id := range h.tokens {
		add("--by "+name, &api.SearchTasks{List: &api.ListTasks{By: id}})
	}
	add("--ns o*", &api.SearchTasks{List: &api.ListTasks{Namespace: "o*"}})
	add("--key k0", &api.SearchTasks{List: &api.ListTasks{Key: "k0"}})
	add("--method A.One", &api.SearchTasks{List: &api.ListTasks{}, Method: "A.One"})
	add("--cause expired", &api.SearchTasks{List: &api.ListTasks{}, Cause: "expired"})
	for _, p := range h.problems() {
		v[fact{statusLine, "of the kind " + p.Kind}] += p.Subject + "; "
	}
	return v
}

// comparison is two farms that play one plan.
type comparison struct {
	pair             *levelPair
	released, newest *history
	move             int    // the number of the current one
	action           string // its name
	seen             *sightings
	differences      []difference // the first ones
}

// movesPerSearch is the number of moves between two comparisons of the filters.
const movesPerSearch = 30

// compare compares the farms after each action. The later commands of an action can replace an intended
// difference by its consequences, which may show only after further actions. So a plan that ends at an
// unexplained difference is played again, event by event.
func (pair *levelPair) compare(p *plan, tracing bool) *comparison {
	p = p.without("earlier level", "look at everything", "send damaged commands").without(pair.newFeatures...)
	c := pair.play(p, tracing, (*comparison).compareActions)
	if !c.isUnexplained() {
		return c
	}
	slow := pair.play(p, tracing, (*comparison).compareEvents)
	isCause := len(slow.reasons()) > 0 || (slow.isUnexplained() && slow.move == c.move)
	isOfSearch := c.differences[0].aspect == selection || c.differences[0].aspect == statusLine
	isOutdated := isOfSearch && slow.move/movesPerSearch < c.move/movesPerSearch // the filters have agreed since
	if isCause && slow.move <= c.move && !isOutdated {
		return slow
	}
	return c
}

// play plays a plan until the farms differ.
func (pair *levelPair) play(p *plan, tracing bool, compareMove func(*comparison, move) bool) *comparison {
	c := &comparison{pair: pair, released: newHistory(p, pair.newer-1), newest: newHistory(p, pair.newer), seen: newSightings()}
	c.released.isAlone, c.newest.isAlone = true, true
	c.released.tracing, c.newest.tracing = tracing, tracing
	isAlike := c.compare((*history).begin, (*history).view)
	for i := 0; isAlike && i < len(p.moves); i++ {
		c.move, c.action = i, p.moves[i].name
		c.released.promises, c.newest.promises = []promise{}, []promise{c.seen} // other tests check the real ones
		isAlike = compareMove(c, p.moves[i])
		if isAlike && ((i+1)%movesPerSearch == 0 || i+1 == len(p.moves)) {
			isAlike = c.compareSearches()
		}
	}
	return c
}

// compareActions lets both farms make a move, and reports whether they then look alike.
func (c *comparison) compareActions(m move) bool {
	return c.compare(func(h *history) { h.act(m) }, (*history).view)
}

// compareSearches reports whether the filters agree. A search begins a log entry, whose work can be the real difference.
func (c *comparison) compareSearches() bool {
	c.compare(func(*history) {}, (*history).searches)
	return c.compare(func(*history) {}, (*history).view)
}

// compare lets both farms do something, and reports whether they then look alike.
func (c *comparison) compare(do func(*history), look func(*history) map[fact]string) bool {
	var views []map[fact]string
	for _, h := range []*history{c.released, c.newest} {
		h.guard(func() {
			do(h)
			views = append(views, look(h))
		})
	}
	if len(views) < 2 {
		return false // TestGeneratedHistories reports such a fault
	}
	facts := maps.Clone(views[0])
	maps.Copy(facts, views[1])
	for f := range facts {
		if views[0][f] != views[1][f] {
			c.differences = append(c.differences, difference{fact: f, before: views[0][f], now: views[1][f], comparison: c})
		}
	}
	slices.SortFunc(c.differences, func(a, b difference) int { return cmp.Compare(a.String(), b.String()) })
	return len(c.differences) == 0
}

// compareEvents lets both farms make a move, and reports whether they look alike after each event.
func (c *comparison) compareEvents(m move) bool {
	nextBefore, stopBefore := iter.Pull(c.released.events(m))
	defer stopBefore()
	nextNow, stopNow := iter.Pull(c.newest.events(m))
	defer stopNow()
	for {
		_, continuedBefore := nextBefore()
		_, continuesNow := nextNow()
		if !c.compare(func(*history) {}, (*history).view) {
			return false
		}
		if !continuedBefore && !continuesNow {
			return true
		}
	}
}

// events makes a move for as long as the caller asks for its next event.
func (h *history) events(m move) iter.Seq[*event] {
	return func(yield func(*event) bool) {
		others := h.promises
		h.promises = append(slices.Clone(others), breakpoint(yield))
		h.guard(func() { h.act(m) })
		h.promises = others
	}
}

// breakpoint ends the history if it returns false.
type breakpoint func(*event) bool

func (b breakpoint) follow(h *history, e *event) {
	if !b(e) {
		panic(h)
	}
}

// reasons returns those of the rows that match a difference.
func (c *comparison) reasons() (list []string) {
	for _, row := range c.pair.rows {
		if slices.ContainsFunc(c.differences, row.matches) {
			list = append(list, row.reason)
		}
	}
	return list
}

func (c *comparison) isUnexplained() bool { return len(c.differences) > 0 && len(c.reasons()) == 0 }

// explain describes the differences, with the commands of a short history that has them.
func (c *comparison) explain() string {
	features := slices.Sorted(maps.Keys(c.newest.tookEffect))
	p := c.newest.plan.shrink(features, func(q *plan) bool { return c.pair.compare(q, false).isUnexplained() })
	short := c.pair.compare(p, true)
	before, now := short.released.trace, short.newest.trace
	common := 0
	for common < min(len(before), len(now)) && (before[common] == now[common] || strings.Contains(now[common], "RaiseLevel")) {
		common++
	}
	lines := slices.Concat(now[:common], []string{"--- at the released level"}, before[common:], []string{"--- at the newest level"}, now[common:])
	for _, d := range short.differences {
		lines = append(lines, "DIFFERENCE: "+d.String())
	}
	return fmt.Sprintf("seed %d, about %s: mend the code, or add a row for level %d\n%s", p.seed, p.subject.name, c.pair.newer, strings.Join(lines, "\n"))
}

// hiddenCauses has seeds in which an intended difference is hard to recognise.
var hiddenCauses = []uint64{
	9001149,              // one action splits a batch and ends its parts
	8100004774,           // a latecomer comes and goes within one action
	8557675689640198330,  // a retried message follows a withheld one
	11033384608166052050, // the report in a repaired loop exceeds the portion
}

func TestGeneratedLevelsDifferOnlyOnPurpose(t *testing.T) {
	for _, pair := range levelPairs {
		for _, seed := range slices.AppendSeq(slices.Clone(hiddenCauses), seeds.Range(60, 250)) {
			if c := pair.compare(newPlan(seed), false); c.isUnexplained() {
				t.Fatal(c.explain())
			}
		}
	}
}

// A row that matches nothing could only hide a fault.
func TestGeneratedDifferencesOccur(t *testing.T) {
	for _, pair := range levelPairs {
		for _, row := range pair.rows {
			t.Run(row.reason, func(t *testing.T) {
				for p := range plansAbout(&subject{frequent: strings.Split(row.needs, ", "), isPure: true}) {
					if slices.ContainsFunc(pair.compare(p, false).differences, row.matches) {
						t.Logf("seed %d", p.seed)
						return
					}
				}
				t.Error("no history has this difference")
			})
		}
	}
}
