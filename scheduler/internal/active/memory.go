package active

import (
	"math"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// MemoryBudget has the limit of the memory that unfinished work may need on each node, and counts
// the part of the live tasks. Jobs, namespaces and loops count their own parts, and
// State.memoryUsed adds them up.
type MemoryBudget struct {
	rec     record.Records
	limit   record.SetMemory      // the command that has set it
	tasks   uint64                // sum of Task.Counted, the bytes of each live task
	causes  uint64                // sum of Task.CauseBytes
	byDepth [countedDepths]uint64 // sums of Task.Counted by Depth

	Backlogs Backlogs
	Waits    MemoryWaits

	changed []*record.Task // tasks that the current command has touched
}

// memoryKey is the key of the record with the last SetMemory. The record exists while there is a
// limit.
const memoryKey = "M"

// NewMemoryBudget returns a budget without a limit or tasks.
func NewMemoryBudget(rec record.Records) MemoryBudget {
	return MemoryBudget{rec: rec, Backlogs: Backlogs{byKey: map[record.OwnerKey]*record.BacklogOwner{}}}
}

// Load reads the limit.
func (m *MemoryBudget) Load() error { return record.LoadEach(m.rec, memoryKey, m.load) }

func (m *MemoryBudget) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "memory record", Got: v, Want: record.RecordVersion}
	}
	m.limit = record.SetMemory{Bytes: r.Uint(), Node: r.String()}
	return r.Done()
}

// LoadTasks counts the live tasks of a state that has just been loaded.
func (m *MemoryBudget) LoadTasks(live []*record.Task, level uint64) {
	m.Backlogs.byDeployment = level >= since.OwnLongLivedMemory
	for _, t := range live {
		m.Count(t)
		m.Waits.Add(t)
	}
}

// SetLimit carries out the command SetMemory.
func (m *MemoryBudget) SetLimit(c *record.SetMemory, level uint64) record.Result {
	switch {
	case level < since.CountedMemory:
		return record.Refuse(record.Invalid, "the memory can be limited only from feature level %d on", since.CountedMemory)
	case c.Bytes > math.MaxInt64, len(c.Node) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "a field of the limit of memory is out of range")
	case *c == m.limit:
		return record.Result{Code: record.Duplicate}
	case c.Bytes == 0:
		m.rec.Delete(memoryKey)
		m.limit = record.SetMemory{}
	default:
		m.rec.Put(memoryKey, wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, c.Bytes), c.Node))
		m.limit = *c
	}
	return record.Result{Code: record.OK}
}

// Limit returns the command that has set the limit. Its Bytes are 0 if there is none.
func (m *MemoryBudget) Limit() record.SetMemory { return m.limit }

// NodeMemory returns all the memory of the smallest node. It inverts the rule by which the leader
// sets the limit: a fifth of that memory, or half of it beyond 448 MiB.
func (m *MemoryBudget) NodeMemory(level uint64) uint64 {
	limit := m.limit.Bytes
	if level < since.WeighedChanges || limit == 0 {
		return math.MaxUint64
	}
	// The result is five times the limit on a small node, and otherwise twice the limit and 448
	// MiB.
	return 2*limit + min(3*limit, 448<<20)
}

// A work budget limits what one log entry does for a background operation. It is measured like the
// memory budget.
const (
	MaxWorkBudget  = 4 << 20
	WorkBudgetPart = 64 // divides the limit of the memory budget to give the work budget of smaller nodes
)

// WorkBudget returns the bytes after which an entry stops a background operation.
func (m *MemoryBudget) WorkBudget() uint64 {
	if m.limit.Bytes == 0 {
		return MaxWorkBudget
	}
	return min(m.limit.Bytes/WorkBudgetPart+1, MaxWorkBudget)
}

// Touch marks a live task whose footprint the current command may change.
func (m *MemoryBudget) Touch(t *record.Task) {
	if !t.Changed {
		t.Changed = true
		m.changed = append(m.changed, t)
	}
}

// RecountChanged ends a command by counting the touched tasks again. A rule can touch a task before
// it changes the task, so counting any earlier would miss changes.
func (m *MemoryBudget) RecountChanged(level uint64) {
	for _, t := range m.changed {
		t.Changed = false
		if level >= since.StoredHistory && !t.State.Final() {
			t.StoreHistory(m.rec)
		}
		m.Count(t)
	}
	m.changed = Emptied(m.changed)
}

// Count replaces the bytes that a task has counted by its present footprint, which is 0 once it is
// final.
func (m *MemoryBudget) Count(t *record.Task) {
	var bytes, causeBytes uint64
	if !t.State.Final() {
		bytes, causeBytes = uint64(t.Footprint()), uint64(t.CauseFootprint())
	}
	m.tasks = m.tasks - uint64(t.Counted) + bytes
	m.causes = m.causes - uint64(t.CauseBytes) + causeBytes
	if t.Depth < countedDepths {
		m.byDepth[t.Depth] = m.byDepth[t.Depth] - uint64(t.Counted) + bytes
	}
	m.Backlogs.count(t, bytes)
	t.Counted, t.CauseBytes = uint32(bytes), uint16(causeBytes)
}

// TaskBytes returns the footprint of all live tasks.
func (m *MemoryBudget) TaskBytes() uint64 { return m.tasks }

// CauseBytes returns the part of TaskBytes that explains earlier attempts.
func (m *MemoryBudget) CauseBytes() uint64 { return m.causes }

// These constants limit the live tasks with the same Depth, below the level OwnBacklogs.
const (
	countedDepths = 8  // number of the first depths, which can pass the reserve
	depthPart     = 32 // divides the limit to give the bytes up to which such a depth takes tasks beyond the reserve
)

// DepthIsSmall reports whether the live tasks of a Depth are so few that more of them can be
// created beyond the reserve. Only the rules below the level OwnBacklogs ask.
func (m *MemoryBudget) DepthIsSmall(depth uint32) bool {
	return depth < countedDepths && m.byDepth[depth] <= m.limit.Bytes/depthPart
}
