package host

import (
	"errors"
	"fmt"
	"reflect"

	"farm/internal/run/program/protocol"
	"farm/internal/wire"
	"farm/internal/wire/frame"
	"farm/namespace/value"
)

// SendWith is like Send for a message with options, which the description of a task has.
func (t *Task) SendWith(namespace, function string, args []any, description any) (string, error) {
	if worker != nil && !setting.ExactReplies {
		return "", errors.New("this worker runs an older version of farm, whose messages have no options: upgrade it")
	}
	options, err := encodeTask(description)
	if err != nil {
		return "", err
	}
	message, err := t.encodeMessage(namespace, function, args)
	if err != nil {
		return "", err
	}
	id, err := t.call(protocol.FrameSend, wire.AppendBytes(message, options))
	return string(id), err
}

// encodeMessage returns the data of FrameSend without options.
func (t *Task) encodeMessage(namespace, function string, args []any) ([]byte, error) {
	switch {
	case worker == nil:
		return nil, errors.New("no worker has started this process, so the message would be lost: call the method through farm, as with tasks.Method")
	case t.Method == nil:
		return nil, errors.New("only a method that runs in a namespace can send messages: use farm.Submit")
	}
	encoded, err := encodeArguments(args)
	if err != nil {
		return nil, err
	}
	return frame.AppendBlobs(wire.AppendString(wire.AppendString(nil, namespace), function), encoded), nil
}

// encodeArguments encodes the arguments of a message exactly.
func encodeArguments(args []any) ([][]byte, error) {
	encoded := make([][]byte, len(args))
	for i, arg := range args {
		var err error
		encoded[i], err = value.Exact.Encode(reflect.ValueOf(arg))
		if e, ok := errors.AsType[*value.UnserializableError](err); ok {
			e.Variable = "value"
		}
		if err != nil {
			return nil, fmt.Errorf("argument %d: %w", i+1, withoutCellAdvice(err))
		}
		warnOfUnsent("an argument", reflect.ValueOf(arg))
	}
	return encoded, nil
}

// ExactResult stores the encoded result of an earlier message in the variable to which v points.
func (t *Task) ExactResult(id string, v any) error {
	d, known := t.After[id]
	to := reflect.ValueOf(v)
	switch {
	case to.Kind() != reflect.Pointer || to.IsNil():
		return fmt.Errorf("farm.ExactResult needs a pointer to a variable, not %T", v)
	case !known:
		return fmt.Errorf("this task does not run after task %s", id)
	case len(d.Encoded) > 0:
	case d.Missing != "":
		return fmt.Errorf("task %s has no result: %s", id, d.Missing)
	default:
		const causes = "it is no message to a method, the results of all dependencies are too large, or the leader or this worker runs an older version of farm"
		return fmt.Errorf("only the JSON of the result of task %s has arrived: %s", id, causes)
	}
	if err := value.Exact.DecodeAndWarn(value.Codec{}, d.Encoded, 0, value.Root{Value: to.Elem()}, warnOfType); err != nil {
		return fmt.Errorf("the result of task %s: %w", id, err)
	}
	return nil
}
