package scheduler

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// The records of steps.
const (
	stepGroupPrefix  = "Sg/" // + ID: the group and the task
	openStepPrefix   = "So/" // + ID: the progress of an open step
	closedStepPrefix = "Sd/" // + ID: the progress of a closed step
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

// Limits of closed steps, and the figures of open ones in the account of memory.
const (
	maxClosedStepBytes = 256 << 20 // of each class
	closedStepOverhead = 256       // bytes that each counts besides its records
	maxExpiredSteps    = 64        // of each class in one log entry
	stepMemory         = 1 << 10
)

// closedSteps has the totals of a class.
type closedSteps struct {
	bytes uint64
	next  int64 // none expires earlier; 0 if bytes is
}

// stepStore holds the open steps, and keeps the closed ones on disk.
type stepStore struct {
	rec     Records
	open    map[string]*stepRecord
	loops   []*stepRecord          // the open loops by their serial
	members map[string]*stepRecord // the loops with an open stretch, by the namespaces of their groups
	steered map[string]*stepRecord // likewise the loops that order other work, see steps_steer.go
	partsIn map[string]int         // live parts of plain steps by their namespace
	byWake  heap.Heap[wakingStep]
	closed  [stepClasses]closedSteps
	memory  uint64
	pending []*stepRecord // for advanceStep
	dirty   []*stepRecord

	withheldFor map[string]int // withheld messages of loops by their receiver

	adoption adoption // tells whether steps leave receipts
	journals journalStore
	counts   LoopCounts
}

type wakingStep struct{ step *stepRecord }

func (w wakingStep) Before(o wakingStep) bool {
	return cmp.Or(cmp.Compare(w.step.wake, o.step.wake), compareSerials(w.step, o.step)) < 0
}

func (w wakingStep) Position() *heap.Position { return &w.step.wakeIndex }

func compareSerials(a, b *stepRecord) int { return cmp.Compare(a.serial, b.serial) }

// find returns an open step, a copy of a closed one, or nil. It panics if a record is damaged.
func (l *stepStore) find(id string) *stepRecord {
	if x := l.open[id]; x != nil {
		return x
	}
	b := l.rec.Get(closedStepPrefix + id)
	if b == nil {
		return nil
	}
	x, err := l.decode(b)
	if err != nil {
		panic("scheduler: step record: " + err.Error())
	}
	return x
}

// all returns the open steps, the oldest first.
func (l *stepStore) all() (list []*stepRecord) {
	for _, x := range l.open { // sorted below
		list = append(list, x)
	}
	slices.SortFunc(list, compareSerials)
	return list
}

// add puts a step without live tasks into memory.
func (l *stepStore) add(x *stepRecord) {
	l.open[x.id] = x
	x.inWave, x.held = map[uint64]int{}, map[int]*heap.Heap[heldMessage]{}
	x.expected = len(x.positionsWith(partExpected))
	l.index(x)
	l.setWake(x, x.wake)
	if x.stretch.isOpen() {
		l.addMembers(x)
	}
	if x.steering.phase != unsteered {
		l.addSteered(x)
	}
	if x.isLoop() {
		at, _ := slices.BinarySearchFunc(l.loops, x, compareSerials)
		l.loops = slices.Insert(l.loops, at, x)
	}
}

// index follows a change of the group or the task.
func (l *stepStore) index(x *stepRecord) {
	x.positions = make(map[string]int, len(x.group))
	for i, name := range x.group {
		x.positions[name] = i
	}
	size := stepMemory + textMemory(x.id) + listMemory(x.group) + len(x.group)*elementMemory + len(x.loan.work)
	if x.task != nil {
		size += allocated(len(x.task.Body)) + x.task.Options.footprint()
	}
	l.memory += uint64(size) - x.counted
	x.counted = uint64(size)
}

// define stores the group and the task of an open step.
func (l *stepStore) define(x *stepRecord) {
	l.index(x)
	l.rec.Put(stepGroupPrefix+x.id, x.loan.append(appendStepTask(appendStrings([]byte{recordVersion}, x.group), x.task)))
}

// changed marks an open step for advanceStep and for Settle.
func (l *stepStore) changed(x *stepRecord, now int64) {
	x.active = now
	if !x.pending {
		x.pending = true
		l.pending = append(l.pending, x)
	}
	l.touch(x)
}

// touch marks an open step for Settle.
func (l *stepStore) touch(x *stepRecord) {
	if !x.dirty {
		x.dirty = true
		l.dirty = append(l.dirty, x)
	}
}

func (l *stepStore) setWake(x *stepRecord, at int64) {
	x.wake = at
	heap.Update(&l.byWake, wakingStep{x}, at != 0)
}

// reopen is changed for any result of find.
func (l *stepStore) reopen(x *stepRecord, now int64) {
	if l.open[x.id] == nil {
		l.removeClosed(x.expiryKey())
		x.wake = 0
		l.add(x)
		l.journals.reopen(x)
	}
	l.changed(x, now)
}

// unload takes an open step without live tasks out of memory.
func (l *stepStore) unload(x *stepRecord) {
	delete(l.open, x.id)
	if x.isLoop() {
		l.loops = slices.DeleteFunc(l.loops, func(y *stepRecord) bool { return y == x })
	}
	l.setWake(x, 0)
	l.memory -= x.counted
	l.rec.Delete(openStepPrefix + x.id)
}

// remove forgets an open step without live tasks.
func (l *stepStore) remove(x *stepRecord) {
	l.unload(x)
	l.journals.remove(x)
	l.rec.Delete(stepGroupPrefix + x.id)
}

// close moves a step to the disk.
func (l *stepStore) close(x *stepRecord, now int64) {
	l.unload(x)
	l.journals.close(x, now)
	x.wake = now + x.keep()
	b := x.record()
	size := uint64(closedStepOverhead + len(b) + len(l.rec.Get(stepGroupPrefix+x.id)))
	l.rec.Put(closedStepPrefix+x.id, b)
	l.rec.Put(x.expiryKey(), wire.AppendUint([]byte{recordVersion}, size))
	total := &l.closed[x.class()]
	total.bytes += size
	total.next = min(cmp.Or(total.next, x.wake), x.wake)
	l.storeTotals()
}

// stoppedLoopKeep is so long that only maxClosedStepBytes displaces a stopped loop. farm has told the
// user that the same command continues the loop, and that command would start again with round 1.
const stoppedLoopKeep = 50 * 365 * 24 * 3600 * second

// keep returns the time for which the farm remembers a closed step.
func (x *stepRecord) keep() int64 {
	hasReceipt := func(flags memberFlags) bool { return flags&memberReceipt != 0 }
	lacksPart := func(flags memberFlags) bool { return flags&partSucceeded == 0 }
	// Only the record tells an interrupted step from one whose receipts were removed.
	isInterrupted := !x.undone && slices.ContainsFunc(x.members, hasReceipt) && slices.ContainsFunc(x.members, lacksPart)
	switch {
	case !x.isLoop() && isInterrupted:
	case !x.isLoop() && !x.trace.escaped:
		return Retention
	case !x.isLoop(), x.undone, x.hasSucceeded():
		return MaxKeep
	}
	return stoppedLoopKeep
}

func (x *stepRecord) class() byte {
	if x.isLoop() {
		return loopClass
	}
	return plainClass
}

func (x *stepRecord) expiryKey() string {
	return string(binary.BigEndian.AppendUint64(append([]byte(stepExpiryPrefix), x.class()), uint64(x.wake))) + x.id
}

func splitStepExpiry(key string) (class byte, at int64, id string) {
	key = key[len(stepExpiryPrefix):]
	return key[0], int64(binary.BigEndian.Uint64([]byte(key[1:9]))), key[9:]
}

// removeClosed removes the records that close has written, and returns the ID of their step.
func (l *stepStore) removeClosed(expiryKey string) string {
	class, _, id := splitStepExpiry(expiryKey)
	total := &l.closed[class]
	total.bytes -= wire.NewReader(l.rec.Get(expiryKey)[1:]).Uint()
	if total.bytes == 0 {
		total.next = 0
	}
	l.rec.Delete(expiryKey)
	l.rec.Delete(closedStepPrefix + id)
	l.storeTotals()
	return id
}

// expire forgets some closed steps whose time is over, or the oldest ones of a class that is too large.
func (l *stepStore) expire(now int64) {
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
func (l *stepStore) forgetClosed(expiryKeys []string) {
	unmarked := 0
	for _, key := range expiryKeys {
		class, at, id := splitStepExpiry(key)
		if unmarked >= maxUnmarked {
			l.closed[class].next = at
			return
		}
		if class == loopClass {
			unmarked += l.removeMarks(l.find(id))
		}
		l.rec.Delete(stepGroupPrefix + l.removeClosed(key))
	}
}

// eachDeadline calls next with the log times at which steps need an entry.
func (l *stepStore) eachDeadline(next func(int64)) {
	if len(l.byWake) > 0 {
		next(l.byWake[0].step.wake)
	}
	for _, total := range l.closed {
		if total.bytes > 0 {
			next(total.next + 60*second) // so that one entry serves many steps
		}
	}
}

func (l *stepStore) storeTotals() {
	if l.closed == [stepClasses]closedSteps{} {
		l.rec.Delete(stepTotalsKey)
		return
	}
	b := []byte{recordVersion}
	for _, total := range l.closed {
		b = wire.AppendInt(wire.AppendUint(b, total.bytes), total.next)
	}
	l.rec.Put(stepTotalsKey, b)
}

func (l *stepStore) loadTotals(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of closed steps", v, recordVersion}
	}
	for i := range l.closed {
		l.closed[i] = closedSteps{bytes: r.Uint(), next: r.Int()}
	}
	return r.Done()
}

func (l *stepStore) settle() {
	for _, x := range l.dirty {
		x.dirty = false
		if l.open[x.id] == x {
			l.rec.Put(openStepPrefix+x.id, x.record())
		}
	}
	l.dirty = emptied(l.dirty)
}

func (l *stepStore) load(b []byte) error {
	x, err := l.decode(b)
	if err == nil {
		l.add(x)
	}
	return err
}

// numbers and flags return fields in the order of the record.
func (p *stepProgress) numbers() []*uint64 {
	return []*uint64{&p.serial, &p.lastChange, &p.resumed, &p.resumeFrom, &p.rounds, &p.round, &p.done, &p.created, &p.wave, &p.failed, &p.aloneAt}
}

func (p *stepProgress) flags() []*bool {
	return []*bool{&p.alone, &p.sealed, &p.holds, &p.ending, &p.undone, &p.stopping, &p.agreed, &p.refused, &p.shared, &p.tookBack}
}

func (x *stepRecord) record() []byte {
	b := wire.AppendString([]byte{recordVersion}, x.id)
	b = wire.AppendString(wire.AppendString(b, x.by), x.refusal)
	b = wire.AppendString(b, x.undoneBy)
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, x.began), x.active), x.wake)
	for _, n := range x.numbers() {
		b = wire.AppendUint(b, *n)
	}
	for _, flag := range x.flags() {
		b = wire.AppendBool(b, *flag)
	}
	b = wire.AppendBytes(b, x.members)
	tagged := x.appendTagged(nil)
	if x.removed+x.kept > 0 || len(tagged) > 0 {
		b = wire.AppendUint(wire.AppendUint(b, x.removed), x.kept)
	}
	return append(b, tagged...)
}

// Tags of the fields at the end of a step's record. A field that is zero is left out, so earlier
// releases can read the record of a step that uses nothing new.
const (
	tagStretch     = 10
	tagPace        = 11
	tagShortage    = 16
	tagRestart     = 20
	tagHadInterval = 25
	tagSprint      = 30
	tagSprintRest  = 31
	tagFoothold    = 35
	tagCadence     = 40
	tagWithheld    = 41
	tagCatchUp     = 42
	tagExit        = 50
	tagSteering    = 55
	tagCut         = 65
	tagTrace       = 70
)

// appendTagged appends a tag and a value for each further field, by ascending tags.
func (x *stepRecord) appendTagged(b []byte) []byte {
	if x.stretch.isUsed() {
		b = wire.AppendBytes(wire.AppendUint(b, tagStretch), x.stretch.append(nil))
	}
	if p := &x.stretch.pace; *p != (loopPace{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagPace), p.append(nil))
	}
	if x.stretch.shortage.lasts() {
		b = wire.AppendBytes(wire.AppendUint(b, tagShortage), x.stretch.shortage.append(nil))
	}
	if x.continued != 0 || x.interrupted || x.repaired {
		value := wire.AppendBool(wire.AppendBool(wire.AppendUint(nil, x.continued), x.interrupted), x.repaired)
		b = wire.AppendBytes(wire.AppendUint(b, tagRestart), value)
	}
	if x.hadInterval {
		b = wire.AppendBytes(wire.AppendUint(b, tagHadInterval), nil)
	}
	if p := &x.stretch.sprint; p.phase != noSprint {
		b = wire.AppendBytes(wire.AppendUint(b, tagSprint), p.append(nil))
	}
	if r := &x.stretch.rest; *r != (sprintRest{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagSprintRest), r.append(nil))
	}
	if x.foothold.exists() {
		b = wire.AppendBytes(wire.AppendUint(b, tagFoothold), x.foothold.append(nil))
	}
	if c := &x.stretch.cadence; *c != (cadence{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagCadence), c.append(nil))
	}
	if e := &x.stretch.withheld; e.count > 0 {
		b = wire.AppendBytes(wire.AppendUint(b, tagWithheld), e.append(nil))
	}
	if c := &x.stretch.catchUp; *c != (catchUp{}) {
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
	if x.trace != (stepTrace{}) {
		b = wire.AppendBytes(wire.AppendUint(b, tagTrace), x.trace.append(nil))
	}
	return b
}

// readTagged is the opposite of appendTagged for one field.
func (x *stepRecord) readTagged(tag uint64, value *wire.Reader) error {
	switch tag {
	case tagStretch:
		x.stretch.read(value)
	case tagPace:
		x.stretch.pace = readLoopPace(value)
	case tagShortage:
		x.stretch.shortage.read(value)
	case tagRestart:
		x.continued, x.interrupted, x.repaired = value.Uint(), value.Bool(), value.Bool()
	case tagHadInterval:
		x.hadInterval = true
	case tagSprint:
		x.stretch.sprint = readSprint(value)
	case tagSprintRest:
		x.stretch.rest = readSprintRest(value)
	case tagFoothold:
		x.foothold.read(value)
	case tagCadence:
		x.stretch.cadence = readCadence(value)
	case tagWithheld:
		x.stretch.withheld = readWithheldEffects(value)
	case tagCatchUp:
		x.stretch.catchUp = readCatchUp(value)
	case tagExit:
		x.exit = readExitPlan(value)
	case tagCut:
		x.cut = readCut(value)
	case tagTrace:
		x.trace = readStepTrace(value)
	case tagSteering:
		x.steering = readSteering(value)
	default:
		return wire.ErrCorrupt
	}
	return value.Done()
}

// readStepHead reads the texts and the times with which a record begins after its format.
func readStepHead(r *wire.Reader) *stepRecord {
	x := &stepRecord{id: r.String()}
	x.by, x.refusal, x.undoneBy = r.String(), r.String(), r.String()
	x.began, x.active, x.wake = r.Int(), r.Int(), r.Int()
	return x
}

// expiryOf returns the time at which the farm forgets a step, without reading its group. An open
// step never expires.
func (l *stepStore) expiryOf(id string) int64 {
	if b := l.rec.Get(closedStepPrefix + id); b != nil {
		return readStepHead(wire.NewReader(b[1:])).wake
	}
	return math.MaxInt64
}

// decode reads the result of record, and the record of that step's group.
func (l *stepStore) decode(b []byte) (x *stepRecord, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, &VersionError{"step record", v, recordVersion}
	}
	x = readStepHead(r)
	for _, n := range x.numbers() {
		*n = r.Uint()
	}
	for _, flag := range x.flags() {
		*flag = r.Bool()
	}
	x.members = bytes.Clone(r.Bytes())
	if len(r.Rest()) > 0 {
		x.removed, x.kept = r.Uint(), r.Uint()
	}
	for len(r.Rest()) > 0 && r.Err() == nil {
		if err := x.readTagged(r.Uint(), wire.NewReader(r.Bytes())); err != nil {
			return nil, err
		}
	}

	definition := wire.NewReader(l.rec.Get(stepGroupPrefix + x.id))
	version := definition.Byte()
	x.group = readStrings(definition)
	if x.task, err = readStepTask(definition); err != nil {
		return nil, err
	}
	x.task, x.loan = x.task.asStepTask(), readLoan(definition)
	if version != recordVersion || len(x.group) != len(x.members) {
		return nil, wire.ErrCorrupt
	}
	return x, cmp.Or(r.Done(), definition.Done())
}

// asStepTask returns a copy of the code and the options of a submission, which can be nil. The
// copy always has Options.
func (c *Submit) asStepTask() *Submit {
	if c == nil {
		return nil
	}
	return &Submit{Kind: c.Kind, Body: bytes.Clone(c.Body), Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority,
		Options: cmp.Or(c.Options, &TaskOptions{}).clone()}
}

// appendStepTask encodes a submission without an extension, or nil.
func appendStepTask(b []byte, c *Submit) []byte {
	b = wire.AppendBool(b, c != nil)
	if c == nil {
		return b
	}
	plain := Submit{ID: c.ID, Namespace: c.Namespace, Job: c.Job, Kind: c.Kind, Body: c.Body,
		Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority, Delay: c.Delay, Options: c.Options}
	return plain.AppendTo(b)
}

func readStepTask(r *wire.Reader) (c *Submit, err error) {
	if r.Bool() {
		c, err = decodeSubmitOf(r, cmdSubmit, cmdSubmitWith)
	}
	return c, err
}
