package scheduler

import (
	"encoding/binary"
	"errors"
	"slices"

	"farm/internal/base/wire"
)

// During an outage, many tasks wait for their next attempt, and each has the errors of the earlier ones. So from the level
// storedHistory on, they move to records that Load leaves on disk:
//
//	y/<task>:<number>   an EarlierAttempt; the numbers count up, so that an attempt writes only its own outcome
//	yc/<task>           the causes before the newest one, if they are long
//
// The rules still append to TaskRecord.Earlier and TaskRecord.Causes, and storeHistory moves the data when the command ends.
// The outcomes stay where they are until the finished task is removed. The causes return into the record of a finished task.
const (
	earlierPrefix = "y/"
	causesPrefix  = "yc/"
	// historyVersion is the mark before the record of a task with such records.
	historyVersion = 99
)

// taskHistory refers to the records of a task's earlier attempts.
type taskHistory struct {
	first, next uint32 // range of the numbers of the outcomes
	size        uint32 // of these outcomes, in bytes
	hasCauses   bool
	rec         Records
}

func earlierKey(task string, number uint32) string {
	return string(binary.BigEndian.AppendUint32([]byte(earlierPrefix+task+":"), number))
}

// append encodes the beginning of a task's record. h can be nil.
func (h *taskHistory) append(b []byte) []byte {
	if h == nil {
		return b
	}
	b = append(b, historyVersion)
	for _, n := range [...]uint32{h.first, h.next, h.size} {
		b = wire.AppendUint(b, uint64(n))
	}
	return wire.AppendBool(b, h.hasCauses)
}

// readTaskHistory returns nil if the record of a task does not continue with the mark.
func readTaskHistory(r *wire.Reader) *taskHistory {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != historyVersion {
		return nil
	}
	r.Byte()
	return &taskHistory{first: uint32(r.Uint()), next: uint32(r.Uint()), size: uint32(r.Uint()), hasCauses: r.Bool()}
}

// bytes returns the size of the stored outcomes. h can be nil.
func (h *taskHistory) bytes() uint64 {
	if h == nil {
		return 0
	}
	return uint64(h.size)
}

// outcomes returns the number of the stored outcomes. h can be nil.
func (h *taskHistory) outcomes() int {
	if h == nil {
		return 0
	}
	return int(h.next - h.first)
}

// read returns a stored attempt. It is empty if the state has removed the task.
func (h *taskHistory) read(task string, number uint32) EarlierAttempt {
	r := wire.NewReader(h.rec.Get(earlierKey(task, number)))
	r.Byte() // the format
	return EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes(), Usage: readUsage(r)}
}

// add stores an attempt, and removes the oldest ones beyond MaxEarlierBytes.
func (h *taskHistory) add(task string, e EarlierAttempt) {
	b := wire.AppendUint([]byte{recordVersion}, uint64(e.Attempt))
	h.rec.Put(earlierKey(task, h.next), e.Usage.append(wire.AppendBytes(b, e.Outcome)))
	h.next++
	h.size += uint32(len(e.Outcome))
	for h.size > MaxEarlierBytes {
		h.size -= uint32(len(h.read(task, h.first).Outcome))
		h.rec.Delete(earlierKey(task, h.first))
		h.first++
	}
}

// ReadEarlier returns the earlier attempts that have an outcome, oldest first. It is a read of the state, and needs the same lock.
func (t *TaskRecord) ReadEarlier() []EarlierAttempt {
	var list []EarlierAttempt
	for i := range uint32(t.history.outcomes()) {
		list = append(list, t.history.read(t.ID, t.history.first+i))
	}
	return append(list, t.Earlier...)
}

// ReadCauses returns all causes that the task keeps, oldest first. For a live task it is a read of the state, and needs the same lock.
func (t *TaskRecord) ReadCauses() []string {
	if t.history == nil || !t.history.hasCauses {
		return t.Causes
	}
	r := wire.NewReader(t.history.rec.Get(causesPrefix + t.ID))
	r.Byte() // the format
	all := append(readStrings(r), t.Causes...)
	return all[max(len(all)-MaxCauses, 0):]
}

// storeHistory moves the earlier outcomes and the long causes of a live task out of memory.
func (t *TaskRecord) storeHistory(rec Records) {
	causeBytes := 0
	for _, cause := range t.Causes {
		causeBytes += len(cause)
	}
	hasLongCauses := causeBytes > MaxCauseBytes // so there are at least two
	if len(t.Earlier) == 0 && !hasLongCauses {
		return
	}
	if t.history == nil {
		t.history = &taskHistory{rec: rec}
	}
	for _, e := range t.Earlier {
		t.history.add(t.ID, e)
	}
	t.Earlier = nil
	if hasLongCauses {
		all := t.ReadCauses()
		newest := len(all) - 1
		rec.Put(causesPrefix+t.ID, appendStrings([]byte{recordVersion}, all[:newest]))
		t.Causes, t.history.hasCauses = slices.Clone(all[newest:]), true
	}
}

// recallCauses returns the stored causes to TaskRecord.Causes.
func (t *TaskRecord) recallCauses() {
	if t.history == nil || !t.history.hasCauses {
		return
	}
	t.Causes, t.history.hasCauses = t.ReadCauses(), false
	t.history.rec.Delete(causesPrefix + t.ID)
}

// historyKeys returns the keys of the records of a task's history.
func (t *TaskRecord) historyKeys() (keys []string) {
	for i := range uint32(t.history.outcomes()) {
		keys = append(keys, earlierKey(t.ID, t.history.first+i))
	}
	if t.history != nil && t.history.hasCauses {
		keys = append(keys, causesPrefix+t.ID)
	}
	return keys
}

// historyRecords has the keys of the records to which tasks refer.
type historyRecords map[string]bool

func (l historyRecords) add(t *TaskRecord) {
	for _, key := range t.historyKeys() {
		l[key] = true
	}
}

// check takes a record off the list.
func (l historyRecords) check(key string, _ []byte) error {
	if !l[key] {
		return errors.New("no task has this history")
	}
	delete(l, key)
	return nil
}
