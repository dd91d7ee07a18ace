package protocol

import (
	"time"

	"farm/internal/wire"
	"farm/internal/wire/frame"
)

// A process begins no further letter once an exchange has reached one of these limits. So other tasks
// get the slot, and only the last letter can be the cause if the process has used too much memory.
const (
	LettersTime      = 20 * time.Millisecond
	LettersAllocated = 4 << 20 // bytes
)

// Letter is a further message to the receiver of a request. The process can deliver the first ones, unless
// the call before has failed or has left something behind. It sends FrameNextLetter before each of them.
// The response has the result of the last call, and the changes of all.
type Letter struct {
	Task, Call string
	Arguments  [][]byte
	Posts      Posts
}

// furtherMark begins Method.Further. Only a process that knows it gets it.
const furtherMark = 33

func (m *Method) appendFurther(b []byte, g *frame.Gather) []byte {
	if m == nil || len(m.Further) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, furtherMark), uint64(len(m.Further)))
	for i := range m.Further {
		l := &m.Further[i]
		b = wire.AppendString(wire.AppendString(b, l.Task), l.Call)
		b = l.Posts.append(g.AppendBlobs(b, l.Arguments))
	}
	return b
}

func (m *Method) readFurther(in *wire.Reader) {
	if !skipMark(in, furtherMark) {
		return
	}
	m.Further = make([]Letter, in.Count())
	for i := range m.Further {
		m.Further[i] = Letter{Task: in.String(), Call: in.String(), Arguments: frame.ReadBlobs(in), Posts: readPosts(in)}
	}
}
