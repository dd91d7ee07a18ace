package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// This file passes the messages of a running method to the worker, which submits them when the
// method commits. outgoing.go checks and encodes them, and post.go has a quicker way for simple
// ones. A request is a message that wants a reply. Its sender submits that reply itself, as a
// second message to its own namespace, which runs after the request has finished.

// Sender takes the subtasks and messages of the running code. Submit and Send return the ID of the
// new task.
type Sender interface {
	Submit(description any) (string, error)
	Send(Outgoing) (string, error)
	CancelTimer(name string) error
}

// CurrentSender returns the recording of a test, or else the result of Current.
func CurrentSender(function string) Sender {
	if r := TestRecording(); r != nil {
		return r
	}
	return Current(function)
}

// Send passes a message to the worker, and returns its ID. For a request it also passes the reply.
func (t *Task) Send(message Outgoing) (string, error) {
	if err := t.maySend(); err != nil {
		return "", err
	}
	call, reply, err := message.encode()
	if err != nil {
		return "", err
	}
	if message.Reply != nil && !t.hasMethod(reply.name) {
		return "", fmt.Errorf("a reply goes to its sender, but %s is not a method of the struct that has %s", reply.name, t.Call)
	}
	id, err := t.sendCall(message.Namespace, call, message.Options, protocol.Envelope{Timer: message.Timer, Misfit: call.misfit})
	if err != nil || message.Reply == nil {
		return id, err
	}
	afterRequest := map[string]any{"After": []string{id}, "AfterWhen": "finished"}
	_, err = t.sendCall(t.Method.Namespace, reply, afterRequest, protocol.Envelope{IsReply: true})
	return id, err
}

// hasMethod reports whether the receiver of the running method has a method with a name such as
// "Order.Paid".
func (t *Task) hasMethod(name string) bool {
	receiver, _, _ := strings.Cut(t.Call, ".")
	return methods[name] != nil && strings.HasPrefix(name, receiver+".")
}

// CancelTimer lets the commit of the running method end a named timer.
func (t *Task) CancelTimer(name string) error {
	if err := t.maySend(); err != nil {
		return err
	}
	_, err := t.call(protocol.FrameCancelTimer, []byte(name))
	return err
}

// maySend returns an error unless the task can send a message.
func (t *Task) maySend() error {
	switch {
	case worker == nil:
		return errors.New("no worker has started this process, so the message would be lost: call the method through farm, as with tasks.Method")
	case t.Method == nil:
		return errors.New("only a method that runs in a namespace can send messages: use farm.Submit")
	}
	return nil
}

// sendCall sends one message, and returns the ID of its task. The options can be nil.
func (t *Task) sendCall(namespace string, call encodedCall, options any, envelope protocol.Envelope) (string, error) {
	hasOptions := options != nil || envelope != protocol.Envelope{}
	if !hasOptions {
		if id, isPosted := t.tryPost(namespace, call); isPosted {
			return id, nil
		}
	}
	if err := call.encodeRest(); err != nil {
		return "", err
	}
	data := frame.AppendBlobs(wire.AppendString(wire.AppendString(nil, namespace), call.name), call.arguments)
	if hasOptions {
		text, err := encodeWith(options, envelope)
		if err != nil {
			return "", err
		}
		data = wire.AppendBytes(data, text)
	}
	id, err := t.call(protocol.FrameSend, data)
	return string(id), err
}

// encodeWith is like encodeTask, and adds the fields of a second struct, which win if names are
// equal. The description can be nil.
func encodeWith(description, extra any) ([]byte, error) {
	extraJSON, err := json.Marshal(extra)
	if err != nil || description == nil {
		return extraJSON, err
	}
	text, err := encodeTask(description)
	if err != nil || string(extraJSON) == "{}" {
		return text, err
	}
	text[len(text)-1] = ',' // joins the two objects
	return append(text, extraJSON[1:]...), nil
}

// encodeArguments encodes the arguments of a message exactly.
func encodeArguments(args []any) ([][]byte, error) {
	e := encodedCall{values: args, arguments: make([][]byte, len(args))}
	return e.arguments, e.encodeRest()
}

// encodeRest encodes the arguments that have no encoding yet.
func (e *encodedCall) encodeRest() error { return e.encodeUnless(func(any) bool { return false }) }

// encodeUnless is like encodeRest, but skips the values that can wait.
func (e *encodedCall) encodeUnless(canWait func(any) bool) (err error) {
	for i, v := range e.values {
		if e.arguments[i] != nil || canWait(v) {
			continue
		}
		e.arguments[i], err = gotypes.Exact.Encode(reflect.ValueOf(v))
		if refusal, ok := errors.AsType[*codec.UnserializableError](err); ok {
			refusal.Variable = "value" // the name by which the error calls the argument
		}
		if err != nil {
			return fmt.Errorf("argument %d: %w", i+1, withoutCellAdvice(err))
		}
		warnOfUnsent("an argument", reflect.ValueOf(v))
	}
	return nil
}

// ExactResult stores the encoded result of an earlier message in the variable to which v points.
func (t *Task) ExactResult(id string, v any) error {
	dependency, known := t.After[id]
	target := reflect.ValueOf(v)
	switch {
	case target.Kind() != reflect.Pointer || target.IsNil():
		return fmt.Errorf("farm.ExactResult needs a pointer to a variable, not %T", v)
	case !known:
		return fmt.Errorf("this task does not run after task %s", id)
	case len(dependency.Encoded) == 0 && dependency.Missing != "":
		return fmt.Errorf("task %s has no result: %s", id, dependency.Missing)
	case len(dependency.Encoded) == 0:
		const causes = "it is not a message to a method, or the results of all dependencies are too large"
		return fmt.Errorf("only the JSON of the result of task %s has arrived: %s", id, causes)
	}
	if err := gotypes.Exact.DecodeAndWarn(codec.Codec{}, dependency.Encoded, 0, codec.Root{Value: target.Elem()}, warnOfType); err != nil {
		return fmt.Errorf("the result of task %s: %w", id, err)
	}
	return nil
}
