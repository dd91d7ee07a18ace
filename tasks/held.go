package tasks

import (
	"context"
	"fmt"
	"slices"
)

// After a conflict of its transaction, a handler runs again, and this time holds the namespaces
// that it uses. Other work in these namespaces waits until the attempt has ended.

// refuseIfHeld returns ErrInvalid if ctx belongs to an attempt that holds a namespace of the
// client's farm. A call that waits for its turn there would wait until the timeout of the attempt.
//
// The function from OnLastFailure is exempt. It has no other way to write, and its write takes
// effect after the attempt.
func (c *Client) refuseIfHeld(ctx context.Context, namespace string) error {
	l := FromContext(ctx).live
	if l == nil || !slices.Contains(l.tracked.Assign.Holds, namespace) {
		return nil
	}
	l.mu.Lock()
	over := l.over
	l.mu.Unlock()
	// The attempt has ended, runs OnLastFailure, or belongs to another farm.
	if over || l.failing.Load() || c.conn.Cluster() != l.client.conn.Cluster() {
		return nil
	}
	return fmt.Errorf("%w: task %s holds namespace %s after a conflict, so this call would wait for its own handler: "+
		"write with Attempt.Tx, or submit a subtask", ErrInvalid, l.attempt.Task, namespace)
}
