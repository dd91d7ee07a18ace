package scheduler

import (
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
)

// Each node holds all live tasks, open jobs, keys and namespaces in memory. One account estimates that memory. It is a
// function of the records, so all replicas agree. The state does not know the nodes: the leader sets the limit of the account
// from the memory of the smallest node, with SetMemory.
//
// At the limit the farm refuses the work of clients that would add to a backlog (memory_backlog.go). Accepted tasks can go on
// adding subtasks and namespaces in a reserve above the limit. To spare the reserve, their subtasks then start before other tasks.
// When the reserve is used up too, an attempt that would add to a backlog has no effect, and its task runs again later
// (memory_wait.go).

// SetMemory sets the limit of the account of memory. It needs the level CountedMemory.
type SetMemory struct {
	Bytes uint64 // 0: no limit
	Node  string // the node whose memory decides the limit
}

// AppendTo implements Command.
func (c *SetMemory) AppendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(append(b, cmdSetMemory), c.Bytes), c.Node)
}

// memoryKey is the key of the record with the last SetMemory. The record exists while there is a limit.
const memoryKey = "M"

// reservePart divides the limit to give the reserve above it.
const reservePart = 4

// memoryAccount has the limit, and the parts of the account that no other list counts.
type memoryAccount struct {
	limit  SetMemory
	tasks  uint64                // sum of TaskRecord.counted
	causes uint64                // sum of TaskRecord.causeBytes
	stages [countedStages]uint64 // sums of TaskRecord.counted by Depth
	jobs   uint64                // bytes of the bodies of open jobs

	backlogs backlogList
	waits    memoryWaits

	changed []*TaskRecord // tasks that the current command has touched
}

func (m *memoryAccount) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"memory record", v, recordVersion}
	}
	m.limit = SetMemory{Bytes: r.Uint(), Node: r.String()}
	return r.Done()
}

// count brings the share of a task up to date.
func (m *memoryAccount) count(t *TaskRecord) {
	var bytes, causeBytes uint64
	if !t.State.Final() {
		bytes, causeBytes = uint64(t.footprint()), uint64(t.causeFootprint())
	}
	m.tasks = m.tasks - uint64(t.counted) + bytes
	m.causes = m.causes - uint64(t.causeBytes) + causeBytes
	if t.Depth < countedStages {
		m.stages[t.Depth] = m.stages[t.Depth] - uint64(t.counted) + bytes
	}
	m.backlogs.count(t, bytes)
	t.counted, t.causeBytes = uint32(bytes), uint16(causeBytes)
}

// recountChanged ends a command. A rule can touch a task before it changes the task, so counting any earlier would miss changes.
func (m *memoryAccount) recountChanged(rec Records, level uint64) {
	for _, t := range m.changed {
		t.changed = false
		if level >= storedHistory && !t.State.Final() {
			t.storeHistory(rec)
		}
		m.count(t)
	}
	m.changed = emptied(m.changed)
}

func (m *memoryAccount) setMemory(c *SetMemory, rec Records, level uint64) Result {
	switch {
	case level < CountedMemory:
		return refuse(Invalid, "the memory can be limited only from feature level %d on", CountedMemory)
	case c.Bytes > math.MaxInt64, len(c.Node) > MaxIDBytes:
		return refuse(Invalid, "a field of the limit of memory is out of range")
	case *c == m.limit:
		return Result{Code: Duplicate}
	case c.Bytes == 0:
		rec.Delete(memoryKey)
		m.limit = SetMemory{}
	default:
		rec.Put(memoryKey, wire.AppendString(wire.AppendUint([]byte{recordVersion}, c.Bytes), c.Node))
		m.limit = *c
	}
	return Result{Code: OK}
}

// Memory returns the account of memory in bytes. Its Object is the node that decides the limit, and its Max is 0 without a limit.
func (s *State) Memory() LimitUsage {
	return LimitUsage{Name: "memory", Used: s.memoryUsed(), Max: s.memory.limit.Bytes, Object: s.memory.limit.Node}
}

func (s *State) memoryUsed() uint64 {
	keys := s.placement.Keys() * keyMemory
	return s.memory.tasks + s.steps.memory + s.memoryOfJobs() + s.namespaces.footprint() + uint64(keys) + s.retention.kept.wantedMemory + s.ledgers.Memory
}

func (s *State) memoryOfJobs() uint64 { return s.memory.jobs + uint64(len(s.jobs.open)*jobMemory) }

func (d *namespaceStore) footprint() uint64 {
	return uint64(d.count()*namespaceMemory + allocated(d.nameBytes))
}

// memoryIsFull reports whether the account has reached its limit.
func (s *State) memoryIsFull() bool {
	limit := s.memory.limit.Bytes
	return limit > 0 && s.memoryUsed() >= limit
}

// reserveIsUsed reports whether the account has reached the end of the reserve above its limit.
func (s *State) reserveIsUsed() bool {
	limit := s.memory.limit.Bytes
	return limit > 0 && s.memoryOfWork() >= limit+limit/reservePart
}

// memoryOfWork returns the account without the causes. An outage gives each task of a backlog some causes, which must not take
// the room for its subtasks.
func (s *State) memoryOfWork() uint64 { return s.memoryUsed() - s.memory.causes }

// mustKeepOrder reports whether a task cannot wait for memory, because later tasks would overtake it: a transaction leaves its
// lines during a backoff.
func (t *TaskRecord) mustKeepOrder() bool {
	if !t.IsTransaction() {
		return false
	}
	return t.Namespace != "" || slices.ContainsFunc(t.Options.imports(), t.isOrderedIn)
}

// memoryForOrdered refuses the report of a task that cannot wait for memory, once the account is far above its limit.
func (s *State) memoryForOrdered(t *TaskRecord, c *Complete, children []*Submit) Result {
	if !t.mustKeepOrder() {
		return Result{Code: OK}
	}
	switch wait := s.waitOfReport(t, c, children); {
	case wait == nil:
		return Result{Code: OK}
	case wait.awaitsRepairs():
		return refuse(Limit, lackOfRepairs)
	}
	isTooFar := s.isFarAboveLimit()
	if s.Level < ownBacklogs {
		isTooFar = s.memoryUsed() >= 2*s.memory.limit.Bytes
	}
	if !isTooFar {
		return Result{Code: OK}
	}
	r := refuse(Limit, "node %s has no memory for the subtasks and namespaces that the task creates", s.memory.limit.Node)
	r.Detail += s.blameBacklog(t.By)
	return r
}

// memoryForCommand refuses a command that adds to a backlog while the memory is full.
func (s *State) memoryForCommand(row row, c Command) Result {
	if !s.memoryIsFull() || !row.waitsForMemory(s, c) {
		return Result{Code: OK}
	}
	return s.lackOfMemory(s.access.actor)
}

// lackOfMemory returns the refusal for a token.
func (s *State) lackOfMemory(token string) Result {
	remedy := "wait until tasks have ended, cancel tasks, remove namespaces, or give the nodes more memory"
	if s.Level >= sparedTimers {
		remedy = "wait until tasks have ended, cancel tasks other than timers, remove namespaces, or give the nodes more memory"
	}
	limit := s.memory.limit
	if kept := &s.retention.kept; kept.wantedMemory > limit.Bytes/allowancePart {
		remedy += fmt.Sprintf(`; %d finished tasks count too, because objects still want the timers and replies that "farm status" reports`, kept.wanted.count)
	}
	if s.Level < ownBacklogs {
		return noRoom("the farm takes no new work: its tasks and namespaces fill the %d MiB that node %s has for them; "+remedy, limit.Bytes>>20, limit.Node)
	}
	return noRoom("the farm takes no new work that would add to a backlog: its tasks and namespaces fill the %d MiB that node %s has for them%s; "+remedy,
		limit.Bytes>>20, limit.Node, s.blameBacklog(token))
}

// needsMemory reports whether a submission would add to a full account.
func (s *State) needsMemory(c *Submit) bool {
	if s.steps.needsPart(c.Step) {
		return false
	}
	if c.Kind != Run && !s.changeNeedsMemory(c) {
		return false
	}
	return s.submitAdds(c)
}

// changeNeedsMemory reports whether a task that needs no worker creates a namespace, or would wait beyond the reserve.
// Other changes must pass, because accepted tasks may wait for them, and because they can remove namespaces.
func (s *State) changeNeedsMemory(c *Submit) bool {
	stays := func(name string) bool {
		n := s.namespaces.get(name)
		if n == nil {
			return true
		}
		return len(n.tasks)+len(s.latecomers.byLine[name]) > 0 && s.reserveIsUsed()
	}
	if c.Namespace != "" && stays(c.Namespace) {
		return true
	}
	return slices.ContainsFunc(c.Options.imports(), func(im Import) bool { return im.Written && stays(im.Name) })
}

// hurrySubtasks returns the subtasks of a report with the priority that they get. While the memory is full, several subtasks
// start before the siblings of their parent. Otherwise a backlog of such parents would multiply before any subtask ends.
func (t *TaskRecord) hurrySubtasks(children []*Submit, isMemoryFull bool) []*Submit {
	if len(children) < 2 || !isMemoryFull || t.Priority == math.MaxInt32 {
		return children
	}
	hurried := make([]*Submit, len(children))
	for i, child := range children {
		hurried[i] = new(*child)
		hurried[i].Priority = max(child.Priority, t.Priority+1)
	}
	return hurried
}

// emptied returns a reused list without elements. A plain list[:0] would keep finished tasks and their log entries in memory.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}
