package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// RunState has the facts that the scheduler has learnt about a task, as opposed to the options that
// its client has asked for. Most tasks have neither, so it shares the allocation and the tagged
// encoding of TaskOptions. The small fields of neighbouring groups stand together, so that they
// fill only two words.
type RunState struct {
	// Attempts and what they leave.

	failedAttempts *FailedAttempts  // workers on which the live task has failed, or nil
	Resumable      *Resumable       // lost attempt that continues if its worker returns, or nil
	Speculation    *TaskSpeculation // second attempt that a straggler has or has had, or nil
	Place          *KeptPlace       // position in the order that it has taken over from another task
	Files          *chunk.Manifest  // bundle of the files that the task has created, or nil
	SingledOut     bool             // it may have killed workers, and runs alone until it loses one again
	Postponed      bool             // its worker must repeat the report in a later log entry

	// Transactions.

	Standing Standing // whether it stands in its namespace queues, or aside for a limit

	// Jobs.

	unrelatedID bool // its ID looks like that of a job's task, but it does not come from that job

	// Attachments.

	Released bool // it no longer holds TaskOptions.Attached, so these files can be gone

	// Rights.

	Outsiders Outsiders    // whether other tokens than its own have started or chosen it
	Caller    callerTraits // whether the caller of a method waits, and what it may do
	Confined  *Confinement // further tokens whose patterns its namespaces must match

	// Calls of deployed methods.

	Deployment *Deployment // supplies the code of a live call; not stored
	ranVersion uint64      // version of the deployment in the current or last attempt

	// Messages and timers.

	Origin         string   // ID of the client's task that has caused the message
	SentFrom       string   // namespace whose method has sent it, unless that is its own
	Binding        *Binding // set in a named timer, a request and a reply
	MessageIndex   int32    // index among the live messages of its namespace; not stored
	OwnMessage     bool     // its parent has run in the same namespace
	StartsLate     bool     // it was submitted with a delay or a start time
	ExpiredMessage bool     // a failed message that it has caused is no longer kept

	// Steps and loops.

	SentUnordered bool      // it has sent a message to another namespace, outside all steps
	Step          *StepLink // step of which it is a part or a message, or nil
	Sending       *Sending  // what a message of a step knows about its sender

	// Rare facts.

	laterEvents *LaterEvents // events after its failure that speak against a retry
	Remarks     *Remarks     // the rarest facts, or nil
}

// none reports whether the RunState adds nothing to the task's record. It need not test Standing,
// Outsiders, Caller, Binding and SingledOut, which occur only beside an option.
func (o *RunState) none() bool {
	explains := o.ranVersion != 0 || o.SentFrom != "" || o.Remarks != nil || o.laterEvents != nil
	ofMessage := o.OwnMessage || o.StartsLate || o.Origin != "" || o.ExpiredMessage || o.Step != nil || o.SentUnordered
	ofAttempts := o.Speculation != nil || o.failedAttempts != nil || o.Resumable != nil || o.Postponed || o.Place != nil
	ofFiles := o.Released || o.Files != nil
	ofDescent := o.Confined != nil || o.Sending != nil || o.unrelatedID
	return !explains && !ofMessage && !ofAttempts && !ofFiles && !ofDescent
}

// writeOfMessage writes the options that describe a message or a timer.
func (o *RunState) writeOfMessage(w *optionWriter) {
	if o.OwnMessage {
		w.put(optOwnMessage, nil)
	}
	if o.StartsLate {
		w.put(optStartsLate, nil)
	}
	if o.Origin != "" {
		w.put(optOrigin, wire.AppendString(w.scratch[:0], o.Origin))
	}
	if o.ExpiredMessage {
		w.put(optExpired, nil)
	}
	if o.Binding != nil {
		w.put(optBinding, o.Binding.append(w.scratch[:0]))
	}
	if o.Step != nil {
		w.put(optStep, o.Step.append(w.scratch[:0]))
	}
	if o.SentUnordered {
		w.put(optUnordered, nil)
	}
	if o.Sending != nil {
		w.put(optSending, o.Sending.append(w.scratch[:0]))
	}
	if o.laterEvents != nil {
		w.put(optLaterEvents, o.laterEvents.append(w.scratch[:0]))
	}
}

// writeForPeople writes the options that only explain a task.
func (o *RunState) writeForPeople(w *optionWriter) {
	if o.ranVersion != 0 {
		w.put(optRanVersion, wire.AppendUint(w.scratch[:0], o.ranVersion))
	}
	if o.SentFrom != "" {
		w.put(optSentFrom, wire.AppendString(w.scratch[:0], o.SentFrom))
	}
	if text := o.Remarks.Get().timers; text != nil {
		w.put(optTimerRemark, wire.AppendString(w.scratch[:0], *text))
	}
}

// set decodes the field with a tag, and reports whether it knows the tag.
func (o *RunState) set(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optStanding:
		o.Standing = Standing(r.Byte())
	case optCaller:
		o.Caller = callerTraits(r.Byte())
	case optOutsiders:
		o.Outsiders = Outsiders(r.Byte())
	case optConfined:
		o.Confined = readConfinement(r)
	case optDuplicates:
		o.Remarks = o.Remarks.withDuplicates(ReadStrings(r))
	case optSpeculation:
		o.Speculation = readTaskSpeculation(r)
	case optSingledOut:
		o.SingledOut = true
	case optPostponed:
		o.Postponed = true
	case optReleased:
		o.Released = true
	case optFiles:
		o.Files = new(chunk.ReadManifest(r))
	case optFailedAttempts:
		o.failedAttempts = readFailedAttempts(r)
	case optResumable:
		o.Resumable = readResumable(r)
	case optOwnMessage:
		o.OwnMessage = true
	case optStartsLate:
		o.StartsLate = true
	case optOrigin:
		o.Origin = r.String()
	case optExpired:
		o.ExpiredMessage = true
	case optUnordered:
		o.SentUnordered = true
	case optStep:
		o.Step = readStepLink(r)
	case optPlace:
		o.Place = readKeptPlace(r)
	case optSending:
		o.Sending = readSending(r)
	case optLaterEvents:
		o.laterEvents = readLaterEvents(r)
	case optLedger:
		o.SetLedgerFacts(readLedgerFacts(r))
	case optStage:
		o.setStageFacts(readStageFacts(r))
	case optNamesake:
		o.unrelatedID = true
	case optBinding:
		o.Binding = readBinding(r)
	case optRanVersion:
		o.ranVersion = r.Uint()
	case optSentFrom:
		o.SentFrom = r.String()
	case optTimerRemark:
		o.Remarks = o.Remarks.withTimers(r.String())
	default:
		return false
	}
	return true
}

// Remarks are rare facts about a task. They share a pointer, so that the options of all
// other tasks take less memory. They are replaced, and never changed.
type Remarks struct {
	timers     *string      // text about timers, which a removal, restore or fork leaves for people
	Duplicates []string     // pairs of IDs: a dropped subtask, and the holder of its unique key
	ledger     *LedgerFacts // how the task is named in the receipts of namespaces
	stage      *StageFacts  // what a task of a pipeline has found in the earlier jobs
}

// Get returns a copy of the remarks, which can be nil.
func (r *Remarks) Get() Remarks {
	if r == nil {
		return Remarks{}
	}
	return *r
}

func (r *Remarks) withTimers(text string) *Remarks {
	c := r.Get()
	c.timers = &text
	return &c
}

func (r *Remarks) withDuplicates(pairs []string) *Remarks {
	c := r.Get()
	c.Duplicates = pairs
	return &c
}

// SetLedgerFacts replaces the facts about the task that concern receipts.
func (o *RunState) SetLedgerFacts(f *LedgerFacts) {
	c := o.Remarks.Get()
	c.ledger = f
	o.Remarks = &c
}

func (o *RunState) setStageFacts(f StageFacts) {
	c := o.Remarks.Get()
	c.stage = &f
	o.Remarks = &c
}

// OnlyStage returns the remarks for a task that takes over inputs of this one. They have only the
// StageFacts, and are nil if there are none.
func (r *Remarks) OnlyStage() *Remarks {
	if r.Get().stage == nil {
		return nil
	}
	return &Remarks{stage: r.stage}
}
