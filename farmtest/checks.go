package farmtest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/program/host"
	"farm/internal/work/names"
)

// This file finds the mistakes for which a real farm fails the sender of a message. They end the
// test at once: a returned error could be mistaken for the method's own answer.

// These limits of one call repeat those of package taskopts. An import would add taskopts to the
// source that farm compiles into the programs of users.
const (
	maxSubmissions = 500  // for a subtask of farm.Submit, with everything sent before it
	maxSent        = 2000 // subtasks, messages and replies together
)

// must ends the test if err is not nil.
func (f *Farm) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("farmtest: %v", err)
	}
}

func checkNamespace(name string) error { return names.Name.Check("namespace name", name) }

// checkID returns an error if an earlier message has the same ID, but describes other work.
func (f *Farm) checkID(msg *delivery) error {
	earlier := f.usedIDs[msg.ID]
	if earlier == nil {
		return nil
	}
	sameCode := earlier.Call == msg.Call && earlier.Source == msg.Source && earlier.Handler == msg.Handler
	sameInput := earlier.Input == msg.Input && slices.Equal(earlier.Inputs, msg.Inputs)
	sameArguments := slices.EqualFunc(earlier.encodedArgs, msg.encodedArgs, bytes.Equal) && maps.Equal(earlier.Args, msg.Args)
	if earlier.Namespace == msg.Namespace && sameCode && sameInput && sameArguments {
		return nil
	}
	return fmt.Errorf("task %s exists with other code or input: while a farm keeps it, the sender in %s fails", msg.ID, msg.sender)
}

// checkSent returns an error if a farm would refuse the messages of a call.
func (f *Farm) checkSent(call *delivery, recording *host.Recording) error {
	sent, _ := recording.Contents()
	count := 0
	for _, task := range sent {
		count++
		if !task.IsMessage && count > maxSubmissions {
			return fmt.Errorf("%s submits %d tasks; the limit is %d", call.Call, count, maxSubmissions)
		}
		if err := f.checkMessage(messageOf(task)); err != nil {
			return fmt.Errorf("a farm would refuse a message of %s in %s: %w", call.Call, call.Namespace, err)
		}
		if task.Reply == nil {
			continue
		}
		count++ // the reply counts too
		method := task.Reply.Method.(string)
		if f.receiverOf(method) != f.receiverOf(call.Call) {
			return fmt.Errorf("a reply goes to its sender, but %s is not a method of the struct that has %s", method, call.Call)
		}
	}
	if count > maxSent {
		return fmt.Errorf("%s sends %d messages and replies; the limit is %d", call.Call, count, maxSent)
	}
	return nil
}

// checkMessage checks the options of a message. Of a message to a method, it also checks the
// namespace, and the arguments if New has been given the receiver.
func (f *Farm) checkMessage(m Message) error {
	if err := checkOptions(&m.Task, f.now); err != nil {
		return err
	}
	if !strings.Contains(m.Call, ".") { // only a method has a name like "Type.Method"
		return nil
	}
	if err := checkNamespace(m.Namespace); err != nil {
		return err
	}
	receiver := f.receiverOf(m.Call)
	if receiver == nil {
		return nil
	}
	return host.TestCall{Method: m.Call, Inputs: m.Inputs, Arguments: m.Arguments}.Check(receiver.Pointer())
}
