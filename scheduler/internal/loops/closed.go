package loops

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// A step that is over leaves the memory, but its record stays on disk for a while. A client that
// repeats its command then learns that the step has run, and a stopped loop can continue.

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
	next  int64 // no step expires before this log time; 0 if the class is empty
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

// retention returns the time for which the farm remembers a closed step.
func (x *Step) retention() int64 {
	hasReceipt := func(flags MemberFlags) bool { return flags&MemberReceipt != 0 }
	lacksPart := func(flags MemberFlags) bool { return flags&PartSucceeded == 0 }
	// Only the record tells an interrupted step from one whose receipts were removed.
	isInterrupted := !x.Undone && slices.ContainsFunc(x.Members, hasReceipt) && slices.ContainsFunc(x.Members, lacksPart)
	switch {
	// An interrupted step stays as long as a stopped loop. Escaped means that a step has had an
	// effect outside all namespaces, which no receipt shows.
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

// ExpiryOf returns the time at which the farm forgets a step, without reading its group. An open
// step never expires.
func (l *Store) ExpiryOf(id string) int64 {
	if b := l.rec.Get(ClosedStepPrefix + id); b != nil {
		// The first byte is the format. The Wake of a closed step is its expiry.
		return readStepHead(wire.NewReader(b[1:])).Wake
	}
	return math.MaxInt64
}

// expire forgets some closed steps whose time is over, or the oldest ones of a class that is too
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

// maxUnmarked limits the work of one log entry. Once the entry has removed the markers from so many
// namespaces, it forgets no further loop with markers.
const maxUnmarked = 1000

// forgetClosed removes the closed steps with the given expiry keys. It stops early at maxUnmarked.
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

// removeClosed removes the records that Close has written, and returns the ID of their step.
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
