package scheduler

import (
	"slices"

	"farm/internal/chunk"
	"farm/scheduler/internal/ledger"
)

// The receipts of an export can be much larger than a log entry. So an import names their chunks, as those
// of one more item. That item never enters the namespace. The chunks must be short enough to be in the log,
// because a node can lack the files of longer ones. They have a chunk.Salt, because the import keeps none of them.

// ReceiptsItem is the key of that item, and MaxReceiptsBytes is its greatest size.
const (
	ReceiptsItem     = "h/receipts"
	MaxReceiptsBytes = ledger.MaxCopyBytes
)

// CheckReceipts checks the value of that item.
func CheckReceipts(exported []byte) Result {
	_, r := decodeReceipts(exported)
	return r
}

func decodeReceipts(exported []byte) (*ledger.Copy, Result) {
	c, err := ledger.DecodeCopy(chunk.Unsalt(exported))
	if err != nil {
		return nil, refuse(Invalid, "the receipts in the export are damaged, or come from a newer farm")
	}
	return c, Result{Code: OK}
}

// takeReceipts takes the receipts out of the change of an import. The copy is nil if the change has none.
func (b *ledgers) takeReceipts(c *Delta, chunks *chunkStore) (*ledger.Copy, Result) {
	isReceipts := func(it Item) bool { return it.Key == ReceiptsItem && it.Manifest != nil }
	if c.At != 1 || !b.isOn() || !slices.ContainsFunc(c.Put, isReceipts) {
		return nil, Result{Code: OK}
	}
	exported, _ := chunk.Join(*c.Put[slices.IndexFunc(c.Put, isReceipts)].Manifest, MaxReceiptsBytes, chunks.read) // nil does not decode
	c.Put = slices.DeleteFunc(c.Put, isReceipts)
	b.namespaces.changedBytes += uint64(len(exported))
	return decodeReceipts(exported)
}

// followImport gives a namespace the result of takeReceipts, after the first change, which is that of t.
func (b *ledgers) followImport(n *NamespaceRecord, t *TaskRecord, receipts *ledger.Copy, access *accessControl) {
	if receipts == nil || !n.Exists() {
		return
	}
	token := access.token(t.By)
	b.Clear(n.Name)
	b.Import(n.Name, receipts, func(name string) bool { return t.By == "" || (token != nil && token.CoversNamespace(name).Code == OK) })
}

// ExportPage returns about size bytes of the result of Export, and the name of the next page unless this is the
// last. page is nil for the first one. ok is false if the namespace was removed since then. The token can be nil.
func (v Ledgers) ExportPage(namespace string, page []byte, size int, token *Token) (b, next []byte, ok bool) {
	l := v.book.Of(namespace)
	if l == nil {
		return nil, nil, len(page) == 0
	}
	return l.ExportPage(v.book.namespaces.getOrEmpty(namespace).Version, page, size, func(r *ledger.Receipt) {
		v.book.updateRounds(r)
		if r.Result.Imports && token != nil && !token.Unrestricted() { // it can show a namespace beyond the token's patterns
			r.Result.Outcome, r.Result.IsLarge = nil, true
		}
	})
}
