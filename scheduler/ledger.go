package scheduler

import (
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/receipts"
	"farm/scheduler/record"
)

// Work whose ID a user has chosen leaves a receipt in each of its namespaces, so that a script that
// starts again can skip it. The receipts of one namespace are its ledger. Package receipts has the
// rules, and this file lets a node read them.

// Limits of the receipts of one namespace. A lasting receipt, such as that of a step or a setup, is
// never displaced. All other receipts are passing, and the oldest of them go first.
const (
	MaxLastingReceipts = ledger.MaxLasting
	MaxPassingReceipts = ledger.MaxPassing
	MaxReceiptResult   = ledger.MaxOutcome
)

// Ledgers answers questions about receipts.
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

// SetAt returns the log time at which a submission with the same ID has set the same variable, or 0
// if no receipt says so. The value makes no difference.
func (v Ledgers) SetAt(cmd *record.Submit) int64 {
	return v.book.SetAt(cmd)
}

// IsDecidedByReceipts reports whether only the receipts can tell if the change of a finished task that sets a
// variable still counts as done. That is so if the task has not succeeded, or has lost its receipt.
func (v Ledgers) IsDecidedByReceipts(task *record.Task) bool {
	return v.book.IsDecidedByReceipts(task)
}

// Export returns the receipts of a namespace for its copy, or nil if it has none.
func (v Ledgers) Export(namespace string) []byte { return v.book.Export(namespace) }

// ExportPage returns about size bytes of the result of Export. page is nil for the first call, and
// the result next of the call before for each further one. next is nil after the last page. ok is
// false if the namespace was removed since the first page. token is that of the reader, and can be
// nil. A restricted token does not get the outcomes of tasks that have read other namespaces.
func (v Ledgers) ExportPage(namespace string, page []byte, size int, token *record.Token) (data, next []byte, ok bool) {
	return v.book.ExportPage(namespace, page, size, token)
}

// RestartAdvice returns the advice to remove the namespaces and start again, for a command whose ID
// belongs to other work. It returns nil unless that work has a receipt in one of the namespaces,
// because only then does their removal free the ID.
func (v Ledgers) RestartAdvice(id string, namespaces []string) *record.Anew {
	return v.book.RestartAdvice(id, namespaces)
}
