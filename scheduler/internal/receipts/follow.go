package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// This file writes the receipts while work takes effect. A command, which is a client's task, step
// or loop with a chosen ID, leaves a receipt in the ledger of each namespace that it changes. Its
// key identifies these receipts, and its home is the first namespace of its group. A receipt grows
// with the commit of a task, in these calls of the scheduler:
//
//	BeforeChange      begins the receipt, and records the names that the task changes
//	AttributeSubtask  notes the messages of the task, whose effects belong to the same command
//	RecordSuccess     stores the receipt with the result
//
// All three run in the same call of State.Step, so no crash separates an effect from its receipt.
// An effect that no receipt can show, such as a sent mail, marks its command as escaped
// (markEscape).

// endingTask collects the facts about a client's task during its commit, for RecordSuccess.
type endingTask struct {
	task             *record.Task
	receipt          *ledger.Receipt // the receipt that its change has begun, or nil
	hasSent          bool            // it has submitted subtasks
	removesNamespace bool            // it removes its own namespace
}

// endingOf returns the facts about a task, and forgets those about any earlier task.
func (b *Book) endingOf(task *record.Task) *endingTask {
	if b.ending.task != task {
		b.ending = endingTask{task: task}
	}
	return &b.ending
}

// BeforeChange records in the ledger of a namespace which names a task is about to change, and
// begins the receipt of its command if necessary. It must be called before each change of items.
// BeforeRestoreOrFork handles restores and forks.
func (b *Book) BeforeChange(ns *record.Namespace, task *record.Task, delta *record.Delta) {
	if !b.keepsReceipts() || task.Kind == record.Restore || task.Kind == record.Fork {
		return
	}
	nextVersion := ns.Version + 1
	receipt, isNew := b.receiptForChange(ns, task, nextVersion)
	l := b.ledgers.Of(ns.Name)
	if l == nil {
		return
	}
	changes := b.namespaces.ChangesOf(ns, delta)
	if receipt == nil {
		l.ApplyOther(task.ID, changes, nextVersion)
		return
	}
	mustPut := l.Apply(receipt, changes, nextVersion) || isNew
	isDirect := isDirectChange(ns, task)
	if !isDirect && !receipt.Received {
		receipt.Received = true
		mustPut = true
	}
	switch {
	case isDirect && receipt.Kind != ledger.Loop: // RecordSuccess stores it, with its result
		b.endingOf(task).receipt = receipt
	case mustPut:
		l.Put(receipt)
		l.Trim(b.lacksMemory())
	}
}

// isDirectChange reports whether a client's task or a part changes its own namespace. Any other
// change comes from a message, or is the write of a transaction to another namespace.
func isDirectChange(ns *record.Namespace, task *record.Task) bool {
	return task.Parent == "" && task.Namespace == ns.Name
}

// receiptForChange returns the receipt under which a task changes a namespace, or nil if the work
// leaves none there. isNew means that the receipt has only begun, and is not stored yet.
func (b *Book) receiptForChange(ns *record.Namespace, task *record.Task, version uint64) (receipt *ledger.Receipt, isNew bool) {
	key, home := b.authorOf(task)
	if key == "" {
		return nil, false
	}
	if existing := b.findOrDropExpired(ns.Name, key); existing != nil {
		return existing, false
	}
	if step := b.steps.StepOf(task); isDirectChange(ns, task) || (step != nil && step.Has(ns.Name)) {
		return b.beginMemberReceipt(ns, task, key, version), true
	}
	return b.outsideReceipt(ns, task, key, home), false
}

// beginMemberReceipt prepares the receipt for a namespace in the group of a task's command. Like
// beginReceipt, it can return nil. The task is a client's, a part, or a message of a step.
func (b *Book) beginMemberReceipt(ns *record.Namespace, task *record.Task, key string, version uint64) *ledger.Receipt {
	receipt := &ledger.Receipt{Key: key, Kind: ledger.Single, Order: task.Order}
	step := b.steps.StepOf(task)
	var work ledger.Work
	switch {
	case step != nil && step.IsLoop():
		receipt.Kind = ledger.Loop
		receipt.Order = step.Serial
		receipt.Request = requestOfLoop(step)
		receipt.Rounds = step.RoundsAt(step.Positions[ns.Name])
		work = workOfCode(step.Task.Body, record.CallsMethod(ns.Name, noJob, step.Task.Options))
	case task.Parent == "": // a client's task or a part
		work = workOfTask(task)
		if keep := task.Timing().Keep; keep != 0 {
			receipt.Until = b.counters.Clock + keep
		}
	// The task is a message. The part in this member has succeeded earlier, but could leave no
	// receipt, because the namespace had no items then.
	case step.Members[step.Positions[ns.Name]]&loops.PartSucceeded != 0:
		receipt.HasRun = true
		if part := b.tasks.Find(step.PartID(noRound, step.Positions[ns.Name])); part != nil {
			receipt.Request = requestOf(part.ID, part.ReadBody(), part.Options)
			receipt.Result = record.ResultOf(part)
		}
	}
	if step != nil {
		work.Lasts = true // no limit may displace the receipt of a step
		step.Members[step.Positions[ns.Name]] |= loops.MemberReceipt
		b.steps.Touch(step)
		if !step.IsSingle() && !step.IsLoop() {
			receipt.Kind = ledger.Step
		}
	}
	return b.beginReceipt(ns, receipt, work, version)
}

// beginReceipt prepares a receipt that the namespace lacks, and which the caller must then store.
// version is the first version of the namespace with the effect. It returns nil if the farm has no
// memory for a new ledger. But a step, a loop or a cell with definitions always gets its receipt.
func (b *Book) beginReceipt(ns *record.Namespace, receipt *ledger.Receipt, work ledger.Work, version uint64) *ledger.Receipt {
	needsReceipt := work.Lasts || (len(work.Defines) > 0 && !work.IsSet)
	if b.ledgers.Of(ns.Name) == nil && !needsReceipt && b.lacksMemory() {
		return nil
	}
	l := b.ledgerFor(ns)
	receipt.At = b.counters.Clock
	work.Names = func() []string { return b.namespaces.NamesOf(ns) }
	l.Begin(receipt, &work, version)
	return receipt
}

// outsideReceipt returns the stored receipt for the work of a task outside the group of its
// command, and creates it if necessary. If the namespace cannot have that receipt, outsideReceipt
// marks the command as escaped, and returns nil.
func (b *Book) outsideReceipt(ns *record.Namespace, task *record.Task, key, home string) *ledger.Receipt {
	author := ledger.Author(key, home)
	if existing := b.findOrDropExpired(ns.Name, author); existing != nil {
		return existing
	}
	var receipt *ledger.Receipt
	// The objects of a deployment belong to a service, and not to a script. The reach lists the
	// namespaces outside its group that a command has changed.
	if b.deployments.Of(ns.Name) == nil && len(b.ledgers.Reach(author)) < ledger.MaxReach {
		receipt = b.beginOutsideReceipt(ns, task, key, home)
	}
	if receipt == nil {
		b.markEscape(key)
		return nil
	}
	b.ledgers.Extend(author, ns.Name)
	b.ledgers.Of(ns.Name).Put(receipt)
	return receipt
}

// beginOutsideReceipt is beginReceipt for a namespace outside the group of a task's command. The
// receipt gets the order of that command, and expires with the receipt in its home.
func (b *Book) beginOutsideReceipt(ns *record.Namespace, task *record.Task, key, home string) *ledger.Receipt {
	receipt := &ledger.Receipt{Key: ledger.Author(key, home), Kind: ledger.Outside, Order: task.Order, HasRun: true}
	if step := b.steps.StepOf(task); step != nil {
		receipt.Order = step.Serial
	} else if origin := b.tasks.Find(task.Origin()); origin != nil {
		receipt.Order = origin.Order
	}
	if inHome := b.findReceipt(home, key); inHome != nil {
		receipt.Until = inHome.Until
	}
	work := ledger.Work{
		Lasts:       strings.HasSuffix(key, groupSuffix), // a step or loop
		IsUnordered: b.overlaps(b.ledgers.Of(ns.Name).Newest(), receipt),
	}
	return b.beginReceipt(ns, receipt, work, ns.Version+1)
}

// overlaps reports whether the command of an added receipt has run at the same time as the command
// of the ledger's newest receipt, which can be nil. That is so if the former has begun earlier, or
// if the latter still runs in other namespaces. A replay could then ask for the two in any order.
func (b *Book) overlaps(newest, added *ledger.Receipt) bool {
	if newest == nil {
		return false
	}
	key, _ := ledger.SplitAuthor(newest.Key)
	stillRuns := newest.Kind == ledger.Outside && b.steps.Get(strings.TrimSuffix(key, groupSuffix)) != nil
	return newest.Order > added.Order || stillRuns
}

// AttributeSubtask makes a new subtask a part of the work of its parent's command.
func (b *Book) AttributeSubtask(task, parent *record.Task) {
	if !b.keepsReceipts() {
		return
	}
	key, home := b.authorOf(parent)
	if key == "" {
		return
	}
	if step := b.steps.StepOf(parent); step != nil {
		step.Trace.HasSent = true
	}
	if parent.Parent == "" {
		b.endingOf(parent).hasSent = true
	}
	if task.Link() == nil { // the subtask of a step finds its command through that step
		task.EnsureOptions().SetLedgerFacts(&record.LedgerFacts{Author: ledger.Author(key, home)})
	}
	// No namespace can show the effect of such a subtask.
	if task.Namespace == "" || record.ActsOutside(task.Needs()) {
		b.markEscapeOf(parent, key)
	}
}

// BeforeOwnRemoval must be called before the success of a method that removes its own namespace.
// That removal is the work of the method's command, so the command forgets that it had a receipt
// there. A replay would otherwise take the missing receipt for a loss.
func (b *Book) BeforeOwnRemoval(task *record.Task) {
	if !b.keepsReceipts() {
		return
	}
	b.endingOf(task).removesNamespace = true
	if step := b.steps.StepOf(task); step != nil && step.Has(task.Namespace) {
		step.Members[step.Positions[task.Namespace]] &^= loops.MemberReceipt
	}
	if key, home := b.authorOf(task); key != "" {
		author := ledger.Author(key, home)
		isRemoved := func(name string) bool { return name == task.Namespace }
		b.ledgers.SetReach(author, slices.DeleteFunc(b.ledgers.Reach(author), isRemoved))
	}
}

// RecordSuccess completes the receipt of a task that has just succeeded, before the farm stores
// that task.
func (b *Book) RecordSuccess(task *record.Task) {
	// A void task of a loop ends without a record.
	if !b.keepsReceipts() || task.Namespace == "" || task.IsVoid() {
		return
	}
	if task.Parent != "" {
		b.followFilesOfMessage(task)
		return
	}
	ending := *b.endingOf(task)
	b.ending = endingTask{}
	ns := b.namespaces.Get(task.Namespace)
	if ns == nil || !ns.Exists() || ending.removesNamespace {
		return
	}
	if step := b.steps.StepOf(task); step != nil && step.IsLoop() {
		b.followRound(ns, task, step)
		return
	}
	if key, _ := b.authorOf(task); key != "" {
		b.completeReceipt(ns, ending, key)
		return
	}
	// The task has no receipt, but its definitions matter for the replay of later commands.
	if l := b.ledgers.Of(ns.Name); l != nil && task.Job == "" {
		l.DefineOther(workOfTask(task).Cell)
	}
}

// completeReceipt stores the receipt of a client's task or a part, with its result.
func (b *Book) completeReceipt(ns *record.Namespace, ending endingTask, key string) {
	task, receipt := ending.task, ending.receipt
	// A task without changes has begun no receipt, but a message of its step may have.
	if receipt == nil {
		receipt = b.findOrDropExpired(ns.Name, key)
	}
	if receipt == nil {
		receipt = b.beginMemberReceipt(ns, task, key, ns.Version)
	}
	if receipt == nil { // the farm has no memory for it
		return
	}
	actsOutside := record.ActsOutside(task.Needs())
	receipt.HasRun = true
	receipt.At = b.counters.Clock
	receipt.Sent = ending.hasSent || actsOutside
	receipt.Request = requestOf(task.ID, task.ReadBody(), task.Options)
	receipt.Result = record.ResultOf(task)
	l := b.ledgers.Of(ns.Name)
	l.Put(receipt)
	l.Trim(b.lacksMemory())
	task.Facts.HasReceipt = true
	if actsOutside {
		b.markEscapeOf(task, key)
	}
}

// followFilesOfMessage notes in the receipt of a plain step that one of its messages has created
// files. They count as files of the part in the same namespace.
func (b *Book) followFilesOfMessage(task *record.Task) {
	if task.OutputFiles() == nil {
		return
	}
	step := b.steps.StepOf(task)
	if step == nil || step.IsLoop() {
		return
	}
	if receipt := b.findReceipt(task.Namespace, b.stepKey(step)); receipt != nil && !receipt.Result.HadFiles {
		receipt.Result.HadFiles = true
		b.ledgers.Of(task.Namespace).Put(receipt)
	}
}

// followRound gives a member of a loop its receipt, even if the rounds change nothing there. It
// does nothing during a store interval, whose rounds are not committed yet.
func (b *Book) followRound(ns *record.Namespace, part *record.Task, loop *loops.Step) {
	if hasLeftReceipt(loop, loop.Positions[ns.Name]) || loop.StoreInterval.IsOpen() {
		return
	}
	if key := b.stepKey(loop); key != "" && b.findOrDropExpired(ns.Name, key) == nil {
		receipt := b.beginMemberReceipt(ns, part, key, ns.Version)
		b.ledgers.Of(ns.Name).Put(receipt)
	}
}

// SaveRounds writes the rounds and the last results of a loop to its receipts, before its record
// leaves the memory.
func (b *Book) SaveRounds(step *loops.Step) {
	key := b.stepKey(step)
	if !step.IsLoop() || key == "" || step.Undone {
		return
	}
	request := requestOfLoop(step)
	for position, name := range step.Group {
		l := b.ledgers.Of(name)
		receipt := l.Find(key)
		if receipt == nil || receipt.Order != step.Serial { // or it belongs to another loop with this ID
			continue
		}
		rounds := step.RoundsAt(position)
		// Torn means that the namespace can have a part of an incomplete round.
		if rounds.Done == 0 && !rounds.IsTorn { // the loop has had no effect
			l.Remove(receipt)
			continue
		}
		if rounds != receipt.Rounds || !receipt.HasRun {
			receipt.At, receipt.Result = b.lastResult(step, position)
		}
		receipt.Rounds = rounds
		receipt.Request = request
		receipt.HasRun = step.HasSucceeded()
		receipt.Sent = receipt.Sent || step.Trace.HasSent
		l.Put(receipt)
	}
}

// lastResult returns the log time and the result of a loop's last complete round in one member.
func (b *Book) lastResult(loop *loops.Step, position int) (at int64, result ledger.Result) {
	part := b.tasks.Find(loop.PartID(loop.Done, position))
	if part == nil {
		return loop.Active, ledger.Result{IsLarge: true} // IsLarge marks an outcome that the receipt lacks
	}
	// A part that was revived from a receipt has run before its Finished.
	return cmp.Or(part.Revival().RanAt, part.Finished), record.ResultOf(part)
}

// markEscapeOf is markEscape for the command of a task that is still in memory.
func (b *Book) markEscapeOf(task *record.Task, key string) {
	if task.Parent != "" || task.Link() != nil {
		b.markEscape(key)
		return
	}
	setEscaped(task) // the task is the command itself
}

// markEscape records that a command has had an effect that no namespace shows, such as a handler
// that sends a mail. No removal then frees its ID, for as long as the farm keeps its step or task.
func (b *Book) markEscape(key string) {
	id := strings.TrimSuffix(key, groupSuffix)
	if step := b.steps.Find(id); step != nil && b.stepKey(step) == key {
		if !step.Trace.Escaped {
			b.steps.Reopen(step, b.counters.Clock)
			step.Trace.Escaped = true
		}
		return
	}
	task := b.tasks.Find(key)
	if task == nil || task.LedgerFacts().Escaped {
		return
	}
	setEscaped(task)
	if task.State.Final() { // a live task is about to succeed, and is stored then
		b.putFinished(task)
	}
}

func setEscaped(task *record.Task) {
	facts := task.LedgerFacts()
	facts.Escaped = true
	task.EnsureOptions().SetLedgerFacts(&facts)
}
