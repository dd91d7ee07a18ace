package farm

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"farm/internal/program/host"
)

// Message has the address and the options of a message. Its methods return a changed copy, and Send
// sends it:
//
//	farm.To("acct-8").Send((*Account).Deposit, 30)
//	farm.To(seat).Reply((*Order).Reserved, seat).Send((*Seat).Reserve, farm.Namespace())
//	farm.To(farm.Namespace()).Named("expiry").After(15 * time.Minute).Send((*Order).Expire)
type Message struct {
	task  Task // the receiving namespace and the options
	needs Needs
	timer string     // the name from Named, or empty
	reply *host.Call // from Reply, or nil
}

// To begins a message to a namespace. Only a method can send it.
func To(namespace string) Message { return Message{task: Task{Namespace: namespace}} }

// After makes the message a timer, which starts this long after the commit of its sender. A
// negative delay means now.
func (m Message) After(delay time.Duration) Message {
	m.task.Delay, m.task.At = max(delay, 0), time.Time{}
	return m
}

// At makes the message a timer with a start time.
func (m Message) At(start time.Time) Message {
	m.task.Delay, m.task.At = 0, start
	return m
}

// Named makes a message to the sender's own namespace a named timer. It replaces the object's timer
// of that name, which then never fires, even if it is due. CancelTimer and each removal of the
// namespace end it too. The name has the form of a task's ID.
func (m Message) Named(name string) Message {
	if name == "" {
		panic("farm.Message.Named: the name is empty")
	}
	m.timer = name
	return m
}

// Reply makes the message a request. Its result or its returned error reaches a method of the
// sender exactly once. That method takes a [Reply] and then the given arguments. If the requested
// method panics, the request stays as a failed task, and its reply waits until somebody retries or
// removes that task. The removal of the sender cancels the reply, but not the request.
func (m Message) Reply(method any, args ...any) Message {
	m.reply = &host.Call{Method: method, Arguments: args}
	return m
}

// With adds the options that are set in a task, such as Key, Queue, Timeout, Retries, Within or
// Unique. A request and a named timer can have no ID and no unique key. The options do not apply to
// the reply.
func (m Message) With(options Task) Message {
	if options.Namespace != "" || options.Call != "" {
		panic("farm.Message.With: give the namespace to To, and the method to Send")
	}
	from, to := reflect.ValueOf(options), reflect.ValueOf(&m.task).Elem()
	for i := range from.NumField() {
		if !from.Field(i).IsZero() {
			to.Field(i).Set(from.Field(i))
		}
	}
	return m
}

// Needing sets what the message needs of its worker.
func (m Message) Needing(n Needs) Message {
	m.needs = n
	return m
}

// Send sends the message, and returns the ID of its task. The message leaves if the sending method
// succeeds, and arrives exactly once.
//
// The method is an expression such as (*Account).Deposit, whose arguments farm's build checks. For
// a method of another program it can be a text such as "Account.Deposit". A text without a dot
// names a function that a cell has declared. The message runs the deployment of its namespace. If
// there is none, a deployed sender fails, and the message of any other sender runs this program
// with the same shared files and grants.
func (m Message) Send(method any, args ...any) string { return m.send("Message.Send", method, args) }

// send sends any message. Its first argument names the exported function, for panics.
func (m Message) send(function string, method any, args []any) string {
	check(function, m.checkRequestOrTimer())
	message := host.Outgoing{Namespace: m.task.Namespace, Call: host.Call{Method: method, Arguments: args}, Timer: m.timer, Reply: m.reply}
	options := description{Task: m.task, Needs: m.needs}
	options.Namespace, options.Call = "", "" // these are the address, and no options
	if !reflect.ValueOf(options).IsZero() {  // only a message without options can take a loop's fast path
		message.Options = options
	}
	id, err := host.CurrentSender(function).Send(message)
	check(function, err)
	return id
}

// checkRequestOrTimer returns an error if the options do not suit a request or a named timer.
func (m Message) checkRequestOrTimer() error {
	switch sender := Namespace(); {
	case m.timer == "" && m.reply == nil:
		return nil
	case m.task.ID != "", m.task.Unique != Unique{}:
		return errors.New("a request or a named timer cannot have an ID or a unique key, because another task could take its place")
	case m.timer != "" && m.reply != nil:
		return errors.New("a named timer cannot have a reply")
	case m.timer != "" && sender != "" && m.task.Namespace != sender: // sender is empty outside a method
		return fmt.Errorf("the timer %q belongs to its sender, so it cannot go to %s: use farm.To(farm.Namespace())", m.timer, m.task.Namespace)
	}
	return nil
}

// CancelTimer ends the named timer of the running method's namespace, if that method succeeds. It
// does nothing if there is no such timer.
func CancelTimer(name string) {
	check("CancelTimer", host.CurrentSender("CancelTimer").CancelTimer(name))
}

// Reply is the outcome of a request, see [Message.Reply]. T is the result of the requested method,
// or struct{} to ignore it.
//
//	func (o *Order) Reserved(r farm.Reply[int], seat string)
//
// Only farm can call a method whose first parameter is a Reply, so no client can forge one. A
// context.Context can precede it.
type Reply[T any] struct {
	_       host.ReplyMark
	Request string // the ID that Send has returned
	Value   T      // zero unless Err is nil
	// Err has the text of the error that the method has returned, or the reason for Unanswered. The
	// receiver is then unchanged.
	Err error
	// Unanswered reports that the request was cancelled, has passed its deadline, or was removed
	// after a failure. An attempt may still have acted outside farm.
	Unanswered bool
}
