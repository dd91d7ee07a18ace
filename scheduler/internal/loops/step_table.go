package loops

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// The records of steps.
const (
	StepGroupPrefix  = "Sg/" // + ID: the group and the task
	openStepPrefix   = "So/" // + ID: the progress of an open step
	ClosedStepPrefix = "Sd/" // + ID: the progress of a closed step
	stepExpiryPrefix = "Se/" // + class, time, ID: the bytes of a closed step
	stepTotalsKey    = "St/" // closedSteps of each class, while there is a closed step
)

// Closed plain steps and closed loops are two classes, so that many steps displace no loop. The
// command of a forgotten loop would run all its rounds again.
const (
	plainClass = iota
	loopClass
	stepClasses
)

// Limits of closed steps, and the figures of open ones in the memory budget.
const (
	maxClosedStepBytes = 256 << 20 // of each class
	closedStepOverhead = 256       // bytes that each counts besides its records
	maxExpiredSteps    = 64        // of each class in one log entry
	StepMemory         = 1 << 10
)

// closedSteps has the totals of a class.
type closedSteps struct {
	bytes uint64
	next  int64 // none expires earlier; 0 if bytes is
}

// Store holds the open steps, and keeps the closed ones on disk.
type Store struct {
	rec     record.Records
	open    map[string]*Step
	loops   []*Step          // the open loops by their serial
	members map[string]*Step // the loops with an open store interval, by the namespaces of their groups
	steered map[string]*Step // likewise the loops that order other work, see steering.go
	partsIn map[string]int   // live parts of plain steps by their namespace
	byWake  heap.Heap[wakingStep]
	closed  [stepClasses]closedSteps
	memory  uint64
	pending []*Step // for advanceStep
	dirty   []*Step

	bufferedFor map[string]int // buffered messages of loops by their receiver

	Adoption  record.Adoption // tells whether steps leave receipts
	Histories Histories
	counts    record.LoopCounts
}

type wakingStep struct{ step *Step }

func (w wakingStep) Before(o wakingStep) bool {
	return cmp.Or(cmp.Compare(w.step.Wake, o.step.Wake), compareSerials(w.step, o.step)) < 0
}

func (w wakingStep) Position() *heap.Position { return &w.step.wakeIndex }

func compareSerials(a, b *Step) int { return cmp.Compare(a.Serial, b.Serial) }

// Find returns an open step, a copy of a closed one, or nil. It panics if a record is damaged.
func (l *Store) Find(id string) *Step {
	if x := l.open[id]; x != nil {
		return x
	}
	b := l.rec.Get(ClosedStepPrefix + id)
	if b == nil {
		return nil
	}
	x, err := l.Decode(b)
	if err != nil {
		panic("scheduler: step record: " + err.Error())
	}
	return x
}

// all returns the open steps, the oldest first.
func (l *Store) all() (list []*Step) {
	for _, x := range l.open { // sorted below
		list = append(list, x)
	}
	slices.SortFunc(list, compareSerials)
	return list
}

// Add puts a step without live tasks into memory.
func (l *Store) Add(x *Step) {
	l.open[x.ID] = x
	x.inSuperstep, x.buffered = map[uint64]int{}, map[int]*heap.Heap[bufferedMessage]{}
	x.expected = len(x.PositionsWith(partExpected))
	l.index(x)
	l.SetWake(x, x.Wake)
	if x.StoreInterval.IsOpen() {
		l.addMembers(x)
	}
	if x.steering.phase != unsteered {
		l.addSteered(x)
	}
	if x.IsLoop() {
		at, _ := slices.BinarySearchFunc(l.loops, x, compareSerials)
		l.loops = slices.Insert(l.loops, at, x)
	}
}

// index follows a change of the group or the task.
func (l *Store) index(x *Step) {
	x.Positions = make(map[string]int, len(x.Group))
	for i, name := range x.Group {
		x.Positions[name] = i
	}
	size := StepMemory + record.TextMemory(x.ID) + record.ListMemory(x.Group) + len(x.Group)*record.ElementMemory + len(x.Loan.work)
	if x.Task != nil {
		size += record.Allocated(len(x.Task.Body)) + x.Task.Options.Footprint()
	}
	l.memory += uint64(size) - x.counted
	x.counted = uint64(size)
}

// Define stores the group and the task of an open step.
func (l *Store) Define(x *Step) {
	l.index(x)
	l.rec.Put(StepGroupPrefix+x.ID, x.Loan.append(record.AppendStepTask(record.AppendStrings([]byte{record.RecordVersion}, x.Group), x.Task)))
}

// Changed marks an open step for advanceStep and for Settle.
func (l *Store) Changed(x *Step, now int64) {
	x.Active = now
	if !x.pending {
		x.pending = true
		l.pending = append(l.pending, x)
	}
	l.Touch(x)
}

// Touch marks an open step for Settle.
func (l *Store) Touch(x *Step) {
	if !x.dirty {
		x.dirty = true
		l.dirty = append(l.dirty, x)
	}
}

func (l *Store) SetWake(x *Step, at int64) {
	x.Wake = at
	heap.Update(&l.byWake, wakingStep{x}, at != 0)
}

// Reopen is changed for any result of find.
func (l *Store) Reopen(x *Step, now int64) {
	if l.open[x.ID] == nil {
		l.removeClosed(x.expiryKey())
		x.Wake = 0
		l.Add(x)
		l.Histories.reopen(x)
	}
	l.Changed(x, now)
}

// unload takes an open step without live tasks out of memory.
func (l *Store) unload(x *Step) {
	delete(l.open, x.ID)
	if x.IsLoop() {
		l.loops = slices.DeleteFunc(l.loops, func(y *Step) bool { return y == x })
	}
	l.SetWake(x, 0)
	l.memory -= x.counted
	l.rec.Delete(openStepPrefix + x.ID)
}

// Remove forgets an open step without live tasks.
func (l *Store) Remove(x *Step) {
	l.unload(x)
	l.Histories.remove(x)
	l.rec.Delete(StepGroupPrefix + x.ID)
}

// Close moves a step to the disk.
func (l *Store) Close(x *Step, now int64) {
	l.unload(x)
	l.Histories.close(x, now)
	x.Wake = now + x.retention()
	b := x.Record()
	size := uint64(closedStepOverhead + len(b) + len(l.rec.Get(StepGroupPrefix+x.ID)))
	l.rec.Put(ClosedStepPrefix+x.ID, b)
	l.rec.Put(x.expiryKey(), wire.AppendUint([]byte{record.RecordVersion}, size))
	total := &l.closed[x.class()]
	total.bytes += size
	total.next = min(cmp.Or(total.next, x.Wake), x.Wake)
	l.storeTotals()
}

// stoppedLoopKeep is so long that only maxClosedStepBytes displaces a stopped loop. farm has told
// the user that the same command continues the loop, and that command would start again with
// round 1.
const stoppedLoopKeep = 50 * 365 * 24 * 3600 * record.Second

// keep returns the time for which the farm remembers a closed step.
func (x *Step) retention() int64 {
	hasReceipt := func(flags MemberFlags) bool { return flags&MemberReceipt != 0 }
	lacksPart := func(flags MemberFlags) bool { return flags&PartSucceeded == 0 }
	// Only the record tells an interrupted step from one whose receipts were removed.
	isInterrupted := !x.Undone && slices.ContainsFunc(x.Members, hasReceipt) && slices.ContainsFunc(x.Members, lacksPart)
	switch {
	case !x.IsLoop() && isInterrupted:
	case !x.IsLoop() && !x.Trace.Escaped:
		return record.Retention
	case !x.IsLoop(), x.Undone, x.HasSucceeded():
		return record.MaxKeep
	}
	return stoppedLoopKeep
}

func (x *Step) class() byte {
	if x.IsLoop() {
		return loopClass
	}
	return plainClass
}

func (x *Step) expiryKey() string {
	return string(binary.BigEndian.AppendUint64(append([]byte(stepExpiryPrefix), x.class()), uint64(x.Wake))) + x.ID
}

func splitStepExpiry(key string) (class byte, at int64, id string) {
	key = key[len(stepExpiryPrefix):]
	return key[0], int64(binary.BigEndian.Uint64([]byte(key[1:9]))), key[9:]
}

// removeClosed removes the records that close has written, and returns the ID of their step.
func (l *Store) removeClosed(expiryKey string) string {
	class, _, id := splitStepExpiry(expiryKey)
	total := &l.closed[class]
	total.bytes -= wire.NewReader(l.rec.Get(expiryKey)[1:]).Uint()
	if total.bytes == 0 {
		total.next = 0
	}
	l.rec.Delete(expiryKey)
	l.rec.Delete(ClosedStepPrefix + id)
	l.storeTotals()
	return id
}

// Expire forgets some closed steps whose time is over, or the oldest ones of a class that is too
// large.
func (l *Store) expire(now int64) {
	for class := range byte(stepClasses) {
		total := &l.closed[class]
		isCrowded := total.bytes > maxClosedStepBytes
		if total.bytes == 0 || (total.next > now && !isCrowded) {
			continue
		}
		var keys []string
		l.rec.Scan(stepExpiryPrefix+string([]byte{class}), "", func(key string, _ []byte) bool {
			_, total.next, _ = splitStepExpiry(key)
			if len(keys) == maxExpiredSteps || (total.next > now && !isCrowded) {
				return false
			}
			keys = append(keys, key)
			return true
		})
		l.forgetClosed(keys)
		l.storeTotals()
	}
}

// maxUnmarked limits the work of one log entry. Once the entry has removed the marks from so many
// namespaces, it forgets no further loop with marks.
const maxUnmarked = 1000

// forgetClosed removes the closed steps with some expiry keys, or the first of them.
func (l *Store) forgetClosed(expiryKeys []string) {
	unmarked := 0
	for _, key := range expiryKeys {
		class, at, id := splitStepExpiry(key)
		if unmarked >= maxUnmarked {
			l.closed[class].next = at
			return
		}
		if class == loopClass {
			unmarked += l.RemoveMarkers(l.Find(id))
		}
		l.rec.Delete(StepGroupPrefix + l.removeClosed(key))
	}
}

// EachDeadline calls next with the log times at which steps need an entry.
func (l *Store) EachDeadline(next func(int64)) {
	if len(l.byWake) > 0 {
		next(l.byWake[0].step.Wake)
	}
	for _, total := range l.closed {
		if total.bytes > 0 {
			next(total.next + 60*record.Second) // so that one entry serves many steps
		}
	}
}

func (l *Store) storeTotals() {
	if l.closed == [stepClasses]closedSteps{} {
		l.rec.Delete(stepTotalsKey)
		return
	}
	b := []byte{record.RecordVersion}
	for _, total := range l.closed {
		b = wire.AppendInt(wire.AppendUint(b, total.bytes), total.next)
	}
	l.rec.Put(stepTotalsKey, b)
}

func (l *Store) loadTotals(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of closed steps", Got: v, Want: record.RecordVersion}
	}
	for i := range l.closed {
		l.closed[i] = closedSteps{bytes: r.Uint(), next: r.Int()}
	}
	return r.Done()
}

func (l *Store) Settle() {
	for _, x := range l.dirty {
		x.dirty = false
		if l.open[x.ID] == x {
			l.rec.Put(openStepPrefix+x.ID, x.Record())
		}
	}
	l.dirty = active.Emptied(l.dirty)
}

// Load reads the open steps, the totals of the closed ones and the expiries of the histories. each
// must call load with every record whose key has the prefix.
func (l *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(openStepPrefix, l.loadOpen)
	each(stepTotalsKey, l.loadTotals)
	each(historyExpiryPrefix, l.Histories.loadExpiry)
}

func (l *Store) loadOpen(b []byte) error {
	x, err := l.Decode(b)
	if err == nil {
		l.Add(x)
	}
	return err
}

// numbers and flags return fields in the order of the record.
func (p *Progress) numbers() []*uint64 {
	return []*uint64{&p.Serial, &p.lastChange, &p.Resumed, &p.ResumeFrom, &p.Rounds, &p.Round, &p.Done, &p.Created, &p.Superstep, &p.Failed, &p.AloneAt}
}

func (p *Progress) flags() []*bool {
	return []*bool{&p.Alone, &p.Sealed, &p.Holds, &p.Ending, &p.Undone, &p.Stopping, &p.Agreed, &p.Refused, &p.Shared, &p.TookBack}
}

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
	if x.Removed+x.Kept > 0 || len(tagged) > 0 {
		b = wire.AppendUint(wire.AppendUint(b, x.Removed), x.Kept)
	}
	return append(b, tagged...)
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
	if c := &x.StoreInterval.catchUp; *c != (recovery{}) {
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

// readStepHead reads the texts and the times with which a record begins after its format.
func readStepHead(r *wire.Reader) *Step {
	x := &Step{ID: r.String()}
	x.By, x.Refusal, x.UndoneBy = r.String(), r.String(), r.String()
	x.Began, x.Active, x.Wake = r.Int(), r.Int(), r.Int()
	return x
}

// ExpiryOf returns the time at which the farm forgets a step, without reading its group. An open
// step never expires.
func (l *Store) ExpiryOf(id string) int64 {
	if b := l.rec.Get(ClosedStepPrefix + id); b != nil {
		return readStepHead(wire.NewReader(b[1:])).Wake
	}
	return math.MaxInt64
}

// Decode reads the result of record, and the record of that step's group.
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
