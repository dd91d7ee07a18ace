package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file generates and checks series: transactions with the same namespaces that follow each
// other on a worker. The worker gets each of them in advance, before the previous one has
// committed, so they share one slot.

// Operations of transfers that disturb a series.
const (
	opOverdraw = "overdraw" // succeeds on its worker, but submits an invalid task, so it fails
	opStall    = "stall"    // takes stallTime
)

// stallTime is so long that farm waits for the attempt if its worker falls silent.
const stallTime = 8 * time.Second

// ---- generated events ----

// addSeries adds a burst of transfers between two accounts, and often a fault during it.
func (p *planner) addSeries(at time.Duration) {
	pair := letters(accounts[p.intN(len(accounts)-1):])[:2] // two neighbouring accounts
	for _, name := range pair {                             // a series needs namespaces that exist
		p.taskCount++
		p.add(Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", p.taskCount), NS: name, Op: opPatch, Arg: "open"})
	}
	at += 20 * time.Millisecond
	// during returns a random time within about ten attempts from now.
	during := func() time.Duration { return at + time.Duration(p.intN(100))*(p.plan.Task+time.Millisecond)/10 }
	for range 4 + p.intN(16) {
		p.taskCount++
		first := p.intN(2)
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", p.taskCount), Op: opTransfer, Try: p.intN(3), Writes: pair[first] + pair[1-first]}
		if p.intN(3) == 0 {
			e.NS, e.Writes = pair[first], pair[1-first]
		}
		switch p.intN(40) {
		case 0, 1, 2:
			// The first attempt fails.
			e.N, e.Backoff = 1, time.Duration(p.intN(2))*100*time.Millisecond
		case 3, 4, 5:
			e.Op = opOverdraw
		case 6:
			e.Op = opWait
		case 7:
			e.Op = opSend
		case 8:
			if p.intN(3) == 0 { // rarely, because its worker then gets nothing in advance for a while
				e.Op = opStall
				p.add(Event{At: at + stallTime*3/4, Do: doCut, Who: p.randomWorker(p.rnd), For: stallTime / 2})
			}
		case 9:
			e.Reads, e.Writes = e.Writes[:1], e.Writes[1:] // it only reads its first import
		case 10, 11:
			p.add(Event{At: during(), Do: doCancel, ID: e.ID})
		case 12:
			e.Within = during() - at + 1
		case 13, 14:
			p.addTiming(&e)
		}
		p.add(e)
		at += time.Duration(p.intN(2)) * min(p.plan.Task, 5*time.Millisecond) / 2
	}
	for range p.intN(3) {
		p.addFaultAt(during(), faultVerbs[p.intN(len(faultVerbs))])
	}
}

// ---- checks ----

// declaredNamespaces returns the task's own namespace and the imports that the log has named so
// far, sorted.
func (t *expectedTask) declaredNamespaces() []string {
	names := slices.Collect(maps.Keys(t.imports))
	if t.namespace != "" {
		names = append(names, t.namespace)
	}
	slices.Sort(names)
	return names
}

// sharedSlot returns the same name for running tasks that share a slot, and "" for a task with its
// own.
func (t *expectedTask) sharedSlot() string {
	if t.series != "" {
		return t.series
	}
	return t.home() // its namespace, unless it is a transaction
}

// joinSeries checks the start of a transaction that farm has assigned in advance, and does nothing
// for other attempts.
func (c *checker) joinSeries(task *expectedTask, effect *record.Effect) {
	task.series = ""
	task.assignedInAdvance = effect.Task.InAdvance() && effect.Task.Attempt == effect.Attempt
	if !task.assignedInAdvance {
		return
	}
	capabilities := c.expectedWorkers[effect.Worker].capabilities
	if slices.ContainsFunc(capabilities, isHandler) {
		c.world.fail("series", "%s gets transaction %s in advance, but has %q", effect.Worker, task.id, capabilities)
	}
	task.series = strings.Join(task.declaredNamespaces(), "+")
	predecessor := c.tasks[effect.Task.Predecessor().ID]
	if predecessor.current == nil || predecessor.current.worker != effect.Worker || !slices.Equal(predecessor.declaredNamespaces(), task.declaredNamespaces()) {
		c.world.fail("series", "transaction %s of %q follows %s of %q on %s", task.id, task.declaredNamespaces(), predecessor.id, predecessor.declaredNamespaces(), effect.Worker)
	}
	predecessor.series = task.series
	// A blocked transaction waits for a change of its namespaces, and a series must not pass it.
	isShared := func(name string) bool { return slices.Contains(task.declaredNamespaces(), name) }
	for _, other := range c.bank.transfers {
		if other.blocked && slices.ContainsFunc(other.declaredNamespaces(), isShared) {
			c.world.fail("series", "transaction %s is assigned in advance, although %s waits for one of its namespaces", task.id, other.id)
		}
	}
}

// inSeriesWith reports whether two tasks have been in one series during their newest attempts.
func (t *expectedTask) inSeriesWith(other *expectedTask) bool {
	return t.series != "" && t.series == other.series
}

// checkAdvanceReport checks an accepted report of a transaction that was assigned in advance. The
// attempt must have read the committed contents, even if it has failed. Simulated workers put a
// fingerprint of their reads into the Cause of the report.
func (c *checker) checkAdvanceReport(task *expectedTask, report *record.Complete) {
	if !task.assignedInAdvance {
		return
	}
	committed := contents{}
	for _, name := range task.declaredNamespaces() {
		committed[name] = c.namespace(name).items
	}
	c.world.stats.Followed++
	if report.Cause != committed.fingerprint() {
		c.world.fail("serial", "farm accepted the report of transaction %s, which has not read the current state of %q", task.id, task.declaredNamespaces())
	}
}
