package farmtest

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm"
	"farm/internal/run/program/host"
)

// Farm has objects in memory, and delivers their messages, replies and timers:
//
//	f := farmtest.New(t, &Order{}, &Seat{})
//	_, err := f.Call("order-1", (*Order).Place, "seat-7")
//	f.Advance(15 * time.Minute)
//	order := farmtest.Object[Order](f, "order-1")
//
// A method that returns an error changes nothing. The test fails if no caller or reply hears that error, and if a method panics.
// Messages follow their start times, deadlines, retries, IDs, unique keys and dependencies, but no backoffs or limits.
// A Farm is not safe for concurrent use.
type Farm struct {
	t       testing.TB
	structs map[string]reflect.Type // by name
	objects map[string]any          // pointers, by namespace
	paused  map[string]bool
	now     time.Time
	waiting []*delivery          // by their start, and then as they were sent
	usedIDs map[string]bool      // of all messages so far
	periods map[string]time.Time // ends of the unique keys with a period
}

// New returns a farm without objects. The receivers are values such as &Order{}, of which only the types count. Messages to
// other types and all other subtasks keep waiting.
func New(t testing.TB, receivers ...any) *Farm {
	t.Helper()
	f := &Farm{t: t, structs: map[string]reflect.Type{}, objects: map[string]any{}, paused: map[string]bool{}, now: time.Now(),
		usedIDs: map[string]bool{}, periods: map[string]time.Time{}}
	for _, receiver := range receivers {
		v := reflect.Indirect(reflect.ValueOf(receiver))
		if v.Kind() != reflect.Struct {
			t.Fatalf("farmtest: the receiver %#v is no value like &Order{}", receiver)
		}
		f.structs[v.Type().Name()] = v.Type()
	}
	return f
}

// Object returns the object in a namespace, or nil if no call has created it or if it has been removed.
func Object[T any](f *Farm, namespace string) *T {
	f.t.Helper()
	found, exists := f.objects[namespace]
	object, fits := found.(*T)
	if exists && !fits {
		f.t.Fatalf("farmtest: namespace %s has a %T, not a %T", namespace, found, object)
	}
	return object
}

// Call calls a method as a client does, and then delivers messages until none is due. The method is as for farm.Message.Send.
// Call returns its result, which is nil if it has none, and its error.
func (f *Farm) Call(namespace string, method any, args ...any) (result any, err error) {
	f.t.Helper()
	name, err := host.NameOf(method)
	if err != nil {
		f.t.Fatalf("farmtest: %v", err)
	}
	if f.structOf(name) == nil {
		f.t.Fatalf("farmtest: give New the receiver of %s", name)
	}
	v, err := f.run(&delivery{Message: Message{Task: farm.Task{Namespace: namespace, Call: name}, Arguments: args}})
	if v.IsValid() {
		result = v.Interface()
	}
	f.Advance(0)
	return result, err
}

// Pause holds back the messages, replies and timers for a namespace, like a slow worker. Their deadlines still pass.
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
func (f *Farm) structOf(method string) reflect.Type {
	name, _, _ := strings.Cut(method, ".")
	return f.structs[name]
}

// run makes one attempt of a call, and commits it if it succeeds.
func (f *Farm) run(d *delivery) (result reflect.Value, err error) {
	f.t.Helper()
	object, exists := f.objects[d.Namespace]
	if !exists {
		object = reflect.New(f.structOf(d.Call)).Interface()
	}
	restore := host.SaveFields(object)
	call := host.TestCall{Method: d.Call, Inputs: d.Inputs, Arguments: d.Arguments, RepliesTo: d.repliesTo}
	recording := record(d.Namespace, func() { result, err = call.Run(object) })
	if err == nil {
		f.objects[d.Namespace] = object
		f.commit(d, recording)
		return result, nil
	}
	if problem := restore(); problem != nil {
		f.t.Fatalf("farmtest: cannot restore the fields of %s after an error: %v", d.Namespace, errors.Join(problem, err))
	}
	return result, err
}

// commit applies the effects of a successful call.
func (f *Farm) commit(call *delivery, r *host.Recording) {
	own := call.Namespace
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool { return d.sender == own && r.EndsTimer(d.timer) })
	sent, removed := r.Contents()
	for _, s := range sent {
		d := &delivery{Message: messageOf(s), sender: own, timer: s.Timer, reply: s.Reply}
		if !f.isDuplicate(d, call) {
			f.add(d)
		}
	}
	if !removed {
		return
	}
	delete(f.objects, own)
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool { return d.sender == own && d.Namespace == own })
	for _, d := range append(slices.Clone(f.waiting), call) {
		if d.sender == own {
			d.reply = nil
		}
	}
}
