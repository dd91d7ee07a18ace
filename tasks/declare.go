package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"strings"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/work/names"
)

// Handler is the declaration of a handler: its name, the types of its input and result, and the
// default options of its tasks. Workers and callers share it, so that a wrong name or type does not
// compile. Create it with [Declare]. It never changes, and is safe for concurrent use.
//
//	var Resize = tasks.Declare[Picture, Thumb]("resize", tasks.Task{Queue: "images", Retries: 3})
//
//	Resize.Handle(mux, resize)                 // in a worker
//	thumb, err := Resize.Call(ctx, c, picture) // in a client
type Handler[In, Out any] struct {
	name    string
	options Task
	hasAny  bool // In contains an empty interface

	inspectsResults bool // JSON can lose a part of an Out
}

// Declare returns the declaration of a handler. Its name has 1 to 128 letters, digits, '.', '_' and
// '-', and starts with neither '.' nor '-'. The options apply to each task that the declaration
// creates, but not to tasks that name the handler in another way, such as "farm submit". For a
// handler without an input or a result, use the type struct{}.
//
// Input and result travel as JSON. Declare panics if JSON cannot carry a part of In, such as an
// unexported field without the tag `json:"-"`, or if Out has such a field in a type of your own
// module. It also panics if the name is invalid, or if the options have an ID, a Handler or an Input.
func Declare[In, Out any](name string, options Task) Handler[In, Out] {
	if err := names.Name.Check("handler name", name); err != nil {
		panic("tasks: " + err.Error())
	}
	if options.ID != "" || options.Handler != "" || options.Input != nil {
		panic(fmt.Sprintf("tasks: the options of handler %q cannot have an ID, a Handler or an Input", name))
	}
	var shape jsonShape
	shape.inspect(reflect.TypeFor[In](), true /* addressable */)
	if shape.loss != nil {
		panic(fmt.Sprintf("tasks: the input of handler %q: %v", name, shape.loss))
	}
	// A handler must not fail after its effect, so a loss in the result has to show here.
	if err := plainjson.CheckResultType(reflect.TypeFor[Out](), isOwnType); err != nil {
		panic(fmt.Sprintf("tasks: the result of handler %q: %v", name, err))
	}
	var result jsonShape
	result.inspect(reflect.TypeFor[Out](), true /* addressable */)
	mayLoseResult := result.loss != nil || result.hasAny
	return Handler[In, Out]{name: name, options: options, hasAny: shape.hasAny, inspectsResults: mayLoseResult}
}

// isOwnType reports whether the main module declares a struct, or the struct to which t points. The
// user cannot change the types of other modules.
func isOwnType(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if pkg := t.PkgPath(); pkg == "" || pkg == "main" {
		return true
	}
	build, ok := debug.ReadBuildInfo()
	return ok && strings.HasPrefix(strings.TrimSuffix(t.PkgPath(), "_test")+"/", build.Main.Path+"/")
}

// Name returns the name of the handler, for example for Filter.Handler and Map.Handler.
func (h Handler[In, Out]) Name() string { return h.name }

// With returns a copy of the declaration with further options. Each field of options that is not
// zero replaces the default. At and Delay replace each other, and so do Deadline and Within. A
// Unique without a Key and a Unique with a Key complete each other. To set an option back to zero,
// change the result of [Handler.Task].
//
//	task, err := Resize.With(tasks.Task{ID: "thumb-17", Priority: 1}).Submit(ctx, c, picture)
func (h Handler[In, Out]) With(options Task) Handler[In, Out] {
	h.options = h.options.with(options)
	return h
}

// with returns a copy of t with further options, by the rules of Handler.With.
func (t Task) with(options Task) Task {
	if options.Delay != 0 || !options.At.IsZero() {
		t.Delay, t.At = 0, time.Time{}
	}
	if options.Within != 0 || !options.Deadline.IsZero() {
		t.Within, t.Deadline = 0, time.Time{}
	}
	options.Unique = t.Unique.with(options.Unique)
	// Copy each exported field that is not zero.
	to, from := reflect.ValueOf(&t).Elem(), reflect.ValueOf(&options).Elem()
	for i := range from.NumField() {
		if field := from.Field(i); field.CanSet() && !field.IsZero() {
			to.Field(i).Set(field)
		}
	}
	return t
}

// Handle registers fn as the handler, and panics if m already has its name. An attempt fails if its
// input has a field that In lacks, so that fn never gets only a part of an input.
//
// A handler can run more than once for a task, because a worker can be lost before it reports the
// result. So its effects outside farm must tolerate a repetition; Attempt.Task identifies the task.
//
// In a result, an error without exported fields is its text, and text that is not valid UTF-8 fails
// the task. If JSON drops a part of the result that is not zero, the task succeeds with a warning
// in its log. See also [Handler.Decode].
func (h Handler[In, Out]) Handle(m *Mux, fn func(ctx context.Context, in In) (Out, error), options ...HandlerOption) {
	handler := newHandler(h.name, fn)
	if h.inspectsResults {
		handler.logLoss = logLoss
	}
	m.add(handler, options)
}

// Task returns a task that calls the handler, for [Attempt.Submit], [Schedule].Task or
// [Client.SubmitMany]. If the input cannot arrive unchanged, the call that gets the task returns
// ErrInvalid.
func (h Handler[In, Out]) Task(in In) Task {
	t := h.options
	t.invalid = t.setCall(h.name, &in)
	if t.invalid == nil && h.hasAny {
		t.invalid = checkNumbers[In](t.Input)
	}
	return t
}

// Submit submits a task that calls the handler, like [Client.Submit]. If a task of this handler
// holds the unique key, Submitted.Duplicate is true. If any other task holds it, the error is
// ErrConflict.
func (h Handler[In, Out]) Submit(ctx context.Context, c *Client, in In) (*Submitted, error) {
	t := h.Task(in)
	msg, answer, err := c.submit(ctx, &t)
	if err != nil {
		return nil, err
	}
	if err := checkKeyOwner(msg, answer); err != nil {
		return nil, fmt.Errorf("submit %s: %w", t.ID, err)
	}
	return newSubmitted(c, msg, answer), nil
}

// Call submits a task that calls the handler, waits until it has ended, and returns its result. If
// the task failed or was cancelled, the error is a *TaskError.
//
// If another task holds the unique key, Call waits for that task. It returns that task's result
// only if both have the same handler and the same input, and otherwise ErrConflict.
// [Handler.Submit] reports each duplicate.
func (h Handler[In, Out]) Call(ctx context.Context, c *Client, in In) (out Out, err error) {
	t := h.Task(in)
	info, err := c.Run(ctx, t)
	if info != nil && info.Duplicate {
		if err := c.checkInputOfOwner(ctx, &t, info.ID); err != nil {
			return out, err
		}
	}
	if err != nil {
		return out, err
	}
	return h.Decode(info)
}

// Result waits until the task with the given ID has ended, and returns its result like
// [Handler.Decode]. Any program can have submitted the task.
func (h Handler[In, Out]) Result(ctx context.Context, c *Client, id string) (out Out, err error) {
	info, err := c.Wait(ctx, id)
	if info == nil {
		return out, err
	}
	return h.Decode(info)
}

// Decode returns the result of a task, such as one from [Attempt.After]. If the task failed or was
// cancelled, the error is a *TaskError. If it has not ended, or does not call this handler, the
// error is ErrConflict. If an interface in Out would get a rounded integer, or the log of the task
// says that an exported field has lost its value, Decode returns the rest of the result with
// ErrInvalid. It ignores fields that Out lacks, but a result of which Out reads nothing is
// ErrInvalid too, unless each field of Out is a pointer or has the tag option omitempty or
// omitzero.
func (h Handler[In, Out]) Decode(task *Info) (out Out, err error) {
	switch {
	case task.Handler != h.name:
		return out, fmt.Errorf("%w: task %s does not call handler %s", ErrConflict, task.ID, h.name)
	case !task.State.Final():
		return out, fmt.Errorf("%w: task %s is %s", ErrConflict, task.ID, task.State)
	case task.State != Succeeded:
		return out, task.Err()
	}
	err = task.Decode(&out)
	if err == nil {
		err = checkResultRead(task, reflect.ValueOf(&out).Elem())
	}
	if err == nil && h.inspectsResults {
		err = errors.Join(loggedLoss(task), checkIntegers(task.Value, &out))
	}
	return out, err
}
