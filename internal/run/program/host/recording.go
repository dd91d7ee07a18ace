package host

import (
	"context"
	"flag"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"farm/internal/run/program/protocol"
	"farm/namespace/value"
)

// This file takes the place of the worker in the unit tests of users. Package farmtest is its face.

// Recording has what a method has done in a test, apart from changing its fields.
type Recording struct {
	Namespace string

	mu      sync.Mutex // the method can have goroutines
	sent    []Sent
	removed bool
}

// Sent is a recorded task or message.
type Sent struct {
	Description []byte // JSON, as for a worker
	Arguments   []any
}

// FindRecording returns the recording of the calling goroutine, or nil. Package farmtest sets it, if the process has that package.
var FindRecording = func() *Recording { return nil }

// TestRecording returns the recording for the calling goroutine, or nil outside tests. If the test has asked for none,
// nobody reads the result.
func TestRecording() *Recording {
	if worker != nil {
		return nil
	}
	if r := FindRecording(); r != nil {
		return r
	}
	if flag.Lookup("test.v") != nil { // testing.Testing would link that package into every program
		return &Recording{}
	}
	return nil
}

var lastTestID atomic.Uint64

// NewTestID returns the ID for a recorded task.
func NewTestID() string { return fmt.Sprint("test/", lastTestID.Add(1)) }

// Add records a task or message with copies of its arguments. It refuses the data that could not travel to a worker.
func (r *Recording) Add(description any, args []any) error {
	text, err := encodeTask(description)
	if err != nil {
		return err
	}
	encoded, err := encodeArguments(args)
	if err != nil {
		return err
	}
	s := Sent{Description: text}
	for i, arg := range args {
		if arg != nil {
			to := reflect.New(reflect.TypeOf(arg)).Elem()
			if err := value.Exact.Decode(value.Codec{}, encoded[i], 0, value.Root{Value: to}); err != nil {
				return fmt.Errorf("argument %d: %w", i+1, err)
			}
			arg = to.Interface()
		}
		s.Arguments = append(s.Arguments, arg)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, s)
	return nil
}

// RemoveNamespace records the removal of the namespace.
func (r *Recording) RemoveNamespace() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removed = true
}

// Contents returns the recorded tasks, and whether the method has removed its namespace.
func (r *Recording) Contents() (sent []Sent, removed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sent, r.removed
}

// CallInTest calls a method of the value to which receiver points, with the arguments that a worker would give it for a
// message, or for inputs in JSON. It returns the method's own error.
func CallInTest(receiver any, call string, inputs []string, args []any) error {
	v := reflect.ValueOf(receiver)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("the receiver of %s must be a pointer to a struct, not %T", call, receiver)
	}
	name, isOwn := strings.CutPrefix(call, v.Type().Elem().Name()+".")
	method := v.MethodByName(name)
	if !isOwn || !method.IsValid() {
		return fmt.Errorf("%q is not a method of %T", call, receiver)
	}
	encoded, err := encodeArguments(args)
	if err != nil {
		return err
	}
	req := &protocol.Request{Call: call, Strict: true, Method: &protocol.Method{Arguments: encoded}}
	for _, input := range inputs {
		req.Inputs = append(req.Inputs, []byte(input))
	}
	c, err := callerOf(method, nil, req)
	if err == nil {
		err = c.setMethodArgs(req)
	}
	if err != nil {
		return fmt.Errorf("the arguments do not fit %s: %w", call, err)
	}
	if c.context.IsValid() {
		c.context.Set(reflect.ValueOf(context.Background()))
	}
	invoke := method.Call
	if method.Type().IsVariadic() {
		invoke = method.CallSlice
	}
	if out := invoke(c.all); len(out) > c.values && !out[c.values].IsNil() {
		return out[c.values].Interface().(error)
	}
	return nil
}
