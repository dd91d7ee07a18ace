package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A receipt grows with the commit of its task. FollowChange begins it with the first change,
// FollowSubtask notes the messages, and FollowSuccess stores it with the result. All three run in
// the same command of the log, so no crash separates an effect from its receipt.

// FollowChange records in the ledger of a namespace which names a task is about to change, and
// begins the receipt of its command if necessary. It precedes each change of items.
// FollowReplacement handles restores and forks.
func (b *Book) FollowChange(n *record.Namespace, t *record.Task, c *record.Delta) {
	if !b.isOn() || t.Kind == record.Restore || t.Kind == record.Fork {
		return
	}
	key, home := b.authorOf(t)
	var r *ledger.Receipt
	x, version := b.steps.StepOf(t), n.Version+1
	isOwnTask := t.Parent == "" && t.Namespace == n.Name
	isNew := false
	if key != "" {
		r = b.findOrFree(n.Name, key)
	}
	switch {
	// The work leaves no receipt, or has one already.
	case key == "", r != nil:
	case isOwnTask, x != nil && x.Has(n.Name):
		r, isNew = b.beginOwn(n, t, key, version), true
	default:
		r = b.outsideReceipt(n, t, key, home)
	}
	l := b.ledgers.Of(n.Name)
	if l == nil {
		return
	}
	if r == nil {
		l.ApplyOther(t.ID, b.namespaces.ChangesOf(n, c), version)
		return
	}
	mustPut := l.Apply(r, b.namespaces.ChangesOf(n, c), version) || isNew
	if !isOwnTask && !r.Received {
		r.Received, mustPut = true, true
	}
	switch {
	case isOwnTask && r.Kind != ledger.Loop: // FollowSuccess stores it, with its result
		b.endingOf(t).receipt = r
	case mustPut:
		l.Put(r)
		l.Trim(b.lacksMemory())
	}
}

// beginOwn prepares the receipt for a namespace in the group of a task's command. Like begin, it
// can return nil. The task is a client's, a part, or a message of a step.
func (b *Book) beginOwn(n *record.Namespace, t *record.Task, key string, version uint64) *ledger.Receipt {
	r, x := &ledger.Receipt{Key: key, Kind: ledger.Single, Order: t.Order}, b.steps.StepOf(t)
	var w ledger.Work
	switch {
	case x != nil && x.IsLoop():
		r.Kind, r.Order, r.Request = ledger.Loop, x.Serial, requestOf(x.ID, x.Task.Body, x.Task.Options)
		r.Rounds = x.RoundsAt(x.Positions[n.Name])
		w = workOf(x.Task.Body, record.CallsMethod(n.Name, "", x.Task.Options), "")
	case t.Parent == "":
		w = workOfTask(t)
		if keep := t.Timing().Keep; keep != 0 {
			r.Until = b.counters.Clock + keep
		}
	case x.Members[x.Positions[n.Name]]&loops.PartSucceeded != 0: // the namespace had no items then
		r.HasRun = true
		if part := b.tasks.Find(x.PartID(0, x.Positions[n.Name])); part != nil {
			r.Request, r.Result = requestOf(part.ID, part.ReadBody(), part.Options), record.ResultOf(part)
		}
	}
	if x != nil {
		w.Lasts = true
		x.Members[x.Positions[n.Name]] |= loops.MemberReceipt
		b.steps.Touch(x)
		if !x.IsSingle() && !x.IsLoop() {
			r.Kind = ledger.Step
		}
	}
	return b.begin(n, r, w, version)
}

// begin prepares a receipt, after findOrFree has found none. It returns nil if the work is no
// setup, and the farm has no memory for its ledger.
func (b *Book) begin(n *record.Namespace, r *ledger.Receipt, w ledger.Work, version uint64) *ledger.Receipt {
	isSetup := w.Lasts || (len(w.Defines) > 0 && !w.IsSet)
	if b.ledgers.Of(n.Name) == nil && !isSetup && b.lacksMemory() {
		return nil
	}
	l := b.ledgerFor(n)
	r.At, w.Names = b.counters.Clock, func() []string { return b.namespaces.NamesOf(n) }
	l.Begin(r, &w, version)
	return r
}

// outsideReceipt returns the receipt for the work of a task outside the group of its command, or
// nil if the namespace cannot have one. The objects of a deployment belong to a service, and not to
// a script.
func (b *Book) outsideReceipt(n *record.Namespace, t *record.Task, key, home string) *ledger.Receipt {
	author := ledger.Author(key, home)
	if r := b.findOrFree(n.Name, author); r != nil {
		return r
	}
	var r *ledger.Receipt
	if b.deployments.Of(n.Name) == nil && len(b.ledgers.Reach(author)) < ledger.MaxReach {
		r = &ledger.Receipt{Key: author, Kind: ledger.Outside, Order: t.Order, HasRun: true}
		w := ledger.Work{Lasts: strings.HasSuffix(key, groupSuffix)}
		if x := b.steps.StepOf(t); x != nil {
			r.Order = x.Serial
		} else if origin := b.tasks.Find(t.Origin()); origin != nil {
			r.Order = origin.Order
		}
		if own := b.find(home, key); own != nil {
			r.Until = own.Until
		}
		w.IsUnordered = b.overlaps(b.ledgers.Of(n.Name).Newest(), r)
		r = b.begin(n, r, w, n.Version+1)
	}
	if r == nil {
		b.markEscape(key)
		return nil
	}
	b.ledgers.Extend(author, n.Name)
	b.ledgers.Of(n.Name).Put(r)
	return r
}

// overlaps reports whether the command of the new receipt r has begun before the command of newest,
// or whether the latter still runs in other namespaces. A replay could then ask for the two in any
// order. newest can be nil.
func (b *Book) overlaps(newest, r *ledger.Receipt) bool {
	if newest == nil {
		return false
	}
	key, _ := ledger.SplitAuthor(newest.Key)
	stillRuns := newest.Kind == ledger.Outside && b.steps.Get(strings.TrimSuffix(key, groupSuffix)) != nil
	return newest.Order > r.Order || stillRuns
}

// endingTask has the facts about a client's task that succeeds in the current command.
type endingTask struct {
	task    *record.Task
	receipt *ledger.Receipt // the one that its change has begun, or nil
	hasSent bool            // it has submitted subtasks
	removes bool            // it removes its own namespace
}

func (b *Book) endingOf(t *record.Task) *endingTask {
	if b.ending.task != t {
		b.ending = endingTask{task: t}
	}
	return &b.ending
}

// FollowSubtask lets a new subtask do the work of its parent's command.
func (b *Book) FollowSubtask(t, parent *record.Task) {
	if !b.isOn() {
		return
	}
	key, home := b.authorOf(parent)
	if key == "" {
		return
	}
	if x := b.steps.StepOf(parent); x != nil {
		x.Trace.HasSent = true
	}
	if parent.Parent == "" {
		b.endingOf(parent).hasSent = true
	}
	if t.Link() == nil {
		t.EnsureOptions().SetLedgerFacts(&record.LedgerFacts{Author: ledger.Author(key, home)})
	}
	// No namespace can show the effect of such a subtask.
	if t.Namespace == "" || record.ActsOutside(t.Needs()) {
		b.markEscapeOf(parent, key)
	}
}

// FollowOwnRemoval precedes the success of a method that removes its namespace. That is the work of
// its command, which must not take the missing receipt for a loss.
func (b *Book) FollowOwnRemoval(t *record.Task) {
	if !b.isOn() {
		return
	}
	b.endingOf(t).removes = true
	if x := b.steps.StepOf(t); x != nil && x.Has(t.Namespace) {
		x.Members[x.Positions[t.Namespace]] &^= loops.MemberReceipt
	}
	if key, home := b.authorOf(t); key != "" {
		author := ledger.Author(key, home)
		b.ledgers.SetReach(author, slices.DeleteFunc(b.ledgers.Reach(author), func(name string) bool { return name == t.Namespace }))
	}
}

// FollowSuccess completes the receipt of a task that has just succeeded, before the farm stores
// that task.
func (b *Book) FollowSuccess(t *record.Task) {
	// A void task of a loop ends without a record.
	if !b.isOn() || t.Namespace == "" || t.IsVoid() {
		return
	}
	if t.Parent != "" {
		b.followFilesOfMessage(t)
		return
	}
	end := *b.endingOf(t)
	b.ending = endingTask{}
	n, x := b.namespaces.Get(t.Namespace), b.steps.StepOf(t)
	if n == nil || !n.Exists() || end.removes {
		return
	}
	if x != nil && x.IsLoop() {
		b.followRound(n, t, x)
		return
	}
	key, _ := b.authorOf(t)
	if key == "" {
		if l := b.ledgers.Of(n.Name); l != nil && t.Job == "" {
			l.DefineOther(workOfTask(t).Cell)
		}
		return
	}
	r := end.receipt
	if r == nil {
		r = b.findOrFree(n.Name, key)
	}
	if r == nil {
		r = b.beginOwn(n, t, key, n.Version)
	}
	if r == nil {
		return
	}
	r.HasRun, r.At, r.Sent = true, b.counters.Clock, end.hasSent || record.ActsOutside(t.Needs())
	r.Request, r.Result = requestOf(t.ID, t.ReadBody(), t.Options), record.ResultOf(t)
	l := b.ledgers.Of(n.Name)
	l.Put(r)
	l.Trim(b.lacksMemory())
	t.Facts.HasReceipt = true
	if record.ActsOutside(t.Needs()) {
		b.markEscapeOf(t, key)
	}
}

// followFilesOfMessage lets the files of a plain step's message count as those of its receiver's
// part.
func (b *Book) followFilesOfMessage(t *record.Task) {
	if t.OutputFiles() == nil {
		return
	}
	x := b.steps.StepOf(t)
	if x == nil || x.IsLoop() {
		return
	}
	if r := b.find(t.Namespace, b.stepKey(x)); r != nil && !r.Result.HadFiles {
		r.Result.HadFiles = true
		b.ledgers.Of(t.Namespace).Put(r)
	}
}

// followRound gives a member of a loop its receipt, even if the rounds change nothing there.
func (b *Book) followRound(n *record.Namespace, part *record.Task, x *loops.Step) {
	if x.Members[x.Positions[n.Name]]&loops.MemberReceipt != 0 || x.StoreInterval.IsOpen() {
		return
	}
	if key := b.stepKey(x); key != "" && b.findOrFree(n.Name, key) == nil {
		r := b.beginOwn(n, part, key, n.Version)
		b.ledgers.Of(n.Name).Put(r)
	}
}

// SaveRounds writes the rounds and the last results of a loop to its receipts, before its record
// leaves the memory.
func (b *Book) SaveRounds(x *loops.Step) {
	key := b.stepKey(x)
	if !x.IsLoop() || key == "" || x.Undone {
		return
	}
	request := requestOf(x.ID, x.Task.Body, x.Task.Options)
	for position, name := range x.Group {
		l := b.ledgers.Of(name)
		r := l.Find(key)
		if r == nil || r.Order != x.Serial {
			continue
		}
		rounds := x.RoundsAt(position)
		// Torn means that the namespace can have a part of an incomplete round.
		if rounds.Done == 0 && !rounds.IsTorn { // the loop has had no effect
			l.Remove(r)
			continue
		}
		if rounds != r.Rounds || !r.HasRun {
			r.At, r.Result = x.Active, ledger.Result{IsLarge: true} // unless its last part shows otherwise
			if part := b.tasks.Find(x.PartID(x.Done, position)); part != nil {
				r.At, r.Result = cmp.Or(part.Revival().RanAt, part.Finished), record.ResultOf(part)
			}
		}
		r.Rounds, r.Request, r.HasRun, r.Sent = rounds, request, x.HasSucceeded(), r.Sent || x.Trace.HasSent
		l.Put(r)
	}
}

// markEscapeOf is markEscape for the command of a task that is still in memory.
func (b *Book) markEscapeOf(t *record.Task, key string) {
	if t.Parent != "" || t.Link() != nil {
		b.markEscape(key)
		return
	}
	setEscaped(t)
}

// markEscape records that a command has had an effect that no namespace shows, such as a handler
// that sends a mail. No removal then frees its ID, for as long as the farm keeps its step or task.
func (b *Book) markEscape(key string) {
	id := strings.TrimSuffix(key, groupSuffix)
	if x := b.steps.Find(id); x != nil && b.stepKey(x) == key {
		if !x.Trace.Escaped {
			b.steps.Reopen(x, b.counters.Clock)
			x.Trace.Escaped = true
		}
		return
	}
	t := b.tasks.Find(key)
	if t == nil || t.LedgerFacts().Escaped {
		return
	}
	setEscaped(t)
	if t.State.Final() { // a live one is about to succeed
		b.rec.Put("t/"+t.ID, t.Append(nil))
	}
}

func setEscaped(t *record.Task) {
	facts := t.LedgerFacts()
	facts.Escaped = true
	t.EnsureOptions().SetLedgerFacts(&facts)
}
