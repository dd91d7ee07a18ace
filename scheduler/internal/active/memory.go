package active

import (
	"math"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// MemoryKey is the key of the record with the last SetMemory. The record exists while there is a
// limit.
const MemoryKey = "M"

// MemoryAccount has the limit, and the parts of the memory budget that no other list counts.
type MemoryAccount struct {
	Limit  record.SetMemory
	Tasks  uint64                // sum of Task.Counted
	Causes uint64                // sum of Task.CauseBytes
	Stages [CountedStages]uint64 // sums of Task.Counted by Depth
	Jobs   uint64                // bytes of the bodies of open jobs

	Backlogs backlogList
	Waits    memoryWaits

	Changed []*record.Task // tasks that the current command has touched
}

func (m *MemoryAccount) Load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "memory record", Got: v, Want: record.RecordVersion}
	}
	m.Limit = record.SetMemory{Bytes: r.Uint(), Node: r.String()}
	return r.Done()
}

// Count brings the share of a task up to date.
func (m *MemoryAccount) Count(t *record.Task) {
	var bytes, causeBytes uint64
	if !t.State.Final() {
		bytes, causeBytes = uint64(t.Footprint()), uint64(t.CauseFootprint())
	}
	m.Tasks = m.Tasks - uint64(t.Counted) + bytes
	m.Causes = m.Causes - uint64(t.CauseBytes) + causeBytes
	if t.Depth < CountedStages {
		m.Stages[t.Depth] = m.Stages[t.Depth] - uint64(t.Counted) + bytes
	}
	m.Backlogs.count(t, bytes)
	t.Counted, t.CauseBytes = uint32(bytes), uint16(causeBytes)
}

// RecountChanged ends a command. A rule can touch a task before it changes the task, so counting
// any earlier would miss changes.
func (m *MemoryAccount) RecountChanged(rec record.Records, level uint64) {
	for _, t := range m.Changed {
		t.Changed = false
		if level >= since.StoredHistory && !t.State.Final() {
			t.StoreHistory(rec)
		}
		m.Count(t)
	}
	m.Changed = Emptied(m.Changed)
}

func (m *MemoryAccount) SetMemory(c *record.SetMemory, rec record.Records, level uint64) record.Result {
	switch {
	case level < since.CountedMemory:
		return record.Refuse(record.Invalid, "the memory can be limited only from feature level %d on", since.CountedMemory)
	case c.Bytes > math.MaxInt64, len(c.Node) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "a field of the limit of memory is out of range")
	case *c == m.Limit:
		return record.Result{Code: record.Duplicate}
	case c.Bytes == 0:
		rec.Delete(MemoryKey)
		m.Limit = record.SetMemory{}
	default:
		rec.Put(MemoryKey, wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, c.Bytes), c.Node))
		m.Limit = *c
	}
	return record.Result{Code: record.OK}
}

// Emptied returns a reused list without elements. A plain list[:0] would keep finished tasks and
// their log entries in memory.
func Emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// A stage consists of the live tasks with the same Depth.
const (
	CountedStages = 8  // number of the first stages, which can pass the reserve
	StagePart     = 32 // divides the limit to give the bytes up to which such a stage takes tasks beyond the reserve
)
