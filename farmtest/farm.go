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

	t            testing.TB
	receivers    map[string]*host.TestObject // a zero value of each receiver type, by type name
	objects      map[string]*host.TestObject // by namespace
	paused       map[string]bool             // by namespace
	now          time.Time
	waiting      []*delivery          // sorted by start, and then in the order of sending
	usedIDs      map[string]*delivery // of all messages so far
	keyHeldUntil map[string]time.Time // when each unique key with For becomes free

	checkedReads map[string]bool // the methods that have passed checkReadMark
}

// New returns a farm without objects. The receivers are values such as &Order{}, of which only the
// types count. Messages to other types and all other subtasks keep waiting.
func New(t testing.TB, receivers ...any) *Farm {
	t.Helper()
	f := &Farm{
		t:            t,
		receivers:    map[string]*host.TestObject{},
		objects:      map[string]*host.TestObject{},
		paused:       map[string]bool{},
		now:          time.Now(),
		usedIDs:      map[string]*delivery{},
		keyHeldUntil: map[string]time.Time{},
		checkedReads: map[string]bool{},
	}
	for _, receiver := range receivers {
		v := reflect.Indirect(reflect.ValueOf(receiver))
		if v.Kind() != reflect.Struct {
			t.Fatalf("farmtest: the receiver %#v is not a value like &Order{}", receiver)
		}
		zero, err := host.NewTestObject(v.Type())
		f.must(err)
		f.receivers[v.Type().Name()] = zero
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
	pointer := f.objects[namespace].Pointer()
	object, ok := pointer.(*T)
	if !ok {
		f.t.Fatalf("farmtest: namespace %s has a %T, not a %T", namespace, pointer, object)
	}
	return object
}

// Call calls a method as a client does, and then delivers messages until none is due. The method is
// as for farm.Message.Send. Call returns its result, which is nil if it has none, and its error.
func (f *Farm) Call(namespace string, method any, args ...any) (result any, err error) {
	f.t.Helper()
	returned, err := f.runAttempt(f.newCall(namespace, method, args))
	if returned.IsValid() {
		result = returned.Interface()
	}
	f.Advance(0)
	return result, err
}

// newCall returns the call of a client.
func (f *Farm) newCall(namespace string, method any, args []any) *delivery {
	f.t.Helper()
	name := f.methodName(namespace, method)
	task := farm.Task{ID: host.NewTestID(), Namespace: namespace, Call: name}
	return &delivery{Message: Message{Task: task, Arguments: args}}
}

// methodName returns the name of a method, and fails the test unless a client could call it.
func (f *Farm) methodName(namespace string, method any) string {
	f.t.Helper()
	name, err := host.NameOf(method)
	f.must(err)
	f.must(checkNamespace(namespace))
	if f.receiverOf(name) == nil {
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

// receiverOf returns the zero receiver of a method with a name like "Type.Method", or nil if New
// has not been given that type.
func (f *Farm) receiverOf(method string) *host.TestObject {
	name, _, _ := strings.Cut(method, ".")
	return f.receivers[name]
}

// objectFor returns the receiver of a call. A new object exists only once a call has succeeded.
func (f *Farm) objectFor(d *delivery) *host.TestObject {
	f.t.Helper()
	zero, object := f.receiverOf(d.Call), f.objects[d.Namespace]
	if object == nil {
		return zero.Another()
	}
	if reflect.TypeOf(object.Pointer()) != reflect.TypeOf(zero.Pointer()) {
		f.t.Fatalf("farmtest: %s cannot run in namespace %s, which has a %T", d.Call, d.Namespace, object.Pointer())
	}
	return object
}

// runAttempt makes one attempt of a call, and commits it if it succeeds. The object's Store encodes
// its fields as a worker would, and its Load returns to the fields of the last Store.
func (f *Farm) runAttempt(d *delivery) (result reflect.Value, err error) {
	f.t.Helper()
	object := f.objectFor(d)
	f.must(object.Store()) // the test may have changed the fields through Object
	d.attempts++
	recording := &host.Recording{Namespace: d.Namespace, Task: d.ID, Attempt: d.attempts, Args: map[string]string{}}
	recording.Place = d.round.placeOf(d.Namespace)
	maps.Copy(recording.Args, d.Args)
	maps.Copy(recording.Args, f.Args)
	call := host.TestCall{Method: d.Call, Inputs: d.Inputs, Arguments: d.Arguments, RepliesTo: d.repliesTo}
	record(recording, func() { result, err = call.Run(object.Pointer()) })
	if err == nil {
		f.must(f.checkSent(d, recording))
		f.must(object.Store())
		f.objects[d.Namespace] = object
		f.commit(d, recording)
	}
	f.must(object.Load()) // reload the stored fields, which also undoes a failed call
	return result, err
}

// commit applies the recorded effects of a successful call: its vote to stop a loop, its timers and
// messages, and the removal of its namespace.
func (f *Farm) commit(call *delivery, recording *host.Recording) {
	f.t.Helper()
	namespace := call.Namespace
	isInGroup := recording.Place.Position >= 0
	if recording.VotesToStop.Load() && isInGroup {
		call.round.stopVotes[namespace] = true
	}
	// Remove the named timers that the call has replaced or cancelled.
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool {
		return d.sender == namespace && recording.EndsTimer(d.timerName)
	})
	sent, removed := recording.Contents()
	for _, s := range sent {
		d := &delivery{Message: messageOf(s), encodedArgs: s.Encoded, sender: namespace, timerName: s.Timer, reply: s.Reply}
		isTimer := d.Delay > 0 || !d.At.IsZero()
		if !isTimer { // a round waits for its messages, but not for its timers
			d.round = call.round
		}
		f.must(f.checkID(d))
		if !f.isDuplicate(d, call) {
			f.enqueue(d)
		}
	}
	if removed {
		f.removeObject(call)
	}
}

// removeObject removes the object in which a call has run. It cancels the object's messages to
// itself, and the replies that the object awaits.
func (f *Farm) removeObject(call *delivery) {
	namespace := call.Namespace
	delete(f.objects, namespace)
	f.waiting = slices.DeleteFunc(f.waiting, func(d *delivery) bool {
		return d.sender == namespace && d.Namespace == namespace
	})
	// The call itself can be a request of the object, and has already left f.waiting.
	for _, d := range append(slices.Clone(f.waiting), call) {
		if d.sender == namespace {
			d.reply = nil
		}
	}
}
