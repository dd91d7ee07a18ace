package till

import (
	"errors"
	"time"

	"farm"
)

// These methods let tests cause each kind of failing message. A till sends the messages to itself.

// Fail panics or returns an error.
func (t *Till) Fail(panics bool) error {
	if panics {
		panic("failed")
	}
	return errors.New("failed")
}

// FailReply is like Fail for a reply. It panics unless the result of its request is 0.
func (t *Till) FailReply(r farm.Reply[int]) error { return t.Fail(r.Value != 0) }

// Ignore takes the reply to a request for Fail, and does nothing with it.
func (t *Till) Ignore(farm.Reply[struct{}]) {}

// Spread sends a message, a timer, a named timer and a request that fail, and then a request whose
// reply fails. Its last message is a timer for next month.
func (t *Till) Spread(panics bool) {
	if panics {
		t.Balance = 1 // Add(0) then returns 1, so FailReply panics
	}
	self := farm.To(farm.Namespace())
	self.Send((*Till).Fail, panics)
	self.After(time.Millisecond).Send((*Till).Fail, panics)
	self.Named("soon").After(time.Millisecond).Send((*Till).Fail, panics)
	self.Reply((*Till).Ignore).Send((*Till).Fail, panics)
	self.Reply((*Till).FailReply).Send((*Till).Add, 0)
	self.After(720*time.Hour).Send((*Till).Add, 100)
}

// Errand describes a message that fails, for Dispatch.
type Errand struct {
	Panics        bool
	Name, Queue   string
	Delay, Within time.Duration
	WantsReply    bool
	FailsInReply  bool // the message itself succeeds
}

// Dispatch sends one message to its own till.
func (t *Till) Dispatch(e Errand) {
	t.Balance = 1 // Add(0) then makes FailReply panic, and Add(-1) makes it return an error
	m := farm.To(farm.Namespace()).With(farm.Task{Queue: e.Queue, Within: e.Within}).After(e.Delay)
	switch {
	case e.FailsInReply && e.Panics:
		m.Reply((*Till).FailReply).Send((*Till).Add, 0)
	case e.FailsInReply:
		m.Reply((*Till).FailReply).Send((*Till).Add, -1)
	case e.WantsReply:
		m.Reply((*Till).Ignore).Send((*Till).Fail, e.Panics)
	case e.Name != "":
		m.Named(e.Name).Send((*Till).Fail, e.Panics)
	default:
		m.Send((*Till).Fail, e.Panics)
	}
}
