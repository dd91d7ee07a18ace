package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// RunState has the facts that the scheduler has learnt about a task, as opposed to the options that
// its client has asked for. Most tasks have neither facts nor options, so RunState shares the
// allocation and the tagged encoding of TaskOptions. The small fields of neighbouring groups stand
// together, so that they fill only two words.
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
func (s *RunState) none() bool {
	hasExplanations := s.ranVersion != 0 || s.SentFrom != "" || s.Remarks != nil || s.laterEvents != nil
	hasMessageFacts := s.OwnMessage || s.StartsLate || s.Origin != "" || s.ExpiredMessage || s.Step != nil || s.SentUnordered
	hasAttemptFacts := s.Speculation != nil || s.failedAttempts != nil || s.Resumable != nil || s.Postponed || s.Place != nil
	hasFileFacts := s.Released || s.Files != nil
	hasDescentFacts := s.Confined != nil || s.Sending != nil || s.unrelatedID
	return !hasExplanations && !hasMessageFacts && !hasAttemptFacts && !hasFileFacts && !hasDescentFacts
}

// writeMessageOptions writes the options that describe a message or a timer.
func (s *RunState) writeMessageOptions(w *optionWriter) {
	if s.OwnMessage {
		w.put(optOwnMessage, nil)
	}
	if s.StartsLate {
		w.put(optStartsLate, nil)
	}
	if s.Origin != "" {
		w.put(optOrigin, wire.AppendString(w.scratch[:0], s.Origin))
	}
	if s.ExpiredMessage {
		w.put(optExpiredMessage, nil)
	}
	if s.Binding != nil {
		w.put(optBinding, s.Binding.append(w.scratch[:0]))
	}
	if s.Step != nil {
		w.put(optStep, s.Step.append(w.scratch[:0]))
	}
	if s.SentUnordered {
		w.put(optSentUnordered, nil)
	}
	if s.Sending != nil {
		w.put(optSending, s.Sending.append(w.scratch[:0]))
	}
	if s.laterEvents != nil {
		w.put(optLaterEvents, s.laterEvents.append(w.scratch[:0]))
	}
}

// writeExplanations writes the options that only explain a task.
func (s *RunState) writeExplanations(w *optionWriter) {
	if s.ranVersion != 0 {
		w.put(optRanVersion, wire.AppendUint(w.scratch[:0], s.ranVersion))
	}
	if s.SentFrom != "" {
		w.put(optSentFrom, wire.AppendString(w.scratch[:0], s.SentFrom))
	}
	if text := s.Remarks.Get().timers; text != nil {
		w.put(optTimerRemark, wire.AppendString(w.scratch[:0], *text))
	}
}

// set decodes the field with a tag, and reports whether it knows the tag.
func (s *RunState) set(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optStanding:
		s.Standing = Standing(r.Byte())
	case optCaller:
		s.Caller = callerTraits(r.Byte())
	case optOutsiders:
		s.Outsiders = Outsiders(r.Byte())
	case optConfined:
		s.Confined = readConfinement(r)
	case optDuplicates:
		s.Remarks = s.Remarks.withDuplicates(ReadStrings(r))
	case optSpeculation:
		s.Speculation = readTaskSpeculation(r)
	case optSingledOut:
		s.SingledOut = true
	case optPostponed:
		s.Postponed = true
	case optReleased:
		s.Released = true
	case optFiles:
		s.Files = new(chunk.ReadManifest(r))
	case optFailedAttempts:
		s.failedAttempts = readFailedAttempts(r)
	case optResumable:
		s.Resumable = readResumable(r)
	case optOwnMessage:
		s.OwnMessage = true
	case optStartsLate:
		s.StartsLate = true
	case optOrigin:
		s.Origin = r.String()
	case optExpiredMessage:
		s.ExpiredMessage = true
	case optSentUnordered:
		s.SentUnordered = true
	case optStep:
		s.Step = readStepLink(r)
	case optPlace:
		s.Place = readKeptPlace(r)
	case optSending:
		s.Sending = readSending(r)
	case optLaterEvents:
		s.laterEvents = readLaterEvents(r)
	case optLedger:
		s.SetLedgerFacts(readLedgerFacts(r))
	case optUnrelatedID:
		s.unrelatedID = true
	case optBinding:
		s.Binding = readBinding(r)
	case optRanVersion:
		s.ranVersion = r.Uint()
	case optSentFrom:
		s.SentFrom = r.String()
	case optTimerRemark:
		s.Remarks = s.Remarks.withTimers(r.String())
	default:
		return s.setOfStage(tag, r)
	}
	return true
}

// setOfStage is set for the fields that only the task of a stage has.
func (s *RunState) setOfStage(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optStage:
		s.setStageFacts(readStageFacts(r))
	case optMembers:
		s.SetMembers(readTaskMembers(r))
	case optPassed:
		s.SetPassed(readPassed(r))
	default:
		return false
	}
	return true
}

// Remarks are rare facts about a task. They are behind one pointer, so that the options of all
// other tasks take less memory. Tasks can share their Remarks, so each change makes a copy.
type Remarks struct {
	timers     *string       // text about timers, which a removal, restore or fork leaves for people
	Duplicates []string      // pairs of IDs: a dropped subtask, and the holder of its unique key
	ledger     *LedgerFacts  // how the task is named in the receipts of namespaces
	stage      *StageFacts   // what a task of a pipeline has found in the earlier jobs
	members    Members       // the inputs of the earlier jobs that it needs, if its stage groups or spreads
	passed     []PassedFiles // the received files that belong to its product
}

// Get returns a copy of the remarks, which can be nil.
func (r *Remarks) Get() Remarks {
	if r == nil {
		return Remarks{}
	}
	return *r
}

func (r *Remarks) withTimers(text string) *Remarks {
	copied := r.Get()
	copied.timers = &text
	return &copied
}

func (r *Remarks) withDuplicates(pairs []string) *Remarks {
	copied := r.Get()
	copied.Duplicates = pairs
	return &copied
}

// SetLedgerFacts replaces the facts about the task that concern receipts.
func (s *RunState) SetLedgerFacts(f *LedgerFacts) {
	copied := s.Remarks.Get()
	copied.ledger = f
	s.Remarks = &copied
}

func (s *RunState) setStageFacts(f StageFacts) {
	copied := s.Remarks.Get()
	copied.stage = &f
	s.Remarks = &copied
}

// OnlyStage returns the remarks for a task that takes over inputs of this one. They have only the
// StageFacts and the Members, and are nil if there are none.
func (r *Remarks) OnlyStage() *Remarks {
	if r == nil || (r.stage == nil && r.members == nil) {
		return nil
	}
	return &Remarks{stage: r.stage, members: r.members}
}
