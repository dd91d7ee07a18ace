package loops

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// The progress of a step is one record: a fixed beginning, and then a tag and a value for each
// feature that the step uses. Its group and its task rarely change, so Store.Define writes them to
// a second record. All of these formats are frozen.

// Record returns the encoded progress of a step.
func (x *Step) Record() []byte {
	b := wire.AppendString([]byte{record.RecordVersion}, x.ID)
	b = wire.AppendString(wire.AppendString(b, x.By), x.Refusal)
	b = wire.AppendString(b, x.UndoneBy)
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, x.Began), x.Active), x.Wake)
	for _, n := range x.numbers() {
		b = wire.AppendUint(b, *n)
	}
	for _, flag := range x.flags() {
		b = wire.AppendBool(b, *flag)
	}
	b = wire.AppendBytes(b, x.Members)
	tagged := x.appendTagged(nil)
	// Removed and Kept have no tags, so they are present whenever tagged fields follow.
	if x.Removed+x.Kept > 0 || len(tagged) > 0 {
		b = wire.AppendUint(wire.AppendUint(b, x.Removed), x.Kept)
	}
	return append(b, tagged...)
}

// numbers and flags return fields in the order of the record.
func (p *Progress) numbers() []*uint64 {
	return []*uint64{&p.Serial, &p.lastChange, &p.Resumed, &p.ResumeFrom, &p.Rounds, &p.Round, &p.Done, &p.Created, &p.Superstep, &p.Failed, &p.AloneAt}
}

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
	tagBuffered        = 41
	tagCatchUp         = 42
	tagExit            = 50
	tagSteering        = 55
	tagCut             = 65
	tagTrace           = 70
)

// appendTagged appends a tag and a value for each further field, by ascending tags.
func (x *Step) appendTagged(b []byte) []byte {
	if x.StoreInterval.IsUsed() {
		b = wire.AppendBytes(wire.AppendUint(b, tagStoreInterval), x.StoreInterval.append(nil))
	}
	if p := &x.StoreInterval.Pace; *p != (pace{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagPace), p.append(nil))
	}
	if x.StoreInterval.shortage.lasts() {
		b = wire.AppendBytes(wire.AppendUint(b, tagShortage), x.StoreInterval.shortage.append(nil))
	}
	if x.Continued != 0 || x.Interrupted || x.Repaired {
		value := wire.AppendBool(wire.AppendBool(wire.AppendUint(nil, x.Continued), x.Interrupted), x.Repaired)
		b = wire.AppendBytes(wire.AppendUint(b, tagRestart), value)
	}
	if x.HadStoreEvery {
		b = wire.AppendBytes(wire.AppendUint(b, tagHadStoreEvery), nil)
	}
	if p := &x.StoreInterval.FastPath; p.phase != noFastPath {
		b = wire.AppendBytes(wire.AppendUint(b, tagFastPath), p.append(nil))
	}
	if r := &x.StoreInterval.Backoff; *r != (fastPathBackoff{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagFastPathBackoff), r.append(nil))
	}
	if x.SlotReservation.exists() {
		b = wire.AppendBytes(wire.AppendUint(b, tagSlotReservation), x.SlotReservation.append(nil))
	}
	if c := &x.StoreInterval.cadence; *c != (cadence{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagCadence), c.append(nil))
	}
	if e := &x.StoreInterval.buffered; e.count > 0 {
		b = wire.AppendBytes(wire.AppendUint(b, tagBuffered), e.append(nil))
	}
	if c := &x.StoreInterval.catchUp; *c != (catchUpPlan{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagCatchUp), c.append(nil))
	}
	if x.exit != (exitPlan{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagExit), x.exit.append(nil))
	}
	if x.steering.phase != unsteered {
		b = wire.AppendBytes(wire.AppendUint(b, tagSteering), x.steering.append(nil))
	}
	if x.cut.isOrdered() {
		b = wire.AppendBytes(wire.AppendUint(b, tagCut), x.cut.append(nil))
	}
	if x.Trace != (record.StepTrace{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagTrace), x.Trace.Append(nil))
	}
	return b
}

// Decode reads the result of Step.Record, and the record of that step's group.
func (l *Store) Decode(b []byte) (x *Step, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "step record", Got: v, Want: record.RecordVersion}
	}
	x = readStepHead(r)
	for _, n := range x.numbers() {
		*n = r.Uint()
	}
	for _, flag := range x.flags() {
		*flag = r.Bool()
	}
	x.Members = bytes.Clone(r.Bytes())
	if len(r.Rest()) > 0 {
		x.Removed, x.Kept = r.Uint(), r.Uint()
	}
	for len(r.Rest()) > 0 && r.Err() == nil {
		if err := x.readTagged(r.Uint(), wire.NewReader(r.Bytes())); err != nil {
			return nil, err
		}
	}

	// The second record has the group, the task and the loan.
	definition := wire.NewReader(l.rec.Get(StepGroupPrefix + x.ID))
	version := definition.Byte()
	x.Group = record.ReadStrings(definition)
	if x.Task, err = record.ReadStepTask(definition); err != nil {
		return nil, err
	}
	x.Task, x.Loan = x.Task.AsStepTask(), readLoan(definition)
	if version != record.RecordVersion || len(x.Group) != len(x.Members) {
		return nil, wire.ErrCorrupt
	}
	return x, cmp.Or(r.Done(), definition.Done())
}

// readStepHead reads the texts and the times with which a record begins after its format.
func readStepHead(r *wire.Reader) *Step {
	x := &Step{ID: r.String()}
	x.By, x.Refusal, x.UndoneBy = r.String(), r.String(), r.String()
	x.Began, x.Active, x.Wake = r.Int(), r.Int(), r.Int()
	return x
}

// readTagged is the opposite of appendTagged for one field.
func (x *Step) readTagged(tag uint64, value *wire.Reader) error {
	switch tag {
	case tagStoreInterval:
		x.StoreInterval.read(value)
	case tagPace:
		x.StoreInterval.Pace = readPace(value)
	case tagShortage:
		x.StoreInterval.shortage.read(value)
	case tagRestart:
		x.Continued, x.Interrupted, x.Repaired = value.Uint(), value.Bool(), value.Bool()
	case tagHadStoreEvery:
		x.HadStoreEvery = true
	case tagFastPath:
		x.StoreInterval.FastPath = readFastPath(value)
	case tagFastPathBackoff:
		x.StoreInterval.Backoff = readFastPathBackoff(value)
	case tagSlotReservation:
		x.SlotReservation.read(value)
	case tagCadence:
		x.StoreInterval.cadence = readCadence(value)
	case tagBuffered:
		x.StoreInterval.buffered = readBufferedEffects(value)
	case tagCatchUp:
		x.StoreInterval.catchUp = readCatchUp(value)
	case tagExit:
		x.exit = readExitPlan(value)
	case tagCut:
		x.cut = readCut(value)
	case tagTrace:
		x.Trace = readStepTrace(value)
	case tagSteering:
		x.steering = readSteering(value)
	default:
		return wire.ErrCorrupt
	}
	return value.Done()
}

// IsUsed reports whether a loop has or has had store intervals. Otherwise it stores nothing about
// them.
func (h *storeIntervals) IsUsed() bool { return h.every != 0 || h.Number != 0 || h.cadence.hasDefault }

// numbers returns fields in the order of the record.
func (h *storeIntervals) numbers() []*uint64 {
	return []*uint64{
		(*uint64)(&h.Phase), &h.Number, &h.Cursor, (*uint64)(&h.Wanted), (*uint64)(&h.cause), &h.streak,
		&h.Count, &h.inRow, &h.halvings, &h.failedRound, &h.retriedRound, &h.retries, &h.renamedAfter, &h.suffix, &h.keptSuffix,
	}
}

func (h *storeIntervals) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.every), h.storedAt), h.began)
	b = wire.AppendString(wire.AppendBool(b, h.proven), h.LastLoss)
	for _, n := range h.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, uint64(len(h.workingCopies)))
	for _, count := range h.workingCopies {
		b = wire.AppendUint(b, count)
	}
	return b
}

func (h *storeIntervals) read(r *wire.Reader) {
	h.every, h.storedAt, h.began = r.Int(), r.Int(), r.Int()
	h.proven, h.LastLoss = r.Bool(), r.String()
	for _, n := range h.numbers() {
		*n = r.Uint()
	}
	for range r.Count() {
		h.workingCopies = append(h.workingCopies, r.Uint())
	}
}

func (p *pace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, p.Since), p.Round), p.store)
}

func readPace(r *wire.Reader) pace {
	return pace{Since: r.Int(), Round: r.Int(), store: r.Int()}
}

func (m *shortage) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(b, m.text), m.rounds)
}

func (m *shortage) read(r *wire.Reader) { m.text, m.rounds = r.String(), r.Uint() }

func (p *fastPathRun) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(p.phase)), p.Number), p.first)
	b = wire.AppendUint(wire.AppendUint(b, p.acceptedCommands), p.superstep)
	return record.AppendStrings(b, p.unheard)
}

func readFastPath(r *wire.Reader) fastPathRun {
	return fastPathRun{phase: fastPathPhase(r.Uint()), Number: r.Uint(), first: r.Uint(), acceptedCommands: r.Uint(),
		superstep: r.Uint(), unheard: record.ReadStrings(r)}
}

func (r *fastPathBackoff) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, r.until), r.misses)
}

func readFastPathBackoff(r *wire.Reader) fastPathBackoff {
	return fastPathBackoff{until: r.Uint(), misses: r.Uint()}
}

func (h *slotReservation) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.reviewed), h.idleSince), h.spreadAt)
	b = record.AppendAmounts(wire.AppendInt(wire.AppendBool(b, h.mustLeave), int64(h.Priority)), h.each)
	b = wire.AppendUint(b, uint64(len(h.Allocations)))
	for _, s := range h.Allocations {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, s.Worker), uint64(s.Slots)), uint64(s.Share))
		b = wire.AppendUint(wire.AppendBool(b, s.anchored), uint64(s.Usable))
	}
	// The presence of this last field stands for crowded.
	if h.crowded {
		b = wire.AppendUint(b, uint64(h.crowdSlots))
	}
	return b
}

func (h *slotReservation) read(r *wire.Reader) {
	h.reviewed, h.idleSince, h.spreadAt = r.Int(), r.Int(), r.Int()
	h.mustLeave, h.Priority, h.each = r.Bool(), int32(r.Int()), record.ReadAmounts(r)
	for range r.Count() {
		h.Allocations = append(h.Allocations, allocation{Worker: r.String(), Slots: int(r.Uint()), Share: int(r.Uint()), anchored: r.Bool(), Usable: int(r.Uint())})
	}
	if len(r.Rest()) > 0 {
		h.crowded, h.crowdSlots = true, int(r.Uint())
	}
}

func (c *cadence) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.hasDefault), c.isDefault), c.hasNoticed)
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(wire.AppendInt(b, c.wasted), c.changed), c.busy), c.longest)
}

func readCadence(r *wire.Reader) cadence {
	return cadence{hasDefault: r.Bool(), isDefault: r.Bool(), hasNoticed: r.Bool(), wasted: r.Int(), changed: r.Uint(), busy: r.Int(), longest: r.Int()}
}

func (e *bufferedEffects) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, e.count), e.bytes)
}

func readBufferedEffects(r *wire.Reader) bufferedEffects {
	return bufferedEffects{count: r.Uint(), bytes: r.Uint()}
}

func (c *catchUpPlan) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.last), c.failedAttempts), c.ordinaryUntil)
	b = wire.AppendUint(wire.AppendUint(b, c.round), c.position)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.inPart), c.usesRetry), c.isSkipped)
}

func readCatchUp(r *wire.Reader) catchUpPlan {
	return catchUpPlan{last: r.Uint(), failedAttempts: r.Uint(), ordinaryUntil: r.Uint(), round: r.Uint(), position: r.Uint(),
		inPart: r.Bool(), usesRetry: r.Bool(), isSkipped: r.Bool()}
}

func (e *exitPlan) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(b, e.ordinaryUntil), e.lastStore)
}

func readExitPlan(r *wire.Reader) exitPlan {
	return exitPlan{ordinaryUntil: r.Int(), lastStore: r.Int()}
}

func (g *steering) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendUint(b, uint64(g.phase)), g.hasCopies), g.isMixed)
	b = g.pause.append(wire.AppendInt(b, g.opensAt))
	b = wire.AppendUint(b, uint64(len(g.changes)))
	for i := range g.changes {
		b = g.changes[i].append(b)
	}
	return b
}

func readSteering(r *wire.Reader) steering {
	g := steering{phase: steerPhase(r.Uint()), hasCopies: r.Bool(), isMixed: r.Bool(), opensAt: r.Int(), pause: readLoopPause(r)}
	for range r.Count() {
		g.changes = append(g.changes, readGroupChange(r))
	}
	return g
}

func (p *loopPause) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.upTo), p.began), p.active), p.isOneChange)
	return wire.AppendBytes(record.AppendStrings(b, p.steps), p.outdated)
}

func readLoopPause(r *wire.Reader) loopPause {
	p := loopPause{upTo: r.Uint(), began: r.Int(), active: r.Int(), isOneChange: r.Bool(), steps: record.ReadStrings(r)}
	p.outdated = append(p.outdated, r.Bytes()...)
	return p
}

func (c *groupChange) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, c.author), c.when)
	return wire.AppendBytes(record.AppendStrings(b, c.variables), c.members)
}

func readGroupChange(r *wire.Reader) groupChange {
	return groupChange{author: r.String(), when: r.String(), variables: record.ReadStrings(r), members: slices.Clone(r.Bytes())}
}

func (c *cut) append(b []byte) []byte { return wire.AppendInt(wire.AppendUint(b, c.round), c.at) }

func readCut(r *wire.Reader) cut { return cut{round: r.Uint(), at: r.Int()} }

func readStepTrace(r *wire.Reader) record.StepTrace {
	return record.StepTrace{HasSent: r.Bool(), Escaped: r.Bool(), RevivesOnly: r.Bool(), IsRestored: r.Bool()}
}

func (l *loan) append(b []byte) []byte {
	if len(l.work) == 0 && !l.varies {
		return b
	}
	return wire.AppendBool(wire.AppendBytes(b, l.work), l.varies)
}

func readLoan(r *wire.Reader) loan {
	if len(r.Rest()) == 0 {
		return loan{}
	}
	return loan{work: bytes.Clone(r.Bytes()), varies: r.Bool()}
}
