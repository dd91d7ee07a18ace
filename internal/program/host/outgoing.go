package host

import (
	"fmt"
	"go/token"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"farm/internal/program/protocol"
	"farm/internal/value"
)

// This file checks and encodes messages, for a worker and for a unit test alike.

// Outgoing is a message as a method has written it, with its options.
type Outgoing struct {
	Namespace string
	Call
	Options any    // the description of a task, or nil
	Timer   string // name of a named timer
	Reply   *Call  // nil unless it is a request
}

// Call is a method with its arguments.
type Call struct {
	Method    any // a method expression, or a name
	Arguments []any
}

// encodedCall is a Call that can travel.
type encodedCall struct {
	name      string
	function  reflect.Value // the method; the zero Value if this program does not know the name
	isTyped   bool          // the call has a method expression
	values    []any
	arguments [][]byte // the encoded values; that of a large slice of numbers stays nil until encodeRest
	misfit    string   // why the method could not take the arguments, or empty
}

// encode checks a message, and encodes its call and its reply. If the message asks for no reply,
// that result is zero.
func (o Outgoing) encode() (call, reply encodedCall, err error) {
	call, err = o.Call.encode(false /* isReply */)
	if err != nil || o.Reply == nil {
		return call, reply, err
	}
	if !strings.Contains(call.name, ".") {
		return call, reply, fmt.Errorf("%s is a function of a cell, but only a method can answer a request", call.name)
	}
	if reply, err = o.Reply.encode(true /* isReply */); err != nil {
		return call, reply, err
	}
	return call, reply, checkResult(call, reply)
}

// encode encodes a call. If this program has the method, it also checks that the arguments fit.
func (c Call) encode(isReply bool) (call encodedCall, err error) {
	if call.name, err = NameOf(c.Method); err != nil {
		return call, err
	}
	call.values, call.arguments = c.Arguments, make([][]byte, len(c.Arguments))
	// Large slices of numbers wait, because a post (post.go) may not need their encoding.
	if err := call.encodeUnless(func(v any) bool { return value.NumbersMemory(v) != nil }); err != nil {
		return call, err
	}
	call.function = reflect.ValueOf(c.Method)
	call.isTyped = call.function.Kind() == reflect.Func
	if !call.isTyped {
		call.function = reflect.ValueOf(methods[call.name])
	}
	if !call.function.IsValid() || takesUnchanged(call.function.Type(), c.Arguments, isReply) {
		return call, nil
	}
	if err := call.encodeRest(); err != nil {
		return call, err
	}
	err = tryArguments(call.function, &protocol.Request{Call: call.name, Strict: true, Method: &protocol.Method{Arguments: call.arguments}}, isReply)
	if err == nil || call.isTyped || isReply {
		return call, err
	}
	// The call has only a name, which can mean a method of another program. So the farm decides
	// whether the misfit is an error.
	call.misfit = err.Error()
	return call, nil
}

// takesUnchanged reports whether arguments have exactly the types of a method's parameters. That
// saves decoding them.
func takesUnchanged(method reflect.Type, args []any, isReply bool) bool {
	parameters := parametersIn(method)
	if method.IsVariadic() || takesReply(parameters) != isReply {
		return false
	}
	if isReply {
		parameters = parameters[1:]
	}
	return slices.EqualFunc(parameters, args, func(t reflect.Type, arg any) bool { return reflect.TypeOf(arg) == t })
}

// tryArguments returns the error with which a method would refuse the arguments of a call.
func tryArguments(method reflect.Value, req *protocol.Request, isReply bool) error {
	c, err := callerOf(method, []reflect.Value{{}}, req) // the zero Value stands for the receiver
	if err != nil {
		return err
	}
	if _, err = c.takeReply(isReply); err == nil {
		err = c.setSentArgs(req)
	}
	if err != nil {
		return fmt.Errorf("the arguments of a message do not fit %s: %w", req.Call, err)
	}
	return nil
}

// MisfitOfInputs returns the reason why a method of this program could not take the JSON arguments
// of a subtask, or "".
func MisfitOfInputs(call string, inputs []string) string {
	method, isOwn := methods[call]
	if !isOwn {
		return ""
	}
	req := &protocol.Request{Call: call, Strict: true, Inputs: toBytes(inputs), Method: &protocol.Method{}}
	if err := tryArguments(reflect.ValueOf(method), req, false /* isReply */); err != nil {
		return strings.ToValidUTF8(err.Error(), "")
	}
	return ""
}

func toBytes(texts []string) (list [][]byte) {
	for _, text := range texts {
		list = append(list, []byte(text))
	}
	return list
}

// NameOf returns a name such as "Seat.Reserve" for that text, or for the expression
// (*Seat).Reserve. It reads the function's symbol, because a search among the methods of its type
// would keep the linker from dropping unused methods.
func NameOf(method any) (string, error) {
	v := reflect.ValueOf(method)
	if v.Kind() == reflect.String {
		return v.String(), nil
	}
	if v.Kind() == reflect.Func && !v.IsNil() && v.Type().NumIn() > 0 {
		// The symbol of a method ends with .Seat.Reserve, or with .(*Seat).Reserve.
		receiver := v.Type().In(0)
		prefix := "." + receiver.Name() + "."
		if receiver.Kind() == reflect.Pointer {
			receiver = receiver.Elem()
			prefix = ".(*" + receiver.Name() + ")."
		}
		symbol := runtime.FuncForPC(v.Pointer()).Name()
		name := symbol[strings.LastIndex(symbol, ".")+1:]
		isMethod := receiver.Kind() == reflect.Struct && strings.HasSuffix(symbol, prefix+name)
		if isMethod && token.IsIdentifier(name) && token.IsExported(name) {
			return receiver.Name() + "." + name, nil
		}
	}
	return "", fmt.Errorf("a value of the type %T names no exported method of a struct: write it like (*Account).Deposit", method)
}
