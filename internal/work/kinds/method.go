package kinds

import (
	"encoding/binary"
	"errors"
	"strings"
)

// ReturnedError is the kind of the failure of a deployed method that has returned an error, or
// whose arguments do not fit.
const ReturnedError = "error"

// ReceiverOf returns the type in the name of a method, such as Shard in Shard.Assign. It returns ""
// for a function.
func ReceiverOf(call string) string {
	if receiver, _, isMethod := strings.Cut(call, "."); isMethod {
		return receiver
	}
	return ""
}

// Target has the facts that decide whether a task calls a method.
type Target struct {
	Kind               Name   // empty until the leader has stated it
	Call               string // the name of the function or method; counts only without a Kind
	HasOtherCode       bool   // the task has a source, a handler or a command
	InNamespace, InJob bool
}

// CallsMethod reports whether a task calls a method. Clients, workers, the leader and the scheduler
// all ask here.
//
// Without a kind, the name decides, because no function of a cell has a dot in its name. The leader
// then states the kind Program, and CheckMethod keeps all other work of programs out of namespaces.
func CallsMethod(t Target) bool {
	switch {
	case !t.InNamespace, t.InJob, t.HasOtherCode:
		return false
	case t.Kind != "":
		return t.Kind == Program
	}
	return ReceiverOf(t.Call) != ""
}

// CheckMethod returns an error unless a program can run in a namespace with this call, job and
// number of calls.
func CheckMethod(call, job string, calls int) error {
	switch {
	case ReceiverOf(call) == "":
		return errors.New("a program can have a namespace only if it calls a method, such as Shard.Assign")
	case job != "":
		return errors.New("the call of a method cannot belong to a job")
	case calls > 1:
		return errors.New("a task calls its method once: give one input, which is an array for several parameters")
	}
	return nil
}

// callTag begins the field call of an encoded api.Work: field number 2 with wire type 2, which has
// a length.
const callTag = 2<<3 | 2

// WithCallFirst returns the body of a task that calls a method, from its encoded api.Work. Such a
// body begins with the field call. Protobuf promises no order of fields, so WithCallFirst prepends
// the field if necessary. Protobuf allows a field to occur twice.
func WithCallFirst(work []byte, method string) []byte {
	if string(CallBytes(work)) == method {
		return work
	}
	body := binary.AppendUvarint([]byte{callTag}, uint64(len(method)))
	return append(append(body, method...), work...)
}

// CallIn returns the method in a body from WithCallFirst, or "". The scheduler cannot import
// package api to decode the body, and reads nothing else of a task's work. Nodes replay stored logs
// with this function, so its results never change.
func CallIn(body []byte) string { return string(CallBytes(body)) }

// CallBytes is CallIn without a copy.
func CallBytes(body []byte) []byte {
	if len(body) == 0 || body[0] != callTag {
		return nil
	}
	afterTag := body[1:]
	size, n := binary.Uvarint(afterTag)
	if n <= 0 || size > uint64(len(afterTag)-n) {
		return nil
	}
	return afterTag[n:][:size]
}
