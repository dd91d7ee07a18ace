package kinds

import (
	"errors"
	"strings"
)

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
