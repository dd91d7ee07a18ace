package mapjob

import "context"

// Shortcuts let the command spare a map the work for single inputs. They travel in a context, because
// they are no part of the library's API.
type Shortcuts struct {
	Inputs int64 // number of the map's inputs; 0 if it is not known

	// Write, unless it is nil, gets the results of a successful batch at once, except for the first.
	// That one reaches the consumer as usual, together with all that concerns the whole task.
	Write func(results [][]byte)
	// Discards means that nobody reads the results, so the map does not download them.
	Discards bool
}

type shortcutsKey struct{}

// WithShortcuts returns a context that carries the shortcuts.
func WithShortcuts(ctx context.Context, s Shortcuts) context.Context {
	return context.WithValue(ctx, shortcutsKey{}, s)
}

// ShortcutsIn returns the shortcuts of a context, or none.
func ShortcutsIn(ctx context.Context) Shortcuts {
	s, _ := ctx.Value(shortcutsKey{}).(Shortcuts)
	return s
}
