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

// These limits are from package taskopts, which programs do not contain.
const (
	maxSubmissions = 500
	maxSent        = 2000
)

// must ends the test after an error.
func (f *Farm) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("farmtest: %v", err)
	}
}

func checkNamespace(name string) error { return names.Name.Check("namespace name", name) }

// checkID returns an error if an earlier message has the same ID, but describes other work.
func (f *Farm) checkID(d *delivery) error {
	first := f.usedIDs[d.ID]
	if first == nil {
		return nil
	}
	sameCode := first.Call == d.Call && first.Source == d.Source && first.Handler == d.Handler
	sameInput := first.Input == d.Input && slices.Equal(first.Inputs, d.Inputs)
	sameArguments := slices.EqualFunc(first.encoded, d.encoded, bytes.Equal) && maps.Equal(first.Args, d.Args)
	if first.Namespace == d.Namespace && sameCode && sameInput && sameArguments {
		return nil
	}
	return fmt.Errorf("task %s exists with other code or input: while a farm keeps it, the sender in %s fails", d.ID, d.sender)
}

// checkSent returns an error if a farm would refuse the messages of a call.
func (f *Farm) checkSent(call *delivery, r *host.Recording) error {
	sent, _ := r.Contents()
	count := 0
	for _, s := range sent {
		count++
		if !s.IsMessage && count > maxSubmissions {
			return fmt.Errorf("%s submits %d tasks; the limit is %d", call.Call, count, maxSubmissions)
		}
		if err := f.checkMessage(messageOf(s)); err != nil {
			return fmt.Errorf("a farm would refuse a message of %s in %s: %w", call.Call, call.Namespace, err)
		}
		if s.Reply == nil {
			continue
		}
		count++ // the reply counts too
		if method := s.Reply.Method.(string); f.structOf(method) != f.structOf(call.Call) {
			return fmt.Errorf("a reply goes to its sender, but %s is not a method of the struct that has %s", method, call.Call)
		}
	}
	if count > maxSent {
		return fmt.Errorf("%s sends %d messages and replies; the limit is %d", call.Call, count, maxSent)
	}
	return nil
}

// checkMessage checks the options of a message. Of a message to a method, it also checks the
// address, and the arguments if the farm knows the receiver.
func (f *Farm) checkMessage(m Message) error {
	if err := checkOptions(&m.Task, f.now); err != nil {
		return err
	}
	if !strings.Contains(m.Call, ".") { // the message calls no method
		return nil
	}
	if err := checkNamespace(m.Namespace); err != nil {
		return err
	}
	zero := f.structOf(m.Call)
	if zero == nil {
		return nil
	}
	return host.TestCall{Method: m.Call, Inputs: m.Inputs, Arguments: m.Arguments}.Check(zero.Pointer())
}
