package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// Beyond the reserve, the farm discards an attempt that would enlarge a large backlog. Its task
// then waits as in a backoff, and so do the tasks behind it in its namespace.
//
// Each further attempt repeats what a handler does outside farm, so the task must not poll for
// memory. It records which backlog has stopped it, and how many bytes it needs. Once a second, the
// state ends as many waits as the free bytes allow, the oldest first. For example, 1,000 deposits
// wait with one receipt each. If the mail worker returns and sends ten mails, about ten deposits
// run again. If an operator cancels the mails, all of them do, one portion each second.
//
// The wait also has a time limit, because the next attempt may need less memory, for example after
// a new deployment. Below the level ownStocks, only that limit ends it.

const (
	firstMemoryWait = 10 * second // it doubles with each attempt
	memoryDoublings = 8
	memoryReview    = second // time between two searches for waits that can end
)

// memoryWait describes the discarded attempt of a task, until the state wakes or assigns the task.
type memoryWait struct {
	backlog  *backlogID    // the tasks of a memoryLine share it
	bytes    uint64        // of its subtasks and namespaces
	position heap.Position // in its memoryLine; not stored
}

// memoryWaitVersion is the mark before a memoryWait in the record of its task.
const memoryWaitVersion = 102

func (w *memoryWait) append(b []byte) []byte {
	if w == nil {
		return b
	}
	b = append(b, memoryWaitVersion)
	b = append(wire.AppendUint(b, w.bytes), byte(w.backlog.stock), byte(w.backlog.depth))
	k := &w.backlog.owner
	for _, text := range []string{k.queue, k.work, k.handler, k.deployment} {
		b = wire.AppendString(b, text)
	}
	for _, flag := range []bool{k.needsWorker, k.inJob, k.inNamespace, k.delayed, k.timers} {
		b = wire.AppendBool(b, flag)
	}
	return b
}

// readMemoryWait returns nil if the record of a task does not continue with the mark.
func readMemoryWait(r *wire.Reader) *memoryWait {
	if next := r.Rest(); len(next) == 0 || next[0] != memoryWaitVersion {
		return nil
	}
	r.Byte()
	w := &memoryWait{bytes: r.Uint()}
	w.backlog = &backlogID{stock: stockKind(r.Byte()), depth: min(uint32(r.Byte()), allDepths)}
	w.backlog.owner = ownerKey{queue: r.String(), work: r.String(), handler: r.String(), deployment: r.String(),
		needsWorker: r.Bool(), inJob: r.Bool(), inNamespace: r.Bool(), delayed: r.Bool(), timers: r.Bool()}
	return w
}

func (t *TaskRecord) hasMemoryWait() bool { return t.memoryWait != nil }

// awaitedMemory continues the words "waits for".
const awaitedMemory = "memory of the nodes, to create subtasks or namespaces"

// waitOfReport returns nil unless a successful report adds too much to take effect now.
func (s *State) waitOfReport(t *TaskRecord, c *Complete, children []*Submit) *memoryWait {
	if wait := s.retention.waitForRepairs(t, children); wait != nil || !s.reserveIsUsed() {
		return wait
	}
	namespaces := 0
	if c.Access != nil {
		for i := range c.Access.Writes {
			if w := &c.Access.Writes[i]; !w.onlyDrops() && s.namespaces.lacks(w.Namespace) {
				namespaces++
			}
		}
	}
	var id backlogID
	var mustWait bool
	if s.Level < ownStocks {
		mustWait = s.outgrewMemory(t, children, namespaces)
	} else {
		id, mustWait = s.largeBacklogOfReport(t, s.retention.withoutMovedTimers(t, children), namespaces)
	}
	if !mustWait || s.steps.takesDespiteMemory(t, s.memoryOfWork(), s.memory.limit.Bytes, s.Level) {
		return nil
	}
	bytes := namespaces * namespaceMemory
	for _, child := range children {
		bytes += s.deployments.sketch(child, t, s.moment()).footprint() + min(len(child.Body), separateBodyBytes)
	}
	return &memoryWait{backlog: new(id), bytes: uint64(bytes)}
}

// awaitMemory ends an attempt without effect, and lets its task try again later. That uses no retry.
func (s *State) awaitMemory(t *TaskRecord, wait *memoryWait) {
	s.blocked.dropCondition(t)
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	if wait.awaitsRepairs() {
		t.addCause("returned: " + lackOfRepairs)
	} else {
		cause := fmt.Sprintf("returned: node %s has no memory for the subtasks and namespaces that the task creates", s.memory.limit.Node)
		t.addCause(cause + s.blameBacklog(t.By))
	}
	t.NotBefore = s.Clock + firstMemoryWait<<min(t.Attempt-1, memoryDoublings)
	if s.Level >= ownStocks {
		t.memoryWait = wait
		s.memory.waits.add(t)
	}
	if s.Level >= namedDiscards && s.steps.hasDraft(t) { // the draft goes with the holder's copy
		s.steps.loseStretch(s.steps.stretchOf(t), "the farm's memory was too full for the messages of namespace "+t.Namespace, s.Clock)
	}
	t.ready = s.Clock
	s.requeueWithSuccessors(t)
	if n := s.namespaces.get(t.Home()); n != nil { // the holder's copy has the change
		s.revokeNamespace(n)
	}
}

// freeFor returns the bytes that reports can now add to a backlog.
func (s *State) freeFor(id backlogID) uint64 {
	limit := s.memory.limit.Bytes
	if id.stock == lastingStock && s.retention.isFull(id.owner.work) {
		return 0
	}
	if id.stock == lastingStock || limit == 0 {
		return math.MaxUint64
	}
	return max(bytesBelow(limit+limit/reservePart, s.memoryOfWork()), s.spareIn(id))
}

// nextMemoryReview returns the time at which endMemoryWaits has work, or 0.
func (s *State) nextMemoryReview() int64 {
	if !slices.ContainsFunc(s.memory.waits, func(l *memoryLine) bool { return s.freeFor(l.backlog) > 0 }) {
		return 0
	}
	return (s.Clock/memoryReview + 1) * memoryReview
}

// endMemoryWaits lets tasks run again whose reports would now fit. It acts in the first entry of
// each second. previous is the time of the entry before.
func (s *State) endMemoryWaits(previous int64) {
	if previous/memoryReview == s.Clock/memoryReview {
		return
	}
	lines := slices.Clone(s.memory.waits)
	slices.SortFunc(lines, func(a, b *memoryLine) int { return cmp.Compare(a.tasks[0].task.Order, b.tasks[0].task.Order) })
	for _, l := range lines {
		for free := s.freeFor(l.backlog); free > 0 && len(l.tasks) > 0 && s.mayDo(releasing); {
			t := l.tasks[0].task
			free = bytesBelow(free, t.memoryWait.bytes)
			s.entry.spend(releasing, t)
			s.memory.waits.remove(t)
			s.touch(t)
			if t.inBackoff(s.due()) {
				s.endBackoff(t)
			}
		}
	}
}

// memoryWaits has a line for each backlog for which tasks wait. Their order differs between replicas.
type memoryWaits []*memoryLine

type memoryLine struct {
	backlog backlogID
	tasks   heap.Heap[memoryWaiter]
}

type memoryWaiter struct{ task *TaskRecord }

func (w memoryWaiter) Before(o memoryWaiter) bool { return w.task.Order < o.task.Order }
func (w memoryWaiter) Position() *heap.Position   { return &w.task.memoryWait.position }

func (m *memoryWaits) lineOf(t *TaskRecord) int {
	return slices.IndexFunc(*m, func(l *memoryLine) bool { return l.backlog == *t.memoryWait.backlog })
}

// add does nothing for a task without a memoryWait.
func (m *memoryWaits) add(t *TaskRecord) {
	if !t.hasMemoryWait() {
		return
	}
	i := m.lineOf(t)
	if i < 0 {
		i = len(*m)
		*m = append(*m, &memoryLine{backlog: *t.memoryWait.backlog})
	}
	t.memoryWait.backlog = &(*m)[i].backlog
	heap.Push(&(*m)[i].tasks, memoryWaiter{t})
}

// remove removes the memoryWait of a task, if it has one.
func (m *memoryWaits) remove(t *TaskRecord) {
	if !t.hasMemoryWait() {
		return
	}
	i := m.lineOf(t)
	heap.Remove(&(*m)[i].tasks, memoryWaiter{t})
	if len((*m)[i].tasks) == 0 {
		*m = slices.Delete(*m, i, i+1)
	}
	t.memoryWait = nil
}
