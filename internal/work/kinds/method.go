package kinds

import (
	"encoding/binary"
	"errors"
	"strings"
)

// ReturnedError is the kind of the failure of a deployed method that has returned an error, or whose arguments do not fit.
const ReturnedError = "error"

// ReceiverOf returns the type in the name of a method, such as Shard in Shard.Assign. It returns "" for a function.
func ReceiverOf(call string) string {
	if receiver, _, isMethod := strings.Cut(call, "."); isMethod {
		return receiver
	}
	return ""
}

// CheckMethod returns an error unless a program can run in a namespace with this call, job and number of calls.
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

// CallIn returns the field call of an encoded api.Work, or "". The scheduler cannot use the API, and reads nothing else of a task's
// work. The leader encodes fields in the order of their numbers, and the work of a method has no source, so call is the first one.
func CallIn(work []byte) string {
	const tag = 2<<3 | 2 // field 2, with a length
	if len(work) == 0 || work[0] != tag {
		return ""
	}
	size, n := binary.Uvarint(work[1:])
	if n <= 0 || size > uint64(len(work)-1-n) {
		return ""
	}
	return string(work[1+n:][:size])
}
