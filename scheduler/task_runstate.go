package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// runState is what the scheduler has learnt about a task, as opposed to what its client has asked for.
// Most tasks have neither, so it shares the allocation and the tagged encoding of TaskOptions.
type runState struct {
	singledOut     bool            // the task runs alone until it loses a worker again, see settleLoss
	released       bool            // the task no longer holds Attached
	outsiders      outsiders       // see access_outsiders.go
	caller         callerTraits    // see task_answer.go
	standing       standing        // see transaction_held.go
	ownMessage     bool            // its parent has run in the same namespace, see task_messages.go
	startsLate     bool            // the task has had a delay or a start time, see TaskRecord.startsLate
	expiredMessage bool            // a failed message of the task has expired, see task_origin.go
	sentUnordered  bool            // see TaskRecord.SentUnordered
	postponed      bool            // the worker must repeat its report, see postponeReport
	namesake       bool            // see job_descent.go
	messageIndex   int32           // index in State.messages; not stored
	origin         string          // see task_origin.go
	files          *chunk.Manifest // see OutputFiles
	ranVersion     uint64          // see RanVersion
	sentFrom       string          // see SentFrom
	remarks        *remarks
	setbacks       *setbacks    // nil unless attempts of the live task have failed
	resumable      *resumable   // see worker_return.go
	race           *race        // see task_second.go
	tie            *tie         // see task_ties.go
	step           *stepLink    // see steps_tasks.go
	place          *keptPlace   // see job_place.go
	sending        *sending     // see task_sending.go
	sequels        *sequels     // see task_sequels.go
	confined       *confinement // see access_confinement.go
	deployment     *Deployment  // of a live call; not stored, see deployment_calls.go
}

// remarks are rare facts about a task. They share a pointer, so that the options of all
// other tasks take less memory. They are replaced, and never changed.
type remarks struct {
	timers     *string      // see TimerRemark
	duplicates []string     // pairs of IDs, see DuplicateSubtasks
	ledger     *ledgerFacts // see ledger.go
	stage      *stageFacts  // see pipeline_wait.go
}

// get returns a copy of the remarks, which can be nil.
func (r *remarks) get() remarks {
	if r == nil {
		return remarks{}
	}
	return *r
}

func (r *remarks) withTimers(text string) *remarks {
	c := r.get()
	c.timers = &text
	return &c
}

func (r *remarks) withDuplicates(pairs []string) *remarks {
	c := r.get()
	c.duplicates = pairs
	return &c
}

func (o *runState) setLedgerFacts(f *ledgerFacts) {
	c := o.remarks.get()
	c.ledger = f
	o.remarks = &c
}

func (o *runState) setStageFacts(f stageFacts) {
	c := o.remarks.get()
	c.stage = &f
	o.remarks = &c
}

// onlyStage returns the remarks for a task that takes over inputs, which are nil unless it belongs to a stage.
func (r *remarks) onlyStage() *remarks {
	if r.get().stage == nil {
		return nil
	}
	return &remarks{stage: r.stage}
}

// writeOfMessage writes the options that describe a message or a timer.
func (o *runState) writeOfMessage(w *optionWriter) {
	if o.ownMessage {
		w.put(optOwnMessage, nil)
	}
	if o.startsLate {
		w.put(optStartsLate, nil)
	}
	if o.origin != "" {
		w.put(optOrigin, wire.AppendString(w.scratch[:0], o.origin))
	}
	if o.expiredMessage {
		w.put(optExpired, nil)
	}
	if o.tie != nil {
		w.put(optTie, o.tie.append(w.scratch[:0]))
	}
	if o.step != nil {
		w.put(optStep, o.step.append(w.scratch[:0]))
	}
	if o.sentUnordered {
		w.put(optUnordered, nil)
	}
	if o.sending != nil {
		w.put(optSending, o.sending.append(w.scratch[:0]))
	}
	if o.sequels != nil {
		w.put(optSequels, o.sequels.append(w.scratch[:0]))
	}
}

// writeForPeople writes the options that only explain a task.
func (o *runState) writeForPeople(w *optionWriter) {
	if o.ranVersion != 0 {
		w.put(optRanVersion, wire.AppendUint(w.scratch[:0], o.ranVersion))
	}
	if o.sentFrom != "" {
		w.put(optSentFrom, wire.AppendString(w.scratch[:0], o.sentFrom))
	}
	if text := o.remarks.get().timers; text != nil {
		w.put(optTimerRemark, wire.AppendString(w.scratch[:0], *text))
	}
}

// set decodes the field with a tag, and reports whether it knows the tag.
func (o *runState) set(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optStanding:
		o.standing = standing(r.Byte())
	case optCaller:
		o.caller = callerTraits(r.Byte())
	case optOutsiders:
		o.outsiders = outsiders(r.Byte())
	case optConfined:
		o.confined = readConfinement(r)
	case optDuplicates:
		o.remarks = o.remarks.withDuplicates(readStrings(r))
	case optRace:
		o.race = readRace(r)
	case optSingledOut:
		o.singledOut = true
	case optPostponed:
		o.postponed = true
	case optReleased:
		o.released = true
	case optFiles:
		o.files = new(chunk.ReadManifest(r))
	case optSetbacks:
		o.setbacks = readSetbacks(r)
	case optResumable:
		o.resumable = readResumable(r)
	case optOwnMessage:
		o.ownMessage = true
	case optStartsLate:
		o.startsLate = true
	case optOrigin:
		o.origin = r.String()
	case optExpired:
		o.expiredMessage = true
	case optUnordered:
		o.sentUnordered = true
	case optStep:
		o.step = readStepLink(r)
	case optPlace:
		o.place = readKeptPlace(r)
	case optSending:
		o.sending = readSending(r)
	case optSequels:
		o.sequels = readSequels(r)
	case optLedger:
		o.setLedgerFacts(readLedgerFacts(r))
	case optStage:
		o.setStageFacts(readStageFacts(r))
	case optNamesake:
		o.namesake = true
	case optTie:
		o.tie = readTie(r)
	case optRanVersion:
		o.ranVersion = r.Uint()
	case optSentFrom:
		o.sentFrom = r.String()
	case optTimerRemark:
		o.remarks = o.remarks.withTimers(r.String())
	default:
		return false
	}
	return true
}

// none reports whether the record needs no field. Those that it omits occur only beside an option.
func (o *runState) none() bool {
	explains := o.ranVersion != 0 || o.sentFrom != "" || o.remarks != nil || o.sequels != nil
	ofMessage := o.ownMessage || o.startsLate || o.origin != "" || o.expiredMessage || o.step != nil || o.sentUnordered
	ofAttempts := o.race != nil || o.setbacks != nil || o.resumable != nil || o.postponed || o.place != nil
	ofFiles := o.released || o.files != nil
	ofDescent := o.confined != nil || o.sending != nil || o.namesake
	return !explains && !ofMessage && !ofAttempts && !ofFiles && !ofDescent
}
