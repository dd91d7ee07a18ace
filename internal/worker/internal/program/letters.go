package program

import (
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
)

// On the fast path, one exchange can deliver several letters, see protocol.Letter. The process
// announces each of them. So each gets the whole timeout and its own limits for subtasks, and the
// worker knows which one has ended the process.

// listLetters returns the letters that can follow the call. The caller must hold the lock.
func (x *execution) listLetters() []protocol.Letter {
	next := x.attempt.NextLetters(func(call string) bool { return kinds.ReceiverOf(call) == x.identity.receiver })
	letters := make([]protocol.Letter, len(next))
	for i := range next {
		task := x.attempt.FurtherTask(i)
		letters[i] = protocol.Letter{Task: task, Call: next[i].Call, Arguments: next[i].Encoded, Posts: x.postsOf(task)}
	}
	return letters
}

// offerLetters adds the letters to the request if its process can deliver them.
func (c *exchange) offerLetters() {
	c.attempt.FurtherBegun, c.request.Method.Further = 0, nil
	if c.knowsLetters && !c.method.encodes && len(c.method.further) > 0 {
		c.request.Method.Further = c.method.further
		c.output.Hold(protocol.LettersTime)
	}
}

// beginLetter handles protocol.FrameNextLetter.
func (c *exchange) beginLetter() error {
	further, s := c.request.Method.Further, &c.subtasks
	if c.attempt.FurtherBegun == len(further) {
		return frame.ErrInvalid
	}
	*s = subtasks{letter: further[c.attempt.FurtherBegun].Task, earlier: s.all(), ties: s.ties}
	c.attempt.FurtherBegun++
	c.link.NextInput()
	return nil
}
