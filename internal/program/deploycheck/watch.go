package deploycheck

import "context"

// Watcher observes a task until stop is called. A deployment first runs its program in a task,
// which returns the program's description.
type Watcher func(task string) (stop func())

type watcherKey struct{}

// WithWatcher returns a context with which tasks.Client.Deploy calls a watcher. So the farm command
// can explain why that task waits.
func WithWatcher(ctx context.Context, w Watcher) context.Context {
	return context.WithValue(ctx, watcherKey{}, w)
}

// Watch calls the watcher of a context, if it has one.
func Watch(ctx context.Context, task string) (stop func()) {
	if w, ok := ctx.Value(watcherKey{}).(Watcher); ok {
		return w(task)
	}
	return func() {}
}
