package active

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Sketch returns the fields of a submission's task that decide about its backlog. parent can be
// nil.
func (l *Deployments) Sketch(c *record.Submit, parent *record.Task, at record.Moment) *record.Task {
	t := &record.Task{Namespace: c.Namespace, Job: c.Job, Kind: c.Kind}
	if c.Options != nil {
		t.Options = c.Options.Clone()
		t.Options.Deployment = l.For(c)
	}
	if c.Delay > 0 || t.Timing().At > at.Today {
		t.NotBefore = at.Now + 1
	}
	if parent != nil {
		t.Depth = c.DepthOf(parent, at)
	}
	return t
}

// BacklogOf returns the backlog that a task has or would join.
func (m *MemoryBudget) BacklogOf(t *record.Task) record.BacklogID {
	return record.BacklogID{Owner: m.Backlogs.keyOf(t), Depth: min(t.Depth, record.DeepestBacklog)}
}

// LastTimerOf returns the nearest timer among a task and its last ancestors, or nil. A timer can
// have links without a delay: a message, or a start time that has passed.
func (l Tasks) LastTimerOf(t *record.Task) *record.Task {
	for range record.DeepestBacklog + 1 {
		if t == nil || t.StartsLate() {
			return t
		}
		t = l.Find(t.Parent)
	}
	return nil
}

// Backlogs has the owners with at least one task.
type Backlogs struct {
	byKey        map[record.OwnerKey]*record.BacklogOwner
	last         *record.BacklogOwner // the next task mostly has the same; in ByKey only if it has tasks
	emptied      *record.BacklogOwner // the last one that has left ByKey, to which it often returns soon
	number       int                  // of backlogs with at least one task
	byDeployment bool                 // the farm has the level OwnLongLivedMemory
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

// count replaces the bytes that a task has counted. They are 0 for a task that is not live.
func (l *Backlogs) count(t *record.Task, bytes uint64) {
	owner, part := t.CountedFor, t.CountedAs
	t.CountedFor, t.CountedAs = nil, t.BacklogPart()
	if bytes > 0 {
		t.CountedFor = l.open(l.keyOf(t))
		l.add(t.CountedFor, t.Depth, 1, bytes, t.CountedAs)
	}
	if owner != nil {
		l.add(owner, t.Depth, -1, -uint64(t.Counted), part)
	}
}

// Move follows a call whose deployment has changed. Its record stays the same.
func (l *Backlogs) Move(t *record.Task) {
	if l.byDeployment {
		l.count(t, uint64(t.Counted))
	}
}

// SplitByDeployment begins the level OwnLongLivedMemory.
func (l *Backlogs) SplitByDeployment(calls []*record.Task) {
	l.byDeployment = true
	for _, t := range calls {
		l.Move(t)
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

func (l *Backlogs) Get(id record.BacklogID) record.Backlog {
	if o := l.byKey[id.Owner]; o != nil {
		return o.ByDepth[id.Depth]
	}
	return record.Backlog{}
}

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

// MemoryWaits has a line for each backlog for which tasks wait. Their order differs between
// replicas.
type MemoryWaits struct{ groups []*MemoryWaiters }

type MemoryWaiters struct {
	Backlog record.BacklogID
	tasks   heap.Heap[memoryWaiter]
}

type memoryWaiter struct{ Task *record.Task }

func (w memoryWaiter) Before(o memoryWaiter) bool { return w.Task.Order < o.Task.Order }
func (w memoryWaiter) Position() *heap.Position   { return &w.Task.MemoryWait.Position }

func (m *MemoryWaits) groupOf(t *record.Task) int {
	return slices.IndexFunc(m.groups, func(l *MemoryWaiters) bool { return l.Backlog == *t.MemoryWait.Backlog })
}

// Add does nothing for a task without a MemoryWait.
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
