package tasks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// Go cannot infer type arguments from several shapes of a function, but it can check a function
// against them. So a declaration names the types, and each number of parameters has a union of its
// eight shapes.

type method0[T, Out any] interface {
	func(*T) | func(*T) error | func(*T) Out | func(*T) (Out, error) |
		func(*T, context.Context) | func(*T, context.Context) error | func(*T, context.Context) Out | func(*T, context.Context) (Out, error)
}

type method1[T, A, Out any] interface {
	func(*T, A) | func(*T, A) error | func(*T, A) Out | func(*T, A) (Out, error) |
		func(*T, context.Context, A) | func(*T, context.Context, A) error | func(*T, context.Context, A) Out | func(*T, context.Context, A) (Out, error)
}

type method2[T, A, B, Out any] interface {
	func(*T, A, B) | func(*T, A, B) error | func(*T, A, B) Out | func(*T, A, B) (Out, error) |
		func(*T, context.Context, A, B) | func(*T, context.Context, A, B) error |
		func(*T, context.Context, A, B) Out | func(*T, context.Context, A, B) (Out, error)
}

type method3[T, A, B, C, Out any] interface {
	func(*T, A, B, C) | func(*T, A, B, C) error | func(*T, A, B, C) Out | func(*T, A, B, C) (Out, error) |
		func(*T, context.Context, A, B, C) | func(*T, context.Context, A, B, C) error |
		func(*T, context.Context, A, B, C) Out | func(*T, context.Context, A, B, C) (Out, error)
}

// Method1 declares a deployed method with one parameter, so that a wrong name, argument or result
// does not compile. It returns the function that describes a call in a namespace.
//
//	var Deposit = tasks.Method1[bank.Account, int, int]((*bank.Account).Deposit, tasks.Task{})
//
//	balance, err := Deposit("acct-7", 100).Call(ctx, c)
//
// The type arguments are the receiver, the parameter and the result. They leave out a first
// context.Context and a final error of the method. The result of a method without one is struct{}.
// The options apply to each call, as for [Declare].
//
// Method1 panics if the function is not an exported method that T declares itself, if the method
// lacks the result Out, or if the options have an ID, a Namespace or work of their own. Call a
// variadic method, or one with more than three parameters, with [Method].
func Method1[T, A, Out any, F method1[T, A, Out]](method F, options Task) func(namespace string, a A) MethodCall[Out] {
	d := declareMethod(method, 1, reflect.TypeFor[Out](), options)
	return func(namespace string, a A) MethodCall[Out] { return MethodCall[Out]{d.call(namespace, a)} }
}

// Method0 is [Method1] for a method without parameters.
func Method0[T, Out any, F method0[T, Out]](method F, options Task) func(namespace string) MethodCall[Out] {
	d := declareMethod(method, 0, reflect.TypeFor[Out](), options)
	return func(namespace string) MethodCall[Out] { return MethodCall[Out]{d.call(namespace)} }
}

// Method2 is [Method1] for a method with two parameters.
func Method2[T, A, B, Out any, F method2[T, A, B, Out]](method F, options Task) func(namespace string, a A, b B) MethodCall[Out] {
	d := declareMethod(method, 2, reflect.TypeFor[Out](), options)
	return func(namespace string, a A, b B) MethodCall[Out] { return MethodCall[Out]{d.call(namespace, a, b)} }
}

// Method3 is [Method1] for a method with three parameters.
func Method3[T, A, B, C, Out any, F method3[T, A, B, C, Out]](method F, options Task) func(namespace string, a A, b B, c C) MethodCall[Out] {
	d := declareMethod(method, 3, reflect.TypeFor[Out](), options)
	return func(namespace string, a A, b B, c C) MethodCall[Out] {
		return MethodCall[Out]{d.call(namespace, a, b, c)}
	}
}

// MethodCall is a call of a deployed method that has not been submitted. It has copies of its
// arguments, and never changes. See [Method1].
type MethodCall[Out any] struct{ task Task }

// With returns a copy of the call with further options, like [Handler.With]. An ID makes the call
// repeatable.
//
//	task, err := Deposit("acct-7", 100).With(tasks.Task{ID: "wage-17"}).Submit(ctx, c)
func (m MethodCall[Out]) With(options Task) MethodCall[Out] {
	return MethodCall[Out]{m.task.withCallOptions(options)}
}

// Task returns the task of the call, for [Attempt.Submit], [Schedule].Task or [Client.SubmitMany].
// With the namespace "" it suits [View.Run] and [CallEach]. If an argument cannot travel, the call
// that gets the task returns ErrInvalid.
func (m MethodCall[Out]) Task() Task { return m.task }

// Submit submits the call, like [Client.Submit]. The function [Result] returns its result. The call
// counts as detached, so an error of its method is a problem in the status of the farm. See
// [Unconfirmed].
func (m MethodCall[Out]) Submit(ctx context.Context, c *Client) (*Submitted, error) {
	return c.Submit(ctx, m.task)
}

// Call submits the call, waits until it has ended, and returns its result. If the task failed or
// was cancelled, the error is a *TaskError. It has the kind "error" if the method has returned one,
// and then its Message is the text of that error.
//
// If the result of the deployed version does not fit Out, Call returns an error, although the call
// has taken effect.
//
// If another task holds the unique key, Call waits for that task. It returns that task's result
// only if both call the same method in the same namespace with the same arguments of at most 128
// KiB, and otherwise ErrConflict.
func (m MethodCall[Out]) Call(ctx context.Context, c *Client) (out Out, err error) {
	err = c.callMethod(ctx, m.task, &out)
	return out, err
}

// callMethod runs the call of a method, and stores its result in the variable to which out points.
func (c *Client) callMethod(ctx context.Context, t Task, out any) error {
	info, err := c.Run(ctx, t)
	if info != nil && info.Duplicate {
		if err := c.checkCallOfOwner(ctx, &t, info); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	return decodeMethodResult(info, t.Call, out)
}

// decodeMethodResult stores the result of a successful method in the variable to which out points.
func decodeMethodResult(info *Info, method string, out any) error {
	if _, wantsNothing := out.(*struct{}); wantsNothing {
		return nil
	}
	// The deployed method can be another version than the one that the compiler has checked.
	if err := info.Decode(out); err != nil {
		return fmt.Errorf("%s has succeeded, but this program cannot read its result: %w", method, err)
	}
	return nil
}

// checkCallOfOwner returns ErrConflict unless the task that holds the unique key of t makes the
// same call.
func (c *Client) checkCallOfOwner(ctx context.Context, t *Task, owner *Info) error {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: owner.ID}}})
	if err != nil {
		return fmt.Errorf("input of task %s: %w", owner.ID, err)
	}
	work := r.GetWork().GetWork()
	sameMethod := owner.Namespace == t.Namespace && work.GetCall() == t.Call && work.GetIsMessage()
	// Of large arguments, the farm shows only the size.
	areSmall := r.GetWork().GetAttached().GetInput() == nil && t.arguments.large == nil
	sameArguments := areSmall && slices.EqualFunc(work.GetEncoded(), t.arguments.plain, bytes.Equal)
	if !sameMethod || !sameArguments {
		return fmt.Errorf("%w: task %s holds the unique key %q, and may make another call; to accept its result, use Submit and Result",
			ErrConflict, owner.ID, t.Unique.Key)
	}
	return nil
}

// methodDeclaration is the part of a declared method that needs no type parameters.
type methodDeclaration struct {
	name    string
	options Task
}

// declareMethod checks what the compiler cannot, and panics after a mistake.
func declareMethod(method any, parameters int, out reflect.Type, options Task) *methodDeclaration {
	function := reflect.ValueOf(method)
	name, err := methodName(function)
	if err == nil {
		err = checkShape(function.Type(), parameters, out)
	}
	if err == nil && options.ID != "" {
		err = errors.New("its options cannot have an ID: give one to each call, using With")
	}
	if err == nil {
		err = options.checkOnlyOptions()
	}
	if err != nil {
		panic(fmt.Sprintf("tasks: cannot declare the method %s: %v", name, err))
	}
	return &methodDeclaration{name, options}
}

func (d *methodDeclaration) call(namespace string, args ...any) Task {
	t := d.options
	t.Namespace, t.Call = namespace, d.name
	t.arguments, t.invalid = encodeArguments(args)
	return t
}

// withCallOptions is MethodCall.With.
func (t Task) withCallOptions(options Task) Task {
	if err := options.checkOnlyOptions(); err != nil {
		t.invalid = fmt.Errorf("%w: the call of %s: %w", ErrInvalid, t.Call, err)
		return t
	}
	return t.with(options)
}

// checkOnlyOptions returns an error if options would change what a typed call does.
func (t *Task) checkOnlyOptions() error {
	const allowedParts = kinds.KeptFiles | kinds.Grants
	if otherParts := t.parts(t.kind()) &^ allowedParts; otherParts != 0 {
		return errors.New("its options cannot have a Namespace, code, inputs or files")
	}
	return nil
}

// methodName returns the name under which a program has the method of a method expression, such as
// Account.Deposit. After an error it returns a description of the function.
func methodName(function reflect.Value) (string, error) {
	pointer := function.Type().In(0)
	receiver := pointer.Elem()
	if receiver.Kind() != reflect.Struct || receiver.Name() == "" || strings.Contains(receiver.Name(), "[") {
		return "of " + receiver.String(), errors.New("a receiver is a named struct without type parameters")
	}
	for m := range pointer.Methods() {
		if m.Func.Pointer() != function.Pointer() {
			continue
		}
		name := receiver.Name() + "." + m.Name
		// With a value receiver, the pointer's method is always generated, so examine the value's.
		onValue, hasValueReceiver := receiver.MethodByName(m.Name)
		if hasValueReceiver {
			m = onValue
		}
		if isGenerated(m) {
			return name, fmt.Errorf("%s gets it from an embedded field, but farm calls only the methods that a struct declares itself", receiver.Name())
		}
		return name, nil
	}
	return "of " + receiver.String(), fmt.Errorf("the function is not an exported method: write an expression such as (*%v).Name, and no closure", receiver)
}

// isGenerated reports whether the compiler has written a method, which it does for the methods of
// embedded fields.
func isGenerated(m reflect.Method) bool {
	entry := m.Func.Pointer()
	file, _ := runtime.FuncForPC(entry).FileLine(entry)
	return file == "<autogenerated>"
}

// checkShape returns an error if a program would read the parameters or results of a method
// differently than its declaration. The constraints method0 to method3 cannot refuse three
// mistakes: any Out for a method without a result, a context among the parameters, and an error as
// Out.
func checkShape(method reflect.Type, parameters int, out reflect.Type) error {
	takesContext := method.NumIn() > 1 && method.In(1) == reflect.TypeFor[context.Context]()
	if takesContext && method.NumIn() == 1+parameters {
		return errors.New("farm passes the context itself: leave it out of the type arguments")
	}
	results := method.NumOut()
	if results > 0 && isErrorResult(method.Out(results-1)) {
		results--
	}
	if results == 0 && out != reflect.TypeFor[struct{}]() {
		return fmt.Errorf("it returns at most an error, so the type of its result is struct{}, and not %v", out)
	}
	return nil
}

// isErrorResult reports whether programs take a final result of this type for the error of a call.
func isErrorResult(t reflect.Type) bool {
	canBeNil := []reflect.Kind{reflect.Interface, reflect.Pointer, reflect.Slice, reflect.Map, reflect.Func, reflect.Chan}
	return slices.Contains(canBeNil, t.Kind()) && t.Implements(reflect.TypeFor[error]())
}
