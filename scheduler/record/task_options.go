package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// TaskOptions are the optional settings of a task. The zero value takes no space in the log and the
// state.
//
// The encoding has only the options that are set, each with a tag, in ascending order of tags.
// A new option therefore needs no new type of command or record.
type TaskOptions struct {
	// Needs are the labels and handlers that a worker must have, sorted. A label is
	// "label:key=value", a handler "handler:name". A worker with handlers only gets tasks that
	// need one.
	Needs []string
	// Queue is the queue of the task. Empty means DefaultQueue.
	Queue string
	// Key is the key of the task in its queue. Without a key, the limits of keys do not apply.
	Key string
	// Unique prevents that two tasks have the same unique key. nil means that the task has
	// none.
	Unique *UniqueKey
	Timing
	// Span is the range of inputs of a task in an ordered job, or from the level JobRules in any
	// map.
	Span Span
	// Sharing is nil unless the task imports namespaces or has waited for a condition.
	Sharing *Sharing
	// Trace is the W3C traceparent of the span that submitted the task, see SetTrace.
	Trace string
	// Work is the kind of work that a worker runs. It is empty for a cell, and for a handler, which
	// Needs names.
	Work string
	// Requires is nil unless the task asks for resources or states a duration.
	Requires *Requirements
	// Attached is nil unless the task has attachments of its own: a program, shared files or input
	// files.
	Attached *Attachments
	// Fingerprint is nil unless the task can reuse a result, or give its own to others.
	Fingerprint *WorkFingerprint
	// FailAfterLosses is the number of lost workers that fails the task. 0 means MaxLosses + 1, and
	// -1 that no number does.
	FailAfterLosses int32

	RunState
}

// Prefixes of the labels and handlers in TaskOptions.Needs and Worker.Has.
const (
	NeedLabel   = "label:"
	NeedHandler = kinds.HandlerPrefix
)

// Limits of labels and handlers.
const (
	MaxNeeds      = 16             // that a task needs
	MaxHas        = 1_024          // that a worker has
	MaxNeedsBytes = MaxIDBytes * 3 // bytes of one
)

// Allowed checks the options of a client without the state. horizon is the longest time in
// nanoseconds from now to a deadline.
func (o *TaskOptions) Allowed(horizon int64) Result {
	if o == nil {
		return Result{Code: OK}
	}
	switch {
	case o.Queue != "" && !ValidName(o.Queue):
		return Refuse(Invalid, "a queue's name is not a name: %q", o.Queue)
	case o.Span.First > MaxPosition || o.Span.Count > MaxPosition:
		return Refuse(Invalid, "the task has inputs %d to %d of its job, which cannot be", o.Span.First, o.Span.First+o.Span.Count)
	case len(o.Key) > MaxKeyBytes:
		return Refuse(Limit, "the task's key has %d bytes, the limit is %d", len(o.Key), MaxKeyBytes)
	case len(o.Trace) > MaxTraceBytes:
		return Refuse(Limit, "the task's trace has %d bytes, the limit is %d", len(o.Trace), MaxTraceBytes)
	}
	if o.Unique != nil {
		if r := o.Unique.allowed(); r.Code != OK {
			return r
		}
	}
	if r := o.Timing.allowed(horizon); r.Code != OK {
		return r
	}
	return PropertiesAllowed("the task needs", o.Needs, MaxNeeds)
}

// PropertiesAllowed checks a list of labels and handlers. what is the beginning of each refusal,
// such as "the task needs".
func PropertiesAllowed(what string, properties []string, limit int) Result {
	if len(properties) > limit {
		return Refuse(Limit, "%s %d things, the limit is %d", what, len(properties), limit)
	}
	for i, property := range properties {
		isInOrder := i == 0 || properties[i-1] < property
		if property == "" || len(property) > MaxNeedsBytes || !isInOrder {
			return Refuse(Invalid, "%s %q: names are of 1 to %d bytes, sorted, each once", what, property, MaxNeedsBytes)
		}
	}
	return Result{Code: OK}
}

// Clone copies the options of a command, whose bytes belong to the log. Of the RunState it copies
// only the Members and the fields about rights, and of Sharing only the imports.
func (o *TaskOptions) Clone() *TaskOptions {
	copied := &TaskOptions{
		Needs: slices.Clone(o.Needs), Queue: o.Queue, Key: o.Key, Timing: o.Timing.clone(), Span: o.Span,
		Trace: o.Trace, Work: o.Work, FailAfterLosses: o.FailAfterLosses,
		// Tasks share these three, because they never change.
		Requires: o.Requires, Attached: o.Attached, Fingerprint: o.Fingerprint,
	}
	copied.Outsiders, copied.Confined, copied.Caller = o.Outsiders, o.Confined, o.Caller
	if members := o.Members(); members != nil {
		copied.SetMembers(members)
	}
	if o.Unique != nil {
		copied.Unique = new(*o.Unique)
	}
	if imports := o.Imports(); len(imports) > 0 {
		copied.Sharing = &Sharing{Imports: slices.Clone(imports)}
	}
	return copied
}

// None reports whether no option is set.
func (o *TaskOptions) None() bool {
	switch {
	case o == nil:
		return true
	case len(o.Needs) > 0 || o.Queue != "" || o.Key != "" || o.Span.Count > 0: // the most common options
		return false
	case o.FailAfterLosses != 0, o.Attached != nil, o.Fingerprint != nil, !o.RunState.none():
		return false
	}
	return o.Unique == nil && o.Sharing == nil && o.Trace == "" && o.Work == "" && o.Requires == nil && o.Timing.none()
}

// WorkKind returns the kind of work of a task that a worker runs. o can be nil.
func (o *TaskOptions) WorkKind() *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// Tags of options, except those of Timing. A tag is never used again for another option.
const (
	optNeeds          = 1
	optQueue          = 2
	optKey            = 3
	optUnique         = 4
	optSpan           = 40
	optSharing        = 50
	optStanding       = 55
	optTrace          = 60
	optWork           = 70
	optRequires       = 80
	optAttached       = 100
	optReleased       = 101
	optFiles          = 102
	optFailedAttempts = 110
	optResumable      = 120
	optLossLimit      = 130
	optSingledOut     = 131
	optPostponed      = 132
	optFingerprint    = 180
	optCaller         = 185
	optOutsiders      = 190
	optRanVersion     = 191
	optSentFrom       = 192
	optTimerRemark    = 193
	optConfined       = 195
	optOwnMessage     = 196
	optStartsLate     = 197
	optOrigin         = 198
	optExpiredMessage = 199
	optBinding        = 200
	optStep           = 205
	optSentUnordered  = 206
	optSending        = 207
	optLaterEvents    = 208
	optDuplicates     = 210
	optPlace          = 220
	optUnrelatedID    = 221
	optReuseTerms     = 225
	optReusedRun      = 226
	optSpeculation    = 240
	optLedger         = 250
	optStage          = 251
	optMembers        = 252
	optPassed         = 253
	optNewest         = optPassed
)

// Append appends the number of the options that are set, and then each with its tag.
func (o *TaskOptions) Append(b []byte) []byte {
	w := optionWriter{out: append(b, 0)} // the 0 is a placeholder for the number
	o.write(&w)
	w.out[len(b)] = byte(w.count) // there are fewer than 128 options, so the number takes one byte
	return w.out
}

// optionWriter encodes options, and counts them.
type optionWriter struct {
	out     []byte
	count   int
	scratch [128]byte // buffer for the value of one option
}

func (w *optionWriter) put(tag uint64, value []byte) {
	w.out = wire.AppendBytes(wire.AppendUint(w.out, tag), value)
	w.count++
}

// write writes the options that are set. Their tags must ascend, so the calls for the fields of
// Timing and RunState stand between the others.
func (o *TaskOptions) write(w *optionWriter) {
	if len(o.Needs) > 0 {
		w.put(optNeeds, AppendStrings(w.scratch[:0], o.Needs))
	}
	if o.Queue != "" {
		w.put(optQueue, wire.AppendString(w.scratch[:0], o.Queue))
	}
	if o.Key != "" {
		w.put(optKey, wire.AppendString(w.scratch[:0], o.Key))
	}
	if o.Unique != nil {
		w.put(optUnique, o.Unique.append(w.scratch[:0]))
	}
	o.Timing.write(w)
	if o.Span.Count > 0 {
		w.put(optSpan, o.Span.append(w.scratch[:0]))
	}
	if o.Sharing != nil {
		w.put(optSharing, o.Sharing.append(w.scratch[:0]))
	}
	if o.Standing != InNamespaceQueues {
		w.put(optStanding, append(w.scratch[:0], byte(o.Standing)))
	}
	if o.Trace != "" {
		w.put(optTrace, wire.AppendString(w.scratch[:0], o.Trace))
	}
	if o.Work != "" {
		w.put(optWork, wire.AppendString(w.scratch[:0], o.Work))
	}
	if o.Requires != nil {
		w.put(optRequires, o.Requires.append(w.scratch[:0]))
	}
	if o.Attached != nil {
		w.put(optAttached, o.Attached.append(nil))
	}
	if o.Released {
		w.put(optReleased, nil)
	}
	if o.Files != nil {
		w.put(optFiles, o.Files.AppendTo(nil))
	}
	if o.failedAttempts != nil {
		w.put(optFailedAttempts, o.failedAttempts.append(w.scratch[:0]))
	}
	if o.Resumable != nil {
		w.put(optResumable, o.Resumable.append(w.scratch[:0]))
	}
	if o.FailAfterLosses != 0 {
		w.put(optLossLimit, wire.AppendInt(w.scratch[:0], int64(o.FailAfterLosses)))
	}
	if o.SingledOut {
		w.put(optSingledOut, nil)
	}
	if o.Postponed {
		w.put(optPostponed, nil)
	}
	if o.Fingerprint != nil {
		w.put(optFingerprint, o.Fingerprint.append(w.scratch[:0]))
	}
	if o.Caller != 0 {
		w.put(optCaller, append(w.scratch[:0], byte(o.Caller)))
	}
	if o.Outsiders != 0 {
		w.put(optOutsiders, append(w.scratch[:0], byte(o.Outsiders)))
	}
	o.writeExplanations(w)
	if o.Confined != nil {
		w.put(optConfined, o.Confined.append(w.scratch[:0]))
	}
	o.writeMessageOptions(w)
	if pairs := o.Remarks.Get().Duplicates; pairs != nil {
		w.put(optDuplicates, AppendStrings(nil, pairs))
	}
	if o.Place != nil {
		w.put(optPlace, o.Place.append(w.scratch[:0]))
	}
	if o.unrelatedID {
		w.put(optUnrelatedID, nil)
	}
	o.writeReuseOptions(w)
	if o.Speculation != nil {
		w.put(optSpeculation, o.Speculation.append(nil))
	}
	if facts := o.Remarks.Get().ledger; facts != nil {
		w.put(optLedger, facts.append(w.scratch[:0]))
	}
	o.writeStageOptions(w)
}

// writeStageOptions writes what only the task of a stage has.
func (o *TaskOptions) writeStageOptions(w *optionWriter) {
	if facts := o.Remarks.Get().stage; facts != nil {
		w.put(optStage, facts.append(w.scratch[:0]))
	}
	if members := o.Members(); members != nil {
		w.put(optMembers, members.append(w.scratch[:0]))
	}
	if passed := o.Remarks.Get().passed; passed != nil {
		w.put(optPassed, appendPassed(nil, passed))
	}
}

// writeReuseOptions writes the parts of the fingerprint that have tags of their own.
func (o *TaskOptions) writeReuseOptions(w *optionWriter) {
	fingerprint := o.Fingerprint
	if fingerprint == nil {
		return
	}
	if fingerprint.Terms != (ReuseTerms{}) {
		w.put(optReuseTerms, fingerprint.Terms.append(w.scratch[:0]))
	}
	if fingerprint.RanAt != 0 {
		w.put(optReusedRun, wire.AppendInt(w.scratch[:0], fingerprint.RanAt))
	}
}

// ReadOptions decodes the result of [TaskOptions.Append]. Errors: wire.ErrCorrupt, *VersionError.
func ReadOptions(r *wire.Reader) (*TaskOptions, error) {
	options := &TaskOptions{}
	var lastTag uint64
	for range r.Count() {
		tag, value := r.Uint(), r.Bytes()
		if r.Err() != nil {
			break
		}
		if tag <= lastTag { // tags must ascend
			return nil, wire.ErrCorrupt
		}
		if err := options.set(tag, wire.NewReader(value)); err != nil {
			return nil, err
		}
		lastTag = tag
	}
	return options, r.Err()
}

// set decodes the option with a tag.
func (o *TaskOptions) set(tag uint64, r *wire.Reader) error {
	switch tag {
	case optNeeds:
		o.Needs = ReadStrings(r)
	case optQueue:
		o.Queue = r.String()
	case optKey:
		o.Key = r.String()
	case optUnique:
		o.Unique = readUnique(r)
	case optSharing:
		o.Sharing = readSharing(r)
	case optSpan:
		o.Span = readSpan(r)
	case optTrace:
		o.Trace = r.String()
	case optWork:
		o.Work = r.String()
	case optRequires:
		o.Requires = readRequirements(r)
	case optAttached:
		o.Attached = ReadAttachments(r)
	case optLossLimit:
		o.FailAfterLosses = int32(r.Int())
	case optFingerprint:
		o.Fingerprint = readWorkFingerprint(r)
	case optReuseTerms: // this tag and the next complete the fingerprint, whose tag is lower
		if o.Fingerprint == nil {
			return wire.ErrCorrupt
		}
		o.Fingerprint.Terms = readReuseTerms(r)
	case optReusedRun:
		if o.Fingerprint == nil {
			return wire.ErrCorrupt
		}
		o.Fingerprint.RanAt = r.Int()
	default:
		if !o.RunState.set(tag, r) && !o.Timing.set(tag, r) {
			return &VersionError{What: "task option", Got: clampToByte(tag), Want: optNewest}
		}
	}
	return r.Done()
}
