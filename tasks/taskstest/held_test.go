package taskstest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"farm/tasks"
)

// The write of a client causes a conflict in the first attempt. The second attempt holds the
// namespace, so the same call must fail at once.
func TestHandlerDoesNotWaitForItself(t *testing.T) {
	for name, write := range map[string]func(context.Context, *tasks.Client, string) error{
		"Set": func(ctx context.Context, c *tasks.Client, namespace string) error {
			return c.Namespace(namespace).Set(ctx, "note", 1)
		},
		"Update": func(ctx context.Context, c *tasks.Client, namespace string) error {
			return c.Update(ctx, func(tx *tasks.Tx) error { return tx.Namespace(namespace).Set("note", 1) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			var s *shop
			results := make(chan error, 2)
			s = openShop(t, func(ctx context.Context, _ *tasks.Attempt, home tasks.Scope, _ int) (string, error) {
				n, err := counter.Get(ctx, home)
				results <- write(ctx, s.c, "n")
				return "", errors.Join(err, write(ctx, s.c, "other"), counter.Set(ctx, home, n+1))
			})
			s.must(s.after(0, step.With(tasks.Task{Timeout: time.Minute}).Task(0)).Err())
			for attempt, want := range []error{nil, tasks.ErrInvalid} {
				if err := <-results; !errors.Is(err, want) {
					t.Errorf("attempt %d: got %v, want %v", attempt+1, err, want)
				}
			}
		})
	}
}
