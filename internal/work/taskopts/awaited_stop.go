package taskopts

import "context"

type stopKey struct{}

// UntilStopped returns a context with which Client.StopLoop waits for the round and the store of
// its loop, for as long as these should take.
func UntilStopped(ctx context.Context) context.Context {
	return context.WithValue(ctx, stopKey{}, true)
}

// AwaitsStop reports whether a context comes from UntilStopped.
func AwaitsStop(ctx context.Context) bool { return ctx.Value(stopKey{}) != nil }

// CutAdvice returns the advice for a user who waits for the round of a stopping loop.
func CutAdvice(loop string) string {
	return "if the round cannot end, cancel it and keep the rounds before it: farm task cancel " + loop
}
