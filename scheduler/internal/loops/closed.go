package loops

import (
	"encoding/binary"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// A step that is over is closed: it leaves the memory, but its record stays on disk for a while. A
// client that repeats its command then learns that the step has run, and a stopped loop can
// continue. Close also writes an expiry record, whose key sorts by the time at which expire forgets
// the step.

// Closed plain steps and closed loops are two classes, so that many steps displace no loop. The
// command of a forgotten loop would run all its rounds again.
const (
	plainClass = iota
	loopClass
	stepClasses
)

// Limits of closed steps.
const (
	maxClosedStepBytes = 256 << 20 // of each class
	closedStepOverhead = 256       // bytes that each counts besides its records
	maxExpiredSteps    = 64        // of each class in one log entry
)

// StepMemory is what an open step counts in the memory budget, besides its group and its task.
const StepMemory = 1 << 10

// closedSteps has the totals of a class.
type closedSteps struct {
	bytes      uint64
	nextExpiry int64 // no step expires before this log time; 0 if the class is empty
}

// Close moves a step to the disk.
func (s *Store) Close(step *Step, now int64) {
	s.unload(step)
	s.Histories.close(step, now)
	step.Wake = now + step.retention() // the Wake of a closed step is its expiry
	b := step.Record()
	size := uint64(closedStepOverhead + len(b) + len(s.records.Get(StepGroupPrefix+step.ID)))
	s.records.Put(ClosedStepPrefix+step.ID, b)
	s.records.Put(step.expiryKey(), wire.AppendUint([]byte{record.RecordVersion}, size))
	total := &s.closed[step.class()]
	total.bytes += size
	if total.nextExpiry == 0 || step.Wake < total.nextExpiry {
		total.nextExpiry = step.Wake
	}
	s.saveTotals()
}

// stoppedLoopRetention is so long that only maxClosedStepBytes displaces a stopped loop. farm has
// told the user that the same command continues the loop. If farm had forgotten the loop, that
// command would start again with round 1.
const stoppedLoopRetention = 50 * 365 * 24 * 3600 * record.Second

// retention returns the time for which the farm remembers a closed step.
func (s *Step) retention() int64 {
	if s.IsLoop() {
		if s.Undone || s.HasSucceeded() {
			return record.MaxKeep
		}
		return stoppedLoopRetention
	}
	hasReceipt := func(flags MemberFlags) bool { return flags&MemberReceipt != 0 }
	lacksPart := func(flags MemberFlags) bool { return flags&PartSucceeded == 0 }
	isInterrupted := !s.Undone && slices.ContainsFunc(s.Members, hasReceipt) && slices.ContainsFunc(s.Members, lacksPart)
	switch {
	case isInterrupted:
		// Only the record tells an interrupted step from a step whose receipts were removed.
		return stoppedLoopRetention
	case s.Trace.Escaped:
		// The step has had an effect outside all namespaces, which no receipt shows.
		return record.MaxKeep
	}
	return record.Retention
}

func (s *Step) class() byte {
	if s.IsLoop() {
		return loopClass
	}
	return plainClass
}

// expiryKey returns the key of the expiry record of a closed step. After the prefix, it has one
// byte for the class, eight for the expiry, and the ID.
func (s *Step) expiryKey() string {
	key := append([]byte(stepExpiryPrefix), s.class())
	key = binary.BigEndian.AppendUint64(key, uint64(s.Wake))
	return string(key) + s.ID
}

// splitStepExpiry is the opposite of Step.expiryKey.
func splitStepExpiry(key string) (class byte, expiry int64, id string) {
	const timeBytes = 8
	key = key[len(stepExpiryPrefix):]
	class, rest := key[0], key[1:]
	return class, int64(binary.BigEndian.Uint64([]byte(rest[:timeBytes]))), rest[timeBytes:]
}

// ExpiryOf returns the time at which the farm forgets a step, without reading its group. It returns
// math.MaxInt64 unless the step is closed.
func (s *Store) ExpiryOf(id string) int64 {
	if b := s.records.Get(ClosedStepPrefix + id); b != nil {
		// The first byte is the format. The Wake of a closed step is its expiry.
		return readStepHead(wire.NewReader(b[1:])).Wake
	}
	return math.MaxInt64
}

// expire forgets some closed steps whose time is over, or the oldest ones of a class that is too
// large.
func (s *Store) expire(now int64) {
	for class := range byte(stepClasses) {
		total := &s.closed[class]
		isCrowded := total.bytes > maxClosedStepBytes
		if total.bytes == 0 || (total.nextExpiry > now && !isCrowded) {
			continue
		}
		// The scan leaves nextExpiry at the first step that stays.
		var keys []string
		s.records.Scan(stepExpiryPrefix+string([]byte{class}), "", func(key string, _ []byte) bool {
			_, total.nextExpiry, _ = splitStepExpiry(key)
			if len(keys) == maxExpiredSteps || (total.nextExpiry > now && !isCrowded) {
				return false
			}
			keys = append(keys, key)
			return true
		})
		s.forgetClosed(keys)
		s.saveTotals()
	}
}

// maxUnmarked limits the work of one log entry. Forgetting a loop removes its loop marker from each
// member. Once the entry has removed so many markers, it forgets no further loop.
const maxUnmarked = 1000

// forgetClosed removes the closed steps with the given expiry keys. It stops early at maxUnmarked.
func (s *Store) forgetClosed(expiryKeys []string) {
	unmarked := 0
	for _, key := range expiryKeys {
		class, expiry, id := splitStepExpiry(key)
		if unmarked >= maxUnmarked {
			s.closed[class].nextExpiry = expiry
			return
		}
		if class == loopClass {
			unmarked += s.RemoveMarkers(s.Find(id))
		}
		s.records.Delete(StepGroupPrefix + s.removeClosed(key))
	}
}

// removeClosed removes the records that Close has written, and returns the ID of their step.
func (s *Store) removeClosed(expiryKey string) string {
	class, _, id := splitStepExpiry(expiryKey)
	total := &s.closed[class]
	// The record has its format in the first byte, and then the size of the step.
	total.bytes -= wire.NewReader(s.records.Get(expiryKey)[1:]).Uint()
	if total.bytes == 0 {
		total.nextExpiry = 0
	}
	s.records.Delete(expiryKey)
	s.records.Delete(ClosedStepPrefix + id)
	s.saveTotals()
	return id
}

func (s *Store) saveTotals() {
	if s.closed == [stepClasses]closedSteps{} {
		s.records.Delete(stepTotalsKey)
		return
	}
	b := []byte{record.RecordVersion}
	for _, total := range s.closed {
		b = wire.AppendUint(b, total.bytes)
		b = wire.AppendInt(b, total.nextExpiry)
	}
	s.records.Put(stepTotalsKey, b)
}

func (s *Store) loadTotals(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of closed steps", Got: v, Want: record.RecordVersion}
	}
	for i := range s.closed {
		s.closed[i] = closedSteps{bytes: r.Uint(), nextExpiry: r.Int()}
	}
	return r.Done()
}
