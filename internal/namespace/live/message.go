package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/types"
	"reflect"

	"farm/internal/base/text/plainjson"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/farm"
	"farm/internal/value"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file has both ends of farm.Send: hostPackages.send encodes the arguments, and
// tx.setMessageArgs decodes them in the receiving task.
//
// A message carries each argument as an encoded value, which the receiver converts to the type of
// its parameter. The JSON of an argument travels too if a method such as MarshalJSON writes it. So
// does the JSON of a small argument, which the farm shows as the input of the task. If the messages
// of a task become large, they lose the JSON that their receivers can derive from the encoded
// values.

const (
	// maxBytesWithJSON is the greatest size of an encoded argument that also travels as JSON,
	// although no method writes that JSON.
	maxBytesWithJSON = ns.MaxSubmissionBytes / 2
	// maxPlainBytesWithJSON is that limit for plain data if the receivers can do without JSON,
	// which changes.Storing.OmitsJSON tells. Writing numbers as text takes a hundred times as long
	// as encoding them.
	maxPlainBytesWithJSON = 256
)

// send is farm.Send.
func (s *hostPackages) send(namespace, function string, args ...any) string {
	if namespace == "" || function == "" {
		panic("farm.Send: a message needs a namespace and a function")
	}
	subs := s.submissions.Load()
	task := farm.Task{Namespace: namespace, Call: function}
	encoded := make([][]byte, len(args))
	for i, arg := range args {
		var asJSON []byte
		var err error
		encoded[i], asJSON, err = subs.encodeArgumentCached(subs.withoutBoxes(arg))
		if err != nil {
			panic(fmt.Sprintf("farm.Send: argument %d: %v", i+1, err))
		}
		task.Inputs = append(task.Inputs, string(asJSON))
	}
	return subs.submitWith("farm.Send", task, farm.Needs{}, farm.Options{}, encoded)
}

// withoutBoxes returns an argument without the boxes that yaegi keeps in interfaces.
func (s *submissions) withoutBoxes(arg any) any {
	onYaegi := s.currentScope().yaegi
	if !onYaegi || arg == nil || !misleadsReflection(reflect.TypeOf(arg), map[reflect.Type]bool{}) {
		return arg
	}
	return withBoxesOpened(arg, nil)
}

// sentNumbers is a large slice of numbers, encoded and as JSON.
type sentNumbers struct {
	value.NumbersEncoding
	json []byte
}

// encodeArgumentCached calls encodeArgument, unless the argument is the same large slice of numbers
// as last time. So the messages of a broadcast share one encoding.
func (s *submissions) encodeArgumentCached(arg any) (encoded, asJSON []byte, err error) {
	if last := s.lastNumbers.Load(); last != nil && last.Is(arg) {
		return last.Bytes, last.json, nil
	}
	encoded, asJSON, err = s.encodeArgument(arg)
	if err == nil && value.NumbersMemory(arg) != nil {
		s.lastNumbers.Store(&sentNumbers{NumbersEncoding: value.NumbersEncodingOf(arg, encoded), json: asJSON})
	}
	return encoded, asJSON, err
}

// encodeArgument returns an argument encoded and as JSON. The JSON can be empty.
func (s *submissions) encodeArgument(arg any) (encoded, asJSON []byte, err error) {
	limit := s.lim.Value
	encoded, err = gotypes.FromGo(arg)
	// The obstacle may be only a lock or an unexported function, which the loose encoding omits.
	if _, refused := errors.AsType[*codec.UnserializableError](err); refused {
		encoded, err = gotypes.Loose.Encode(reflect.ValueOf(arg))
	}
	if e, refused := errors.AsType[*codec.UnserializableError](err); refused {
		return nil, nil, fmt.Errorf("value%s is %s", e.Path, e.Reason)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case len(encoded) > limit:
		return nil, nil, &ns.LimitError{What: "encoded value", Limit: int64(limit), Got: int64(len(encoded))}
	}
	hasMethods := gotypes.ReadsJSON(arg)
	omitsPlain := s.omitsJSON && len(encoded) > maxPlainBytesWithJSON && isPlainData(reflect.TypeOf(arg), 0)
	if !hasMethods && (omitsPlain || len(encoded) > maxBytesWithJSON) {
		return encoded, nil, nil
	}
	if !hasMethods {
		asJSON, _ = valuejson.Marshal(encoded, 0, valuejson.MarshalOptions{}) // fails for some types of the standard library
	}
	if asJSON == nil {
		asJSON, _ = plainjson.Marshal(arg) // a value with a cycle has no JSON, and needs none
	}
	return encoded, asJSON, nil
}

// isPlainData reports whether a receiver can certainly write the JSON of a type from its encoding.
// It cannot for some types of the standard library, which all have unexported fields.
func isPlainData(t reflect.Type, depth int) bool {
	const maxDepth = 8 // a type can contain itself
	if t == nil || depth > maxDepth {
		return false
	}
	switch kind := t.Kind(); kind {
	case reflect.Slice, reflect.Array:
		return isPlainData(t.Elem(), depth+1)
	case reflect.Map:
		return isPlainData(t.Key(), depth+1) && isPlainData(t.Elem(), depth+1)
	case reflect.Struct:
		for f := range t.Fields() {
			if !f.IsExported() || !isPlainData(f.Type, depth+1) {
				return false
			}
		}
		return true
	default:
		isBoolOrRealNumber := kind <= reflect.Float64
		return isBoolOrRealNumber || kind == reflect.String
	}
}

// argumentBytes returns the size of the arguments of a message, and 0 for other tasks.
func argumentBytes(sub *ns.Submission) (size int) {
	for i, encoded := range sub.Encoded {
		size += len(encoded) + len(sub.Inputs[i])
	}
	return size
}

// sizeWith returns the bytes of the submitted tasks together with the next one, without the
// arguments of messages. Arguments can travel apart from the tasks, so they have the limit of the
// changes of a namespace.
func (s *submissions) sizeWith(next *ns.Submission) (int, error) {
	// The tasks have become large, so drop the JSON that receivers can write themselves. The first
	// s.compactedCount tasks have lost it already.
	if s.bytes+next.Size() > ns.MaxSubmissionBytes {
		dropRedundantJSON(next)
		for i := min(s.compactedCount, len(s.list)); i < len(s.list); i++ {
			removed := dropRedundantJSON(&s.list[i])
			s.bytes -= removed
			s.argumentBytes -= removed
		}
		s.compactedCount = len(s.list)
	}
	arguments := s.argumentBytes + argumentBytes(next)
	if arguments > s.lim.Delta {
		return 0, &ns.LimitError{What: "bytes of the messages of a task", Limit: int64(s.lim.Delta), Got: int64(arguments)}
	}
	return s.bytes + next.Size() - arguments, nil
}

// dropRedundantJSON removes the JSON of each argument of a message for which the receiver can
// compute the same JSON from the encoded value. It returns the number of removed bytes.
func dropRedundantJSON(sub *ns.Submission) (removed int) {
	for i, encoded := range sub.Encoded {
		if encoded == nil || len(sub.Inputs[i]) == 0 {
			continue
		}
		if asJSON, err := valuejson.Marshal(encoded, 0, valuejson.MarshalOptions{}); err == nil && bytes.Equal(asJSON, sub.Inputs[i]) {
			removed += len(asJSON)
			sub.Inputs[i] = nil
		}
	}
	return removed
}

// messageJSON returns the JSON of argument i of a message.
func (t *tx) messageJSON(i int) ([]byte, error) {
	if asJSON := t.run.Inputs[i]; len(asJSON) > 0 {
		return asJSON, nil
	}
	return valuejson.Marshal(t.encodedInput(i), 0, valuejson.MarshalOptions{})
}

// setMessageArgs sets the parameters of a function from the arguments of a message.
func (t *tx) setMessageArgs(ctx context.Context, u *unit) error {
	fixedParams, argCount := len(u.In), len(t.run.Inputs)
	if u.Variadic {
		fixedParams--
	}
	if argCount < fixedParams || (argCount > fixedParams && !u.Variadic) {
		return fmt.Errorf("wrong number of arguments: %s takes %d, the message has %d", t.run.Call, fixedParams, argCount)
	}
	for _, param := range u.In {
		t.inst.vars[param.Name].clear()
	}
	for i := range argCount {
		param := u.In[min(i, fixedParams)]
		to := t.inst.vars[param.Name].value
		if i >= fixedParams { // a further element of the variadic parameter
			to.Set(reflect.Append(to, reflect.Zero(to.Type().Elem())))
			param = cell.Var{Type: param.Type.(*types.Slice).Elem()}
			to = to.Index(i - fixedParams)
		}
		if err := t.setMessageArg(ctx, param, to, i); err != nil {
			return fmt.Errorf("%w: argument %d of %s: %w", ns.ErrBadValue, i+1, t.run.Call, err)
		}
	}
	return nil
}

// setMessageArg sets a parameter from argument i of a message. If their types differ, it converts
// either the encoded value or the JSON.
func (t *tx) setMessageArg(ctx context.Context, v cell.Var, to reflect.Value, i int) error {
	encoded := t.encodedInput(i)
	if t.setIfTypesAgree(v.Type, to, encoded) {
		return nil
	}
	parameter := codec.Root{Name: "argument", Type: v.Type, Value: to}
	if !t.needsJSON(parameter, i) {
		return gotypes.Argument.Decode(t.codec(t.env, t.live.lim.Value), encoded, 0, parameter)
	}
	asJSON, err := t.messageJSON(i)
	if err != nil {
		return err
	}
	return t.setFromJSON(ctx, v, to, asJSON)
}

// needsJSON reports whether argument i must be converted to the parameter's type through JSON,
// because the sender's or the receiver's type has JSON methods.
func (t *tx) needsJSON(parameter codec.Root, i int) bool {
	encoded, sent := t.encodedInput(i), t.run.Inputs[i]
	if len(encoded) == 0 { // a stored message of an earlier release can have only JSON
		return true
	}
	byMethods := t.live.jsonMethodsOf(t.env) != nil && gotypes.ReadsJSON(parameter.Value.Interface())
	// If the sent JSON differs from the JSON of the encoded value, the sender's methods wrote it.
	if !byMethods && len(sent) > 0 {
		asJSON, err := valuejson.Marshal(encoded, 0, valuejson.MarshalOptions{})
		byMethods = err != nil || !bytes.Equal(asJSON, sent)
	}
	if !byMethods {
		return false
	}
	hasSameFields := gotypes.HasStructure(encoded, parameter) || gotypes.SharesUnexported(encoded, parameter)
	// Prefer the encoded value only if both types have the same fields, and JSON would lose data.
	return !hasSameFields || gotypes.CheckJSON(encoded, 0) == nil
}

// setIfTypesAgree sets a parameter from an encoded value, and reports whether the types agree.
func (t *tx) setIfTypesAgree(typ types.Type, to reflect.Value, encoded []byte) bool {
	coder := t.codec(t.env, t.live.lim.Value)
	rt := to.Type()
	// A parameter that is an interface receives a value of the sent type.
	if engine, ok := coder.Engine.(codec.FuncEngine); ok && types.IsInterface(typ) {
		text, err := codec.TypeString(encoded, 0)
		if err == nil {
			typ, rt, err = engine.TypeOf(text)
		}
		if err != nil || !rt.AssignableTo(to.Type()) {
			return false
		}
	}
	v := reflect.New(rt).Elem()
	if coder.Decode(encoded, []codec.Root{{Name: "argument", Type: typ, Value: v}}) != nil {
		return false
	}
	to.Set(v)
	return true
}
