package tasks

import (
	"context"
	"errors"

	"farm/internal/api"
)

// writeAndDropRefused is write for a request whose ID the caller does not know. It removes the task
// if the farm has refused it, such as a fork to a name that exists. The caller gets that error and
// nothing has changed, so the task is no problem of the farm, and nobody must retry it.
func (n *Namespace) writeAndDropRefused(ctx context.Context, verb string, msg *api.Call) error {
	err := n.write(ctx, verb, msg)
	if refused, ok := errors.AsType[*TaskError](err); ok && !errors.Is(refused, ErrCancelled) {
		_ = n.c.Drop(ctx, refused.Task) // the refusal matters more
	}
	return err
}
