package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/ledger"
)

// ledgerFor returns the ledger of a namespace, and creates it if necessary.
func (b *ledgers) ledgerFor(n *NamespaceRecord) *ledger.Ledger {
	if l := b.Of(n.Name); l != nil {
		return l
	}
	return b.Create(n.Name, b.namespaces.namesOf(n), b.counters.Order)
}

// find returns the receipt with a key in a namespace, unless it has expired.
func (b *ledgers) find(namespace, key string) *ledger.Receipt {
	if r := b.Of(namespace).Find(key); r != nil && !b.hasExpired(r) {
		return r
	}
	return nil
}

func (b *ledgers) hasExpired(r *ledger.Receipt) bool {
	return r.Until != 0 && r.Until <= b.counters.Clock
}

// findOrFree is find for work that takes effect. It removes an expired receipt, so that a new one can have its key.
func (b *ledgers) findOrFree(namespace, key string) *ledger.Receipt {
	l := b.Of(namespace)
	r := l.Find(key)
	if r != nil && b.hasExpired(r) {
		l.Remove(r)
		return nil
	}
	return r
}

// begin prepares a receipt, after findOrFree has found none. It returns nil if the work is no setup,
// and the farm has no memory for its ledger.
func (b *ledgers) begin(n *NamespaceRecord, r *ledger.Receipt, w ledger.Work, version uint64) *ledger.Receipt {
	isSetup := w.Lasts || (len(w.Defines) > 0 && !w.IsSet)
	if b.Of(n.Name) == nil && !isSetup && b.lacksMemory() {
		return nil
	}
	l := b.ledgerFor(n)
	r.At, w.Names = b.counters.Clock, func() []string { return b.namespaces.namesOf(n) }
	l.Begin(r, &w, version)
	return r
}

// beginOwn is begin for a namespace in the group of a task's command. The task is a client's, a part, or a message of a step.
func (b *ledgers) beginOwn(n *NamespaceRecord, t *TaskRecord, key string, version uint64) *ledger.Receipt {
	r, x := &ledger.Receipt{Key: key, Kind: ledger.Single, Order: t.Order}, b.steps.of(t)
	var w ledger.Work
	switch {
	case x != nil && x.isLoop():
		r.Kind, r.Order, r.Request = ledger.Loop, x.serial, requestOf(x.id, x.task.Body, x.task.Options)
		r.Rounds = x.roundsAt(x.positions[n.Name])
		w = ledgerWork(x.task.Body, callsMethod(n.Name, "", x.task.Options), "")
	case t.Parent == "":
		w = t.ledgerWork()
		if keep := t.timing().Keep; keep != 0 {
			r.Until = b.counters.Clock + keep
		}
	case x.members[x.positions[n.Name]]&partSucceeded != 0: // the namespace had no items then
		r.HasRun = true
		if part := b.tasks.find(x.partID(0, x.positions[n.Name])); part != nil {
			r.Request, r.Result = requestOf(part.ID, part.ReadBody(), part.Options), resultOf(part)
		}
	}
	if x != nil {
		w.Lasts = true
		x.members[x.positions[n.Name]] |= memberReceipt
		b.steps.touch(x)
		if !x.isSingle() && !x.isLoop() {
			r.Kind = ledger.Step
		}
	}
	return b.begin(n, r, w, version)
}

// outsideReceipt returns the receipt for the work of a task outside the group of its command, or nil if
// the namespace cannot have one. The objects of a deployment belong to a service, and not to a script.
func (b *ledgers) outsideReceipt(n *NamespaceRecord, t *TaskRecord, key, home string) *ledger.Receipt {
	author := ledger.Author(key, home)
	if r := b.findOrFree(n.Name, author); r != nil {
		return r
	}
	var r *ledger.Receipt
	if b.deployments.of(n.Name) == nil && len(b.Reach(author)) < ledger.MaxReach {
		r = &ledger.Receipt{Key: author, Kind: ledger.Outside, Order: t.Order, HasRun: true}
		w := ledger.Work{Lasts: strings.HasSuffix(key, groupMark)}
		if x := b.steps.of(t); x != nil {
			r.Order = x.serial
		} else if origin := b.tasks.find(t.Origin()); origin != nil {
			r.Order = origin.Order
		}
		if own := b.find(home, key); own != nil {
			r.Until = own.Until
		}
		w.IsUnordered = b.overlaps(b.Of(n.Name).Newest(), r)
		r = b.begin(n, r, w, n.Version+1)
	}
	if r == nil {
		b.markEscape(key)
		return nil
	}
	b.Extend(author, n.Name)
	b.Of(n.Name).Put(r)
	return r
}

// overlaps reports whether the command of a new receipt has begun before that of the newest one, which can
// be nil, or whether that one still runs in other namespaces. A replay could then ask for them in any order.
func (b *ledgers) overlaps(newest, r *ledger.Receipt) bool {
	if newest == nil {
		return false
	}
	key, _ := ledger.SplitAuthor(newest.Key)
	stillRuns := newest.Kind == ledger.Outside && b.steps.open[strings.TrimSuffix(key, groupMark)] != nil
	return newest.Order > r.Order || stillRuns
}

// followChange precedes each change of a namespace. Restores and forks have rules of their own.
func (b *ledgers) followChange(n *NamespaceRecord, t *TaskRecord, c *Delta) {
	if !b.isOn() || t.Kind == Restore || t.Kind == Fork {
		return
	}
	key, home := b.authorOf(t)
	var r *ledger.Receipt
	x, version := b.steps.of(t), n.Version+1
	isOwnTask := t.Parent == "" && t.Namespace == n.Name
	isNew := false
	if key != "" {
		r = b.findOrFree(n.Name, key)
	}
	switch {
	case key == "", r != nil:
	case isOwnTask, x != nil && x.has(n.Name):
		r, isNew = b.beginOwn(n, t, key, version), true
	default:
		r = b.outsideReceipt(n, t, key, home)
	}
	l := b.Of(n.Name)
	if l == nil {
		return
	}
	if r == nil {
		l.ApplyOther(t.ID, b.namespaces.changesOf(n, c), version)
		return
	}
	mustPut := l.Apply(r, b.namespaces.changesOf(n, c), version) || isNew
	if !isOwnTask && !r.Received {
		r.Received, mustPut = true, true
	}
	switch {
	case isOwnTask && r.Kind != ledger.Loop: // followSuccess stores it, with its result
		b.endingOf(t).receipt = r
	case mustPut:
		l.Put(r)
		l.Trim(b.lacksMemory())
	}
}

// followSuccess completes the receipt of a task that has just succeeded, before the farm stores that task.
func (b *ledgers) followSuccess(t *TaskRecord) {
	if !b.isOn() || t.Namespace == "" || t.isVoid() {
		return
	}
	if t.Parent != "" {
		b.followFilesOfMessage(t)
		return
	}
	end := *b.endingOf(t)
	b.ending = endingTask{}
	n, x := b.namespaces.get(t.Namespace), b.steps.of(t)
	if n == nil || !n.Exists() || end.removes {
		return
	}
	if x != nil && x.isLoop() {
		b.followRound(n, t, x)
		return
	}
	key, _ := b.authorOf(t)
	if key == "" {
		if l := b.Of(n.Name); l != nil && t.Job == "" {
			l.DefineOther(t.ledgerWork().Cell)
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
	r.HasRun, r.At, r.Sent = true, b.counters.Clock, end.hasSent || actsOutside(t.Needs())
	r.Request, r.Result = requestOf(t.ID, t.ReadBody(), t.Options), resultOf(t)
	l := b.Of(n.Name)
	l.Put(r)
	l.Trim(b.lacksMemory())
	t.facts.hasReceipt = true
	if actsOutside(t.Needs()) {
		b.markEscapeOf(t, key)
	}
}

// followFilesOfMessage lets the files of a plain step's message count as those of its receiver's part.
func (b *ledgers) followFilesOfMessage(t *TaskRecord) {
	if t.OutputFiles() == nil {
		return
	}
	x := b.steps.of(t)
	if x == nil || x.isLoop() {
		return
	}
	if r := b.find(t.Namespace, b.stepKey(x)); r != nil && !r.Result.HadFiles {
		r.Result.HadFiles = true
		b.Of(t.Namespace).Put(r)
	}
}

// followRound gives a member of a loop its receipt, even if the rounds change nothing there.
func (b *ledgers) followRound(n *NamespaceRecord, part *TaskRecord, x *stepRecord) {
	if x.members[x.positions[n.Name]]&memberReceipt != 0 || x.stretch.isOpen() {
		return
	}
	if key := b.stepKey(x); key != "" && b.findOrFree(n.Name, key) == nil {
		r := b.beginOwn(n, part, key, n.Version)
		b.Of(n.Name).Put(r)
	}
}

func resultOf(t *TaskRecord) ledger.Result {
	r := ledger.Result{HadFiles: t.OutputFiles() != nil, Imports: len(t.Options.imports()) > 0}
	r.IsLarge = t.LargeResult != nil || len(t.Outcome) > ledger.MaxOutcome
	if !r.IsLarge {
		r.Outcome = t.Outcome
	}
	return r
}

// followSubtask lets a new subtask do the work of its parent's command.
func (b *ledgers) followSubtask(t, parent *TaskRecord) {
	if !b.isOn() {
		return
	}
	key, home := b.authorOf(parent)
	if key == "" {
		return
	}
	if x := b.steps.of(parent); x != nil {
		x.trace.hasSent = true
	}
	if parent.Parent == "" {
		b.endingOf(parent).hasSent = true
	}
	if t.link() == nil {
		t.options().setLedgerFacts(&ledgerFacts{author: ledger.Author(key, home)})
	}
	if t.Namespace == "" || actsOutside(t.Needs()) {
		b.markEscapeOf(parent, key)
	}
}

// markEscapeOf is markEscape for the command of a task that is still in memory.
func (b *ledgers) markEscapeOf(t *TaskRecord, key string) {
	if t.Parent != "" || t.link() != nil {
		b.markEscape(key)
		return
	}
	t.setEscaped()
}

func (t *TaskRecord) setEscaped() {
	facts := t.ledgerFacts()
	facts.escaped = true
	t.options().setLedgerFacts(&facts)
}

// markEscape records that a command has had an effect that no namespace shows, such as a handler that sends
// a mail. No removal then frees its ID, for as long as the farm keeps its step or task.
func (b *ledgers) markEscape(key string) {
	id := strings.TrimSuffix(key, groupMark)
	if x := b.steps.find(id); x != nil && b.stepKey(x) == key {
		if !x.trace.escaped {
			b.steps.reopen(x, b.counters.Clock)
			x.trace.escaped = true
		}
		return
	}
	t := b.tasks.find(key)
	if t == nil || t.ledgerFacts().escaped {
		return
	}
	t.setEscaped()
	if t.State.Final() { // a live one is about to succeed
		b.rec.Put("t/"+t.ID, t.append(nil))
	}
}

// followOwnRemoval precedes the success of a method that removes its namespace. That is the work of its
// command, which must not take the missing receipt for a loss.
func (b *ledgers) followOwnRemoval(t *TaskRecord) {
	if !b.isOn() {
		return
	}
	b.endingOf(t).removes = true
	if x := b.steps.of(t); x != nil && x.has(t.Namespace) {
		x.members[x.positions[t.Namespace]] &^= memberReceipt
	}
	if key, home := b.authorOf(t); key != "" {
		author := ledger.Author(key, home)
		b.SetReach(author, slices.DeleteFunc(b.Reach(author), func(name string) bool { return name == t.Namespace }))
	}
}

// followReplacement precedes the change of a task of the kind Restore or Fork.
func (b *ledgers) followReplacement(n *NamespaceRecord, t *TaskRecord, c *Delta, level uint64) {
	l := b.Of(n.Name)
	switch undone := t.undoneStep(level); {
	case t.Kind == Fork:
		if exported := b.export(wire.NewReader(t.Body).String()); exported != nil {
			b.mustImport(n.Name, exported)
		}
	case t.Kind != Restore || l == nil:
	case undone != "":
		b.followUndo(n, t, b.steps.find(undone), c)
	case !c.Empty():
		l.Restore(t.ID, wire.NewReader(t.Body).Uint(), b.namespaces.changesOf(n, c), n.Version+1)
	}
}

// followUndo follows the task that takes back a step in one namespace.
func (b *ledgers) followUndo(n *NamespaceRecord, t *TaskRecord, x *stepRecord, c *Delta) {
	l, changes := b.Of(n.Name), b.namespaces.changesOf(n, c)
	if r := l.Find(b.stepKey(x)); r != nil {
		l.Undo(r, changes, n.Version+1)
		return
	}
	l.UndoOther(t.ID, changes, n.Version+1)
}

// beginUndo removes the receipts of a step from the members that its undo will not restore.
func (b *ledgers) beginUndo(x *stepRecord) {
	key := b.stepKey(x)
	for position, name := range x.group {
		if r := b.Of(name).Find(key); r != nil && x.members[position]&memberChanged == 0 {
			b.Of(name).Remove(r)
		}
	}
}

// export returns the receipts of a namespace for a copy, or nil if it has none.
func (b *ledgers) export(namespace string) []byte {
	l := b.Of(namespace)
	if l == nil {
		return nil
	}
	return l.Export(b.namespaces.getOrEmpty(namespace).Version, b.updateRounds)
}

// updateRounds gives the copy of a receipt the figures of its open loop.
func (b *ledgers) updateRounds(r *ledger.Receipt) {
	if x := b.steps.open[strings.TrimSuffix(r.Key, groupMark)]; r.Kind == ledger.Loop && x != nil && x.serial == r.Order {
		r.Rounds = x.roundsAt(int(r.Rounds.Place))
		r.Rounds.IsTorn = r.Rounds.IsTorn && !x.showsWholeRounds()
	}
}

func (b *ledgers) mustImport(namespace string, exported []byte) {
	c, err := ledger.DecodeCopy(exported)
	if err != nil {
		panic("scheduler: copy of a ledger: " + err.Error())
	}
	b.Import(namespace, c, func(string) bool { return false })
	b.namespaces.changedBytes += uint64(len(exported))
}

// roundsAt returns the figures of a loop for the receipt at a position.
func (x *stepRecord) roundsAt(position int) ledger.Rounds {
	return ledger.Rounds{Done: x.done, Place: uint64(position), Members: uint64(len(x.group)), Agreed: x.agreed,
		IsTorn: x.round > x.done && !x.stretch.canBeLost()}
}

// saveRounds writes the figures and the last results of a loop to its receipts, before its record leaves the memory.
func (b *ledgers) saveRounds(x *stepRecord) {
	key := b.stepKey(x)
	if !x.isLoop() || key == "" || x.undone {
		return
	}
	request := requestOf(x.id, x.task.Body, x.task.Options)
	for position, name := range x.group {
		l := b.Of(name)
		r := l.Find(key)
		if r == nil || r.Order != x.serial {
			continue
		}
		rounds := x.roundsAt(position)
		if rounds.Done == 0 && !rounds.IsTorn { // the loop has had no effect
			l.Remove(r)
			continue
		}
		if rounds != r.Rounds || !r.HasRun {
			r.At, r.Result = x.active, ledger.Result{IsLarge: true} // unless its last part shows otherwise
			if part := b.tasks.find(x.partID(x.done, position)); part != nil {
				r.At, r.Result = cmp.Or(part.Revival().RanAt, part.Finished), resultOf(part)
			}
		}
		r.Rounds, r.Request, r.HasRun, r.Sent = rounds, request, x.hasSucceeded(), r.Sent || x.trace.hasSent
		l.Put(r)
	}
}

// stepTrace has the facts about a named step that concern its receipts.
type stepTrace struct {
	hasSent bool
	escaped bool // see markEscape
	// revivesOnly means that the present resumption concerns only the messages that have missed their parts.
	revivesOnly bool
	isRestored  bool // the record was made from receipts, so the trails of its namespaces lack it
}

func (f *stepTrace) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(wire.AppendBool(b, f.hasSent), f.escaped), f.revivesOnly), f.isRestored)
}

func readStepTrace(r *wire.Reader) stepTrace {
	return stepTrace{hasSent: r.Bool(), escaped: r.Bool(), revivesOnly: r.Bool(), isRestored: r.Bool()}
}
