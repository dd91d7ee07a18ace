package program

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// A read is the call of a method that changes nothing. It runs on the agent's copy of the committed
// namespace. If it takes turns with the calls, it uses their object in a shared process. Otherwise
// the copy has an object of its own. The read of a large object gets the process of that object's
// calls. Nothing that the process sends changes receiver.held.
//
// A cache is a field of the receiver that is not stored. Reads and calls never share a cache. A
// small object with a cache has a copy for its reads, so that they need not wait. In a large
// object, the process exchanges the caches (switchCaches in package host).

const (
	// readGrace is the time for which the method of a discarded read can run.
	readGrace = 500 * time.Millisecond
	// readGraceCheck is the time between two looks at a discarded read.
	readGraceCheck = 100 * time.Millisecond
)

// objectKey returns the namespace whose object the attempt uses. The caller must hold the lock.
func (x *execution) objectKey() *attempts.CachedNamespace {
	// Lender is the namespace of the calls, if they wait while this read runs.
	if lender := x.attempt.Lender; lender != nil && lender.Items != nil && !lender.ReadsApart {
		return lender
	}
	return x.attempt.Namespace
}

// recordRunning records whether the process of a read is in the user's method.
func (x *execution) recordRunning(runs bool) {
	if !x.attempt.IsRead() {
		return
	}
	if runs {
		x.method.runsSince.Store(new(time.Now()))
	} else {
		x.method.runsSince.Store(nil)
	}
}

// discardRead ends an abandoned read that is in the way of other work. That ends its process, with
// all decoded objects. So discardRead waits until the method has run for readGrace, unless the
// executor closes or x.ctx ends. The time for loading does not count: otherwise impatient callers
// would never get an answer from an object that takes long to load. The caller must hold the lock.
func (x *execution) discardRead() {
	since := x.method.runsSince.Load()
	isSlow := since != nil && time.Since(*since) >= readGrace
	if isSlow || x.Closing() || x.ctx.Err() != nil {
		x.interrupt(subprocess.Discarded)
		return
	}
	time.AfterFunc(readGraceCheck, func() {
		x.Agent.Lock()
		defer x.Agent.Unlock()
		x.discardRead()
	})
}

// refuseWrite handles the frames that a read must not send. It reports whether the frame is one of
// them. Only a checkpoint aborts the method. After the other frames the method goes on, because the
// end of its process would make calls load again, and reportRead fails the read afterwards.
func (c *exchange) refuseWrite(frameType byte, body []byte) (refused bool, err error) {
	var act string
	switch frameType {
	case protocol.FrameStore:
		var change protocol.Change
		change, err = protocol.ReadChange(body)
		act = fmt.Sprintf("changed the field %.200s", strings.Join(change.Unit, ", "))
		if c.method.forbidden == "" { // only the first forbidden act is reported
			c.method.changesField = true
		}
	case protocol.FrameRemove:
		act = "removed its namespace"
	case protocol.FrameSend, protocol.FrameSubmit:
		act = "sent a message or a task"
		err = c.link.Reply(protocol.FrameReply, []byte("unsent"), nil)
	case protocol.FrameCancelTimer:
		act = "cancelled a timer"
		err = c.link.Reply(protocol.FrameReply, nil, nil)
	case protocol.FrameCheckpoint:
		err = &abortError{failure: c.forbiddenInRead("used a checkpoint")}
	default:
		return false, nil
	}
	c.method.forbidden = cmp.Or(c.method.forbidden, act)
	return true, err
}

// forbiddenInRead returns the failure of a read that has done more than reading.
func (x *execution) forbiddenInRead(act string) *outcome.Failure {
	advice := "correct the method, or make an ordinary call"
	if x.method.changesField {
		advice = "work on a clone, or make an ordinary call; append and proto.Marshal also write to their argument"
	}
	return &outcome.Failure{Kind: outcome.NotAllowed, Permanent: true,
		Message: fmt.Sprintf("%s has %s, which a read must not do, so farm has discarded that", x.request.Call, act),
		Advice:  advice}
}

// reportRead returns the report of a read. The result travels in the report, because an upload
// would write to the log.
func (x *execution) reportRead(failure *outcome.Failure) attempts.Report {
	var result api.Outcome
	if failure == nil && x.method.forbidden != "" {
		failure = x.forbiddenInRead(x.method.forbidden)
	}
	if failure == nil {
		failure = x.fillValue(&result)
	}
	if failure == nil && x.resultBytes > kinds.MaxReadResult {
		failure = &outcome.Failure{Kind: outcome.Limit, Permanent: true, Advice: "return a part, or make an ordinary call",
			Message: fmt.Sprintf("the result has %d bytes, the limit for a read is %d", x.resultBytes, kinds.MaxReadResult)}
	}
	report := x.attempt.Seal(x.attempt.NewReport(), failure)
	if o := report.Outcome; failure == nil {
		o.Value, o.ValueMissing, o.Encoded = result.Value, result.ValueMissing, result.Encoded
	}
	return report
}

// recordRead records the namespace of a process after a read, as receiver.recordCall does after a
// call. The caller must hold the lock.
func (x *execution) recordRead(r *receiver) {
	call, readCopy := x.method, x.attempt.Namespace
	// The receiver has a cache, and no call has recorded that yet, because none has run with this
	// code.
	if lender := x.attempt.Lender; lender != nil && !r.lendable {
		lender.ReadsApart = true
	}
	// A small object belongs to the namespace of objectKey, unless a call has meanwhile decoded
	// another object for that namespace. A large object keeps the namespace of its calls if it has
	// one, because its process ends with that namespace, which outlasts the copy.
	hasNamespace := r.namespace != nil && r.namespace.Items != nil
	switch isSmall := readCopy.ItemBytes <= maxSharedBytes; {
	case isSmall && x.objects.byNamespace[x.objectKey()] == nil:
		r.namespace = x.objectKey()
	case isSmall, !hasNamespace:
		r.namespace = readCopy
	}
	if call.binds > 0 { // the process has described its struct with FrameBind during this read
		r.bound, r.boundByRead = true, true
		r.declarations = call.declarations
	}
}
