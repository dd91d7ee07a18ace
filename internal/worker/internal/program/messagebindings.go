package program

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/namespace"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/worker/internal/outcome"
)

// A method can send a message that wants a reply, and can name its timers. The scheduler binds each
// reply and each named timer to the object. This file collects these facts for the report, together
// with the misfits: messages that do not fit their receivers. The envelope of a subtask states
// which of these cases applies.

// maxMisfit is the greatest size of the reason why a message does not fit, in bytes.
const maxMisfit = 1 << 10

// messageBindings has what a report says about its subtasks, as in api.Complete.
type messageBindings struct {
	timers  []*api.TimerChange
	replies []string
	misfits []*api.Misfit
}

func (b *messageBindings) addTo(c *api.Complete) {
	c.Timers, c.Replies, c.Misfits = b.timers, b.replies, b.misfits
}

// describeBindings tells the program whether its call is a request or a reply.
func describeBindings(m *protocol.Method, assign *api.Assign) {
	end := assign.RepliesTo // how the request has ended; nil unless the call is a reply
	m.IsRequest = assign.IsRequest
	m.RepliesTo = protocol.RequestEnd{Request: end.GetRequest(), Error: end.GetError(), Unanswered: end.GetUnanswered()}
}

// recordEnvelope records whether an accepted subtask is a misfit, a named timer or a reply.
func (x *execution) recordEnvelope(message *api.Submit, envelope protocol.Envelope) error {
	s := &x.subtasks
	if envelope.Misfit != "" {
		s.misfits = append(s.misfits, &api.Misfit{Namespace: message.Namespace, Reason: text.Clip(text.Valid(envelope.Misfit), maxMisfit)})
	}
	switch {
	case envelope.Timer != "":
		return x.changeTimer(envelope.Timer, message.Id)
	case !envelope.IsReply:
		return nil
	}
	// A reply runs after its request, which must be an earlier subtask of this call.
	i := slices.IndexFunc(s.list, func(request *api.Submit) bool { return slices.Contains(message.After, request.Id) })
	if i < 0 {
		return frame.ErrInvalid
	}
	for _, task := range []*api.Submit{s.list[i], message} {
		task.Needs = kinds.WithLevel(task.Needs, kinds.RepliesLevel)
	}
	s.replies = append(s.replies, message.Id)
	return nil
}

// cancelTimer handles FrameCancelTimer.
func (c *exchange) cancelTimer(body []byte) error {
	r := wire.NewReader(body)
	input, name := r.Uint(), r.String()
	if r.Done() != nil || input != 0 { // the call of a method has only one input
		return frame.ErrInvalid
	}
	if err := c.changeTimer(name, ""); err != nil {
		return err
	}
	return c.link.Reply(protocol.FrameReply, nil, nil)
}

// changeTimer gives the name of a timer to a subtask, or to none if the ID is empty.
func (x *execution) changeTimer(name, id string) error {
	if err := names.ID.Check("name of a timer", name); err != nil {
		return &abortError{failure: outcome.FailureOf(outcome.Invalid, err, true /* permanent */)}
	}
	s := &x.subtasks
	if len(s.timers) == namespace.MaxSubmissions {
		err := fmt.Errorf("the method changes more than %d named timers, which is the limit", namespace.MaxSubmissions)
		return &abortError{failure: outcome.FailureOf(outcome.Limit, err, true /* permanent */)}
	}
	s.timers = append(s.timers, &api.TimerChange{Name: name, Task: id})
	return nil
}
