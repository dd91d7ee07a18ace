package tasks

import (
	"context"
	"fmt"
)

// Result waits until the task with the given ID has ended, and returns its result as an Out. Any
// program can have submitted the task. If the task failed or was cancelled, the error is a
// *TaskError. For a declared handler, [Handler.Result] also checks that the task has called it.
func Result[Out any](ctx context.Context, c *Client, id string) (out Out, err error) {
	info, err := c.Wait(ctx, id)
	if err != nil {
		return out, err
	}
	err = info.Decode(&out)
	return out, err
}

// setCall makes t a call of a handler.
func (t *Task) setCall(handler string, in any) error {
	if t.Handler != "" || t.Input != nil {
		return fmt.Errorf("%w: Handler and Input of the task must be empty, because the call sets them", ErrInvalid)
	}
	b, err := encodeInput(in)
	if err != nil {
		return err
	}
	t.Handler, t.Input = handler, b
	if handler == "" {
		return fmt.Errorf("%w: the name of the handler is empty", ErrInvalid)
	}
	return nil
}
