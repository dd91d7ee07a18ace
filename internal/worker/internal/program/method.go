package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/wire"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/chunk"
	"farm/internal/program/protocol"
	"farm/internal/value/schema"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// This file has the call of a method, whose steps the package comment lists. To bind a receiver is
// to find the declarations that its namespace needs for the fields of its struct. The result is a
// schema.Binding, which has nothing to do with the bindings of replies and timers.

// Namespaces has the steps that methods share with cells.
type Namespaces interface {
	// Bind calls namespace.Bind in another process. The description and the result are JSON. It
	// returns a runner.TaskError if the description is to blame.
	Bind(ctx context.Context, items map[string][]byte, description []byte) ([]byte, error)
	// AttachArguments moves the arguments of large messages into chunks.
	AttachArguments(subtasks []*api.Submit) ([]chunk.Chunk, *outcome.Failure)
}

const (
	// maxBinds is the number of FrameBind in one exchange: before the call, and after it for the
	// types in interfaces.
	maxBinds = 2
	// maxDescription is the greatest size of a FrameBind, in bytes.
	maxDescription = 1 << 20
)

// methodCall is the part of an execution that only the call of a method has.
type methodCall struct {
	fields
	workingCopyCall
	declarations   uint64                   // hash of the namespace's declarations at the start
	storedBytes    int64                    // size of the namespace at the start
	arguments      *api.Manifest            // nil unless they are attached
	directMessages []protocol.DirectMessage // messages that may follow in the same exchange
	binds          int                      // number of FrameBind in the present exchange
	succeeded      bool                     // the process assumes that its changes count
	removes        bool                     // the method has succeeded, and removes its namespace
	votesToStop    bool                     // the method has called farm.VoteToStop
	callerError    string                   // the error that a deployed method has returned for its caller
	objectNumber   uint64                   // the number for a new receiver
	costly         bool                     // the object is costly to load, as the replaced receiver has shown
	forbidden      string                   // the first thing that a read has done beyond reading
	changesField   bool                     // the forbidden act is the change of a field

	// runsSince is the time at which the method of a read has begun. It is nil while the process
	// starts, loads or compares.
	runsSince atomic.Pointer[time.Time]
}

// receiver is what the worker knows about one namespace in one process.
type receiver struct {
	namespace *attempts.CachedNamespace // of its last attempt; the agent's lock guards the content
	binding   schema.Binding
	held      itemMap // the items whose values the process has
	heldLarge largeItems
	// bound reports whether the namespace has all that the binding declares, as long as the hash of
	// the namespace's declarations equals receiver.declarations.
	bound        bool
	declarations uint64
	boundByRead  bool // a read commits no declarations, so the next call must bind again
	isPartial    bool // its struct lacks stored fields, so new code must bind again
	object
}

func (x *execution) newReceiver() *receiver {
	return &receiver{
		held:      itemMap{},
		heldLarge: largeItems{},
		object:    object{number: x.method.objectNumber, name: x.key.receiver, costly: x.method.costly},
	}
}

// beginMethod makes the execution a call of a method. The caller must hold the lock.
func (x *execution) beginMethod(ns *attempts.CachedNamespace) {
	x.method = &methodCall{declarations: ns.DeclarationsHash, storedBytes: ns.ItemBytes}
	x.method.items, x.method.smallBytes = maps.Clone(ns.Items), ns.SmallBytes
	x.method.large = maps.Clone(ns.Large)
	x.key.namespace, x.key.receiver = ns.Name, kinds.ReceiverOf(x.request.Call)
	x.key.deployment = x.attempt.Assign.Deployment
	x.request.Method = &protocol.Method{Namespace: ns.Name, ValueBytes: x.cfg.Limits.ValueBytes, MayRemove: true, MayRenumber: true, MayBind: true}
	x.request.Method.Read = x.attempt.IsRead()
	describeBindings(x.request.Method, x.attempt.Assign)
	if work := x.attempt.Work; work.IsMessage {
		// A message has encoded arguments in place of inputs. Its attachment is no bundle of input
		// files, but has the arguments if they are large.
		x.request.Method.Exact = true
		x.request.Method.Arguments = work.Encoded
		x.request.Inputs = nil
		x.method.arguments = x.attached.Input
		x.attached.Input = nil
		x.method.directMessages = x.listDirectMessages()
	}
}

// fetchArguments downloads the arguments of a method if they are large.
func (x *execution) fetchArguments() error {
	const framing = 1 << 20 // bytes that their encoding as an api.Work may add
	if x.method == nil || x.method.arguments == nil {
		return nil
	}
	invalid := runner.TaskError{Failure: &outcome.Failure{Kind: outcome.Invalid, Message: "the attached arguments are too large or damaged", Permanent: true}}
	if x.method.arguments.Size > protocol.MaxArguments+framing {
		return invalid
	}
	var work api.Work
	if err := x.download(x.method.arguments, &work); errors.Is(err, proto.Error) {
		return invalid
	} else if err != nil {
		return fmt.Errorf("the arguments: %w", err)
	}
	x.request.Method.Arguments = work.Encoded
	return nil
}

// resetForExchange forgets what an earlier exchange of the attempt has recorded.
func (m *methodCall) resetForExchange() {
	m.binds = 0
	m.changed, m.patched = nil, nil
	m.changedBytes = 0
	m.succeeded, m.removes, m.votesToStop, m.changesField = false, false, false, false
	m.callerError, m.forbidden = "", ""
}

// beginCall completes the request for a method. Above all, it finds out whether the process has the
// present state of the namespace, and so can skip binding and loading.
func (c *exchange) beginCall() {
	call, r := c.method, c.receiver
	call.resetForExchange()
	c.recordRunning(true)
	c.offerDirectMessages()
	if !c.attempt.IsRead() {
		c.request.Method.Posts = c.postsOf(c.request.Task)
	}
	c.request.Place = c.places.Shorten(c.attempt.Place())
	if c.knowsObjects {
		c.request.Method.Object = r.number
	}
	call.findLacking(r)
	// A struct that lacks stored fields must bind again for new code, so that checkLostFields runs.
	// The binding of a read serves only other reads, because a read commits no declarations.
	mustCheckFields := r.isPartial && c.attempt.Assign.HasNewCode
	isBound := r.bound && (!r.boundByRead || c.attempt.IsRead()) && !mustCheckFields
	c.request.Method.Current = isBound && r.declarations == call.declarations && len(call.lacking) == 0
}

// handleMethodFrame is handleFrame for the frames that only a method can send.
func (c *exchange) handleMethodFrame(frameType byte, body []byte) error {
	switch {
	case c.method == nil:
		return frame.ErrInvalid
	case frameType == protocol.FrameBind:
		return c.bind(body)
	case frameType == protocol.FrameLoad:
		return c.sendFields(nil, false)
	case frameType == protocol.FrameRemove:
		c.method.removes = true
		return nil
	case frameType == protocol.FrameCancelTimer:
		return c.cancelTimer(body)
	case frameType == protocol.FrameVote && c.request.Place.Round > 0:
		c.method.votesToStop = true
		return c.link.Reply(protocol.FrameReply, nil, nil)
	case frameType == protocol.FramePhase:
		return c.enterPhase(body)
	case frameType == protocol.FrameStore:
		return c.takeChange(body)
	case frameType == protocol.FrameWhole: // a large variable was loaded or stored as a whole
		r := wire.NewReader(body)
		w := changes.ReadWhole(r)
		w.Namespace = "" // RecordWhole then takes that of the attempt, the only one that a method has
		c.attempt.RecordWhole(w)
		return r.Err()
	case frameType == protocol.FrameNextDirectMessage:
		return c.beginDirectMessage()
	case frameType == protocol.FramePost && c.request.Method.Posts.Count > 0:
		return c.post(body)
	case frameType == protocol.FrameSend:
		id, err := c.send(body)
		if err != nil {
			return err
		}
		return c.link.Reply(protocol.FrameReply, []byte(id), nil)
	}
	return frame.ErrInvalid
}

// bind answers protocol.FrameBind. It prepares the declarations for the fields of the receiver.
// They take effect with the report.
func (c *exchange) bind(description []byte) error {
	call, r := c.method, c.receiver
	call.binds++
	if call.binds > maxBinds || len(description) > maxDescription {
		return frame.ErrInvalid
	}
	before := r.binding
	r.binding = schema.Binding{}
	r.bound, r.boundByRead = false, false
	var err error
	r.binding, err = c.findBinding(description)
	if failure := runner.Blame(err); failure != nil {
		failure.Message = "the namespace cannot have the fields of " + r.name + ": " + failure.Message
		failure.Advice = cmp.Or(failure.Advice, c.oldCodeAdvice())
		return &abortError{failure: failure}
	}
	if err != nil {
		return err
	}
	isSame := maps.Equal(before.Types, r.binding.Types) && slices.Equal(before.Instances, r.binding.Instances)
	if len(call.changed) > 0 && !isSame { // the types must not change after the first FrameStore
		return frame.ErrInvalid
	}
	r.isPartial = r.binding.IsPartial
	if failure := cmp.Or(c.checkLostFields(r), call.checkSharing(r)); failure != nil {
		return &abortError{failure: failure}
	}
	if err := c.checkKeeping(); err != nil {
		return err
	}
	call.findLacking(r)
	// The reply lists the fields that are new in the namespace.
	newFields := frame.AppendStrings(nil, r.binding.New)
	if len(r.binding.Instances) > 0 { // only a program that has described them reads them
		newFields = frame.AppendStrings(newFields, r.binding.Instances)
	}
	// A request with an object number gets its fields unasked, after the reply to the bind that
	// precedes the call. Other processes ask for each field with FrameLoad.
	request := c.request.Method
	pushesFields := request.Object != 0 && !request.Current && call.binds == 1
	if !pushesFields {
		return c.link.Reply(protocol.FrameReply, newFields, nil)
	}
	reply, err := subprocess.AppendReply(nil, protocol.FrameReply, newFields, nil)
	if err != nil {
		return err
	}
	return c.sendFields(reply, true)
}

// checkLostFields refuses a call whose struct has lost a stored field. But a task that has waited
// can have code that is older than the field. Such a task runs, and leaves the variable alone. That
// is wrong only if one of its own fields has no variable: after Sum has become Total, the call
// would compute with a Total of zero.
func (x *execution) checkLostFields(r *receiver) *outcome.Failure {
	if !r.isPartial {
		return nil
	}
	startsAtZero := false
	for name := range r.binding.Types {
		startsAtZero = startsAtZero || x.method.items[keyOf(name)] == nil
	}
	if !x.attempt.Assign.HasNewCode && !startsAtZero {
		return nil
	}
	var lines []string
	for _, name := range r.binding.Gone {
		lines = append(lines, schema.RemovedField(name))
	}
	const text = "%s no longer has the stored field %s: to discard its data, add the line %s. " +
		"To rename it, keep it beside the new field, and move its value at the start of each method. " +
		"A struct that only needs fewer fields can have another name"
	message := fmt.Sprintf(text, r.name, strings.Join(r.binding.Gone, ", "), strings.Join(lines, "; "))
	return &outcome.Failure{Kind: outcome.Compile, Message: message, Advice: x.oldCodeAdvice(), Permanent: true}
}

// endCall records how a method has ended. It returns an error if the response does not agree with
// the earlier frames of the call.
func (c *exchange) endCall(resp *protocol.Response) error {
	if len(resp.Results) != 1 {
		return frame.ErrInvalid
	}
	call := c.method
	c.receiver.lendable = resp.Lendable
	call.succeeded = resp.Results[0].Error == "" && !c.attempt.IsRead()
	call.removes = call.removes && call.succeeded
	call.kept = c.request.Method.Keep && call.succeeded && !resp.Spent
	if resp.Answer && c.request.Method.Answers() {
		call.callerError = text.Valid(resp.Results[0].Error)
	}
	hasBound := c.request.Method.Current || call.binds > 0
	stores := call.succeeded && !call.removes
	if !hasBound || (stores && !call.isConsistent(c.receiver)) {
		return frame.ErrInvalid
	}
	return nil
}

// methodNotices returns lines for the output of a call. They name the fields that the receiver has
// lost without a refusal, as after a forced deployment, the replaced types, and a waiting message
// with other code.
func (x *execution) methodNotices() (lines []string) {
	if x.method == nil || !x.method.succeeded || x.method.removes {
		return nil
	}
	binding := x.process.receiver.binding
	if len(binding.Gone) > 0 && !binding.IsPartial {
		const text = `farm: %s no longer stores the field %s, but the namespace keeps the variable; "farm remove" removes it`
		lines = append(lines, fmt.Sprintf(text, x.key.receiver, strings.Join(binding.Gone, ", ")))
	}
	for _, sentence := range binding.Replaced {
		lines = append(lines, "farm: "+sentence)
	}
	if message := x.attempt.Assign.OtherCode; message != "" {
		const text = `farm: the message %s waits in this namespace, and still has other code; "farm deploy" gives all calls and messages the same code`
		lines = append(lines, fmt.Sprintf(text, message))
	}
	return lines
}

// oldCodeAdvice returns the remedy for a call that was refused after it had described its receiver,
// so that its code does not fit the namespace. It returns "" for other refusals, for new code, and
// in a deployment.
func (x *execution) oldCodeAdvice() string {
	if x.method == nil || x.method.binds == 0 || x.key.deployment != "" || x.attempt.Assign.HasNewCode {
		return ""
	}
	const text = `if this is a message or subtask, it still has the code of its sender, which may be old: run "farm deploy" with the new code, and then "farm task retry %s"`
	return fmt.Sprintf(text, x.attempt.Task)
}

// fillValue is fillResults for a method, whose only result is the value of the task.
func (x *execution) fillValue(o *api.Outcome) *outcome.Failure {
	results := &x.results
	switch {
	case x.method.callerError != "":
		return &outcome.Failure{Kind: outcome.Error, Message: x.method.callerError}
	case len(results.Failed) > 0:
		return results.Failure(results.Failed[0].Message)
	case len(results.Missing) > 0:
		o.ValueMissing = results.Missing[0].Message
	case results.Type != protocol.NoValue:
		o.Value = results.JSON[0]
	}
	o.Encoded = results.Encoded
	return nil
}

// sealMethod is Seal for a method that has succeeded. It adds the changes and the large messages.
func (x *execution) sealMethod(complete *api.Complete) attempts.Report {
	var arguments []chunk.Chunk
	var failure *outcome.Failure
	if !x.attempt.OnFastPath { // messages on the fast path keep their arguments
		arguments, failure = x.cfg.Namespaces.AttachArguments(complete.Submits)
	}
	if failure != nil {
		return x.attempt.Seal(x.attempt.NewReport(), failure)
	}
	report := x.attempt.Seal(complete, nil)
	if complete.Ending == api.Ending_SUCCESS {
		report.Chunks = append(report.Chunks, arguments...)
		complete.Removes = x.method.removes
		complete.VotesToStop = x.method.votesToStop
		x.subtasks.addTo(complete)
		// The agent needs these facts for a working copy and its memory.
		report.Process = x.process
		report.Kept = x.method.kept
		report.Held = x.process.heldBytes
		report.Resident, report.Fresh = x.process.meter.Growth(), x.process.meter.FreshPrivate
		if !complete.Removes {
			x.method.addChanges(&report, x.process.receiver)
		}
	}
	return report
}

// hasUncommittedChanges reports whether the process has changes that a report does not commit.
func (x *execution) hasUncommittedChanges(report attempts.Report) bool {
	hasChanges := x.method != nil && (x.method.succeeded || x.method.hasStatefulProcess)
	return hasChanges && report.GetEnding() != api.Ending_SUCCESS
}

// recordCall records the namespace of a process after the end of its attempt. applied reports
// whether the namespace has taken the report. The caller must hold the lock.
func (r *receiver) recordCall(call *methodCall, ns *attempts.CachedNamespace, applied bool) {
	r.namespace = ns
	ns.ReadsApart = !r.lendable
	if call.succeeded {
		// The report commits the new declarations, so the next call must not add them again.
		r.binding = schema.Binding{Types: r.binding.Types, Instances: r.binding.Instances}
		r.bound = applied
		r.declarations = ns.DeclarationsHash
	}
}
