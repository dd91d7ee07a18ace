package program

import (
	"cmp"
	"fmt"
	"strings"

	"farm/api"
	"farm/internal/run/agent/attempts"
	"farm/internal/run/program/protocol"
	"farm/internal/work/kinds"
	"farm/worker/internal/outcome"
)

// A read is the call of a method on the agent's copy of the committed namespace. A small copy has an
// object of its own in the shared processes. A large copy has the identity of its namespace, and so
// gets the process of the calls. Nothing that the process sends changes receiver.held.

// refuseWrite is handle for the frames that a read must not send. It reports whether the frame is
// one of them. The method can go on, because the end of its process would make calls load again.
func (c *exchange) refuseWrite(t byte, body []byte) (refused bool, err error) {
	var deed string
	switch t {
	case protocol.FrameStore:
		var change protocol.Change
		change, err = protocol.ReadChange(body)
		deed = fmt.Sprintf("changed the field %.200s", strings.Join(change.Unit, ", "))
	case protocol.FrameRemove:
		deed = "removed its namespace"
	case protocol.FrameSend, protocol.FrameSubmit:
		deed, err = "sent a message or a task", c.link.Reply(protocol.FrameReply, []byte("unsent"), nil)
	case protocol.FrameCancelTimer:
		deed, err = "cancelled a timer", c.link.Reply(protocol.FrameReply, nil, nil)
	case protocol.FrameCheckpoint:
		err = &refusal{failure: c.writingRead("used a checkpoint")}
	default:
		return false, nil
	}
	c.method.forbidden = cmp.Or(c.method.forbidden, deed)
	return true, err
}

// writingRead returns the failure of a read that has done more than reading.
func (x *execution) writingRead(deed string) *outcome.Failure {
	return &outcome.Failure{Kind: outcome.NotAllowed, Permanent: true,
		Message: fmt.Sprintf("%s has %s, which a read must not do, so farm has discarded that", x.request.Call, deed),
		Advice:  "correct the method, or make an ordinary call"}
}

// reportRead is report for a read. The result travels in the report, because an upload would write to the log.
func (x *execution) reportRead(f *outcome.Failure) attempts.Report {
	var result api.Outcome
	if f == nil && x.method.forbidden != "" {
		f = x.writingRead(x.method.forbidden)
	}
	if f == nil {
		f = x.fillValue(&result)
	}
	if f == nil && x.resultBytes > kinds.MaxReadResult {
		f = &outcome.Failure{Kind: outcome.Limit, Permanent: true, Advice: "return a part, or make an ordinary call",
			Message: fmt.Sprintf("the result has %d bytes, the limit for a read is %d", x.resultBytes, kinds.MaxReadResult)}
	}
	report := x.attempt.Seal(x.attempt.NewReport(), f)
	if o := report.Outcome; f == nil {
		o.Value, o.ValueMissing, o.Encoded = result.Value, result.ValueMissing, result.Encoded
	}
	return report
}

// settleRead is settle after a read of the given copy. The caller must hold the lock.
func (r *receiver) settleRead(m *methodCall, copied *attempts.CachedNamespace) {
	// The process of a large object ends with its namespace, which outlasts the copy.
	hasNamespace := r.namespace != nil && r.namespace.Items != nil
	if !hasNamespace || copied.ItemBytes <= maxSharedBytes {
		r.namespace = copied
	}
	if m.binds > 0 {
		r.bound, r.boundByRead, r.declarations = true, true, m.declarations
	}
}
