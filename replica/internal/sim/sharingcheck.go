package sim

import (
	"fmt"
	"slices"
	"strings"

	"farm/scheduler/record"
)

// This file checks transactions: they are serializable, keep the total of the money, and take their
// turns in order. Each namespace has a queue of its tasks, here called its line. A transaction
// needs a place in the line of each namespace that it writes. After record.MaxConflicts conflicts,
// it also needs one where it only reads.

// bank is the checker's knowledge of transactions and money.
type bank struct {
	total    int                           // expected money of all accounts
	balances map[record.ContentVersion]int // cache of the money in the state
	sharers  []*expectedTask               // tasks whose work shares, in the order of submission
	commits  map[string]clientCommit       // by task ID
}

func newBank() bank {
	return bank{balances: map[record.ContentVersion]int{}, commits: map[string]clientCommit{}}
}

// clientCommit is a transaction that a client has computed.
type clientCommit struct {
	work work
	saw  string // fingerprint of its reads
}

// namespaceChange names a namespace in which a task has succeeded.
type namespaceChange struct{ task, namespace string }

// expectedSharing is the expected state of a transaction.
type expectedSharing struct {
	imports   map[string]bool // imports that the log has named so far; true for written ones
	conflicts int
	blocked   bool
	waited    bool     // it has left its lines for a condition
	backedOff bool     // it has left its lines for a backoff
	stranded  bool     // it has left its lines for lack of a worker
	inAdvance bool     // its newest attempt was assigned behind another transaction
	series    string   // names the namespaces if that attempt is in a series
	saw       string   // fingerprint of the reads of its last report
	couldSee  []string // fingerprints of its namespaces after the entries of its attempt

	resumedAside bool // its attempt has continued after a loss, perhaps without its reserved places
}

// home returns the namespace with which a task is placed on a worker. A transaction, which has
// imports, has none.
func (k *expectedTask) home() string {
	if len(k.imports) > 0 {
		return ""
	}
	return k.namespace
}

// uses returns all namespaces that the work of a task reads or writes.
func (k *expectedTask) uses() []string { return letters(k.namespace + k.work.reads + k.work.writes) }

func (k *expectedTask) addImport(name string, written bool) {
	if k.imports == nil {
		k.imports = map[string]bool{}
	}
	if name != k.namespace {
		k.imports[name] = k.imports[name] || written
	}
}

// addImports records the imports of a submission.
func (c *checker) addImports(k *expectedTask, x *record.Submit) {
	if x.Options == nil || x.Options.Sharing == nil {
		return
	}
	for _, im := range x.Options.Sharing.Imports {
		k.addImport(im.Name, im.Written)
	}
	if x.Kind == record.Commit {
		k.work, k.saw = c.bank.commits[x.ID].work, c.bank.commits[x.ID].saw
	}
}

// contentsFor returns the expected contents of the namespaces of a task.
func (c *checker) contentsFor(k *expectedTask) contents {
	all := contents{}
	for _, name := range k.uses() {
		all[name] = c.namespace(name).items
	}
	return all
}

// needsPlace reports whether a task must have a place in the line of a namespace. It returns false
// for an imported namespace that was created after the task, where the place is not certain.
func (c *checker) needsPlace(k *expectedTask, name string) bool {
	written, imported := k.imports[name]
	if !imported {
		return name == k.namespace
	}
	if k.resumedAside && k.reserves(name) {
		return false
	}
	d := c.namespace(name)
	// createdAfter and number both count submissions.
	return (written || k.conflicts >= record.MaxConflicts) && d.version() > 0 && d.createdAfter < k.number
}

// checkTurn checks that a task that starts is not blocked, and that it overtakes no task in a line
// if one of the two is a transaction.
func (c *checker) checkTurn(k *expectedTask) {
	k.couldSee = nil
	if k.blocked {
		c.w.fail("wake", "task %s runs again, although none of its namespaces has changed", k.id)
	}
	if len(c.bank.sharers) == 0 {
		return
	}
	c.recordStranded()
	for _, t := range c.state.Live("", "", len(c.tasks)) {
		o := c.tasks[t.ID]
		if o == nil || o == k || t.Blocked() || len(k.imports)+len(o.imports) == 0 || !o.isAheadOf(k) || c.isStranded(t) {
			continue
		}
		if o.current != nil && o.inSeriesWith(k) {
			continue
		}
		for _, name := range k.uses() {
			if c.needsPlace(k, name) && c.needsPlace(o, name) && !c.mayPass(k, o, name) {
				c.w.fail("line", "task %s starts, although task %s is ahead of it in namespace %s", k.id, o.id, name)
			}
		}
	}
}

// recordStranded marks the transactions that no worker can run now. Later tasks may pass them.
func (c *checker) recordStranded() {
	for _, k := range c.bank.sharers {
		k.stranded = k.stranded || k.final == 0 && c.isStranded(c.state.Task(k.id))
	}
}

// isStranded reports whether a task is a transaction that has left its lines for lack of a worker.
func (c *checker) isStranded(t *record.Task) bool {
	if !t.IsTransaction() || t.State != record.Queued || t.Kind != record.Run {
		return false
	}
	return !slices.ContainsFunc(c.state.Workers(), func(w *record.Worker) bool { return c.couldRun(w, t) })
}

func isHandler(name string) bool { return strings.HasPrefix(name, record.NeedHandler) }

// isAheadOf reports whether k is certainly ahead of another task in the lines that they share.
func (k *expectedTask) isAheadOf(o *expectedTask) bool {
	switch {
	case k.current != nil:
		return true
	case k.blocked, k.backedOff, k.joinsLate, k.waited && o.home() != "":
		// k has left its lines, or has entered them late. After a wait, the command that wakes k
		// can first assign o in advance.
		return false
	}
	return k.position > 0 && k.position < o.position
}

// followSharedReport follows an accepted report that is not a failure.
func (c *checker) followSharedReport(k *expectedTask, x *record.Complete, b priorState) {
	k.saw = x.Cause // simulated workers put the fingerprint of their reads there
	t := c.state.Task(k.id)
	switch {
	case t.State == record.Succeeded:
		c.addChildren(k)
		return
	case t.Failures != b.failed && k.work.op != opOverdraw && len(k.uses()) > 0:
		c.w.fail("blame", "a valid report of task %s counts as a failure: %q", k.id, t.Causes)
	case t.State.Final():
		return
	case x.Status == record.Blocked && !b.outdated:
		if k.saw != c.contentsFor(k).fingerprint() {
			c.w.fail("wake", "task %s waits because of contents that are not the current ones", k.id)
		}
		k.blocked, k.waited, k.conflicts = true, true, 0
		return
	case !slices.ContainsFunc(k.uses(), func(name string) bool { return !c.needsPlace(k, name) }):
		c.w.fail("starve", "task %s runs again, although it has a place in all of its namespaces", k.id)
	case x.Status != record.Incomplete && len(k.imports) > 0:
		k.conflicts++
	}
	c.w.stats.Reruns++
	for _, r := range x.Access.Reads {
		k.addImport(r.Namespace, false)
	}
	for i := range x.Access.Writes {
		k.addImport(x.Access.Writes[i].Namespace, true)
	}
}

// applyTransfer checks the reads of a task that has succeeded, and runs it on the expected
// namespaces.
func (c *checker) applyTransfer(k *expectedTask) {
	now := c.contentsFor(k)
	writes := now.transfer(k.id, k.namespace+k.work.writes)
	if len(writes) == 0 && k.work.op != opSend {
		c.w.stats.Observed++
		if !k.inAdvance && !slices.Contains(k.couldSee, k.saw) {
			c.w.fail("serial", "task %s has observed a state of %q that did not exist during its attempt", k.id, k.uses())
		}
		return
	}
	c.w.stats.Transfers++
	if k.saw != now.fingerprint() {
		c.w.fail("serial", "task %s has committed, although it has not read the current state of %q", k.id, k.uses())
	}
	for i := range writes {
		d := c.namespace(writes[i].Namespace)
		d.apply(&writes[i].Delta)
		c.followChange(k, writes[i].Namespace, d.version()-1)
	}
}

// followChange follows the success of a task in a namespace, whose previous version is given. A
// change wakes the tasks that wait for it, and must not happen under a running transaction.
func (c *checker) followChange(by *expectedTask, name string, was uint64) {
	c.changes = append(c.changes, namespaceChange{by.id, name})
	switch d := c.namespace(name); was {
	case d.version():
		return
	case 0: // the task has created the namespace
		d.createdAfter = c.lastNumber
	}
	for _, k := range c.bank.sharers {
		switch {
		case k.current != nil && len(k.imports) > 0 && c.needsPlace(k, name) && !(k.inAdvance && k.inSeriesWith(by)):
			c.w.fail("line", "task %s changes namespace %s while transaction %s runs there", by.id, name, k.id)
		case k.blocked && slices.Contains(k.uses(), name):
			k.blocked = false
			c.w.stats.Woken++
		}
	}
}

// checkMoney checks the total of all accounts in the state.
func (c *checker) checkMoney() {
	if len(c.bank.sharers) == 0 {
		return
	}
	total := 0
	for _, name := range letters(accounts) {
		contentVersion := c.state.ContentVersion(name)
		if _, known := c.bank.balances[contentVersion]; !known {
			c.bank.balances[contentVersion] = moneyIn(namespaceItems(c.state, name))
		}
		total += c.bank.balances[contentVersion]
	}
	if total != c.bank.total {
		c.w.fail("money", "the accounts hold %d in total, want %d", total, c.bank.total)
	}
}

// checkSharers checks after an entry which tasks are blocked, and records what observers can see.
func (c *checker) checkSharers() {
	for _, k := range c.bank.sharers {
		switch {
		case k.final != 0: // it has ended
		case c.state.Task(k.id).Blocked() && c.hasPendingChanges(): // a later entry may wake it
		case c.state.Task(k.id).Blocked() != k.blocked:
			c.w.fail("wake", "task %s of %q is blocked: %v, want %v", k.id, k.uses(), !k.blocked, k.blocked)
		case k.current != nil && k.namespace+k.work.writes == "": // a running observer
			k.couldSee = append(k.couldSee, c.contentsFor(k).fingerprint())
		}
	}
}

// changeAwaited changes a namespace of each blocked task, so that its condition becomes true some
// time.
func (c *checker) changeAwaited() {
	for _, k := range c.bank.sharers {
		if k.blocked {
			names := k.uses()
			c.w.inject(&Event{Do: doSubmit, ID: fmt.Sprintf("%s-wake%d", k.id, k.highest), NS: names[int(k.highest)%len(names)], Op: opPatch, Arg: "wake"})
		}
	}
}
