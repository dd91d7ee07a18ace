package taskopts

import "context"

type checkedKey struct{}

// AfterCheck returns a context for a caller of tasks.Client.Map that has already checked the job's
// code with package jobcode, and has converted the inputs to the function's parameter type with
// package records. Map then repeats neither step.
func AfterCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkedKey{}, true)
}

// IsChecked reports whether a context comes from AfterCheck.
func IsChecked(ctx context.Context) bool { return ctx.Value(checkedKey{}) != nil }

type noReceiptKey struct{}

// WithoutReceipt returns a context for submissions whose IDs are only idempotency keys. A namespace
// usually keeps a receipt of each named task, so that a script which starts again can skip it.
// These submissions leave none.
func WithoutReceipt(ctx context.Context) context.Context {
	return context.WithValue(ctx, noReceiptKey{}, true)
}

// LeavesNoReceipt reports whether a context comes from WithoutReceipt.
func LeavesNoReceipt(ctx context.Context) bool { return ctx.Value(noReceiptKey{}) != nil }
