package record

import (
	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// Sending records how a message was sent. From the level OrderedMessages on, the messages of steps
// have it, and so do the tasks that wait behind such messages. It keeps the facts that are gone
// when the sender's task expires, or when a loop lends the message its own options.
//
// For example, a loop has the group shop0 and shop1. Its part in shop0 sends "pay" to the namespace
// bank, which sends "credit" to a supplier and asks for one licence. The sending of "credit" says:
//
//   - From is "bank". While the loop buffers "credit", a later message from the bank to that
//     supplier waits too.
//   - Stays is true. An undo of the loop does not restore the bank, so it must keep "credit".
//   - Requires has the licence, so "credit" still asks for it after a resumption with other
//     resources.
type Sending struct {
	From        string        // namespace of the sender; empty if there is none
	Requires    *Requirements // as the sender has stated them, without those of a loop or a resumption
	Stays       bool          // an undo of the step does not take back all changes of the sender
	OfLoop      bool          // a loop decides its order
	InSuperstep bool          // with OfLoop: it has not been in a namespace queue yet
	// Place is not 0 while the task is deferred: it waits outside the namespace queues, so that it
	// passes no buffered message, round or store. Place orders these tasks, on the scale of
	// Counters.Order.
	Place uint64
}

var noSending Sending // never changed

// Sending returns how a message was sent. A task without that option gets a shared zero value,
// which nobody may change.
func (t *Task) Sending() *Sending {
	if t.Options == nil || t.Options.Sending == nil {
		return &noSending
	}
	return t.Options.Sending
}

// KnowsSender reports whether the sender is recorded. It is false for a message from below the
// level OrderedMessages, even if that message has got a Sending since, for its Place. A recorded
// sender without a namespace has an empty From, but no undo restores it, so Stays is true.
func (s *Sending) KnowsSender() bool { return s.From != "" || s.Stays }

// Route names the namespaces of a message's sender and of its receiver.
type Route struct{ From, To string }

// Route returns the namespaces of the sender and the receiver of a message. Messages with the same
// route keep their order. A task without a namespace has the zero route.
func (t *Task) Route() Route {
	if t.Namespace == "" {
		return Route{}
	}
	return Route{From: t.Sending().From, To: t.Namespace}
}

func (s *Sending) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, s.From), s.Place)
	b = wire.AppendBool(b, s.Stays)
	b = wire.AppendBool(b, s.OfLoop)
	b = wire.AppendBool(b, s.InSuperstep)
	if s.Requires != nil {
		b = s.Requires.append(b)
	}
	return b
}

func readSending(r *wire.Reader) *Sending {
	s := &Sending{From: r.String(), Place: r.Uint(), Stays: r.Bool(), OfLoop: r.Bool(), InSuperstep: r.Bool()}
	if hasMore(r) {
		s.Requires = readRequirements(r)
	}
	return s
}

// RecordSending marks a message of a step, before a loop lends it any options.
func (t *Task) RecordSending(from string, stays bool, level uint64) {
	if level >= since.OrderedMessages {
		inLoop := t.Link().InLoop
		t.Options.Sending = &Sending{From: from, Requires: t.Options.Requires, Stays: stays, OfLoop: inLoop, InSuperstep: inLoop}
	}
}
