package active

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Backlogs divides the bytes of the live tasks by their owner and their depth. The owner
// ([record.OwnerKey]) is a kind of work, such as one handler in one queue. The depth is the level
// of a subtask below the task of a client. Each pair of the two is a backlog. When the memory is
// full, the scheduler refuses only the work that would add to a large backlog.
type Backlogs struct {
	byKey        map[record.OwnerKey]*record.BacklogOwner
	last         *record.BacklogOwner // caches the result of open; in byKey only if it has tasks
	emptied      *record.BacklogOwner // the last one that has left byKey, to which it often returns soon
	number       int                  // of backlogs with at least one task
	byDeployment bool                 // the farm has the level OwnLongLivedMemory
}

// Get returns the size of a backlog, which is zero if it has no tasks.
func (l *Backlogs) Get(id record.BacklogID) record.Backlog {
	if o := l.byKey[id.Owner]; o != nil {
		return o.ByDepth[id.Depth]
	}
	return record.Backlog{}
}

// Len returns the number of backlogs with at least one task.
func (l *Backlogs) Len() int { return l.number }

// Largest returns the owner with the most bytes. It is empty without live tasks.
func (l *Backlogs) Largest() *record.BacklogOwner {
	most := &record.BacklogOwner{}
	for _, o := range l.byKey { // only maxima
		if o.Exceeds(most) {
			most = o
		}
	}
	return most
}

// BacklogOf returns the backlog that a task has or would join.
func (m *MemoryBudget) BacklogOf(t *record.Task) record.BacklogID {
	return record.BacklogID{Owner: m.Backlogs.keyOf(t), Depth: min(t.Depth, record.DeepestBacklog)}
}

func (l *Backlogs) keyOf(t *record.Task) record.OwnerKey {
	k := record.OwnerKey{Queue: t.Options.QueueName(), NeedsWorker: t.Kind == record.Run, InJob: t.Job != "",
		InNamespace: t.Namespace != "", Delayed: t.StartsLate()}
	if o := t.Options; o != nil {
		k.Work, k.Handler = o.Work, kinds.HandlerIn(o.Needs)
	}
	if d := t.Deployment(); d != nil && l.byDeployment {
		k.Deployment = d.Pattern
	}
	k.Timers = l.byDeployment && k.Delayed && t.CallsMethod()
	return k
}

// Sketch returns a task with just those fields of a submission that decide about its backlog. So a
// rule can ask where the task would count before it exists. parent can be nil.
func (l *Deployments) Sketch(c *record.Submit, parent *record.Task, at record.Moment) *record.Task {
	t := &record.Task{Namespace: c.Namespace, Job: c.Job, Kind: c.Kind}
	if c.Options != nil {
		t.Options = c.Options.Clone()
		t.Options.Deployment = l.For(c)
	}
	if c.Delay > 0 || t.Timing().At > at.Today {
		// Any time in the future makes the task count as delayed.
		t.NotBefore = at.Now + 1
	}
	if parent != nil {
		t.Depth = c.DepthOf(parent, at)
	}
	return t
}

// LastTimerOf returns the nearest timer among a task and its last ancestors, or nil. The chain of
// tasks with which a timer sets itself again can include tasks without a delay: a message, or a
// task whose start time has passed.
func (l Tasks) LastTimerOf(t *record.Task) *record.Task {
	for range record.DeepestBacklog + 1 {
		if t == nil || t.StartsLate() {
			return t
		}
		t = l.Find(t.Parent)
	}
	return nil
}

// Move counts the call of a method in the backlog of the deployment that it has now. The size of
// the call stays the same.
func (l *Backlogs) Move(t *record.Task) {
	if l.byDeployment {
		l.count(t, uint64(t.Counted))
	}
}

// SplitByDeployment gives each deployment backlogs of its own, and moves the live calls there. It
// follows the rise to the level OwnLongLivedMemory.
func (l *Backlogs) SplitByDeployment(calls []*record.Task) {
	l.byDeployment = true
	for _, t := range calls {
		l.Move(t)
	}
}

// count replaces the bytes that a task has in its backlog, t.Counted, by the given bytes. These are
// 0 for a task that is not live.
func (l *Backlogs) count(t *record.Task, bytes uint64) {
	owner, part := t.CountedFor, t.CountedAs
	t.CountedFor, t.CountedAs = nil, t.BacklogPart()
	if bytes > 0 {
		t.CountedFor = l.open(l.keyOf(t))
		l.add(t.CountedFor, t.Depth, 1, bytes, t.CountedAs)
	}
	if owner != nil {
		// The negated unsigned number wraps around, so adding it subtracts the old bytes.
		l.add(owner, t.Depth, -1, -uint64(t.Counted), part)
	}
}

// open returns the owner for a key, and creates it if necessary.
func (l *Backlogs) open(key record.OwnerKey) *record.BacklogOwner {
	if l.last == nil || l.last.Key != key {
		l.last = l.byKey[key]
	}
	if l.last == nil && l.emptied != nil && l.emptied.Key == key {
		l.last = l.emptied
	}
	if l.last == nil {
		l.last = &record.BacklogOwner{Key: key, Name: key.Describe(0)}
	}
	if l.last.ByDepth[record.AllDepths].Tasks == 0 {
		l.byKey[key] = l.last
	}
	return l.last
}

func (l *Backlogs) add(o *record.BacklogOwner, depth uint32, tasks int, bytes uint64, part record.BacklogPart) {
	b, sum := &o.ByDepth[min(depth, record.DeepestBacklog)], &o.ByDepth[record.AllDepths]
	if b.Tasks == 0 {
		l.number++
	}
	b.Add(tasks, bytes, part)
	sum.Add(tasks, bytes, part)
	if b.Tasks == 0 {
		l.number--
	}
	if sum.Tasks == 0 {
		delete(l.byKey, o.Key)
		l.emptied = o
	}
}

// MemoryWaits has the tasks whose attempt was discarded because their subtasks or namespaces did
// not fit. It groups them by the backlog that has stopped them. The order of the groups differs
// between replicas.
type MemoryWaits struct{ groups []*MemoryWaiters }

// Add enters a task, unless it has no MemoryWait.
func (m *MemoryWaits) Add(t *record.Task) {
	if !t.HasMemoryWait() {
		return
	}
	i := m.groupOf(t)
	if i < 0 {
		i = len(m.groups)
		m.groups = append(m.groups, &MemoryWaiters{Backlog: *t.MemoryWait.Backlog})
	}
	t.MemoryWait.Backlog = &m.groups[i].Backlog
	heap.Push(&m.groups[i].tasks, memoryWaiter{t})
}

// Remove removes the MemoryWait of a task, if it has one.
func (m *MemoryWaits) Remove(t *record.Task) {
	if !t.HasMemoryWait() {
		return
	}
	i := m.groupOf(t)
	heap.Remove(&m.groups[i].tasks, memoryWaiter{t})
	if len(m.groups[i].tasks) == 0 {
		m.groups = slices.Delete(m.groups, i, i+1)
	}
	t.MemoryWait = nil
}

// Any reports whether tasks wait for a backlog that selects accepts.
func (m *MemoryWaits) Any(selects func(record.BacklogID) bool) bool {
	return slices.ContainsFunc(m.groups, func(l *MemoryWaiters) bool { return selects(l.Backlog) })
}

// ByAge returns the waiters of each backlog, those with the oldest task first. The caller can
// remove tasks while it reads the list.
func (m *MemoryWaits) ByAge() []*MemoryWaiters {
	groups := slices.Clone(m.groups)
	slices.SortFunc(groups, func(a, b *MemoryWaiters) int { return cmp.Compare(a.First().Order, b.First().Order) })
	return groups
}

func (m *MemoryWaits) groupOf(t *record.Task) int {
	return slices.IndexFunc(m.groups, func(l *MemoryWaiters) bool { return l.Backlog == *t.MemoryWait.Backlog })
}

// MemoryWaiters are the tasks that wait for one backlog to shrink.
type MemoryWaiters struct {
	Backlog record.BacklogID
	tasks   heap.Heap[memoryWaiter]
}

// First returns the oldest task, or nil.
func (l *MemoryWaiters) First() *record.Task {
	if len(l.tasks) == 0 {
		return nil
	}
	return l.tasks[0].task
}

type memoryWaiter struct{ task *record.Task }

func (w memoryWaiter) Before(o memoryWaiter) bool { return w.task.Order < o.task.Order }

func (w memoryWaiter) Position() *heap.Position { return &w.task.MemoryWait.Position }
