package receipts

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A receipt records that work with a chosen ID, a command, has taken effect in a namespace, so that
// a script which starts again can skip it. The receipts of a namespace, its ledger, therefore
// belong to its content. They travel with it into a fork or an export, and leave with the changes
// that a restore or an undo takes back. Otherwise a script would skip a command whose effect is
// gone, or repeat a command whose effect is there.

// BeforeRestoreOrFork lets the receipts follow the content: a fork gets those of its original, and a
// restore or undo takes away those whose effect it removes. It must be called before the change of
// a task of the kind Restore or Fork, and ignores other tasks.
func (b *Book) BeforeRestoreOrFork(ns *record.Namespace, task *record.Task, delta *record.Delta, level uint64) {
	if task.Kind == record.Fork {
		original := wire.NewReader(task.Body).String() // the body begins with that name
		if exported := b.Export(original); exported != nil {
			b.importIntoFork(ns.Name, exported)
		}
		return
	}
	l := b.ledgers.Of(ns.Name)
	if task.Kind != record.Restore || l == nil {
		return
	}
	if stepID := task.UndoneStep(level); stepID != "" { // an undo is a special restore
		b.followUndo(ns, task, b.steps.Find(stepID), delta)
	} else if !delta.Empty() {
		restoredVersion := wire.NewReader(task.Body).Uint() // the body begins with that number
		l.Restore(task.ID, restoredVersion, b.namespaces.ChangesOf(ns, delta), ns.Version+1)
	}
}

// importIntoFork gives a fork the exported receipts of its original. The commands of other groups
// have sent no message to the fork, so none of them counts it among its receivers.
func (b *Book) importIntoFork(namespace string, exported []byte) {
	decoded, err := ledger.DecodeCopy(exported)
	if err != nil {
		panic("scheduler: copy of a ledger: " + err.Error())
	}
	noCommand := func(string) bool { return false }
	b.ledgers.Import(namespace, decoded, noCommand)
	b.namespaces.CountChangedBytes(len(exported))
}

// followUndo updates the ledger of a namespace for the task that takes back a step there.
func (b *Book) followUndo(ns *record.Namespace, task *record.Task, step *loops.Step, delta *record.Delta) {
	l := b.ledgers.Of(ns.Name)
	changes := b.namespaces.ChangesOf(ns, delta)
	if receipt := l.Find(b.stepKey(step)); receipt != nil {
		l.Undo(receipt, changes, ns.Version+1)
		return
	}
	l.UndoOther(task.ID, changes, ns.Version+1)
}

// BeginUndo removes the receipts of a step from the members that the step has not changed. The undo
// restores only the others, where followUndo removes the receipts.
func (b *Book) BeginUndo(step *loops.Step) {
	key := b.stepKey(step)
	for position, name := range step.Group {
		l := b.ledgers.Of(name)
		if receipt := l.Find(key); receipt != nil && step.Members[position]&loops.MemberChanged == 0 {
			l.Remove(receipt)
		}
	}
}

// Export returns the receipts of a namespace for a copy, or nil if it has none.
func (b *Book) Export(namespace string) []byte {
	l := b.ledgers.Of(namespace)
	if l == nil {
		return nil
	}
	return l.Export(b.namespaces.GetOrEmpty(namespace).Version, b.updateRounds)
}

// ExportPage returns the result of Export in pages of about size bytes. cursor is nil for the first
// page, and afterwards the result next, which is nil after the last page. ok is false if the
// namespace was removed since the first page. The token of the reader can be nil.
func (b *Book) ExportPage(namespace string, cursor []byte, size int, token *record.Token) (content, next []byte, ok bool) {
	l := b.ledgers.Of(namespace)
	if l == nil {
		isFirstPage := len(cursor) == 0
		return nil, nil, isFirstPage
	}
	return l.ExportPage(b.namespaces.GetOrEmpty(namespace).Version, cursor, size, func(receipt *ledger.Receipt) {
		b.updateRounds(receipt)
		if mustHideOutcome(receipt, token) {
			receipt.Result.Outcome = nil
			receipt.Result.IsLarge = true // marks an outcome that the receipt lacks
		}
	})
}

// mustHideOutcome reports whether the outcome in a receipt could show a token a namespace beyond
// its patterns, because the task has read other namespaces. The token can be nil.
func mustHideOutcome(receipt *ledger.Receipt, token *record.Token) bool {
	return receipt.Result.Imports && token != nil && !token.Unrestricted()
}

// updateRounds gives the copy of a receipt the present rounds of its loop, if that loop is open.
// The stored receipt gets them only when the loop closes.
func (b *Book) updateRounds(receipt *ledger.Receipt) {
	loop := b.steps.Get(strings.TrimSuffix(receipt.Key, groupSuffix))
	if receipt.Kind != ledger.Loop || loop == nil || loop.Serial != receipt.Order {
		return
	}
	receipt.Rounds = loop.RoundsAt(int(receipt.Rounds.Place))
	// Torn means that the copy can have a part of a round. It has none if readers see whole rounds.
	receipt.Rounds.IsTorn = receipt.Rounds.IsTorn && !loop.ShowsWholeRounds()
}

// TakeReceipts removes the item with the exported receipts from the delta of an import, and decodes
// it. The copy is nil if the delta has no such item.
func (b *Book) TakeReceipts(delta *record.Delta) (*ledger.Copy, record.Result) {
	isImport := delta.At == 1 // At is the required version plus 1, and an import needs a new namespace
	if !isImport || !b.keepsReceipts() {
		return nil, record.Result{Code: record.OK}
	}
	hasReceipts := func(item record.Item) bool { return item.Key == record.ReceiptsItem && item.Manifest != nil }
	i := slices.IndexFunc(delta.Put, hasReceipts)
	if i < 0 {
		return nil, record.Result{Code: record.OK}
	}
	// If Join fails, it returns nil, which DecodeReceipts refuses.
	exported, _ := chunk.Join(*delta.Put[i].Manifest, record.MaxReceiptsBytes, b.blobs.Chunks.Read)
	delta.Put = slices.DeleteFunc(delta.Put, hasReceipts)
	b.namespaces.CountChangedBytes(len(exported))
	return record.DecodeReceipts(exported)
}

// AfterImport gives a namespace the result of TakeReceipts, after the task of the import has
// created that namespace.
//
// Some of the receipts can be for messages from the commands of other groups. Such a command counts
// the imported namespace among its receivers only if the namespace has its old name, and if the
// task's token can use the command's home, which is the first namespace of its group.
func (b *Book) AfterImport(ns *record.Namespace, task *record.Task, receipts *ledger.Copy) {
	if receipts == nil || !ns.Exists() {
		return
	}
	token := b.access.Tokens.Get(task.By)
	mayUseHome := func(home string) bool {
		return task.By == "" || (token != nil && token.CoversNamespace(home).Code == record.OK)
	}
	b.Clear(ns.Name)
	b.ledgers.Import(ns.Name, receipts, mayUseHome)
}
