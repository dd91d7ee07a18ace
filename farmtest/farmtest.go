// Package farmtest lets a unit test call methods without a farm. A [Farm] keeps objects, and
// delivers their messages, replies and timers. [Run] returns the messages of a single call, and the
// test decides when they arrive:
//
//	effects := farmtest.Run("acct-7", func() { err = account.Pay("acct-8", 30) })
//	deposit := effects.Messages[0] // for acct-8, with the Call "Account.Deposit" and the Arguments []any{30}
//	effects, err = deposit.Deliver(&other)
//
// Tests that use it can run in parallel.
package farmtest

import (
	"context"
	"encoding/json"
	"runtime/pprof"
	"sync"
	"unsafe"

	"farm"
	"farm/internal/program/host"
)

// Effects are what a call has done, apart from changing fields.
type Effects struct {
	Messages []Message // all messages and subtasks in their order, without replies
	Removed  bool      // the call has used farm.RemoveNamespace
}

// Message is a message, a timer or another subtask. Its ID is the one that farm.Send or farm.Submit
// has returned to the sender.
type Message struct {
	farm.Task
	farm.Needs
	farm.Options
	// Arguments are deep copies of the arguments of a message, with their types. A task from
	// farm.Submit has Inputs instead.
	Arguments []any
}

// Run calls a function as if it were a method in the namespace, and returns its effects. These
// include the effects of the goroutines that the function starts. On a farm, they happen only if
// the method succeeds.
func Run(namespace string, call func()) Effects {
	recording := &host.Recording{Namespace: namespace}
	record(recording, call)
	sent, removed := recording.Contents()
	effects := Effects{Removed: removed}
	for _, s := range sent {
		effects.Messages = append(effects.Messages, messageOf(s))
	}
	return effects
}

// messageOf decodes a recorded message or subtask.
func messageOf(s host.Sent) Message {
	m := Message{Arguments: s.Arguments}
	if err := json.Unmarshal(s.Description, &m); err != nil {
		panic("farmtest: " + err.Error())
	}
	m.ID = s.ID
	return m
}

// Deliver calls the method of the message on the struct to which receiver points, in the message's
// namespace. It copies and converts the arguments as a farm does, and ignores all options. If the
// arguments do not fit, or if the method returns an error, Deliver returns that error and no
// effects. Unlike a farm, it does not restore the fields then.
func (m Message) Deliver(receiver any) (effects Effects, err error) {
	call := host.TestCall{Method: m.Call, Inputs: m.Inputs, Arguments: m.Arguments}
	effects = Run(m.Namespace, func() { _, err = call.Run(receiver) })
	if err != nil {
		return Effects{}, err
	}
	return effects, nil
}

// record runs call, and collects its effects in r.
//
// Functions such as farm.Send must find r from any goroutine that call starts, while other tests
// run in parallel. Profiler labels are the only state that a goroutine passes on to the goroutines
// that it starts. So record sets new labels, and registers r under their address.
func record(r *host.Recording, call func()) {
	previous := labels()
	defer setLabels(previous)
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("farmtest", r.Namespace)))
	recordings.Store(labels(), r)
	defer recordings.Delete(labels())
	call()
}

// recordings has the *host.Recording of each running call of record, by the address of its labels.
var recordings sync.Map

// init lets the functions of package farm find the recording of the calling goroutine.
func init() {
	host.FindRecording = func() *host.Recording {
		found, _ := recordings.Load(labels())
		r, _ := found.(*host.Recording)
		return r
	}
}

// These two functions get and set the address of the calling goroutine's profiler labels. Package
// pprof does not export them, but Go's runtime promises to keep them.

//go:linkname labels runtime/pprof.runtime_getProfLabel
func labels() unsafe.Pointer

//go:linkname setLabels runtime/pprof.runtime_setProfLabel
func setLabels(unsafe.Pointer)
