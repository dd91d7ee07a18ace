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

// Receipts belong to the content of their namespace. They travel with it into a fork or an export,
// and leave with the changes that a restore or an undo takes back. Otherwise a script would skip a
// command whose effect is gone, or repeat one whose effect is there.

// FollowReplacement lets the receipts follow the content: a fork gets those of its original, and a
// restore or undo takes away those whose effect it removes. It precedes the change of a task of the
// kind Restore or Fork.
func (b *Book) FollowReplacement(n *record.Namespace, t *record.Task, c *record.Delta, level uint64) {
	l := b.ledgers.Of(n.Name)
	switch undone := t.UndoneStep(level); {
	case t.Kind == record.Fork:
		// The body of a fork begins with the name of its original.
		if exported := b.Export(wire.NewReader(t.Body).String()); exported != nil {
			b.mustImport(n.Name, exported)
		}
	case t.Kind != record.Restore || l == nil:
	case undone != "":
		b.followUndo(n, t, b.steps.Find(undone), c)
	case !c.Empty():
		// The body of a restore begins with the version to restore.
		l.Restore(t.ID, wire.NewReader(t.Body).Uint(), b.namespaces.ChangesOf(n, c), n.Version+1)
	}
}

func (b *Book) mustImport(namespace string, exported []byte) {
	c, err := ledger.DecodeCopy(exported)
	if err != nil {
		panic("scheduler: copy of a ledger: " + err.Error())
	}
	b.ledgers.Import(namespace, c, func(string) bool { return false })
	b.namespaces.CountChangedBytes(len(exported))
}

// followUndo follows the task that takes back a step in one namespace.
func (b *Book) followUndo(n *record.Namespace, t *record.Task, x *loops.Step, c *record.Delta) {
	l, changes := b.ledgers.Of(n.Name), b.namespaces.ChangesOf(n, c)
	if r := l.Find(b.stepKey(x)); r != nil {
		l.Undo(r, changes, n.Version+1)
		return
	}
	l.UndoOther(t.ID, changes, n.Version+1)
}

// BeginUndo removes the receipts of a step from the members that its undo will not restore.
func (b *Book) BeginUndo(x *loops.Step) {
	key := b.stepKey(x)
	for position, name := range x.Group {
		if r := b.ledgers.Of(name).Find(key); r != nil && x.Members[position]&loops.MemberChanged == 0 {
			b.ledgers.Of(name).Remove(r)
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

// ExportPage returns about size bytes of the result of Export, and the name of the next page unless
// this is the last. page is nil for the first one. ok is false if the namespace was removed since
// then. The token can be nil.
func (b *Book) ExportPage(namespace string, page []byte, size int, token *record.Token) (content, next []byte, ok bool) {
	l := b.ledgers.Of(namespace)
	if l == nil {
		return nil, nil, len(page) == 0
	}
	return l.ExportPage(b.namespaces.GetOrEmpty(namespace).Version, page, size, func(r *ledger.Receipt) {
		b.updateRounds(r)
		if r.Result.Imports && token != nil && !token.Unrestricted() { // it can show a namespace beyond the token's patterns
			r.Result.Outcome, r.Result.IsLarge = nil, true
		}
	})
}

// updateRounds gives the copy of a receipt the present rounds of its open loop.
func (b *Book) updateRounds(r *ledger.Receipt) {
	if x := b.steps.Get(strings.TrimSuffix(r.Key, groupSuffix)); r.Kind == ledger.Loop && x != nil && x.Serial == r.Order {
		r.Rounds = x.RoundsAt(int(r.Rounds.Place))
		// Torn means that the copy can have a part of a round. It has none if readers see whole
		// rounds.
		r.Rounds.IsTorn = r.Rounds.IsTorn && !x.ShowsWholeRounds()
	}
}

// TakeReceipts takes the receipts out of the change of an import. The copy is nil if the change has
// none.
func (b *Book) TakeReceipts(c *record.Delta) (*ledger.Copy, record.Result) {
	isReceipts := func(it record.Item) bool { return it.Key == record.ReceiptsItem && it.Manifest != nil }
	// At is 1 if the change requires a new namespace, as an import does.
	if c.At != 1 || !b.isOn() || !slices.ContainsFunc(c.Put, isReceipts) {
		return nil, record.Result{Code: record.OK}
	}
	exported, _ := chunk.Join(*c.Put[slices.IndexFunc(c.Put, isReceipts)].Manifest, record.MaxReceiptsBytes, b.blobs.Chunks.Read) // nil does not decode
	c.Put = slices.DeleteFunc(c.Put, isReceipts)
	b.namespaces.CountChangedBytes(len(exported))
	return record.DecodeReceipts(exported)
}

// FollowImport gives a namespace the result of TakeReceipts. It follows the first change of that
// namespace, which t has made. The namespace can have receipts for the messages of commands in
// other groups. Such a command counts the imported namespace among its receivers only if it has its
// old name, and if the token of t can use the first namespace of the command's group.
func (b *Book) FollowImport(n *record.Namespace, t *record.Task, receipts *ledger.Copy) {
	if receipts == nil || !n.Exists() {
		return
	}
	token := b.access.Tokens.Get(t.By)
	b.Clear(n.Name)
	b.ledgers.Import(n.Name, receipts, func(name string) bool {
		return t.By == "" || (token != nil && token.CoversNamespace(name).Code == record.OK)
	})
}
