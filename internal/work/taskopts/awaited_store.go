package taskopts

import "context"

type storeKey struct{}

// UntilStored returns a context for a loop in a farm that ends with the caller, so that rounds
// which are not stored by then would be lost. If the context is cancelled, the library waits for
// the loop's last store without a limit. If its deadline passes instead, the usual limit applies.
func UntilStored(ctx context.Context) context.Context {
	return context.WithValue(ctx, storeKey{}, true)
}

// AwaitsStore reports whether a context from UntilStored was cancelled.
func AwaitsStore(ctx context.Context) bool {
	return ctx.Value(storeKey{}) != nil && ctx.Err() == context.Canceled
}
