package record

import (
	"cmp"
	"fmt"
	"strconv"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/heap"
)

// The memory budget divides the live tasks into backlogs, so that a full farm can refuse only the
// work that has filled it. For example, the waiting tasks of the handler "mail" in the queue
// "default" are one backlog, and their subtasks are another one.

// OwnerKey is equal for the live tasks that tend to pile up together, such as all tasks of one
// handler in one queue. These tasks have one owner in the memory budget.
type OwnerKey struct {
	Queue, Work, Handler string // Work is the kind of work, as in TaskOptions
	Deployment           string // its pattern

	NeedsWorker, InJob, InNamespace, Delayed bool
	Timers                                   bool // delayed calls of methods
}

// BacklogID names the tasks of one owner and depth, or a pool of long-lived memory without live
// tasks.
type BacklogID struct {
	LongLived longLivedKind
	Owner     OwnerKey
	// Depth is Task.Depth, the number of parents above a task, but at most DeepestBacklog. It can
	// also be AllDepths. If subtasks shared the backlog of their parents, a large backlog whose
	// tasks each have two subtasks would never shrink.
	Depth uint32
}

// Undelayed returns the ID that the same tasks would have without a delay.
func (id BacklogID) Undelayed() BacklogID {
	id.Owner.Delayed = false
	return id
}

// The special values of BacklogID.Depth.
const (
	DeepestBacklog = 7                  // deeper subtasks share one backlog, so that a runaway recursion stops
	AllDepths      = DeepestBacklog + 1 // the sum of all depths
)

// longLivedKind names a pool of memory that healthy work holds for a long time. It is 0 for live
// tasks. Records have these numbers.
type longLivedKind uint8

// The pools of long-lived memory.
const (
	NamespaceLongLived longLivedKind = iota + 1
	FailureLongLived                 // old failed timers and replies that their objects still want
	// LastingLongLived has the failures that stay until somebody retries or removes them.
	// OwnerKey.Work then names their retention class. They are outside the memory budget.
	LastingLongLived
)

// Backlog is a part of the memory budget.
type Backlog struct {
	Tasks    int
	Bytes    uint64
	Returned uint64 // the part of Bytes for tasks that wait for a further attempt
	Blocked  uint64 // the part for those that wait for a change of a namespace instead
	Sleeping uint64 // the part for those that wait for their start time
}

// BacklogPart selects the field of a Backlog in which a task counts besides Bytes: none, Returned,
// Blocked or Sleeping.
type BacklogPart uint8

const (
	noPart BacklogPart = iota
	returnedPart
	blockedPart
	sleepingPart
)

// BacklogPart returns the further field of its backlog for which a live task counts now.
func (t *Task) BacklogPart() BacklogPart {
	switch {
	case t.Blocked():
		return blockedPart
	case t.State == Queued && t.hasStarted():
		return returnedPart
	case t.IsDelayed():
		return sleepingPart
	}
	return noPart
}

// Add adds tasks and their bytes. To subtract, the caller negates both numbers, and the unsigned
// sums wrap around.
func (b *Backlog) Add(tasks int, bytes uint64, part BacklogPart) {
	b.Tasks += tasks
	b.Bytes += bytes
	switch part {
	case noPart: // the task counts only in Bytes
	case returnedPart:
		b.Returned += bytes
	case blockedPart:
		b.Blocked += bytes
	case sleepingPart:
		b.Sleeping += bytes
	}
}

// BacklogOwner has the backlogs of one OwnerKey by their depth, and then their sum.
type BacklogOwner struct {
	Key     OwnerKey
	ByDepth [AllDepths + 1]Backlog
	Name    string // decides between owners of the same size
}

// Exceeds reports whether o has more bytes than other. Owners of equal size are ordered like the
// texts of Describe, which begin with the number of tasks. Each refusal compares all owners, so
// Exceeds does not format these texts.
func (o *BacklogOwner) Exceeds(other *BacklogOwner) bool {
	total, otherTotal := &o.ByDepth[AllDepths], &other.ByDepth[AllDepths]
	switch {
	case total.Bytes != otherTotal.Bytes:
		return total.Bytes > otherTotal.Bytes
	case total.Tasks != otherTotal.Tasks:
		return strconv.Itoa(total.Tasks) < strconv.Itoa(otherTotal.Tasks)
	}
	return o.Name < other.Name
}

// Describe names a number of the owner's tasks for people.
func (k OwnerKey) Describe(number int) string {
	if !k.NeedsWorker {
		return fmt.Sprintf("%d changes of namespaces", number)
	}
	tasks := "tasks"
	if k.Timers {
		tasks = "timers"
	} else if k.Delayed {
		tasks = "delayed tasks"
	}
	work := kinds.Name(cmp.Or(k.Work, string(kinds.Cell))).Plural()
	switch {
	case k.Handler != "":
		work = "handler " + k.Handler
	case k.Deployment != "":
		work = "deployment " + k.Deployment
	case k.InJob:
		work = "jobs"
	case k.InNamespace && k.Work == string(kinds.Program):
		work = "methods"
	}
	return fmt.Sprintf("%d %s of %s in queue %s", number, tasks, work, k.Queue)
}

// SeesBacklog reports whether a token applies to all names of a backlog. It returns false if t is
// nil.
func (t *Token) SeesBacklog(key OwnerKey) bool {
	if t == nil || t.CoversQueue(key.Queue).Code != OK {
		return false
	}
	if key.Deployment != "" && !MatchesAny(t.Namespaces, key.Deployment) {
		return false
	}
	return key.Handler == "" || t.CoversHandlers([]string{NeedHandler + key.Handler}).Code == OK
}

// MemoryWait describes an attempt that was discarded because its subtasks or namespaces did not fit
// into the memory budget. The task has it until the state wakes or assigns the task.
type MemoryWait struct {
	Backlog  *BacklogID    // the one that has stopped the attempt; the tasks that wait for it share the pointer
	Bytes    uint64        // of its subtasks and namespaces
	Position heap.Position // among these tasks; not stored
}

// prefixMemoryWait is the prefix of a MemoryWait in the record of its task.
const prefixMemoryWait = 102

func (w *MemoryWait) append(b []byte) []byte {
	if w == nil {
		return b
	}
	b = append(b, prefixMemoryWait)
	b = append(wire.AppendUint(b, w.Bytes), byte(w.Backlog.LongLived), byte(w.Backlog.Depth))
	key := &w.Backlog.Owner
	for _, text := range []string{key.Queue, key.Work, key.Handler, key.Deployment} {
		b = wire.AppendString(b, text)
	}
	for _, flag := range []bool{key.NeedsWorker, key.InJob, key.InNamespace, key.Delayed, key.Timers} {
		b = wire.AppendBool(b, flag)
	}
	return b
}

// readMemoryWait returns nil if the record of a task does not continue with the prefix.
func readMemoryWait(r *wire.Reader) *MemoryWait {
	if !skipPrefix(r, prefixMemoryWait) {
		return nil
	}
	w := &MemoryWait{Bytes: r.Uint()}
	w.Backlog = &BacklogID{LongLived: longLivedKind(r.Byte()), Depth: min(uint32(r.Byte()), AllDepths)}
	w.Backlog.Owner = OwnerKey{Queue: r.String(), Work: r.String(), Handler: r.String(), Deployment: r.String(),
		NeedsWorker: r.Bool(), InJob: r.Bool(), InNamespace: r.Bool(), Delayed: r.Bool(), Timers: r.Bool()}
	return w
}

// HasMemoryWait reports whether the task waits for memory after a discarded attempt.
func (t *Task) HasMemoryWait() bool { return t.MemoryWait != nil }

// AwaitedMemory is the end of a sentence for people that begins with "the task waits for".
const AwaitedMemory = "memory of the nodes, to create subtasks or namespaces"

// AwaitsRepairs reports whether a task waits because its subtasks would go to a destination with
// too many failed tasks that await a retry or removal. w can be nil.
func (w *MemoryWait) AwaitsRepairs() bool { return w != nil && w.Backlog.LongLived == LastingLongLived }

const (
	// AwaitedRepairs is the end of a sentence for people that begins with "the task waits for".
	AwaitedRepairs = "fewer failed tasks at the destination of a message or subtask"
	// LackOfRepairs is the reason why a report has no effect.
	LackOfRepairs = `the task submits work of which too many failed tasks await a retry or removal: see "farm status"`
)
