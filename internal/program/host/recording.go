package host

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/work/names"
	"farm/internal/work/round"
)

// This file takes the place of the worker in the unit tests of users. Users reach it through
// package farmtest.

// Recording has what a method has done in a test, apart from changing its fields.
type Recording struct {
	Namespace string
	// These fields describe the task. They are zero unless a farmtest.Farm makes the call.
	Task    string
	Attempt uint32
	Args    map[string]string
	Place   round.Place

	VotesToStop atomic.Bool

	mu      sync.Mutex // the method can have goroutines
	sent    []Sent
	ended   []string // names of the timers that it has replaced or cancelled
	removed bool
}

// Sent is a recorded task or message.
type Sent struct {
	Description []byte // JSON, as for a worker
	IsMessage   bool
	Arguments   []any
	Encoded     [][]byte // the arguments as they travel
	ID          string
	Timer       string
	Reply       *Call // with the name of its method
}

// FindRecording returns the recording of the calling goroutine, or nil. Package farmtest sets it,
// if the process has that package.
var FindRecording = func() *Recording { return nil }

// TestRecording returns the recording for the calling goroutine, or nil outside tests. If the test
// has asked for none, it returns a new recording that nobody reads.
func TestRecording() *Recording {
	if worker != nil {
		return nil
	}
	if r := FindRecording(); r != nil {
		return r
	}
	if flag.Lookup("test.v") != nil { // testing.Testing would link that package into every program
		return &Recording{}
	}
	return nil
}

var lastTestID atomic.Uint64

// NewTestID returns the ID for a task in a test.
func NewTestID() string { return fmt.Sprint("test/", lastTestID.Add(1)) }

// Submit records a task.
func (r *Recording) Submit(description any) (string, error) {
	text, err := encodeTask(description)
	if err != nil {
		return "", err
	}
	return r.add(Sent{Description: text})
}

// Send records a message with copies of its arguments. It refuses the data that could not travel to
// a worker.
func (r *Recording) Send(message Outgoing) (string, error) {
	call, reply, err := message.encode()
	if err == nil {
		err = cmp.Or(call.encodeRest(), reply.encodeRest())
	}
	if err != nil {
		return "", err
	}
	sent := Sent{IsMessage: true, Timer: message.Timer, Encoded: call.arguments}
	if sent.Description, err = encodeWith(message.Options, struct{ Namespace, Call string }{message.Namespace, call.name}); err != nil {
		return "", err
	}
	if sent.Arguments, err = copyArguments(message.Arguments, call.arguments); err != nil {
		return "", err
	}
	if message.Reply != nil {
		sent.Reply = &Call{Method: reply.name}
		if sent.Reply.Arguments, err = copyArguments(message.Reply.Arguments, reply.arguments); err != nil {
			return "", err
		}
	}
	if message.Timer != "" { // a named timer replaces the earlier one with its name
		if err := r.CancelTimer(message.Timer); err != nil {
			return "", err
		}
	}
	return r.add(sent)
}

// add records a task, and gives it an ID unless its description has one.
func (r *Recording) add(s Sent) (string, error) {
	var chosen struct{ ID string }
	if err := json.Unmarshal(s.Description, &chosen); err != nil {
		return "", err
	}
	s.ID = cmp.Or(chosen.ID, NewTestID())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, s)
	return s.ID, nil
}

// copyArguments decodes arguments with their original types.
func copyArguments(args []any, encoded [][]byte) (copies []any, err error) {
	for i, arg := range args {
		if arg != nil {
			to := reflect.New(reflect.TypeOf(arg)).Elem()
			if err := gotypes.Exact.Decode(codec.Codec{}, encoded[i], 0, codec.Root{Value: to}); err != nil {
				return nil, fmt.Errorf("argument %d: %w", i+1, err)
			}
			arg = to.Interface()
		}
		copies = append(copies, arg)
	}
	return copies, nil
}

// CancelTimer records the end of a named timer.
func (r *Recording) CancelTimer(name string) error {
	if err := names.ID.Check("name of a timer", name); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = append(r.ended, name)
	r.sent = slices.DeleteFunc(r.sent, func(s Sent) bool { return s.Timer == name })
	return nil
}

// EndsTimer reports whether the method has replaced or cancelled the earlier timer with a name.
func (r *Recording) EndsTimer(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.ended, name)
}

// RemoveNamespace records the removal of the namespace.
func (r *Recording) RemoveNamespace() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removed = true
}

// Contents returns the recorded tasks, and whether the method has removed its namespace.
func (r *Recording) Contents() (sent []Sent, removed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sent, r.removed
}

// IsEmpty reports whether the method has done nothing that a recording keeps.
func (r *Recording) IsEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.sent)+len(r.ended) == 0 && !r.removed
}
