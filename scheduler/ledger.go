package scheduler

import (
	"slices"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/receipts"
	"farm/scheduler/record"
)

// Limits of the receipts of one namespace, see package internal/ledger.
const (
	MaxLastingReceipts = ledger.MaxLasting
	MaxPassingReceipts = ledger.MaxPassing
	MaxReceiptResult   = ledger.MaxOutcome
)

// Ledgers answers questions about receipts.
type Ledgers struct{ book *receipts.Book }

// Ledgers returns a view of the receipts, which is valid until the next Step.
func (s *State) Ledgers() Ledgers { return Ledgers{&s.ledgers} }

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (v Ledgers) AreKept() (forNew, forEarlier bool) {
	return v.book.IsOn(), v.book.Steps.Adoption.Phase == record.Adopted
}

// Has reports whether a namespace has receipts.
func (v Ledgers) Has(namespace string) bool { return v.book.Of(namespace) != nil }

// RanAt returns the log time at which the single task, step or loop with an ID has last taken
// effect in a namespace, or 0.
func (v Ledgers) RanAt(namespace, id string) int64 {
	for _, key := range []string{id + receipts.GroupMark, id} {
		if r := v.book.Find(namespace, key); r != nil && (r.HasRun || r.Kind == ledger.Loop) {
			return max(r.At, 1)
		}
	}
	return 0
}

// SetAt returns the log time of the receipt for the request of a set, whatever its value is, or 0.
func (v Ledgers) SetAt(c *record.Submit) int64 {
	request, _ := receipts.SplitSetID(c.ID)
	key := v.book.TaskKey(c.ID, c.Namespace, record.Patch, nil, c.Naming)
	if key == "" {
		return 0
	}
	if r := v.book.FindOfTask(c.Namespace, key, request); r != nil {
		return max(r.At, 1)
	}
	return 0
}

// Governs reports whether the receipts alone tell if the set of a finished task still counts.
func (v Ledgers) Governs(t *record.Task) bool {
	request, _ := receipts.SplitSetID(t.ID)
	return v.book.IsOn() && request != "" && t.State.Final() && (t.State != record.Succeeded || v.book.HasLostReceipt(t))
}

// Export returns the receipts of a namespace for its copy, or nil if it has none.
func (v Ledgers) Export(namespace string) []byte { return v.book.Export(namespace) }

// The receipts of an export can be much larger than a log entry. So an import names their chunks,
// as those of one more item. That item never enters the namespace. The chunks must be short enough
// to be in the log, because a node can lack the files of longer ones. They have a chunk.Salt,
// because the import keeps none of them.

// ExportPage returns about size bytes of the result of Export, and the name of the next page unless
// this is the last. page is nil for the first one. ok is false if the namespace was removed since
// then. The token can be nil.
func (v Ledgers) ExportPage(namespace string, page []byte, size int, token *record.Token) (b, next []byte, ok bool) {
	l := v.book.Of(namespace)
	if l == nil {
		return nil, nil, len(page) == 0
	}
	return l.ExportPage(v.book.Namespaces.GetOrEmpty(namespace).Version, page, size, func(r *ledger.Receipt) {
		v.book.UpdateRounds(r)
		if r.Result.Imports && token != nil && !token.Unrestricted() { // it can show a namespace beyond the token's patterns
			r.Result.Outcome, r.Result.IsLarge = nil, true
		}
	})
}

// AnewAfterEdit returns the advice for a command whose ID belongs to other work. It returns nil
// unless that work has a receipt in one of the namespaces, because only then does their removal
// free the ID.
func (v Ledgers) AnewAfterEdit(id string, namespaces []string) *record.Anew {
	if !slices.ContainsFunc(namespaces, func(name string) bool { return v.RanAt(name, id) != 0 }) {
		return nil
	}
	p := &receipts.Replay{Book: v.book, C: &record.OpenStep{ID: id, Group: namespaces}, X: v.book.Steps.Find(id), Key: id}
	if p.X != nil {
		p.Key, p.Receipts = v.book.StepKey(p.X), make([]*ledger.Receipt, len(namespaces))
		p.FindReceipts()
		p.FindOriginal()
		p.C.Group = slices.Concat(p.Group(), namespaces)
	}
	a := p.Anew()
	if t := v.book.Tasks.Find(id); t != nil && t.LedgerFacts().Escaped {
		a.KeepsID = true
	}
	return a
}
