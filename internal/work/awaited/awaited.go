// Package awaited lets an interface of farm say that it waits for the tasks which it submits. Without that note, the library
// takes each call of a deployed method for detached unless the same request waits for it.
package awaited

import "context"

type key struct{}

// Context returns a context for submissions whose outcomes the caller will pass on to its user.
func Context(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In reports whether a context comes from Context.
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }
