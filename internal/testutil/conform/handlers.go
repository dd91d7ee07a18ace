package conform

import (
	"context"

	"farm/tasks"
)

// The farm can have other workers, so each test invents the names of its handlers. These functions
// declare a handler where the test uses it, with the types of that use.

// handle registers fn under a name.
func handle[In, Out any](m *tasks.Mux, name string, fn func(context.Context, In) (Out, error), options ...tasks.HandlerOption) {
	tasks.Declare[In, Out](name, tasks.Task{}).Handle(m, fn, options...)
}

// handleFunc is handle for a function without a result.
func handleFunc[In any](m *tasks.Mux, name string, fn func(context.Context, In) error, options ...tasks.HandlerOption) {
	handle(m, name, func(ctx context.Context, in In) (struct{}, error) { return struct{}{}, fn(ctx, in) }, options...)
}

// submit submits a task for the named handler.
func submit[In any](ctx context.Context, client *tasks.Client, name string, in In, options tasks.Task) (*tasks.Submitted, error) {
	return tasks.Declare[In, any](name, tasks.Task{}).With(options).Submit(ctx, client, in)
}

// submitMany submits a task of the named handler for each input.
func submitMany[In any](ctx context.Context, client *tasks.Client, name string, inputs []In, options tasks.Task) ([]*tasks.Submitted, error) {
	handler := tasks.Declare[In, any](name, options)
	list := make([]tasks.Task, len(inputs))
	for i, in := range inputs {
		list[i] = handler.Task(in)
	}
	return client.SubmitMany(ctx, list)
}

// call runs a task of the named handler, and returns its result.
func call[Out, In any](ctx context.Context, client *tasks.Client, name string, in In, options tasks.Task) (Out, error) {
	return tasks.Declare[In, Out](name, tasks.Task{}).With(options).Call(ctx, client, in)
}
