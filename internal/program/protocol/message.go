package protocol

import "farm/internal/base/wire"

// Envelope has the options of a message that farm.Task lacks. In FrameSend, the fields of both
// structs form one JSON object.
type Envelope struct {
	// Timer is the name of a named timer. It needs Method.MayBind, like IsReply.
	Timer string `json:",omitempty"`
	// IsReply marks the message as a reply. Its request is the task in its option After.
	IsReply bool `json:",omitempty"`
	// Misfit is the reason why the method of this program could not take the arguments.
	Misfit string `json:",omitempty"`
}

// RequestEnd tells a reply how the message that it answers, its request, has ended. The result of
// that message is in the field After of the type [Request], which describes the call of the reply.
type RequestEnd struct {
	Request    string // ID of the request; empty unless the call is a reply
	Error      string
	Unanswered bool // the request was cancelled, has passed its deadline, or was removed after a failure
}

// bindingsMark begins the optional part of a Request with Method.IsRequest and Method.RepliesTo.
// Its presence stands for Method.MayBind. An earlier program ignores it.
const bindingsMark = 8

func (m *Method) appendBindings(b []byte) []byte {
	if m == nil || !m.MayBind {
		return b
	}
	b = wire.AppendBool(append(b, bindingsMark), m.IsRequest)
	b = wire.AppendString(wire.AppendString(b, m.RepliesTo.Request), m.RepliesTo.Error)
	return wire.AppendBool(b, m.RepliesTo.Unanswered)
}

func (m *Method) readBindings(in *wire.Reader) {
	if m == nil || !skipMark(in, bindingsMark) {
		return
	}
	m.MayBind, m.IsRequest = true, in.Bool()
	m.RepliesTo = RequestEnd{Request: in.String(), Error: in.String(), Unanswered: in.Bool()}
}

// Answers reports whether the worker reads Response.Answer, which it does in a process that serves
// many namespaces, and for a call that awaits a reply.
func (m *Method) Answers() bool { return m.Object != 0 || m.IsRequest }
