// Package rerun has the messages for a script that starts again: the line for a command that is
// skipped, and the refusal with its ways on. The library, the command and the notebook share them.
package rerun

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Date returns a time as the lines of this package show it.
func Date(t time.Time) string { return t.Local().Format("2006-01-02 15:04 MST") }

// named is the number of elements that a line names.
const named = 3

// Some names the first elements of a list, and counts the others.
func Some(names []string) string {
	if more := len(names) - named; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), more)
	}
	return strings.Join(names, ", ")
}

// SkippedTask returns the notice for a task that had already succeeded.
func SkippedTask(id string, at time.Time) string {
	return fmt.Sprintf("task %s has already run on %s, and is skipped", id, Date(at))
}

// SkippedStep returns the notice for a step that had already succeeded in some namespaces.
func SkippedStep(id string, namespaces []string, at time.Time) string {
	return fmt.Sprintf("step %s has already run in %s on %s, and is skipped there", id, Some(namespaces), Date(at))
}

type noReceiptKey struct{}

// WithoutReceipt returns a context for submissions whose IDs are only idempotency keys. They leave no
// receipt in their namespace, so they never count as the commands of a script.
func WithoutReceipt(ctx context.Context) context.Context {
	return context.WithValue(ctx, noReceiptKey{}, true)
}

// LeavesNoReceipt reports whether a context comes from WithoutReceipt.
func LeavesNoReceipt(ctx context.Context) bool { return ctx.Value(noReceiptKey{}) != nil }
