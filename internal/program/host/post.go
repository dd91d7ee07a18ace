package host

import (
	"bytes"
	"reflect"
	"strconv"
	"unicode/utf8"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/value"
	"farm/internal/value/gotypes"
)

// A post is a message without options that the process sends without waiting for the worker's
// reply. The reply would only bring the ID, which the process can predict. If an argument equals
// the argument in the same position of the last post, as in a broadcast, it is not sent again.

const (
	// numbersHeader exceeds the bytes that the encoding of a slice adds to its value.NumbersMemory.
	numbersHeader = 256
	// maxWaitingPosts is the size beyond which posts no longer wait for a later frame, in bytes.
	maxWaitingPosts = 32 << 10
	// maxReusedBytes limits the buffers for arguments that a process keeps between requests, in
	// each direction.
	maxReusedBytes = 8 << 20
)

// posted counts the posts of a call and the bytes of their arguments.
type posted struct{ count, bytes int }

// lastArgument is the argument that the last post had in one position.
type lastArgument struct {
	value.NumbersEncoding
	isKnown bool // the present call has posted it, so the worker has it too
}

// tryPost sends a message without options as a post. It returns false if the message needs the
// worker's reply after all. A small post shares the system call of a later frame.
func (t *Task) tryPost(namespace string, call encodedCall) (id string, ok bool) {
	isShort := len(namespace)+len(call.name) <= protocol.MaxPostNames && len(call.arguments) <= protocol.MaxPostArguments
	if !isShort || !isName(namespace) || !isName(call.name) {
		return "", false
	}
	size := call.greatestSize()
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	hasRoom := t.posted.count < t.Method.Posts.Count && t.posted.bytes+size <= protocol.MaxPostedBytes
	// After a subtask that has needed a reply, the process cannot predict the next ID.
	if !hasRoom || t.submitted || t.checkCaller() != nil {
		return "", false
	}
	if t.posted.count == 0 { // only an argument of the same call can be repeated
		for i := range worker.lastArguments {
			worker.lastArguments[i].isKnown = false
		}
	}
	t.posted.count++
	t.posted.bytes += size
	worker.sendGathered(protocol.FramePost, func(b []byte, g *frame.Gather) []byte {
		b = wire.AppendString(wire.AppendString(b, namespace), call.name)
		b = wire.AppendUint(b, uint64(len(call.arguments)))
		for i, encoded := range call.arguments {
			last := &worker.lastArguments[i]
			repeats := last.replace(call.values[i], encoded)
			b = wire.AppendBool(b, repeats)
			switch {
			case repeats: // the worker has the bytes
			case len(last.Bytes) < maxWaitingPosts: // a copy costs less than a system call
				b = wire.AppendBytes(b, last.Bytes)
			default:
				b = g.AppendBytes(b, last.Bytes)
			}
		}
		return b
	})
	return t.Method.Posts.IDPrefix + strconv.Itoa(t.posted.count), true
}

func isName(s string) bool { return s != "" && utf8.ValidString(s) }

// greatestSize returns the bytes of the arguments, or slightly more.
func (e *encodedCall) greatestSize() (size int) {
	for i, encoded := range e.arguments {
		size += len(encoded)
		if encoded == nil {
			size += numbersHeader + len(value.NumbersMemory(e.values[i]))
		}
	}
	return size
}

// replace makes v the last argument, and reports whether it repeats the previous one, which the
// worker still has. encoded is the encoding of v, or nil for a large slice of numbers without one.
func (a *lastArgument) replace(v any, encoded []byte) (repeats bool) {
	switch {
	case encoded != nil:
		repeats = bytes.Equal(a.Bytes, encoded)
		a.NumbersEncoding = value.NumbersEncoding{Bytes: encoded}
	case a.isKnown && a.Is(v):
		repeats = true
	default:
		if reusedMemory := a.Overwrite(v); !reusedMemory {
			encoded, _ = gotypes.Exact.Encode(reflect.ValueOf(v)) // numbers within the limit of posts always have an encoding
			a.NumbersEncoding = value.NumbersEncodingOf(v, encoded)
		}
	}
	repeats = repeats && a.isKnown
	a.isKnown = true
	return repeats
}

// limitLastArguments drops the last arguments that are too large to stay. The caller must hold
// callMu.
func (c *connection) limitLastArguments() {
	size := 0
	for i := range c.lastArguments {
		size += len(c.lastArguments[i].Bytes)
		if size > maxReusedBytes {
			c.lastArguments[i] = lastArgument{}
		}
	}
}
