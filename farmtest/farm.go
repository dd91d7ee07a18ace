package farmtest

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm"
	"farm/internal/program/host"
)

// Farm has objects in memory, and delivers their messages, replies and timers:
//
//	f := farmtest.New(t, &Order{}, &Seat{})
//	_, err := f.Call("order-1", (*Order).Place, "seat-7")
//	f.Advance(15 * time.Minute)
//	order := farmtest.Object[Order](f, "order-1")
//
// A method that returns an error changes nothing. The test fails if no caller or reply hears that
// error, and if a method panics. It also fails if a farm could not store a field, or would refuse
// the address, the options or the arguments of a message. Each call finds the fields as a new
// process would, so those with the tag `farm:"-"` are zero. Messages follow their start times,
// deadlines, retries, IDs, unique keys and dependencies, but no backoffs or limits. A Farm is not
// safe for concurrent use.
type Farm struct {
	// Args stands for the flag --arg of "farm deploy". Each method can read it with farm.Arg.
	Args map[string]string

	t       testing.TB
	structs map[string]*host.TestObject // zero values, by name
	objects map[string]*host.TestObject // by namespace
	paused  map[string]bool
	now     time.Time
	waiting []*delivery          // by their start, and then as they were sent
	usedIDs map[string]*delivery // of all messages so far
	periods map[string]time.Time // when each unique key with For becomes free

	readable map[string]bool // the methods that have passed checkMark
}

// New returns a farm without objects. The receivers are values such as &Order{}, of which only the
// types count. Messages to other types and all other subtasks keep waiting.
func New(t testing.TB, receivers ...any) *Farm {
	t.Helper()
	f := &Farm{t: t, structs: map[string]*host.TestObject{}, objects: map[string]*host.TestObject{}, now: time.Now(),
		paused: map[string]bool{}, usedIDs: map[string]*delivery{}, periods: map[string]time.Time{}, readable: map[string]bool{}}
	for _, receiver := range receivers {
		v := reflect.Indirect(reflect.ValueOf(receiver))
		if v.Kind() != reflect.Struct {
			t.Fatalf("farmtest: the receiver %#v is not a value like &Order{}", receiver)
		}
		zero, err := host.NewTestObject(v.Type())
		f.must(err)
		f.structs[v.Type().Name()] = zero
	}
	return f
}

// Object returns the object in a namespace, or nil if no call has created it or if it has been
// removed.
func Object[T any](f *Farm, namespace string) *T {
	f.t.Helper()
	if f.objects[namespace] == nil {
		return nil
	}
	found := f.objects[namespace].Pointer()
	object, fits := found.(*T)
	if !fits {
		f.t.Fatalf("farmtest: namespace %s has a %T, not a %T", namespace, found, object)
	}
	return object
}

// Call calls a method as a client does, and then delivers messages until none is due. The method is
// as for farm.Message.Send. Call returns its result, which is nil if it has none, and its error.
func (f *Farm) Call(namespace string, method any, args ...any) (result any, err error) {
	f.t.Helper()
	v, err := f.run(f.newCall(namespace, method, args))
	if v.IsValid() {
		result = v.Interface()
	}
	f.Advance(0)
	return result, err
}

// newCall returns the call of a client.
func (f *Farm) newCall(namespace string, method any, args []any) *delivery {
	f.t.Helper()
	name := f.checkCall(namespace, method)
	task := farm.Task{ID: host.NewTestID(), Namespace: namespace, Call: name}
	return &delivery{Message: Message{Task: task, Arguments: args}}
}

// checkCall returns the name of a method, and fails the test unless a client could call it.
func (f *Farm) checkCall(namespace string, method any) string {
	f.t.Helper()
	name, err := host.NameOf(method)
	f.must(err)
	f.must(checkNamespace(namespace))
	if f.structOf(name) == nil {
		f.t.Fatalf("farmtest: give New the receiver of %s", name)
	}
	return name
}

// Pause holds back the messages, replies and timers for a namespace, like a slow worker. Their
// deadlines still pass.
func (f *Farm) Pause(namespace string) { f.paused[namespace] = true }

// Resume ends a pause, and delivers messages until none is due.
func (f *Farm) Resume(namespace string) {
	f.t.Helper()
	delete(f.paused, namespace)
	f.Advance(0)
}

// Waiting returns the messages, timers and subtasks that have not run, the earliest first.
func (f *Farm) Waiting() []Message {
	var list []Message
	for _, d := range f.waiting {
		list = append(list, d.Message)
	}
	return list
}

// structOf returns the receiver of a method, or nil if the farm does not know it.
func (f *Farm) structOf(method string) *host.TestObject {
	name, _, _ := strings.Cut(method, ".")
	return f.structs[name]
}

// objectFor returns the receiver of a call. A new object exists only once a call has succeeded.
func (f *Farm) objectFor(d *delivery) *host.TestObject {
	f.t.Helper()
	zero, object := f.structOf(d.Call), f.objects[d.Namespace]
	if object == nil {
		return zero.Another()
	}
	if reflect.TypeOf(object.Pointer()) != reflect.TypeOf(zero.Pointer()) {
		f.t.Fatalf("farmtest: %s cannot run in namespace %s, which has a %T", d.Call, d.Namespace, object.Pointer())
	}
	return object
}

// run makes one attempt of a call, and commits it if it succeeds.
func (f *Farm) run(d *delivery) (result reflect.Value, err error) {
	f.t.Helper()
	object := f.objectFor(d)
	f.must(object.Store()) // the test can have changed the fields
	d.attempts++
	r := &host.Recording{Namespace: d.Namespace, Task: d.ID, Attempt: d.attempts, Args: map[string]string{}}
	r.Place = d.round.placeOf(d.Namespace)
	maps.Copy(r.Args, d.Args)
	maps.Copy(r.Args, f.Args)
	call := host.TestCall{Method: d.Call, Inputs: d.Inputs, Arguments: d.Arguments, RepliesTo: d.repliesTo}
	record(r, func() { result, err = call.Run(object.Pointer()) })
	if err == nil {
		f.must(f.checkSent(d, r))
		f.must(object.Store())
		f.objects[d.Namespace] = object
		f.commit(d, r)
	}
	f.must(object.Load()) // reload the stored fields, which also undoes a failed call
	return result, err
}

// commit applies the effects of a successful call.
func (f *Farm) commit(call *delivery, r *host.Recording) {
	f.t.Helper()
	own := call.Namespace
	if r.VotesToStop.Load() && r.Place.Position >= 0 { // only a namespace of the group can vote
		call.round.votes[own] = true
	}
	// Remove the named timers that the call has replaced or cancelled.
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool { return d.sender == own && r.EndsTimer(d.timer) })
	sent, removed := r.Contents()
	for _, s := range sent {
		d := &delivery{Message: messageOf(s), encoded: s.Encoded, sender: own, timer: s.Timer, reply: s.Reply}
		if isTimer := d.Delay > 0 || !d.At.IsZero(); !isTimer {
			d.round = call.round
		}
		f.must(f.checkID(d))
		if !f.isDuplicate(d, call) {
			f.add(d)
		}
	}
	if !removed {
		return
	}
	// The removal of an object cancels its messages to itself, and the replies that it awaits.
	delete(f.objects, own)
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool { return d.sender == own && d.Namespace == own })
	for _, d := range append(slices.Clone(f.waiting), call) {
		if d.sender == own {
			d.reply = nil
		}
	}
}
