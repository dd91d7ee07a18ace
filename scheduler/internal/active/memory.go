package active

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// MemoryKey is the key of the record with the last SetMemory. The record exists while there is a
// limit.
const MemoryKey = "M"

// MemoryBudget has the limit, and the parts of the memory budget that no other list counts.
type MemoryBudget struct {
	rec    record.Records
	limit  record.SetMemory
	tasks  uint64                // sum of Task.Counted
	causes uint64                // sum of Task.CauseBytes
	stages [CountedStages]uint64 // sums of Task.Counted by Depth

	Backlogs Backlogs
	Waits    MemoryWaits

	changed []*record.Task // tasks that the current command has touched
}

func (m *MemoryBudget) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "memory record", Got: v, Want: record.RecordVersion}
	}
	m.limit = record.SetMemory{Bytes: r.Uint(), Node: r.String()}
	return r.Done()
}

// Count brings the share of a task up to date.
func (m *MemoryBudget) Count(t *record.Task) {
	var bytes, causeBytes uint64
	if !t.State.Final() {
		bytes, causeBytes = uint64(t.Footprint()), uint64(t.CauseFootprint())
	}
	m.tasks = m.tasks - uint64(t.Counted) + bytes
	m.causes = m.causes - uint64(t.CauseBytes) + causeBytes
	if t.Depth < CountedStages {
		m.stages[t.Depth] = m.stages[t.Depth] - uint64(t.Counted) + bytes
	}
	m.Backlogs.count(t, bytes)
	t.Counted, t.CauseBytes = uint32(bytes), uint16(causeBytes)
}

// RecountChanged ends a command. A rule can touch a task before it changes the task, so counting
// any earlier would miss changes.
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

func (m *MemoryBudget) SetLimit(c *record.SetMemory, level uint64) record.Result {
	switch {
	case level < since.CountedMemory:
		return record.Refuse(record.Invalid, "the memory can be limited only from feature level %d on", since.CountedMemory)
	case c.Bytes > math.MaxInt64, len(c.Node) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "a field of the limit of memory is out of range")
	case *c == m.limit:
		return record.Result{Code: record.Duplicate}
	case c.Bytes == 0:
		m.rec.Delete(MemoryKey)
		m.limit = record.SetMemory{}
	default:
		m.rec.Put(MemoryKey, wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, c.Bytes), c.Node))
		m.limit = *c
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

// NewMemoryBudget returns a budget without a limit or tasks.
func NewMemoryBudget(rec record.Records) MemoryBudget {
	return MemoryBudget{rec: rec, Backlogs: Backlogs{byKey: map[record.OwnerKey]*record.BacklogOwner{}}}
}

// Load reads the limit.
func (m *MemoryBudget) Load() error { return record.LoadEach(m.rec, MemoryKey, m.load) }

// LoadTasks counts the live tasks of a state that has just been loaded.
func (m *MemoryBudget) LoadTasks(live []*record.Task, level uint64) {
	m.Backlogs.byDeployment = level >= since.OwnLongLivedMemory
	for _, t := range live {
		m.Count(t)
		m.Waits.Add(t)
	}
}

// Limit returns the command that has set the limit. Its Bytes are 0 if there is none.
func (m *MemoryBudget) Limit() record.SetMemory { return m.limit }

// TaskBytes returns the footprint of all live tasks.
func (m *MemoryBudget) TaskBytes() uint64 { return m.tasks }

// CauseBytes returns the part of TaskBytes that explains earlier attempts.
func (m *MemoryBudget) CauseBytes() uint64 { return m.causes }

// DepthIsSmall reports whether the live tasks of a Depth are so few that more of them can be created
// beyond the reserve. Only the rules below the level OwnBacklogs ask.
func (m *MemoryBudget) DepthIsSmall(depth uint32) bool {
	return depth < CountedStages && m.stages[depth] <= m.limit.Bytes/StagePart
}

// Touch marks a live task whose footprint the current command may change.
func (m *MemoryBudget) Touch(t *record.Task) {
	if !t.Changed {
		t.Changed = true
		m.changed = append(m.changed, t)
	}
}

// Len returns the number of backlogs with at least one task.
func (l *Backlogs) Len() int { return l.number }

// Any reports whether tasks wait for a backlog that selects accepts.
func (m *MemoryWaits) Any(selects func(record.BacklogID) bool) bool {
	return slices.ContainsFunc(m.groups, func(l *MemoryWaiters) bool { return selects(l.Backlog) })
}

// ByAge returns the waiters of each backlog, those with the oldest task first. The caller can remove
// tasks while it reads the list.
func (m *MemoryWaits) ByAge() []*MemoryWaiters {
	groups := slices.Clone(m.groups)
	slices.SortFunc(groups, func(a, b *MemoryWaiters) int { return cmp.Compare(a.First().Order, b.First().Order) })
	return groups
}

// First returns the oldest task, or nil.
func (l *MemoryWaiters) First() *record.Task {
	if len(l.tasks) == 0 {
		return nil
	}
	return l.tasks[0].Task
}
