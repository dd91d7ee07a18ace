package wave

import (
	"bytes"
	"slices"

	"farm/internal/wire"
	"farm/internal/wire/frame"
)

// Sizes that a letter and an argument have without their content. They are about the memory after decoding.
const (
	letterBytes   = 80
	argumentBytes = 24
)

// trustedLetters is the number of letters for which a decoder takes memory before it has seen them.
const trustedLetters = 1 << 14

// Letter is a message without options between two members of a group.
type Letter struct {
	From, To        int // positions
	Call            string
	Inputs, Encoded [][]byte // as in api.Work; letters share them, so nobody changes them
}

// BodyBytes returns the size of the call and its arguments.
func (l *Letter) BodyBytes() int {
	n := len(l.Call) + argumentBytes*(len(l.Inputs)+len(l.Encoded))
	for _, b := range l.Inputs {
		n += len(b)
	}
	for _, b := range l.Encoded {
		n += len(b)
	}
	return n
}

// repeats reports whether letter i has the body of its predecessor, as in a broadcast. Such a body travels once.
func repeats(list []Letter, i int) bool {
	if i == 0 {
		return false
	}
	a, b := &list[i-1], &list[i]
	return a.Call == b.Call && slices.EqualFunc(a.Encoded, b.Encoded, bytes.Equal) && slices.EqualFunc(a.Inputs, b.Inputs, bytes.Equal)
}

// SizeOf returns the bytes that a list counts for Batch.Room. Its encoding has at most one byte more.
func SizeOf(list []Letter) int {
	n := letterBytes * len(list)
	for i := range list {
		if !repeats(list, i) {
			n += list[i].BodyBytes()
		}
	}
	return n
}

// AppendLetters encodes a list.
func AppendLetters(b []byte, list []Letter) []byte {
	b = wire.AppendUint(slices.Grow(b, SizeOf(list)), uint64(len(list)))
	for i := range list {
		l, isRepeated := &list[i], repeats(list, i)
		b = wire.AppendUint(b, uint64(l.From))
		b = wire.AppendUint(b, uint64(l.To))
		b = wire.AppendBool(b, isRepeated)
		if !isRepeated {
			b = wire.AppendString(b, l.Call)
			b = frame.AppendBlobs(b, l.Inputs)
			b = frame.AppendBlobs(b, l.Encoded)
		}
	}
	return b
}

// ReadLetters is the opposite of AppendLetters. The arguments share the memory of the input. The caller must check the positions.
//
// Three bytes can decode to a hundred. So it leaves the letters beyond MaxLetters unread, which wire.Reader.Done refuses.
func ReadLetters(r *wire.Reader) []Letter {
	n := min(r.Count(), MaxLetters)
	list := slices.Grow([]Letter(nil), min(n, trustedLetters))
	var l Letter
	for ; n > 0 && r.Err() == nil; n-- {
		l.From, l.To = int(r.Uint()), int(r.Uint())
		if isRepeated := r.Bool(); !isRepeated {
			if call := r.Bytes(); string(call) != l.Call { // most letters can share the string
				l.Call = string(call)
			}
			l.Inputs, l.Encoded = frame.ReadBlobs(r), frame.ReadBlobs(r)
		}
		list = append(list, l)
	}
	return list
}
