package host

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"farm/internal/program/protocol"
	"farm/internal/value/gotypes"
)

// TestCall is the call of a method in a unit test.
type TestCall struct {
	Method    string
	Inputs    []string // JSON, instead of Arguments
	Arguments []any
	RepliesTo TestOutcome // zero unless the call is a reply
}

// TestOutcome is the end of a request in a unit test.
type TestOutcome struct {
	protocol.RequestEnd
	result []byte
}

// SetResult stores a copy of the result of TestCall.Run.
func (o *TestOutcome) SetResult(result reflect.Value) (err error) {
	if result.IsValid() {
		o.result, err = gotypes.Exact.Encode(result)
	}
	return withoutCellAdvice(err)
}

// Check returns an error if Run could not call the method.
func (t TestCall) Check(receiver any) error {
	_, err := t.prepare(receiver)
	return err
}

// prepare returns the caller of the method, with its arguments.
func (t TestCall) prepare(receiver any) (*caller, error) {
	v := reflect.ValueOf(receiver)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return nil, fmt.Errorf("the receiver of %s must be a pointer to a struct, not %T", t.Method, receiver)
	}
	name, isOwn := strings.CutPrefix(t.Method, v.Type().Elem().Name()+".")
	method := v.MethodByName(name)
	if !isOwn || !method.IsValid() {
		return nil, fmt.Errorf("%q is not a method of %T", t.Method, receiver)
	}
	encoded, err := encodeArguments(t.Arguments)
	if err != nil {
		return nil, err
	}
	req := &protocol.Request{Call: t.Method, Strict: true, Inputs: toBytes(t.Inputs)}
	req.Method = &protocol.Method{Arguments: encoded, RepliesTo: t.RepliesTo.RequestEnd}
	req.After = map[string]protocol.Dependency{t.RepliesTo.Request: {Encoded: t.RepliesTo.result}}
	c, err := callerOf(method, nil, req) // the method value has its receiver already
	if err == nil {
		err = c.setMethodArgs(req)
	}
	if err != nil {
		return nil, fmt.Errorf("the arguments do not fit %s: %w", t.Method, err)
	}
	return c, nil
}

// Run calls the method on the value to which receiver points, with the arguments that a worker
// would give it. It returns the method's own error, and its result if it has one.
func (t TestCall) Run(receiver any) (result reflect.Value, err error) {
	c, err := t.prepare(receiver)
	if err != nil {
		return result, err
	}
	if c.context.IsValid() {
		c.context.Set(reflect.ValueOf(context.Background()))
	}
	invoke := c.function.Call
	if c.function.Type().IsVariadic() {
		invoke = c.function.CallSlice
	}
	out := invoke(c.allArgs)
	if len(out) > c.numResults && !out[c.numResults].IsNil() { // the method has returned an error
		return result, out[c.numResults].Interface().(error)
	}
	if c.numResults > 0 {
		result = out[0]
	}
	return result, nil
}
