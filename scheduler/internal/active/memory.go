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
	rec        record.Records
	limit      record.SetMemory      // the command that has set it
	taskBytes  uint64                // sum of Task.Counted, the bytes of each live task
	causeBytes uint64                // sum of Task.CauseBytes, the part of taskBytes that explains earlier attempts
	byDepth    [countedDepths]uint64 // sums of Task.Counted by Task.Depth, for DepthIsSmall

	Backlogs Backlogs
	Waits    MemoryWaits

	changed []*record.Task // the arguments of Touch in the current command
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
	for _, task := range live {
		m.Count(task)
		m.Waits.Add(task)
	}
}

// SetLimit carries out the command SetMemory.
func (m *MemoryBudget) SetLimit(cmd *record.SetMemory, level uint64) record.Result {
	switch {
	case level < since.CountedMemory:
		return record.Refuse(record.Invalid, "the memory can be limited only from feature level %d on", since.CountedMemory)
	case cmd.Bytes > math.MaxInt64, len(cmd.Node) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "a field of the limit of memory is out of range")
	case *cmd == m.limit:
		return record.Result{Code: record.Duplicate}
	case cmd.Bytes == 0:
		m.rec.Delete(memoryKey)
		m.limit = record.SetMemory{}
	default:
		m.rec.Put(memoryKey, wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, cmd.Bytes), cmd.Node))
		m.limit = *cmd
	}
	return record.Result{Code: record.OK}
}

// Limit returns the command that has set the limit. Its Bytes are 0 if there is none.
func (m *MemoryBudget) Limit() record.SetMemory { return m.limit }

// NodeMemory returns all the memory of the smallest node, or MaxUint64 if that is unknown. It
// inverts the rule by which the leader sets the limit: a fifth of the memory on a small node, and
// on a larger one half of what exceeds reservedBytes.
func (m *MemoryBudget) NodeMemory(level uint64) uint64 {
	const reservedBytes = 448 << 20
	limit := m.limit.Bytes
	if level < since.WeighedChanges || limit == 0 {
		return math.MaxUint64
	}
	return 2*limit + min(3*limit, reservedBytes)
}

// A work budget limits what one log entry does for a background operation. Its unit is bytes: each
// changed task costs as much as it counts in the memory budget.
const (
	MaxWorkBudget  = 4 << 20
	WorkBudgetPart = 64 // on smaller nodes, it is about 1/WorkBudgetPart of the limit of memory
)

// WorkBudget returns the bytes after which an entry stops a background operation.
func (m *MemoryBudget) WorkBudget() uint64 {
	if m.limit.Bytes == 0 {
		return MaxWorkBudget
	}
	return min(m.limit.Bytes/WorkBudgetPart+1, MaxWorkBudget)
}

// Touch marks a live task whose footprint, its estimated memory, the current command may change.
func (m *MemoryBudget) Touch(task *record.Task) {
	if !task.Changed {
		task.Changed = true
		m.changed = append(m.changed, task)
	}
}

// RecountChanged ends a command by counting the touched tasks again. A rule can touch a task before
// it changes the task, so counting any earlier would miss changes.
func (m *MemoryBudget) RecountChanged(level uint64) {
	for _, task := range m.changed {
		task.Changed = false
		if level >= since.StoredHistory && !task.State.Final() {
			task.StoreHistory(m.rec) // moves the outcomes of earlier attempts out of memory
		}
		m.Count(task)
	}
	m.changed = Emptied(m.changed)
}

// Count replaces the bytes that a task has counted by its present footprint, which is 0 once it is
// final.
func (m *MemoryBudget) Count(task *record.Task) {
	var bytes, causeBytes uint64
	if !task.State.Final() {
		bytes, causeBytes = uint64(task.Footprint()), uint64(task.CauseFootprint())
	}
	m.taskBytes = m.taskBytes - uint64(task.Counted) + bytes
	m.causeBytes = m.causeBytes - uint64(task.CauseBytes) + causeBytes
	if task.Depth < countedDepths {
		m.byDepth[task.Depth] = m.byDepth[task.Depth] - uint64(task.Counted) + bytes
	}
	m.Backlogs.recount(task, bytes)
	task.Counted = uint32(bytes)
	task.CauseBytes = uint16(causeBytes)
}

// TaskBytes returns the footprint of all live tasks.
func (m *MemoryBudget) TaskBytes() uint64 { return m.taskBytes }

// CauseBytes returns the part of TaskBytes that explains earlier attempts.
func (m *MemoryBudget) CauseBytes() uint64 { return m.causeBytes }

// Accepted tasks can submit subtasks even above the limit, until they have used up a reserve. Below
// the level OwnBacklogs, they can go beyond the reserve too, if the subtasks join a small depth.
// The depth of a task is the number of its ancestors.
const (
	countedDepths = 8  // only the depths below this one can be small
	depthPart     = 32 // the tasks of a small depth need at most 1/depthPart of the limit
)

// DepthIsSmall reports whether the live tasks of a depth are so few that more of them can be
// created beyond the reserve.
func (m *MemoryBudget) DepthIsSmall(depth uint32) bool {
	return depth < countedDepths && m.byDepth[depth] <= m.limit.Bytes/depthPart
}
