package active

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Backlogs divides the bytes of the live tasks by their owner and their depth. The owner
// ([record.OwnerKey]) is a kind of work, such as one handler in one queue. The depth is the number
// of a task's ancestors, which is 0 for the task of a client. Each pair of the two is a backlog.
// When the memory is full, the scheduler refuses only the work that would add to a large backlog.
type Backlogs struct {
	byKey        map[record.OwnerKey]*record.BacklogOwner // the owners that have tasks
	nonEmpty     int                                      // number of backlogs with at least one task
	byDeployment bool                                     // each deployment is an owner, as from the level OwnLongLivedMemory on

	// These caches spare ensureOwner a lookup or an allocation.
	lastUsed    *record.BacklogOwner // its last result
	lastEmptied *record.BacklogOwner // the owner that has last left byKey, and often returns soon
}

// Get returns the size of a backlog, which is zero if it has no tasks.
func (b *Backlogs) Get(id record.BacklogID) record.Backlog {
	if owner := b.byKey[id.Owner]; owner != nil {
		return owner.ByDepth[id.Depth]
	}
	return record.Backlog{}
}

// Len returns the number of backlogs with at least one task.
func (b *Backlogs) Len() int { return b.nonEmpty }

// Largest returns the owner with the most bytes. It is empty without live tasks.
func (b *Backlogs) Largest() *record.BacklogOwner {
	largest := &record.BacklogOwner{}
	for _, owner := range b.byKey { // only maxima
		if owner.Exceeds(largest) {
			largest = owner
		}
	}
	return largest
}

// BacklogOf returns the backlog that a task has or would join.
func (m *MemoryBudget) BacklogOf(task *record.Task) record.BacklogID {
	return record.BacklogID{Owner: m.Backlogs.keyOf(task), Depth: min(task.Depth, record.DeepestBacklog)}
}

// keyOf returns the key of the owner of a task.
func (b *Backlogs) keyOf(task *record.Task) record.OwnerKey {
	key := record.OwnerKey{
		Queue:       task.Options.QueueName(),
		NeedsWorker: task.Kind == record.Run,
		InJob:       task.Job != "",
		InNamespace: task.Namespace != "",
		Delayed:     task.StartsLate(),
	}
	if options := task.Options; options != nil {
		key.Work, key.Handler = options.Work, kinds.HandlerIn(options.Needs)
	}
	if d := task.Deployment(); d != nil && b.byDeployment {
		key.Deployment = d.Pattern
	}
	key.Timers = b.byDeployment && key.Delayed && task.CallsMethod()
	return key
}

// Sketch returns a task with just those fields of a submission that decide about its backlog. So a
// rule can ask where the task would count before it exists. parent can be nil.
func (d *Deployments) Sketch(cmd *record.Submit, parent *record.Task, at record.Moment) *record.Task {
	task := &record.Task{Namespace: cmd.Namespace, Job: cmd.Job, Kind: cmd.Kind}
	if cmd.Options != nil {
		task.Options = cmd.Options.Clone()
		task.Options.Deployment = d.For(cmd)
	}
	if cmd.Delay > 0 || task.Timing().At > at.Today {
		// Any time in the future makes the task count as delayed.
		task.NotBefore = at.Now + 1
	}
	if parent != nil {
		task.Depth = cmd.DepthOf(parent, at)
	}
	return task
}

// LastTimerOf returns the task if it is a timer, and otherwise the nearest timer among its last
// DeepestBacklog ancestors, or nil. A rule uses it to recognise a timer that sets itself again.
// That can happen through tasks without a delay, such as a message, or a task whose start time has
// passed.
func (ts Tasks) LastTimerOf(task *record.Task) *record.Task {
	for range record.DeepestBacklog + 1 {
		if task == nil || task.StartsLate() {
			return task
		}
		task = ts.Find(task.Parent)
	}
	return nil
}

// Move counts the call of a method in the backlog of the deployment that it has now. The size of
// the call stays the same.
func (b *Backlogs) Move(task *record.Task) {
	if b.byDeployment {
		b.recount(task, uint64(task.Counted))
	}
}

// SplitByDeployment gives each deployment backlogs of its own, and moves the live calls there. The
// scheduler calls it when the farm reaches the level OwnLongLivedMemory.
func (b *Backlogs) SplitByDeployment(calls []*record.Task) {
	b.byDeployment = true
	for _, task := range calls {
		b.Move(task)
	}
}

// recount moves a task to its present backlog, with the given bytes. These are 0 for a task that is
// not live. The task remembers where it has counted so far (CountedFor, CountedAs), and with how
// many bytes (Counted). The caller must update Counted.
func (b *Backlogs) recount(task *record.Task, bytes uint64) {
	oldOwner, oldPart := task.CountedFor, task.CountedAs
	task.CountedFor = nil
	task.CountedAs = task.BacklogPart()
	// Adding comes first, so that the owner of a single task does not leave byKey in between.
	if bytes > 0 {
		task.CountedFor = b.ensureOwner(b.keyOf(task))
		b.add(task.CountedFor, task.Depth, 1, bytes, task.CountedAs)
	}
	if oldOwner != nil {
		// The negated unsigned number wraps around, so adding it subtracts the old bytes.
		b.add(oldOwner, task.Depth, -1, -uint64(task.Counted), oldPart)
	}
}

// ensureOwner returns the owner for a key, and creates it if necessary. The caller must add a task
// to it.
func (b *Backlogs) ensureOwner(key record.OwnerKey) *record.BacklogOwner {
	owner := b.lastUsed
	if owner == nil || owner.Key != key {
		owner = b.byKey[key]
	}
	if owner == nil && b.lastEmptied != nil && b.lastEmptied.Key == key {
		owner = b.lastEmptied
	}
	if owner == nil {
		owner = &record.BacklogOwner{Key: key, Name: key.Describe(0)}
	}
	if owner.ByDepth[record.AllDepths].Tasks == 0 { // it is new, or has left byKey
		b.byKey[key] = owner
	}
	b.lastUsed = owner
	return owner
}

// add changes one backlog of an owner, and the owner's total. tasks is 1 or -1.
func (b *Backlogs) add(owner *record.BacklogOwner, depth uint32, tasks int, bytes uint64, part record.BacklogPart) {
	backlog := &owner.ByDepth[min(depth, record.DeepestBacklog)]
	total := &owner.ByDepth[record.AllDepths]
	if backlog.Tasks == 0 {
		b.nonEmpty++
	}
	backlog.Add(tasks, bytes, part)
	total.Add(tasks, bytes, part)
	if backlog.Tasks == 0 {
		b.nonEmpty--
	}
	if total.Tasks == 0 {
		delete(b.byKey, owner.Key)
		b.lastEmptied = owner
	}
}

// MemoryWaits has the tasks that wait for memory: their last attempt was discarded, because its
// subtasks or namespaces did not fit. It groups them by the backlog that must shrink first. The
// order of the groups differs between replicas.
type MemoryWaits struct{ groups []*MemoryWaiters }

// Add enters a task, unless it has no MemoryWait.
func (m *MemoryWaits) Add(task *record.Task) {
	if !task.HasMemoryWait() {
		return
	}
	i := m.groupOf(task)
	if i < 0 {
		i = len(m.groups)
		m.groups = append(m.groups, &MemoryWaiters{Backlog: *task.MemoryWait.Backlog})
	}
	task.MemoryWait.Backlog = &m.groups[i].Backlog // the tasks of a group share one copy
	heap.Push(&m.groups[i].tasks, memoryWaiter{task})
}

// Remove removes the MemoryWait of a task, if it has one.
func (m *MemoryWaits) Remove(task *record.Task) {
	if !task.HasMemoryWait() {
		return
	}
	i := m.groupOf(task)
	heap.Remove(&m.groups[i].tasks, memoryWaiter{task})
	if len(m.groups[i].tasks) == 0 {
		m.groups = slices.Delete(m.groups, i, i+1)
	}
	task.MemoryWait = nil
}

// Any reports whether tasks wait for a backlog for which the function returns true.
func (m *MemoryWaits) Any(selects func(record.BacklogID) bool) bool {
	return slices.ContainsFunc(m.groups, func(group *MemoryWaiters) bool { return selects(group.Backlog) })
}

// ByAge returns the waiters of each backlog, those with the oldest task first. The caller can
// remove tasks while it reads the list.
func (m *MemoryWaits) ByAge() []*MemoryWaiters {
	groups := slices.Clone(m.groups)
	slices.SortFunc(groups, func(a, b *MemoryWaiters) int { return cmp.Compare(a.First().Order, b.First().Order) })
	return groups
}

// groupOf returns the index of the group for the backlog that a task waits for, or -1.
func (m *MemoryWaits) groupOf(task *record.Task) int {
	return slices.IndexFunc(m.groups, func(group *MemoryWaiters) bool { return group.Backlog == *task.MemoryWait.Backlog })
}

// MemoryWaiters are the tasks that wait for one backlog to shrink.
type MemoryWaiters struct {
	Backlog record.BacklogID
	tasks   heap.Heap[memoryWaiter]
}

// First returns the oldest task, or nil.
func (w *MemoryWaiters) First() *record.Task {
	if len(w.tasks) == 0 {
		return nil
	}
	return w.tasks[0].task
}

// memoryWaiter is a task in the heap of a MemoryWaiters.
type memoryWaiter struct{ task *record.Task }

func (w memoryWaiter) Before(o memoryWaiter) bool { return w.task.Order < o.task.Order }

func (w memoryWaiter) Position() *heap.Position { return &w.task.MemoryWait.Position }
