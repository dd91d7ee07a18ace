package scheduler

import (
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/receipts"
	"farm/scheduler/record"
)

// Limits of the receipts of one namespace. Nothing displaces the lasting receipts, such as those of
// steps and setups. Of all others, the passing ones, the oldest go first.
const (
	MaxLastingReceipts = ledger.MaxLasting
	MaxPassingReceipts = ledger.MaxPassing
	MaxReceiptResult   = ledger.MaxOutcome
)

// Ledgers answers questions about receipts. Work whose ID a user has chosen leaves a receipt in the
// ledger of each of its namespaces, so that a script that starts again can skip it.
type Ledgers struct{ book *receipts.Book }

// Ledgers returns a view of the receipts, which is valid until the next Step.
func (s *State) Ledgers() Ledgers { return Ledgers{&s.receipts} }

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (v Ledgers) AreKept() (forNew, forEarlier bool) {
	return v.book.AreKept()
}

// Has reports whether a namespace has receipts.
func (v Ledgers) Has(namespace string) bool { return v.book.Has(namespace) }

// RanAt returns the log time at which the single task, step or loop with an ID has last taken
// effect in a namespace, or 0.
func (v Ledgers) RanAt(namespace, id string) int64 {
	return v.book.RanAt(namespace, id)
}

// SetAt takes a submission that sets a variable, and returns the log time of the receipt with its
// ID and variable, or 0. The value makes no difference.
func (v Ledgers) SetAt(c *record.Submit) int64 {
	return v.book.SetAt(c)
}

// Governs takes a finished task that has set a variable. It reports whether the receipts alone tell
// if that change still counts as done.
func (v Ledgers) Governs(t *record.Task) bool {
	return v.book.Governs(t)
}

// Export returns the receipts of a namespace for its copy, or nil if it has none.
func (v Ledgers) Export(namespace string) []byte { return v.book.Export(namespace) }

// ExportPage returns about size bytes of the result of Export, and the name of the next page unless
// this is the last. page is nil for the first one. ok is false if the namespace was removed since
// then. The token can be nil.
func (v Ledgers) ExportPage(namespace string, page []byte, size int, token *record.Token) (b, next []byte, ok bool) {
	return v.book.ExportPage(namespace, page, size, token)
}

// AnewAfterEdit returns the advice for a command whose ID belongs to other work. It returns nil
// unless that work has a receipt in one of the namespaces, because only then does their removal
// free the ID.
func (v Ledgers) AnewAfterEdit(id string, namespaces []string) *record.Anew {
	return v.book.AnewAfterEdit(id, namespaces)
}
