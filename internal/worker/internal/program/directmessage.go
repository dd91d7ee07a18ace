package program

import (
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
)

// On the fast path, the messages between the namespaces of a loop run without tasks, and are called
// direct messages. One exchange with a process can deliver several of them. The process announces
// each message. So each gets the whole timeout and its own limits for subtasks, and the worker
// knows which message has ended the process.

// listDirectMessages returns the direct messages that can follow the call. The caller must hold the
// lock.
func (x *execution) listDirectMessages() []protocol.DirectMessage {
	next := x.attempt.NextDirectMessages(func(call string) bool { return kinds.ReceiverOf(call) == x.key.receiver })
	messages := make([]protocol.DirectMessage, len(next))
	for i := range next {
		task := x.attempt.FurtherTask(i)
		messages[i] = protocol.DirectMessage{Task: task, Call: next[i].Call, Arguments: next[i].Encoded, Posts: x.postsOf(task)}
	}
	return messages
}

// offerDirectMessages adds the direct messages to the request if its process can deliver them. A
// request that only makes the process encode its working copy runs no method, and gets none.
func (c *exchange) offerDirectMessages() {
	c.attempt.FurtherBegun = 0
	c.request.Method.Further = nil
	if c.knowsDirectMessages && !c.method.encodes && len(c.method.directMessages) > 0 {
		c.request.Method.Further = c.method.directMessages
		// Unread output in its pipes tells the process that a message has printed something.
		c.output.Hold(protocol.DirectMessagesTime)
	}
}

// beginDirectMessage handles protocol.FrameNextDirectMessage.
func (c *exchange) beginDirectMessage() error {
	further := c.request.Method.Further
	if c.attempt.FurtherBegun == len(further) {
		return frame.ErrInvalid
	}
	// The limits for subtasks begin again with each message.
	c.subtasks = subtasks{
		directMessage:   further[c.attempt.FurtherBegun].Task,
		earlier:         c.subtasks.all(),
		messageBindings: c.subtasks.messageBindings,
	}
	c.attempt.FurtherBegun++
	c.link.NextInput()
	return nil
}
