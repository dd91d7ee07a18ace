package tasks

import (
	"context"
	"fmt"
)

// Handle registers fn as the handler with the given name. It panics if the name is invalid or already in use.
//
// Deprecated: Use [Declare] and [Handler.Handle]. A declared handler refuses an input with unknown fields, which Handle ignores.
// Declare panics if JSON cannot carry a part of In, such as an unexported field.
func Handle[In, Out any](m *Mux, name string, fn func(ctx context.Context, in In) (Out, error), options ...HandlerOption) {
	m.add(newHandler(name, fn, false), options)
}

// HandleFunc registers a handler without a result. It is otherwise like Handle.
//
// Deprecated: Use [Declare] with the result type struct{}, and [Handler.Handle]. The result is then {} instead of null.
// The differences of [Handle] apply too.
func HandleFunc[In any](m *Mux, name string, fn func(ctx context.Context, in In) error, options ...HandlerOption) {
	Handle(m, name, func(ctx context.Context, in In) (*struct{}, error) { return nil, fn(ctx, in) }, options...)
}

// Submit submits a call of a handler with one input. t has the other options of the task; its
// Handler and Input must be empty. An input with text that is not valid UTF-8 is ErrInvalid.
//
// Deprecated: Use [Handler.Submit], and [Handler.With] for an ID. It also refuses an input that JSON would change, and a
// unique key that other work holds.
func Submit[In any](ctx context.Context, c *Client, handler string, in In, t Task) (*Submitted, error) {
	if err := t.setCall(handler, in); err != nil {
		return nil, err
	}
	return c.Submit(ctx, t)
}

// SubmitMany submits one call of a handler for each input, like Client.SubmitMany. If t has an ID,
// the tasks have the IDs ID-0, ID-1 and so on.
//
// Deprecated: Pass the results of [Handler.Task] to [Client.SubmitMany]. It does not number IDs, so give each task its own.
func SubmitMany[In any](ctx context.Context, c *Client, handler string, in []In, t Task) ([]*Submitted, error) {
	list := make([]Task, len(in))
	for i := range in {
		list[i] = t
		if err := list[i].setCall(handler, in[i]); err != nil {
			return nil, fmt.Errorf("input %d: %w", i, err)
		}
		if t.ID != "" {
			list[i].ID = fmt.Sprintf("%s-%d", t.ID, i)
		}
	}
	return c.SubmitMany(ctx, list)
}

// Call submits a call of a handler, waits until the task has ended, and returns the handler's
// result. If the task failed or was cancelled, the error is a *TaskError. Unique keys work as in Client.Run.
//
// Deprecated: Use [Handler.Call]. It also refuses an input that JSON would change, a result that [Handler.Decode] finds
// incomplete, and the result of another input with the same unique key.
func Call[Out, In any](ctx context.Context, c *Client, handler string, in In, t Task) (out Out, err error) {
	if err := t.setCall(handler, in); err != nil {
		return out, err
	}
	info, err := c.Run(ctx, t)
	if err != nil {
		return out, err
	}
	return out, info.Decode(&out)
}
