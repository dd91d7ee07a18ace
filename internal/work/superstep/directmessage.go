package superstep

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// The sizes that count for a direct message and for an argument, besides their content. They
// approximate the memory after decoding.
const (
	directMessageBytes = 80
	argumentBytes      = 24
)

// minSharedBytes is the size from which the encoding refers to an argument instead of copying it. A
// copy would then cost more than the two further messages of the stream.
const minSharedBytes = 256 << 10

// trustedDirectMessages limits the memory that a decoder allocates in advance for an announced
// count.
const trustedDirectMessages = 1 << 14

// DirectMessage is a message without options between two members of a group.
type DirectMessage struct {
	From, To        int // positions in the group
	Call            string
	Inputs, Encoded [][]byte // as in api.Work; direct messages share them, so nobody changes them
}

// BodyBytes returns the size of the call and its arguments.
func (l *DirectMessage) BodyBytes() int {
	n := len(l.Call) + argumentBytes*(len(l.Inputs)+len(l.Encoded))
	for _, b := range l.Inputs {
		n += len(b)
	}
	for _, b := range l.Encoded {
		n += len(b)
	}
	return n
}

// repeats reports whether direct message i has the body of its predecessor, as in a broadcast. Such
// a body travels once.
func repeats(list []DirectMessage, i int) bool {
	if i == 0 {
		return false
	}
	a, b := &list[i-1], &list[i]
	return a.Call == b.Call && slices.EqualFunc(a.Encoded, b.Encoded, bytes.Equal) && slices.EqualFunc(a.Inputs, b.Inputs, bytes.Equal)
}

// SizeOf returns the bytes that a list counts for Batch.Room. Its encoding has at most one byte
// more.
func SizeOf(list []DirectMessage) int {
	n := directMessageBytes * len(list)
	for i := range list {
		if !repeats(list, i) {
			n += list[i].BodyBytes()
		}
	}
	return n
}

// encodeDirectMessages returns head and the bytes of a list.
func encodeDirectMessages(head []byte, list []DirectMessage) Encoding {
	e := encoder{open: slices.Grow(head, copiedBytes(list))}
	e.open = wire.AppendUint(e.open, uint64(len(list)))
	for i := range list {
		l, isRepeated := &list[i], repeats(list, i)
		e.open = wire.AppendUint(e.open, uint64(l.From))
		e.open = wire.AppendUint(e.open, uint64(l.To))
		e.open = wire.AppendBool(e.open, isRepeated)
		if !isRepeated {
			e.open = wire.AppendString(e.open, l.Call)
			e.addArguments(l.Inputs)
			e.addArguments(l.Encoded)
		}
	}
	return append(e.done, e.open)
}

// copiedBytes is like SizeOf without the shared arguments.
func copiedBytes(list []DirectMessage) int {
	n := directMessageBytes * len(list)
	for i := range list {
		if l := &list[i]; !repeats(list, i) {
			n += l.BodyBytes() - sharedBytesOf(l.Inputs) - sharedBytesOf(l.Encoded)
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

// encoder builds an Encoding.
type encoder struct {
	done Encoding
	open []byte // the bytes after done
}

// addArguments writes the format of frame.AppendBlobs.
func (e *encoder) addArguments(list [][]byte) {
	e.open = wire.AppendUint(e.open, uint64(len(list)))
	for _, b := range list {
		if len(b) < minSharedBytes {
			e.open = wire.AppendBytes(e.open, b)
			continue
		}
		e.open = wire.AppendUint(e.open, uint64(len(b)))
		e.done = append(e.done, e.open, b)
		e.open = e.open[len(e.open):] // the rest of the same buffer
	}
}

// ReadDirectMessages is the opposite of encodeDirectMessages. The arguments share the memory of the
// input. The caller must check the positions.
//
// Three bytes of input can need a hundred in memory. So at most MaxDirectMessages are read, and
// wire.Reader.Done refuses an input with more.
func ReadDirectMessages(r *wire.Reader) []DirectMessage {
	n := min(r.Count(), MaxDirectMessages)
	list := slices.Grow([]DirectMessage(nil), min(n, trustedDirectMessages))
	var l DirectMessage
	for ; n > 0 && r.Err() == nil; n-- {
		l.From, l.To = int(r.Uint()), int(r.Uint())
		// A repeated message keeps the body that l has from its predecessor.
		if isRepeated := r.Bool(); !isRepeated {
			if call := r.Bytes(); string(call) != l.Call { // most direct messages can share the string
				l.Call = string(call)
			}
			l.Inputs, l.Encoded = frame.ReadBlobs(r), frame.ReadBlobs(r)
		}
		list = append(list, l)
	}
	return list
}
