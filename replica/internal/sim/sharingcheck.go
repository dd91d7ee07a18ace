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
	total     int                           // expected money of all accounts
	balances  map[record.ContentVersion]int // cache of the money in the state
	transfers []*expectedTask               // in the order of submission
	commits   map[string]clientCommit       // by task ID
}

func newBank() bank {
	return bank{balances: map[record.ContentVersion]int{}, commits: map[string]clientCommit{}}
}

// clientCommit is a transaction that a client has computed.
type clientCommit struct {
	work            work
	readFingerprint string // fingerprint of its reads
}

// namespaceChange names a namespace in which a task has succeeded.
type namespaceChange struct{ task, namespace string }

// expectedSharing is the expected state of a transaction.
type expectedSharing struct {
	imports             map[string]bool // imports that the log has named so far; true for written ones
	conflicts           int
	blocked             bool     // it waits for a change of its namespaces
	waited              bool     // it has left its lines for a condition
	backedOff           bool     // it has left its lines for a backoff
	stranded            bool     // it has left its lines for lack of a worker
	assignedInAdvance   bool     // its newest attempt was assigned behind another transaction
	series              string   // names the namespaces if that attempt is in a series
	readFingerprint     string   // fingerprint of the reads of its last report
	visibleFingerprints []string // fingerprints of its namespaces after the entries of its attempt

	resumedAside bool // its attempt has continued after a loss, perhaps without its reserved places
}

// hasImports reports whether the scheduler treats the task as a transaction.
func (t *expectedTask) hasImports() bool { return len(t.imports) > 0 }

// home returns the namespace with which a task is placed on a worker. A transaction, which has
// imports, has none.
func (t *expectedTask) home() string {
	if t.hasImports() {
		return ""
	}
	return t.namespace
}

// usedNamespaces returns all namespaces that the work of a task reads or writes. Each name is one
// letter, so a string such as work.reads is a list of names.
func (t *expectedTask) usedNamespaces() []string {
	return letters(t.namespace + t.work.reads + t.work.writes)
}

func (t *expectedTask) addImport(name string, written bool) {
	if t.imports == nil {
		t.imports = map[string]bool{}
	}
	if name != t.namespace {
		t.imports[name] = t.imports[name] || written
	}
}

// addImports records the imports of a submission.
func (c *checker) addImports(task *expectedTask, submit *record.Submit) {
	if submit.Options == nil || submit.Options.Sharing == nil {
		return
	}
	for _, im := range submit.Options.Sharing.Imports {
		task.addImport(im.Name, im.Written)
	}
	if submit.Kind == record.Commit {
		task.work, task.readFingerprint = c.bank.commits[submit.ID].work, c.bank.commits[submit.ID].readFingerprint
	}
}

// contentsFor returns the expected contents of the namespaces of a task.
func (c *checker) contentsFor(task *expectedTask) contents {
	all := contents{}
	for _, name := range task.usedNamespaces() {
		all[name] = c.namespace(name).items
	}
	return all
}

// needsPlace reports whether a task must have a place in the line of a namespace. It returns false
// for an imported namespace that was created after the task, where the place is not certain.
func (c *checker) needsPlace(task *expectedTask, name string) bool {
	written, imported := task.imports[name]
	if !imported {
		return name == task.namespace
	}
	if task.resumedAside && task.reserves(name) {
		return false
	}
	ns := c.namespace(name)
	existedAtSubmission := ns.version() > 0 && ns.createdAfter < task.submitOrder
	return (written || task.conflicts >= record.MaxConflicts) && existedAtSubmission
}

// checkTurn checks that a task that starts is not blocked, and that it overtakes no task in a line
// if one of the two is a transaction.
func (c *checker) checkTurn(task *expectedTask) {
	task.visibleFingerprints = nil
	if task.blocked {
		c.world.fail("wake", "task %s runs again, although none of its namespaces has changed", task.id)
	}
	if len(c.bank.transfers) == 0 {
		return
	}
	c.recordStranded()
	for _, actual := range c.state.Live("", "", len(c.tasks)) {
		other := c.tasks[actual.ID]
		if other == nil || other == task {
			continue
		}
		involvesTransaction := task.hasImports() || other.hasImports()
		if actual.Blocked() || !involvesTransaction || !other.isAheadOf(task) || c.isStranded(actual) {
			continue
		}
		if other.current != nil && other.inSeriesWith(task) {
			continue
		}
		for _, name := range task.usedNamespaces() {
			if c.needsPlace(task, name) && c.needsPlace(other, name) && !c.mayPass(task, other, name) {
				c.world.fail("line", "task %s starts, although task %s is ahead of it in namespace %s", task.id, other.id, name)
			}
		}
	}
}

// recordStranded marks the transactions that no worker can run now. Later tasks may pass them.
func (c *checker) recordStranded() {
	for _, task := range c.bank.transfers {
		if !task.stranded && task.isLive() {
			task.stranded = c.isStranded(c.state.Task(task.id))
		}
	}
}

// isStranded reports whether a task is a transaction that has left its lines for lack of a worker.
func (c *checker) isStranded(actual *record.Task) bool {
	if !actual.IsTransaction() || actual.State != record.Queued || actual.Kind != record.Run {
		return false
	}
	return !slices.ContainsFunc(c.state.Workers(), func(w *record.Worker) bool { return c.couldRun(w, actual) })
}

func isHandler(name string) bool { return strings.HasPrefix(name, record.NeedHandler) }

// isAheadOf reports whether the task is certainly ahead of another in the lines that they share.
func (t *expectedTask) isAheadOf(other *expectedTask) bool {
	switch {
	case t.current != nil:
		return true
	case t.blocked, t.backedOff, t.joinsLate, t.waited && other.home() != "":
		// The task has left its lines, or has entered them late. After a wait, the command that
		// wakes the task can first assign the other one in advance.
		return false
	}
	return t.queuePosition > 0 && t.queuePosition < other.queuePosition
}

// followTransferReport follows the accepted report of a transfer that is not a failure. The task
// has ended, is blocked, or must run again after a conflict or with a further import.
func (c *checker) followTransferReport(task *expectedTask, report *record.Complete, before priorState) {
	task.readFingerprint = report.Cause // simulated workers put the fingerprint of their reads there
	actual := c.state.Task(task.id)
	switch {
	case actual.State == record.Succeeded:
		c.addSubtasks(task)
		return
	// An opOverdraw is meant to fail here, because it submits an invalid task.
	case actual.Failures != before.failures && task.work.op != opOverdraw && len(task.usedNamespaces()) > 0:
		c.world.fail("blame", "a valid report of task %s counts as a failure: %q", task.id, actual.Causes)
	case actual.State.Final():
		return
	case report.Status == record.Blocked && !before.hasOutdatedReads:
		if task.readFingerprint != c.contentsFor(task).fingerprint() {
			c.world.fail("wake", "task %s waits because of contents that are not the current ones", task.id)
		}
		task.blocked, task.waited = true, true
		task.conflicts = 0
		return
	case c.hasAllPlaces(task):
		c.world.fail("starve", "task %s runs again, although it has a place in all of its namespaces", task.id)
	case report.Status != record.Incomplete && task.hasImports():
		task.conflicts++
	}
	c.world.stats.Reruns++
	for _, r := range report.Access.Reads {
		task.addImport(r.Namespace, false)
	}
	for i := range report.Access.Writes {
		task.addImport(report.Access.Writes[i].Namespace, true)
	}
}

// hasAllPlaces reports whether a task must have a place in the lines of all namespaces that it
// uses, so that no conflict is possible.
func (c *checker) hasAllPlaces(task *expectedTask) bool {
	return !slices.ContainsFunc(task.usedNamespaces(), func(name string) bool { return !c.needsPlace(task, name) })
}

// applyTransfer checks the reads of a task that has succeeded, and runs it on the expected
// namespaces.
func (c *checker) applyTransfer(task *expectedTask) {
	committed := c.contentsFor(task)
	writes := committed.transfer(task.id, task.namespace+task.work.writes)
	if len(writes) == 0 && task.work.op != opSend {
		c.world.stats.Observed++
		if !task.assignedInAdvance && !slices.Contains(task.visibleFingerprints, task.readFingerprint) {
			c.world.fail("serial", "task %s has observed a state of %q that did not exist during its attempt", task.id, task.usedNamespaces())
		}
		return
	}
	c.world.stats.Transfers++
	if task.readFingerprint != committed.fingerprint() {
		c.world.fail("serial", "task %s has committed, although it has not read the current state of %q", task.id, task.usedNamespaces())
	}
	for i := range writes {
		ns := c.namespace(writes[i].Namespace)
		ns.apply(&writes[i].Delta)
		c.followChange(task, writes[i].Namespace, ns.version()-1)
	}
}

// followChange follows the success of a task in a namespace, whose previous version is given. A
// change wakes the tasks that wait for it, and must not happen under a running transaction.
func (c *checker) followChange(changer *expectedTask, name string, previousVersion uint64) {
	c.changes = append(c.changes, namespaceChange{task: changer.id, namespace: name})
	ns := c.namespace(name)
	if ns.version() == previousVersion {
		return
	}
	if previousVersion == 0 { // the task has created the namespace
		ns.createdAfter = c.lastSubmitOrder
	}
	for _, task := range c.bank.transfers {
		followsChanger := task.assignedInAdvance && task.inSeriesWith(changer)
		switch {
		case task.current != nil && task.hasImports() && c.needsPlace(task, name) && !followsChanger:
			c.world.fail("line", "task %s changes namespace %s while transaction %s runs there", changer.id, name, task.id)
		case task.blocked && slices.Contains(task.usedNamespaces(), name):
			task.blocked = false
			c.world.stats.Woken++
		}
	}
}

// checkMoney checks the total of all accounts in the state.
func (c *checker) checkMoney() {
	if len(c.bank.transfers) == 0 {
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
		c.world.fail("money", "the accounts hold %d in total, want %d", total, c.bank.total)
	}
}

// checkBlockedTransfers checks after an entry which tasks are blocked, and records what observers
// can see.
func (c *checker) checkBlockedTransfers() {
	for _, task := range c.bank.transfers {
		if !task.isLive() {
			continue
		}
		isBlocked := c.state.Task(task.id).Blocked()
		if isBlocked && c.hasPendingChanges() { // a later entry may wake it
			continue
		}
		isObserver := task.namespace == "" && task.work.writes == ""
		switch {
		case isBlocked != task.blocked:
			c.world.fail("wake", "task %s of %q is blocked: %v, want %v", task.id, task.usedNamespaces(), !task.blocked, task.blocked)
		case task.current != nil && isObserver:
			task.visibleFingerprints = append(task.visibleFingerprints, c.contentsFor(task).fingerprint())
		}
	}
}

// wakeBlockedTransfers changes a namespace of each blocked task, so that its condition becomes true
// some time.
func (c *checker) wakeBlockedTransfers() {
	for _, task := range c.bank.transfers {
		if task.blocked {
			names := task.usedNamespaces()
			c.world.inject(&Event{Do: doSubmit, ID: fmt.Sprintf("%s-wake%d", task.id, task.lastAttempt), NS: names[int(task.lastAttempt)%len(names)], Op: opPatch, Arg: "wake"})
		}
	}
}
