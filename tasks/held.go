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
	live := FromContext(ctx).live
	if live == nil || !slices.Contains(live.tracked.Assign.Holds, namespace) {
		return nil
	}
	// The attempt has ended, runs OnLastFailure, or belongs to another farm.
	if live.hasEnded() || live.inLastFailure.Load() || c.conn.Cluster() != live.client.conn.Cluster() {
		return nil
	}
	return fmt.Errorf("%w: task %s holds namespace %s after a conflict, so this call would wait for its own handler: "+
		"write with Attempt.Tx, or submit a subtask", ErrInvalid, live.attempt.Task, namespace)
}
