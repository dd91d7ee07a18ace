// Package farmtest lets a unit test call methods without a farm, and inspect their messages and timers.
//
//	effects := farmtest.Run("acct-7", func() { err = account.Pay("acct-8", 30) })
//	deposit := effects.Messages[0] // for acct-8, with the Call "Account.Deposit" and the Arguments []any{30}
//	effects, err = deposit.Deliver(&other)
//
// Tests that use it can run in parallel. It has no clock, no queue and no storage: the test decides when a message arrives.
package farmtest

import (
	"context"
	"encoding/json"
	"runtime/pprof"
	"sync"
	"unsafe"

	"farm"
	"farm/internal/run/program/host"
)

// Effects are what a call has done, apart from changing fields.
type Effects struct {
	Messages []Message // from farm.Send, SendWith and Submit, in their order
	Removed  bool      // it has called farm.RemoveNamespace
}

// Message is a message, a timer or another subtask. Its ID is the result of the function that has sent it.
type Message struct {
	farm.Task
	farm.Needs
	farm.Options
	// Arguments are deep copies of the arguments of farm.Send or SendWith, with their types. A task from farm.Submit
	// has Inputs instead.
	Arguments []any
}

// Run calls a function as if it were a method in the namespace, and returns its effects. These include the effects of the
// goroutines that the function starts. On a farm, they happen only if the method succeeds.
func Run(namespace string, call func()) Effects {
	r := &host.Recording{Namespace: namespace}
	defer setLabels(labels())
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("farmtest", namespace)))
	recordings.Store(labels(), r)
	defer recordings.Delete(labels())
	call()

	sent, removed := r.Contents()
	effects := Effects{Removed: removed}
	for _, s := range sent {
		m := Message{Arguments: s.Arguments}
		if err := json.Unmarshal(s.Description, &m); err != nil {
			panic("farmtest: " + err.Error())
		}
		effects.Messages = append(effects.Messages, m)
	}
	return effects
}

// Deliver calls the method of the message on the struct to which receiver points, in the message's namespace. It copies
// and converts the arguments as a farm does, and ignores all options. If the arguments do not fit, or if the method returns
// an error, Deliver returns that error and no effects. Unlike a farm, it does not restore the fields then.
func (m Message) Deliver(receiver any) (effects Effects, err error) {
	effects = Run(m.Namespace, func() { err = host.CallInTest(receiver, m.Call, m.Inputs, m.Arguments) })
	if err != nil {
		return Effects{}, err
	}
	return effects, nil
}

// recordings has the recording of each running call of Run, by the address of its labels. The labels for profiles are the
// only state that a goroutine passes on to the goroutines that it starts.
var recordings sync.Map

func init() {
	host.FindRecording = func() *host.Recording {
		found, _ := recordings.Load(labels())
		r, _ := found.(*host.Recording)
		return r
	}
}

// Go's runtime promises to keep these two functions.

//go:linkname labels runtime/pprof.runtime_getProfLabel
func labels() unsafe.Pointer

//go:linkname setLabels runtime/pprof.runtime_setProfLabel
func setLabels(unsafe.Pointer)
