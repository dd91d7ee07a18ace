package protocol

import (
	"time"

	"farm/internal/base/process/quietpipe"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// On the fast path, the rounds of a loop run without tasks, and the messages between its namespaces
// are called direct messages. One request can carry several of them for its receiver. An exchange
// is one request with its response.
//
// A process begins no further message once the exchange has reached one of these limits. The limit
// of time lets other tasks get the slot. The limit of allocation ensures that, if the process has
// used too much memory, only the last message can be the cause.
const (
	DirectMessagesTime      = 20 * time.Millisecond
	directMessagesAllocated = 4 << 20 // bytes
)

// MayBeginDirectMessage reports whether an exchange that has allocated so many bytes can have a
// further direct message.
//
// An exchange also ends after a message that prints, so that all its output belongs to its last
// message. The process sees output in its own pipes, because the worker leaves it unread for
// DirectMessagesTime. So if the pipes are empty and that time has not passed, nothing was printed.
func MayBeginDirectMessage(began time.Time, allocated int64) bool {
	const stdout, stderr = 1, 2
	hasNoOutput := quietpipe.IsEmpty(stdout) && quietpipe.IsEmpty(stderr) // must come before reading the clock
	return hasNoOutput && time.Since(began) < DirectMessagesTime && allocated < directMessagesAllocated
}

// DirectMessage is a further message to the receiver of a request. The process delivers these
// messages in order, and may stop before any of them. It always stops after a call that has failed
// or has left goroutines, open files or changed folders behind. It sends FrameNextDirectMessage
// before each message. The response has the result of the last call, and the changes of all calls.
type DirectMessage struct {
	Task, Call string
	Arguments  [][]byte
	Posts      Posts // the messages that this call may send without awaiting a reply
}

// furtherMark begins the list of direct messages, Method.Further. The worker sends that list only
// to a process that has announced in FrameReady that it knows it.
const furtherMark = 33

func (m *Method) appendFurther(b []byte, g *frame.Gather) []byte {
	if m == nil || len(m.Further) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, furtherMark), uint64(len(m.Further)))
	for i := range m.Further {
		message := &m.Further[i]
		b = wire.AppendString(wire.AppendString(b, message.Task), message.Call)
		b = message.Posts.append(g.AppendBlobs(b, message.Arguments))
	}
	return b
}

func (m *Method) readFurther(in *wire.Reader) {
	if !skipMark(in, furtherMark) {
		return
	}
	m.Further = make([]DirectMessage, in.Count())
	for i := range m.Further {
		m.Further[i] = DirectMessage{Task: in.String(), Call: in.String(), Arguments: frame.ReadBlobs(in), Posts: readPosts(in)}
	}
}
