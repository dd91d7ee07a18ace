package superstep

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// This file encodes the lists of direct messages in batches and answers. The encoding saves work in
// two ways: a body that repeats travels once, and a large argument is not copied.

// The sizes that count for a direct message and for an argument, besides their content. They
// approximate the memory after decoding.
const (
	directMessageBytes = 80
	argumentBytes      = 24
)

// minSharedBytes is the size from which the encoding refers to an argument instead of copying it. A
// copy would then cost more than the two further pieces that the reference causes (see Pieces).
const minSharedBytes = 256 << 10

// maxPreallocatedMessages limits the memory that a decoder allocates in advance for an announced
// count.
const maxPreallocatedMessages = 1 << 14

// DirectMessage is a message without options between two members of a group.
type DirectMessage struct {
	From, To        int // positions in the group
	Call            string
	Inputs, Encoded [][]byte // the arguments as JSON and in farm's encoding; shared, so read-only
}

// BodyBytes returns the size of the call and its arguments.
func (m *DirectMessage) BodyBytes() int {
	n := len(m.Call) + argumentBytes*(len(m.Inputs)+len(m.Encoded))
	for _, b := range m.Inputs {
		n += len(b)
	}
	for _, b := range m.Encoded {
		n += len(b)
	}
	return n
}

// repeatsBody reports whether direct message i has the body of its predecessor, as in a broadcast.
// Such a body travels once.
func repeatsBody(list []DirectMessage, i int) bool {
	if i == 0 {
		return false
	}
	previous, msg := &list[i-1], &list[i]
	return previous.Call == msg.Call &&
		slices.EqualFunc(previous.Encoded, msg.Encoded, bytes.Equal) &&
		slices.EqualFunc(previous.Inputs, msg.Inputs, bytes.Equal)
}

// SizeOf returns the bytes that a list counts for Batch.Room. Its encoding has at most one byte
// more.
func SizeOf(list []DirectMessage) int {
	n := directMessageBytes * len(list)
	for i := range list {
		if !repeatsBody(list, i) {
			n += list[i].BodyBytes()
		}
	}
	return n
}

// encodeDirectMessages returns the encoding of a list, after the bytes in head.
func encodeDirectMessages(head []byte, list []DirectMessage) Encoding {
	e := encoder{tail: slices.Grow(head, copiedBytes(list))}
	e.tail = wire.AppendUint(e.tail, uint64(len(list)))
	for i := range list {
		msg, isRepeated := &list[i], repeatsBody(list, i)
		e.tail = wire.AppendUint(e.tail, uint64(msg.From))
		e.tail = wire.AppendUint(e.tail, uint64(msg.To))
		e.tail = wire.AppendBool(e.tail, isRepeated)
		if !isRepeated {
			e.tail = wire.AppendString(e.tail, msg.Call)
			e.addArguments(msg.Inputs)
			e.addArguments(msg.Encoded)
		}
	}
	return append(e.done, e.tail)
}

// copiedBytes is like SizeOf without the large arguments, which the encoding does not copy.
func copiedBytes(list []DirectMessage) int {
	n := directMessageBytes * len(list)
	for i := range list {
		if msg := &list[i]; !repeatsBody(list, i) {
			n += msg.BodyBytes() - sharedBytesOf(msg.Inputs) - sharedBytesOf(msg.Encoded)
		}
	}
	return n
}

func sharedBytesOf(arguments [][]byte) (n int) {
	for _, b := range arguments {
		if len(b) >= minSharedBytes {
			n += len(b)
		}
	}
	return n
}

// encoder builds an Encoding. Small values are appended to tail. A large argument ends the tail,
// and becomes a slice of its own.
type encoder struct {
	done Encoding
	tail []byte // the bytes after done
}

// addArguments writes the format of frame.AppendBlobs.
func (e *encoder) addArguments(list [][]byte) {
	e.tail = wire.AppendUint(e.tail, uint64(len(list)))
	for _, b := range list {
		if len(b) < minSharedBytes {
			e.tail = wire.AppendBytes(e.tail, b)
			continue
		}
		e.tail = wire.AppendUint(e.tail, uint64(len(b)))
		e.done = append(e.done, e.tail, b)
		e.tail = e.tail[len(e.tail):] // the next tail uses the remaining capacity
	}
}

// ReadDirectMessages is the opposite of encodeDirectMessages. The arguments share the memory of the
// input. The caller must check that From and To are within the group.
//
// Three bytes of input can need a hundred in memory. So at most MaxDirectMessages are read, and
// wire.Reader.Done refuses an input with more.
func ReadDirectMessages(r *wire.Reader) []DirectMessage {
	n := min(r.Count(), MaxDirectMessages)
	list := slices.Grow([]DirectMessage(nil), min(n, maxPreallocatedMessages))
	var msg DirectMessage
	for ; n > 0 && r.Err() == nil; n-- {
		msg.From, msg.To = int(r.Uint()), int(r.Uint())
		// A repeated message keeps the body that msg has from its predecessor.
		if isRepeated := r.Bool(); !isRepeated {
			if call := r.Bytes(); string(call) != msg.Call { // most direct messages can share the string
				msg.Call = string(call)
			}
			msg.Inputs, msg.Encoded = frame.ReadBlobs(r), frame.ReadBlobs(r)
		}
		list = append(list, msg)
	}
	return list
}
