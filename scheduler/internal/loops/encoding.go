package loops

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// This file encodes and decodes the records of a step. The progress is one record: a fixed
// beginning, and then a tag and a value for each feature that the step uses. Its group and its task
// rarely change, so Store.Define writes them to a second record. All of these formats are frozen.
// After Record and Decode, the file has a pair of functions for each tagged value: append writes
// the fields, and read takes them in the same order.

// Record returns the encoded progress of a step.
func (s *Step) Record() []byte {
	b := wire.AppendString([]byte{record.RecordVersion}, s.ID)
	b = wire.AppendString(b, s.By)
	b = wire.AppendString(b, s.Refusal)
	b = wire.AppendString(b, s.UndoneBy)
	b = wire.AppendInt(b, s.Began)
	b = wire.AppendInt(b, s.Active)
	b = wire.AppendInt(b, s.Wake)
	for _, n := range s.numbers() {
		b = wire.AppendUint(b, *n)
	}
	for _, flag := range s.flags() {
		b = wire.AppendBool(b, *flag)
	}
	b = wire.AppendBytes(b, s.Members)
	tagged := s.appendTagged(nil)
	// Removed and Kept have no tags, so they are present whenever tagged fields follow.
	if s.Removed+s.Kept > 0 || len(tagged) > 0 {
		b = wire.AppendUint(b, s.Removed)
		b = wire.AppendUint(b, s.Kept)
	}
	return append(b, tagged...)
}

// numbers returns the numeric fields in the order of the record.
func (p *Progress) numbers() []*uint64 {
	return []*uint64{
		&p.Serial, &p.lastChangeOrder, &p.Resumed, &p.ResumeFrom,
		&p.Rounds, &p.Round, &p.Done, &p.Created, &p.Superstep, &p.Failed, &p.AloneAt,
	}
}

// flags returns the boolean fields in the order of the record.
func (p *Progress) flags() []*bool {
	return []*bool{&p.Alone, &p.Sealed, &p.Holds, &p.Ending, &p.Undone, &p.Stopping, &p.Agreed, &p.Refused, &p.Shared, &p.TookBack}
}

// Tags of the fields at the end of a step's record. A field that is zero is left out, so earlier
// releases can read the record of a step that uses nothing new.
const (
	tagStoreInterval   = 10
	tagPace            = 11
	tagShortage        = 16
	tagRestart         = 20
	tagHadStoreEvery   = 25
	tagFastPath        = 30
	tagFastPathBackoff = 31
	tagSlotReservation = 35
	tagCadence         = 40
	tagBufferedEffects = 41
	tagCatchUp         = 42
	tagEarlyStore      = 50
	tagSteering        = 55
	tagCut             = 65
	tagTrace           = 70
)

// appendTagged appends a tag and a value for each further field, by ascending tags.
func (s *Step) appendTagged(b []byte) []byte {
	interval := &s.StoreInterval
	if interval.IsUsed() {
		b = appendField(b, tagStoreInterval, interval.append(nil))
	}
	if interval.Pace != (pace{}) {
		b = appendField(b, tagPace, interval.Pace.append(nil))
	}
	if interval.shortage.isActive() {
		b = appendField(b, tagShortage, interval.shortage.append(nil))
	}
	if s.Continued != 0 || s.Interrupted || s.Repaired {
		value := wire.AppendUint(nil, s.Continued)
		value = wire.AppendBool(value, s.Interrupted)
		value = wire.AppendBool(value, s.Repaired)
		b = appendField(b, tagRestart, value)
	}
	if s.HadStoreEvery {
		b = appendField(b, tagHadStoreEvery, nil) // the tag alone means true
	}
	if interval.FastPath.phase != noFastPath {
		b = appendField(b, tagFastPath, interval.FastPath.append(nil))
	}
	if interval.Backoff != (fastPathBackoff{}) {
		b = appendField(b, tagFastPathBackoff, interval.Backoff.append(nil))
	}
	if s.SlotReservation.exists() {
		b = appendField(b, tagSlotReservation, s.SlotReservation.append(nil))
	}
	if interval.cadence != (cadence{}) {
		b = appendField(b, tagCadence, interval.cadence.append(nil))
	}
	if interval.effects.count > 0 {
		b = appendField(b, tagBufferedEffects, interval.effects.append(nil))
	}
	if interval.catchUp != (catchUpPlan{}) {
		b = appendField(b, tagCatchUp, interval.catchUp.append(nil))
	}
	if s.earlyStore != (earlyStorePlan{}) {
		b = appendField(b, tagEarlyStore, s.earlyStore.append(nil))
	}
	if s.steering.phase != unsteered {
		b = appendField(b, tagSteering, s.steering.append(nil))
	}
	if s.cut.isOrdered() {
		b = appendField(b, tagCut, s.cut.append(nil))
	}
	if s.Trace != (record.StepTrace{}) {
		b = appendField(b, tagTrace, s.Trace.Append(nil))
	}
	return b
}

func appendField(b []byte, tag uint64, value []byte) []byte {
	b = wire.AppendUint(b, tag)
	return wire.AppendBytes(b, value)
}

// Decode reads the result of Step.Record, and the record of that step's group.
func (s *Store) Decode(b []byte) (step *Step, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "step record", Got: v, Want: record.RecordVersion}
	}
	step = readStepHead(r)
	for _, n := range step.numbers() {
		*n = r.Uint()
	}
	for _, flag := range step.flags() {
		*flag = r.Bool()
	}
	step.Members = bytes.Clone(r.Bytes())
	if len(r.Rest()) > 0 {
		step.Removed, step.Kept = r.Uint(), r.Uint()
	}
	for len(r.Rest()) > 0 && r.Err() == nil {
		if err := step.readTagged(r.Uint(), wire.NewReader(r.Bytes())); err != nil {
			return nil, err
		}
	}

	// The second record has the group, the task, and the fields that a plain step lends to its
	// messages (its loan).
	definition := wire.NewReader(s.records.Get(StepGroupPrefix + step.ID))
	version := definition.Byte()
	step.Group = record.ReadStrings(definition)
	if step.Task, err = record.ReadStepTask(definition); err != nil {
		return nil, err
	}
	step.Task = step.Task.AsStepTask()
	step.Loan = readLoan(definition)
	if version != record.RecordVersion || len(step.Group) != len(step.Members) {
		return nil, wire.ErrCorrupt
	}
	return step, cmp.Or(r.Done(), definition.Done())
}

// readStepHead reads the texts and the times with which a record begins after its format.
func readStepHead(r *wire.Reader) *Step {
	step := &Step{ID: r.String()}
	step.By, step.Refusal, step.UndoneBy = r.String(), r.String(), r.String()
	step.Began, step.Active, step.Wake = r.Int(), r.Int(), r.Int()
	return step
}

// readTagged is the opposite of appendTagged for one field.
func (s *Step) readTagged(tag uint64, value *wire.Reader) error {
	switch tag {
	case tagStoreInterval:
		s.StoreInterval.read(value)
	case tagPace:
		s.StoreInterval.Pace = readPace(value)
	case tagShortage:
		s.StoreInterval.shortage.read(value)
	case tagRestart:
		s.Continued, s.Interrupted, s.Repaired = value.Uint(), value.Bool(), value.Bool()
	case tagHadStoreEvery:
		s.HadStoreEvery = true
	case tagFastPath:
		s.StoreInterval.FastPath = readFastPath(value)
	case tagFastPathBackoff:
		s.StoreInterval.Backoff = readFastPathBackoff(value)
	case tagSlotReservation:
		s.SlotReservation.read(value)
	case tagCadence:
		s.StoreInterval.cadence = readCadence(value)
	case tagBufferedEffects:
		s.StoreInterval.effects = readBufferedEffects(value)
	case tagCatchUp:
		s.StoreInterval.catchUp = readCatchUp(value)
	case tagEarlyStore:
		s.earlyStore = readEarlyStorePlan(value)
	case tagCut:
		s.cut = readCut(value)
	case tagTrace:
		s.Trace = readStepTrace(value)
	case tagSteering:
		s.steering = readSteering(value)
	default:
		return wire.ErrCorrupt
	}
	return value.Done()
}

// IsUsed reports whether a loop has or has had store intervals. Otherwise it stores nothing about
// them.
func (si *storeIntervals) IsUsed() bool {
	return si.isEnabled() || si.Number != 0 || si.cadence.allowsDefault
}

// numbers returns the numeric fields in the order of the record.
func (si *storeIntervals) numbers() []*uint64 {
	return []*uint64{
		(*uint64)(&si.Phase), &si.Number, &si.Cursor, (*uint64)(&si.Wanted), (*uint64)(&si.lastCause), &si.causeStreak,
		&si.Count, &si.lossesInRow, &si.halvings, &si.failedRound, &si.retriedRound, &si.retries,
		&si.renamedAfter, &si.suffix, &si.keptSuffix,
	}
}

func (si *storeIntervals) append(b []byte) []byte {
	b = wire.AppendInt(b, si.length)
	b = wire.AppendInt(b, si.storedAt)
	b = wire.AppendInt(b, si.began)
	b = wire.AppendBool(b, si.hasSuccessfulRound)
	b = wire.AppendString(b, si.LastLoss)
	for _, n := range si.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, uint64(len(si.acceptedTasks)))
	for _, count := range si.acceptedTasks {
		b = wire.AppendUint(b, count)
	}
	return b
}

func (si *storeIntervals) read(r *wire.Reader) {
	si.length, si.storedAt, si.began = r.Int(), r.Int(), r.Int()
	si.hasSuccessfulRound, si.LastLoss = r.Bool(), r.String()
	for _, n := range si.numbers() {
		*n = r.Uint()
	}
	for range r.Count() {
		si.acceptedTasks = append(si.acceptedTasks, r.Uint())
	}
}

func (p *pace) append(b []byte) []byte {
	b = wire.AppendInt(b, p.Since)
	b = wire.AppendInt(b, p.Round)
	return wire.AppendInt(b, p.store)
}

func readPace(r *wire.Reader) pace {
	return pace{Since: r.Int(), Round: r.Int(), store: r.Int()}
}

func (s *shortage) append(b []byte) []byte {
	b = wire.AppendString(b, s.reason)
	return wire.AppendUint(b, s.roundsLeft)
}

func (s *shortage) read(r *wire.Reader) { s.reason, s.roundsLeft = r.String(), r.Uint() }

func (f *fastPathRun) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(f.phase))
	b = wire.AppendUint(b, f.Number)
	b = wire.AppendUint(b, f.firstRound)
	b = wire.AppendUint(b, f.acceptedCommands)
	b = wire.AppendUint(b, f.lastSuperstep)
	b = record.AppendStrings(b, f.unheardWorkers)
	if f.messages > 0 { // never below the level DefaultStoreIntervals
		b = wire.AppendUint(b, f.messages)
	}
	return b
}

func readFastPath(r *wire.Reader) fastPathRun {
	run := fastPathRun{phase: fastPathPhase(r.Uint()), Number: r.Uint(), firstRound: r.Uint(), acceptedCommands: r.Uint(),
		lastSuperstep: r.Uint(), unheardWorkers: record.ReadStrings(r)}
	if len(r.Rest()) > 0 {
		run.messages = r.Uint()
	}
	return run
}

func (f *fastPathBackoff) append(b []byte) []byte {
	b = wire.AppendUint(b, f.untilRound)
	return wire.AppendUint(b, f.shortRuns)
}

func readFastPathBackoff(r *wire.Reader) fastPathBackoff {
	return fastPathBackoff{untilRound: r.Uint(), shortRuns: r.Uint()}
}

func (sr *slotReservation) append(b []byte) []byte {
	b = wire.AppendInt(b, sr.reviewedAt)
	b = wire.AppendInt(b, sr.idleSince)
	b = wire.AppendInt(b, sr.spreadAt)
	b = wire.AppendBool(b, sr.mustLeave)
	b = wire.AppendInt(b, int64(sr.Priority))
	b = record.AppendAmounts(b, sr.perPart)
	b = wire.AppendUint(b, uint64(len(sr.Allocations)))
	for _, alloc := range sr.Allocations {
		b = wire.AppendString(b, alloc.Worker)
		b = wire.AppendUint(b, uint64(alloc.Slots))
		b = wire.AppendUint(b, uint64(alloc.Share))
		b = wire.AppendBool(b, alloc.anchored)
		b = wire.AppendUint(b, uint64(alloc.Usable))
	}
	// The presence of this last field stands for crowded.
	if sr.crowded {
		b = wire.AppendUint(b, uint64(sr.crowdSlots))
	}
	return b
}

func (sr *slotReservation) read(r *wire.Reader) {
	sr.reviewedAt, sr.idleSince, sr.spreadAt = r.Int(), r.Int(), r.Int()
	sr.mustLeave, sr.Priority, sr.perPart = r.Bool(), int32(r.Int()), record.ReadAmounts(r)
	for range r.Count() {
		alloc := allocation{Worker: r.String(), Slots: int(r.Uint()), Share: int(r.Uint()), anchored: r.Bool(), Usable: int(r.Uint())}
		sr.Allocations = append(sr.Allocations, alloc)
	}
	if len(r.Rest()) > 0 {
		sr.crowded, sr.crowdSlots = true, int(r.Uint())
	}
}

func (c *cadence) append(b []byte) []byte {
	b = wire.AppendBool(b, c.allowsDefault)
	b = wire.AppendBool(b, c.isDefault)
	b = wire.AppendBool(b, c.hasWarned)
	b = wire.AppendInt(b, c.wastedTime)
	b = wire.AppendUint(b, c.round.changedBytes)
	b = wire.AppendInt(b, c.round.totalDuration)
	b = wire.AppendInt(b, c.round.longestDuration)
	b = wire.AppendInt(b, c.round.partsDuration)
	return wire.AppendInt(b, c.round.longMessagesDuration)
}

func readCadence(r *wire.Reader) cadence {
	return cadence{
		allowsDefault: r.Bool(), isDefault: r.Bool(), hasWarned: r.Bool(), wastedTime: r.Int(),
		round: roundMeasures{
			changedBytes: r.Uint(), totalDuration: r.Int(), longestDuration: r.Int(),
			partsDuration: r.Int(), longMessagesDuration: r.Int(),
		},
	}
}

func (e *bufferedEffects) append(b []byte) []byte {
	b = wire.AppendUint(b, e.count)
	return wire.AppendUint(b, e.bytes)
}

func readBufferedEffects(r *wire.Reader) bufferedEffects {
	return bufferedEffects{count: r.Uint(), bytes: r.Uint()}
}

func (p *catchUpPlan) append(b []byte) []byte {
	b = wire.AppendUint(b, p.targetRound)
	b = wire.AppendUint(b, p.misses)
	b = wire.AppendUint(b, p.ordinaryUntil)
	b = wire.AppendUint(b, p.failureRound)
	b = wire.AppendUint(b, p.failurePosition)
	b = wire.AppendBool(b, p.failedInPart)
	b = wire.AppendBool(b, p.usesRetry)
	return wire.AppendBool(b, p.isSkipped)
}

func readCatchUp(r *wire.Reader) catchUpPlan {
	return catchUpPlan{
		targetRound: r.Uint(), misses: r.Uint(), ordinaryUntil: r.Uint(),
		failureRound: r.Uint(), failurePosition: r.Uint(),
		failedInPart: r.Bool(), usesRetry: r.Bool(), isSkipped: r.Bool(),
	}
}

func (e *earlyStorePlan) append(b []byte) []byte {
	b = wire.AppendInt(b, e.ordinaryUntil)
	return wire.AppendInt(b, e.lastStoreDuration)
}

func readEarlyStorePlan(r *wire.Reader) earlyStorePlan {
	return earlyStorePlan{ordinaryUntil: r.Int(), lastStoreDuration: r.Int()}
}

func (s *steering) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(s.phase))
	b = wire.AppendBool(b, s.hasReaderCopies)
	b = wire.AppendBool(b, s.hasOtherChanges)
	b = wire.AppendInt(b, s.opensAt)
	b = s.pause.append(b)
	b = wire.AppendUint(b, uint64(len(s.changes)))
	for i := range s.changes {
		b = s.changes[i].append(b)
	}
	return b
}

func readSteering(r *wire.Reader) steering {
	s := steering{phase: steerPhase(r.Uint()), hasReaderCopies: r.Bool(), hasOtherChanges: r.Bool(), opensAt: r.Int(), pause: readLoopPause(r)}
	for range r.Count() {
		s.changes = append(s.changes, readGroupChange(r))
	}
	return s
}

func (p *loopPause) append(b []byte) []byte {
	b = wire.AppendUint(b, p.lastOrder)
	b = wire.AppendInt(b, p.began)
	b = wire.AppendInt(b, p.lastEvent)
	b = wire.AppendBool(b, p.isOneChange)
	b = record.AppendStrings(b, p.awaitedSteps)
	return wire.AppendBytes(b, p.outdatedSets)
}

func readLoopPause(r *wire.Reader) loopPause {
	pause := loopPause{lastOrder: r.Uint(), began: r.Int(), lastEvent: r.Int(), isOneChange: r.Bool(), awaitedSteps: record.ReadStrings(r)}
	pause.outdatedSets = append(pause.outdatedSets, r.Bytes()...) // a copy, which stays nil without bytes
	return pause
}

func (c *groupChange) append(b []byte) []byte {
	b = wire.AppendString(b, c.author)
	b = wire.AppendString(b, c.when)
	b = record.AppendStrings(b, c.variables)
	return wire.AppendBytes(b, c.members)
}

func readGroupChange(r *wire.Reader) groupChange {
	return groupChange{author: r.String(), when: r.String(), variables: record.ReadStrings(r), members: slices.Clone(r.Bytes())}
}

func (c *roundCut) append(b []byte) []byte {
	b = wire.AppendUint(b, c.round)
	return wire.AppendInt(b, c.dueAt)
}

func readCut(r *wire.Reader) roundCut { return roundCut{round: r.Uint(), dueAt: r.Int()} }

func readStepTrace(r *wire.Reader) record.StepTrace {
	return record.StepTrace{HasSent: r.Bool(), Escaped: r.Bool(), RevivesOnly: r.Bool(), IsRestored: r.Bool()}
}

// append ends the record that Store.Define writes. An empty loan adds no bytes.
func (l *loan) append(b []byte) []byte {
	if len(l.fields) == 0 && !l.varies {
		return b
	}
	b = wire.AppendBytes(b, l.fields)
	return wire.AppendBool(b, l.varies)
}

func readLoan(r *wire.Reader) loan {
	if len(r.Rest()) == 0 {
		return loan{}
	}
	return loan{fields: bytes.Clone(r.Bytes()), varies: r.Bool()}
}
