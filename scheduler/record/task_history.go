package record

import (
	"bytes"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// During an outage, many tasks wait for their next attempt, and each has the errors of the earlier
// ones. So from the level StoredHistory on, they move to records that Load leaves on disk:
//
//	y/<task>:<number>   an EarlierAttempt; an attempt writes only its own outcome
//	yc/<task>           the causes before the newest one, if they are long
//
// The rules still append to Task.Earlier and Task.Causes, and StoreHistory moves the data when the
// command ends. The outcomes stay where they are until the finished task is removed. The causes
// return into the record of a finished task.

// The records of a task's history.
const (
	EarlierPrefix = "y/"
	CausesPrefix  = "yc/"
	// prefixHistory is the prefix of a taskHistory in the record of its task.
	prefixHistory = 99
)

// EarlierAttempt is an earlier attempt of a task and its outcome.
type EarlierAttempt struct {
	Attempt uint32
	Outcome []byte
	Usage   AttemptUsage
}

// MaxEarlierBytes is the size of all outcomes that a task keeps of its earlier attempts. It
// removes the oldest ones first.
const MaxEarlierBytes = 256 << 10

// KeepOutcome stores the outcome of the current attempt before the next one. It ignores an outcome
// that is empty or exceeds MaxEarlierBytes.
func (t *Task) KeepOutcome(outcome []byte, level uint64) {
	if level < since.KeptOutcomes || len(outcome) == 0 || len(outcome) > MaxEarlierBytes {
		return
	}
	// Drop the oldest outcomes that no longer fit.
	size := len(outcome)
	for i := len(t.Earlier) - 1; i >= 0; i-- {
		size += len(t.Earlier[i].Outcome)
		if size > MaxEarlierBytes {
			t.Earlier = t.Earlier[i+1:]
			break
		}
	}
	attempt := EarlierAttempt{Attempt: t.Attempt, Outcome: bytes.Clone(outcome), Usage: t.Usage}
	// Clip makes append allocate, so copies of the task keep their list.
	t.Earlier = append(slices.Clip(t.Earlier), attempt)
}

// StoreHistory moves the earlier outcomes and the long causes of a live task out of memory.
func (t *Task) StoreHistory(rec Records) {
	causeBytes := 0
	for _, cause := range t.Causes {
		causeBytes += len(cause)
	}
	// One cause has at most MaxCauseBytes, so there are at least two.
	hasLongCauses := causeBytes > MaxCauseBytes
	if len(t.Earlier) == 0 && !hasLongCauses {
		return
	}
	if t.History == nil {
		t.History = &taskHistory{rec: rec}
	}
	for _, attempt := range t.Earlier {
		t.History.add(t.ID, attempt)
	}
	t.Earlier = nil
	if hasLongCauses {
		all := t.ReadCauses()
		newest := len(all) - 1
		rec.Put(CausesPrefix+t.ID, AppendStrings([]byte{RecordVersion}, all[:newest]))
		t.Causes = slices.Clone(all[newest:])
		t.History.hasCauses = true
	}
}

// ReadEarlier returns the earlier attempts that have an outcome, oldest first. It is a read of the
// state, and needs the same lock.
func (t *Task) ReadEarlier() []EarlierAttempt {
	var list []EarlierAttempt
	for i := range uint32(t.History.Outcomes()) {
		list = append(list, t.History.read(t.ID, t.History.first+i))
	}
	return append(list, t.Earlier...)
}

// ReadCauses returns all causes that the task keeps, oldest first. For a live task it is a read of
// the state, and needs the same lock.
func (t *Task) ReadCauses() []string {
	if t.History == nil || !t.History.hasCauses {
		return t.Causes
	}
	r := wire.NewReader(t.History.rec.Get(CausesPrefix + t.ID))
	r.Byte() // the format
	all := append(ReadStrings(r), t.Causes...)
	return all[max(len(all)-MaxCauses, 0):]
}

// RecallCauses moves the causes from their record back into Task.Causes.
func (t *Task) RecallCauses() {
	if t.History == nil || !t.History.hasCauses {
		return
	}
	t.Causes = t.ReadCauses()
	t.History.hasCauses = false
	t.History.rec.Delete(CausesPrefix + t.ID)
}

// HistoryKeys returns the keys of the records of a task's history.
func (t *Task) HistoryKeys() (keys []string) {
	for i := range uint32(t.History.Outcomes()) {
		keys = append(keys, earlierKey(t.ID, t.History.first+i))
	}
	if t.History != nil && t.History.hasCauses {
		keys = append(keys, CausesPrefix+t.ID)
	}
	return keys
}

// taskHistory refers to the records of a task's earlier attempts.
type taskHistory struct {
	first, next uint32 // range of the numbers of the outcomes
	size        uint32 // of these outcomes, in bytes
	hasCauses   bool   // the record of the older causes exists
	rec         Records
}

func earlierKey(taskID string, number uint32) string {
	return string(binary.BigEndian.AppendUint32([]byte(EarlierPrefix+taskID+":"), number))
}

// add stores an attempt, and removes the oldest ones beyond MaxEarlierBytes.
func (h *taskHistory) add(taskID string, attempt EarlierAttempt) {
	b := wire.AppendUint([]byte{RecordVersion}, uint64(attempt.Attempt))
	b = wire.AppendBytes(b, attempt.Outcome)
	h.rec.Put(earlierKey(taskID, h.next), attempt.Usage.Append(b))
	h.next++
	h.size += uint32(len(attempt.Outcome))
	for h.size > MaxEarlierBytes {
		h.size -= uint32(len(h.read(taskID, h.first).Outcome))
		h.rec.Delete(earlierKey(taskID, h.first))
		h.first++
	}
}

// read returns a stored attempt. It is empty if the state has removed the task.
func (h *taskHistory) read(taskID string, number uint32) EarlierAttempt {
	r := wire.NewReader(h.rec.Get(earlierKey(taskID, number)))
	r.Byte() // the format
	return EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes(), Usage: readUsage(r)}
}

// Bytes returns the size of the stored outcomes. h can be nil.
func (h *taskHistory) Bytes() uint64 {
	if h == nil {
		return 0
	}
	return uint64(h.size)
}

// Outcomes returns the number of the stored outcomes. h can be nil.
func (h *taskHistory) Outcomes() int {
	if h == nil {
		return 0
	}
	return int(h.next - h.first)
}

// append encodes the history behind its prefix, or nothing if h is nil.
func (h *taskHistory) append(b []byte) []byte {
	if h == nil {
		return b
	}
	b = append(b, prefixHistory)
	for _, n := range [...]uint32{h.first, h.next, h.size} {
		b = wire.AppendUint(b, uint64(n))
	}
	return wire.AppendBool(b, h.hasCauses)
}

// readTaskHistory returns nil if the record of a task does not continue with the prefix.
func readTaskHistory(r *wire.Reader) *taskHistory {
	if !skipPrefix(r, prefixHistory) {
		return nil
	}
	return &taskHistory{first: uint32(r.Uint()), next: uint32(r.Uint()), size: uint32(r.Uint()), hasCauses: r.Bool()}
}

// appendEarlier encodes earlier attempts. hasUsage tells whether the task's record has usages.
func appendEarlier(b []byte, list []EarlierAttempt, hasUsage bool) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, attempt := range list {
		b = wire.AppendBytes(wire.AppendUint(b, uint64(attempt.Attempt)), attempt.Outcome)
		if hasUsage {
			b = attempt.Usage.Append(b)
		}
	}
	return b
}

func readEarlier(r *wire.Reader, hasUsage bool) (list []EarlierAttempt) {
	for range r.Count() {
		attempt := EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes()}
		if hasUsage {
			attempt.Usage = readUsage(r)
		}
		list = append(list, attempt)
	}
	return list
}
