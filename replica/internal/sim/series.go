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
func (d *planner) addSeries(at time.Duration) {
	pair := letters(accounts[d.below(len(accounts)-1):])[:2]
	for _, name := range pair { // a series needs namespaces that exist
		d.ids++
		d.add(Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", d.ids), NS: name, Op: opPatch, Arg: "open"})
	}
	at += 20 * time.Millisecond
	during := func() time.Duration { return at + time.Duration(d.below(100))*(d.plan.Task+time.Millisecond)/10 }
	for range 4 + d.below(16) {
		d.ids++
		first := d.below(2)
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", d.ids), Op: opTransfer, Try: d.below(3), Writes: pair[first] + pair[1-first]}
		if d.below(3) == 0 {
			e.NS, e.Writes = pair[first], pair[1-first]
		}
		switch d.below(40) {
		case 0, 1, 2:
			// The first attempt fails.
			e.N, e.Backoff = 1, time.Duration(d.below(2))*100*time.Millisecond
		case 3, 4, 5:
			e.Op = opOverdraw
		case 6:
			e.Op = opWait
		case 7:
			e.Op = opSend
		case 8:
			if d.below(3) == 0 { // rarely, because its worker then gets nothing in advance for a while
				e.Op = opStall
				d.add(Event{At: at + stallTime*3/4, Do: doCut, Who: fmt.Sprint("w", 1+d.below(len(d.plan.Slots))), For: stallTime / 2})
			}
		case 9:
			e.Reads, e.Writes = e.Writes[:1], e.Writes[1:] // each letter is a namespace
		case 10, 11:
			d.add(Event{At: during(), Do: doCancel, ID: e.ID})
		case 12:
			e.Within = during() - at + 1
		case 13, 14:
			d.addTiming(&e)
		}
		d.add(e)
		at += time.Duration(d.below(2)) * min(d.plan.Task, 5*time.Millisecond) / 2
	}
	for range d.below(3) {
		d.addFaultAt(during(), faults[d.below(len(faults))])
	}
}

// ---- checks ----

// declared returns the task's own namespace and the imports that the log has named so far, sorted.
func (k *expectedTask) declared() []string {
	return slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(k.imports)), splitList(k.namespace)...)))
}

// slot returns the same name for running tasks that share a slot, and "" for a task with its own.
func (k *expectedTask) slot() string {
	if k.series != "" {
		return k.series
	}
	return k.home() // its namespace, unless it is a transaction
}

// joinSeries checks the start of a transaction that farm has assigned in advance, and does nothing
// for other attempts.
func (c *checker) joinSeries(k *expectedTask, e *record.Effect) {
	k.series, k.inAdvance = "", e.Task.InAdvance() && e.Task.Attempt == e.Attempt
	if !k.inAdvance {
		return
	}
	has := c.expectedWorkers[e.Worker].has
	if slices.ContainsFunc(has, isHandler) {
		c.w.fail("series", "%s gets transaction %s in advance, but has %q", e.Worker, k.id, has)
	}
	k.series = strings.Join(k.declared(), "+")
	before := c.tasks[e.Task.Predecessor().ID]
	if before.current == nil || before.current.worker != e.Worker || !slices.Equal(before.declared(), k.declared()) {
		c.w.fail("series", "transaction %s of %q follows %s of %q on %s", k.id, k.declared(), before.id, before.declared(), e.Worker)
	}
	before.series = k.series
	// The sharers are all transactions. A blocked one waits for a change of its namespaces.
	for _, o := range c.bank.sharers {
		if o.blocked && slices.ContainsFunc(o.declared(), func(name string) bool { return slices.Contains(k.declared(), name) }) {
			c.w.fail("series", "transaction %s is assigned in advance, although %s waits for one of its namespaces", k.id, o.id)
		}
	}
}

// inSeriesWith reports whether two tasks have been in one series during their newest attempts.
func (k *expectedTask) inSeriesWith(o *expectedTask) bool {
	return k.series != "" && k.series == o.series
}

// checkAdvanceReport checks an accepted report of a transaction that was assigned in advance. The
// attempt must have read the committed contents, even if it has failed. Simulated workers put a
// fingerprint of their reads into the Cause of the report.
func (c *checker) checkAdvanceReport(k *expectedTask, x *record.Complete) {
	if !k.inAdvance {
		return
	}
	now := contents{}
	for _, name := range k.declared() {
		now[name] = c.namespace(name).items
	}
	c.w.stats.Followed++
	if x.Cause != now.fingerprint() {
		c.w.fail("serial", "farm accepted the report of transaction %s, which has not read the current state of %q", k.id, k.declared())
	}
}
