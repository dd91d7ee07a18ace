package warning

import (
	"context"
	"sync"

	"farm/internal/work/warning/advice"
)

// This file carries the warnings of a successful request to the interface that shows them. For
// example, the removal of a namespace names the timers that it leaves. The library's functions
// for such requests return only an error, and their signatures cannot change.

type receiverKey struct{}

// To returns a context whose requests pass their warnings to show, one at a time. That
// function is the context's receiver.
func To(ctx context.Context, show func(text string)) context.Context {
	var mu sync.Mutex
	return context.WithValue(ctx, receiverKey{}, func(text string) {
		mu.Lock()
		defer mu.Unlock()
		show(text)
	})
}

// Wanted reports whether the context has a receiver.
func Wanted(ctx context.Context) bool { return ctx.Value(receiverKey{}) != nil }

// Tell passes on a warning unless it is empty, and reports whether the context has a receiver.
func Tell(ctx context.Context, text string) bool {
	show, ok := ctx.Value(receiverKey{}).(func(string))
	if ok && text != "" {
		show(text)
	}
	return ok
}

// Join returns two warnings as one. Each can be empty.
func Join(first, second string) string {
	if first == "" {
		return second
	}
	return advice.Join(first, second)
}
