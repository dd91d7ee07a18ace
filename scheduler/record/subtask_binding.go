package record

import (
	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// An object is a namespace of a deployment. Its methods can send three special kinds of messages. A
// named timer is a delayed message to the object itself, which a later method can replace or cancel
// by its name. A request is a message that wants a reply, and the reply is a message to the sender
// that waits for the outcome of the request.
//
// A named timer and a reply are "bound" to their object by a record, and cannot run without it.

// TimerChange sets or cancels a named timer of the namespace in which a method has run.
type TimerChange struct {
	Name string
	Task string // ID of a submission of the same report; empty: cancel the timer
}

// Binding has the role of a message that is a named timer, a request or a reply. Only one of Timer,
// Request and Reply is set.
type Binding struct {
	Timer       string // of a named timer: its name
	Request     string // of a reply: the ID of its request
	Reply       string // of a request: the ID of its reply
	Sender      string // of a request: the namespace of its reply
	Replied     bool   // of a request: it has ended, and its reply has that outcome
	Ended       bool   // of a named timer or a reply: its object has cancelled it
	lentRetries uint32 // of a request: the number of its Retries that come from a step, see RetriesAfter
}

func (bd *Binding) append(b []byte) []byte {
	for _, text := range []string{bd.Timer, bd.Request, bd.Reply, bd.Sender} {
		b = wire.AppendString(b, text)
	}
	b = wire.AppendBool(wire.AppendBool(b, bd.Replied), bd.Ended)
	if bd.lentRetries > 0 {
		b = wire.AppendUint(b, uint64(bd.lentRetries))
	}
	return b
}

func readBinding(r *wire.Reader) *Binding {
	binding := &Binding{Timer: r.String(), Request: r.String(), Reply: r.String(), Sender: r.String(), Replied: r.Bool(), Ended: r.Bool()}
	if hasMore(r) {
		binding.lentRetries = uint32(r.Uint())
	}
	return binding
}

var noBinding Binding // never changed

// Binding returns the role of a named timer, request or reply. Any other task gets a shared zero
// value, which nobody may change.
func (t *Task) Binding() *Binding {
	if t.Options == nil || t.Options.Binding == nil {
		return &noBinding
	}
	return t.Options.Binding
}

// Bindings returns the name of a named timer, the request of a reply, and the reply of a request.
// At most one is not empty.
func (t *Task) Bindings() (timer, request, reply string) {
	binding := t.Binding()
	return binding.Timer, binding.Request, binding.Reply
}

// BindingName returns the name under which a named timer or a reply is bound to its namespace, for
// BindingKey.
func (t *Task) BindingName() string {
	if t.Source() == source.Reply {
		return ReplyName(t.ID)
	}
	return t.Binding().Timer
}

// ReplyName returns the name under which a reply is bound. No timer can have such a name.
func ReplyName(id string) string { return "/" + id }

// BindingKey returns the key of the record that binds a named timer or a reply to its namespace.
func BindingKey(namespace, name string) string { return "ot/" + namespace + " " + name }

// IsOwed reports whether a task is cancelled although its object keeps waiting for it, as an object
// does for a reply.
func (t *Task) IsOwed() bool { return t.State == Cancelled && t.Source().Owed() }

// HasBindings reports whether a report changes named timers, or submits replies.
func (c *Complete) HasBindings() bool { return len(c.Timers)+len(c.Replies) > 0 }

func (c *Complete) appendBindings(b []byte) []byte {
	if !c.HasBindings() {
		return b
	}
	b = wire.AppendUint(append(b, cmdBindings), uint64(len(c.Timers)))
	for _, timer := range c.Timers {
		b = wire.AppendString(wire.AppendString(b, timer.Name), timer.Task)
	}
	return AppendStrings(b, c.Replies)
}

// readBoundComplete reads a Complete after the type byte cmdBindings.
func readBoundComplete(r *wire.Reader) (*Complete, error) {
	var timers []TimerChange
	for range r.Count() {
		timers = append(timers, TimerChange{Name: r.String(), Task: r.String()})
	}
	replies := ReadStrings(r)
	cmdType := r.Byte()
	if cmdType == cmdBindings || len(timers)+len(replies) == 0 {
		return nil, wire.ErrCorrupt
	}
	c, err := readComplete(cmdType, r)
	if err != nil {
		return nil, err
	}
	c.Timers, c.Replies = timers, replies
	return c, nil
}

// NeedsRepair reports whether a request has failed and is still wanted, without an answer of its
// method. An error that the method returns is an answer. A request is no longer wanted if it was
// cancelled, has expired, or has lost a dependency.
func (t *Task) NeedsRepair() bool {
	verdict := t.verdictKind() // set if Step has failed the task without a report
	isGivenUp := t.Cancelling || verdict == source.Expired || verdict == source.Dependency
	return t.State == Failed && !isGivenUp && t.Failure().Kind != source.Returned
}

// BorrowRetries raises the retries of a task to those of its step.
func (t *Task) BorrowRetries(retries uint32, level uint64) {
	if retries <= t.Retries {
		return
	}
	if level >= since.SingleAnswers && t.Source() == source.Request {
		t.Options.Binding.lentRetries += retries - t.Retries
	}
	t.Retries = retries
}

// RetriesAfter returns the number of retries that apply to a kind of failure.
//
// The retries of a step are meant for crashes, but the error that a request returns is an answer,
// such as "the card was declined". Only its sender knows whether asking again is safe. So in a loop
// with four retries, a request that panics has five attempts, and a declined one has one, unless
// the sender has asked for more. Retries that were lent below the level SingleAnswers count as the
// sender's, because no record tells them apart.
func (t *Task) RetriesAfter(kind source.Failure) uint32 {
	if kind == source.Returned {
		return t.Retries - t.Binding().lentRetries
	}
	return t.Retries
}
