// Package superstep has the messages that the leader and the workers exchange on the fast path of a
// loop. There, rounds run without tasks and outside the Raft log, until the loop next stores its
// state.
//
// A loop runs in a group of namespaces, its members. In each round, each member runs its part,
// which can send direct messages: messages without options to other members. When the fast path
// ends, one reporting task for each member brings its outcome into the log.
//
// For each superstep, the leader sends a [Batch] to each worker that has calls in it, and awaits
// one [Answer] from each. Superstep 0 of a round runs the parts. Each further superstep delivers
// the direct messages of the superstep before. A receiver gets its direct messages in the order of
// the senders' positions, and then in the order of sending.
//
// A worker keeps all that its members have sent in a superstep until it gets a later superstep. So
// the leader can end the run with any superstep, and forget the direct messages that it has: the
// reporting tasks submit them to the log.
package superstep

import (
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// Limits that the leader and the workers share.
const (
	// MaxUndelivered is the greatest number of subtasks in the report of a reporting task. These
	// are the undelivered messages from all calls of one member in the last superstep, so the limit
	// of a single task would be too low.
	MaxUndelivered = 20_000
	// MaxUndeliveredBytes is their greatest size together, without attached arguments.
	MaxUndeliveredBytes = 4 << 20
	// MaxReceived is the greatest number of messages to one namespace in one superstep. The log has
	// the same limit for a namespace.
	MaxReceived = 100_000
	// MaxSent is the greatest number of all messages in one superstep. The log has the same limit
	// for a queue.
	MaxSent = 1_000_000
	// MaxDirectMessages is the greatest number of direct messages, or of call outputs, in one batch
	// or answer.
	MaxDirectMessages = 1 << 20
)

// Place names one superstep of a fast-path run.
type Place struct {
	FastPath  uint64 // identifies the run, which protobuf messages call a sprint
	Round     uint64
	Superstep uint64 // 0 for the parts
}

func (p Place) append(b []byte) []byte {
	b = wire.AppendUint(b, p.FastPath)
	b = wire.AppendUint(b, p.Round)
	return wire.AppendUint(b, p.Superstep)
}

// ReadPlace reads the place with which each batch and answer begins.
func ReadPlace(r *wire.Reader) Place {
	return Place{FastPath: r.Uint(), Round: r.Uint(), Superstep: r.Uint()}
}

// Order is what a batch tells a worker to do.
type Order byte

// Orders of the leader.
const (
	// Run starts the superstep. The worker answers when its members have made all their calls.
	Run Order = iota
	// End means that this superstep is the last one. All workers of the fast-path run get it, also
	// those without calls in the superstep. A worker that still has calls in it makes them all, and
	// the reporting tasks wait for them. End has no answer. It precedes the first reporting task on
	// each stream, so it can come twice.
	End
	// Abandon means that the rounds since the last store are lost. The worker stops its calls, and
	// does not answer.
	Abandon
	// Repeat is like Run, but a worker that has begun the superstep ignores it. It precedes End on
	// a new stream.
	Repeat
)

// Batch is a message of the leader to a worker.
type Batch struct {
	Place
	Order Order
	// Unheard is set with End if the leader has not used the worker's answer to this superstep. The
	// worker must have begun the superstep, and its reporting tasks carry the call outputs.
	Unheard bool

	Members        []string        // the members on this worker, by position; only in its first batch
	Room           uint64          // greatest size of the direct messages and call outputs in the answer, see SizeOf
	DirectMessages []DirectMessage // from other workers
}

// Encode returns the bytes of a batch.
func (b *Batch) Encode() Encoding {
	buf := b.Place.append(nil)
	buf = wire.AppendBool(append(buf, byte(b.Order)), b.Unheard)
	buf = frame.AppendStrings(buf, b.Members)
	buf = wire.AppendUint(buf, b.Room)
	return encodeDirectMessages(buf, b.DirectMessages)
}

// DecodeBatch is the opposite of Batch.Encode. The direct messages share the memory of the input.
func DecodeBatch(buf []byte) (*Batch, error) {
	r := wire.NewReader(buf)
	b := &Batch{Place: ReadPlace(r), Order: Order(r.Byte()), Unheard: r.Bool()}
	b.Members = frame.ReadStrings(r)
	b.Room = r.Uint()
	b.DirectMessages = ReadDirectMessages(r)
	if b.Order > Repeat {
		return nil, frame.ErrInvalid
	}
	return b, r.Done()
}

// Exit is a reason why a worker ends a fast-path run. The reasons are ordered: each has all effects
// of the reasons before it.
type Exit byte

// Reasons to end a fast-path run.
const (
	NoExit Exit = iota
	// AfterRound asks for a store: a call has created files, or the members' unstored state has no
	// room to grow, or the worker will stop.
	AfterRound
	// FullSuperstep means that the answer would exceed Batch.Room, or that the direct messages
	// which stay on the worker are too large. With this reason and all later ones, the run ends
	// after the present superstep, and the answer has neither direct messages nor call outputs.
	FullSuperstep
	// OtherSubtask means that a call has done something that only the log can continue, such as a
	// message with options.
	OtherSubtask
	// Failure means that a call has failed.
	Failure
)

// EndsSuperstep reports whether no further superstep can run in the fast-path run.
func (e Exit) EndsSuperstep() bool { return e >= FullSuperstep }

// CallOutput is the outcome of a member's calls in one superstep, as far as the history of the loop
// keeps it.
type CallOutput struct {
	Position int
	Outcome  []byte // encoded api.Outcome
}

// callOutputBytes is the size that a call output has without its outcome.
const callOutputBytes = 32

// Size returns the bytes that a call output counts for Batch.Room.
func (o CallOutput) Size() int { return callOutputBytes + len(o.Outcome) }

// Answer is the message of a worker to the leader after a superstep.
type Answer struct {
	Place
	// Lost is the reason why the worker cannot continue the store interval, or empty. Such an
	// answer can come at any time, and only its FastPath counts.
	Lost string
	Exit Exit

	Delivered      uint64 // number of direct messages that the worker's members have got in this superstep
	Local          uint64 // number of direct messages for the next superstep that stay on the worker
	Votes          uint64 // number of its members that have voted in this round to stop the loop
	CallOutputs    []CallOutput
	DirectMessages []DirectMessage // for other workers, by the sender's position and then in the order of sending
}

// Encode returns the bytes of an answer.
func (a *Answer) Encode() Encoding {
	buf := a.Place.append(nil)
	buf = wire.AppendString(buf, a.Lost)
	buf = append(buf, byte(a.Exit))
	buf = wire.AppendUint(buf, a.Delivered)
	buf = wire.AppendUint(buf, a.Local)
	buf = wire.AppendUint(buf, a.Votes)
	buf = wire.AppendUint(buf, uint64(len(a.CallOutputs)))
	for _, output := range a.CallOutputs {
		buf = wire.AppendUint(buf, uint64(output.Position))
		buf = wire.AppendBytes(buf, output.Outcome)
	}
	return encodeDirectMessages(buf, a.DirectMessages)
}

// DecodeAnswer is the opposite of Answer.Encode. The call outputs and direct messages share the
// memory of the input.
func DecodeAnswer(buf []byte) (*Answer, error) {
	r := wire.NewReader(buf)
	a := &Answer{Place: ReadPlace(r), Lost: r.String(), Exit: Exit(r.Byte())}
	a.Delivered, a.Local, a.Votes = r.Uint(), r.Uint(), r.Uint()
	outputs := r.Count()
	if outputs > MaxDirectMessages {
		return nil, frame.ErrInvalid
	}
	for range outputs {
		a.CallOutputs = append(a.CallOutputs, CallOutput{Position: int(r.Uint()), Outcome: r.Bytes()})
	}
	a.DirectMessages = ReadDirectMessages(r)
	if a.Exit > Failure {
		return nil, frame.ErrInvalid
	}
	return a, r.Done()
}
