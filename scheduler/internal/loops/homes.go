package loops

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A working copy exists only on the home worker of its namespace, so each later task of the store
// interval must run there. The placement cannot always arrange that, because it gives nothing to a
// draining or silent worker, to a paused queue, or while the disks are full. A task that must start
// in spite of these is bound. FollowCandidate lists the bound tasks, and State.assignBound serves
// them before the placement chooses. Those that run code still wait for the limits of their queues.

// WorkingCopyHomes knows which workers have the working copies of the loops. It has no records.
type WorkingCopyHomes struct {
	steps      *Store
	workers    *workers.List
	placement  *placement.Placement
	namespaces *namespaces.Store
	tasks      active.Tasks
	full       *string        // why the disks are full, or empty
	bound      []*record.Task // can have tasks that are no longer bound candidates
}

// NewWorkingCopyHomes returns the view of the workers for the loops in a store. full points to the
// reason why the disks are full, which is empty while they are not.
func NewWorkingCopyHomes(steps *Store, list *workers.List, p *placement.Placement, namespaces *namespaces.Store, tasks active.Tasks, full *string) WorkingCopyHomes {
	return WorkingCopyHomes{steps: steps, workers: list, placement: p, namespaces: namespaces, tasks: tasks, full: full}
}

// HomeOf returns the home worker of a namespace, or nil.
func (d *WorkingCopyHomes) HomeOf(name string) *record.Worker {
	if homeWorker := d.workers.HomeWorker(d.namespaces.Get(name)); homeWorker != nil {
		return homeWorker.Owner.(*record.Worker)
	}
	return nil
}

// homeWorkersOf returns the workers with members of a loop, and reports whether each member has
// one.
func (d *WorkingCopyHomes) homeWorkersOf(x *Step) (homeWorkers []*record.Worker, areAll bool) {
	seen := map[*record.Worker]bool{}
	for _, name := range x.Group {
		w := d.HomeOf(name)
		if w == nil {
			return nil, false
		}
		if !seen[w] {
			seen[w] = true
			homeWorkers = append(homeWorkers, w)
		}
	}
	return homeWorkers, true
}

// hasHomeWorker reports whether a worker with a member of a loop matches.
func (d *WorkingCopyHomes) hasHomeWorker(x *Step, matches func(*record.Worker) bool) bool {
	return slices.ContainsFunc(x.Group, func(name string) bool {
		w := d.HomeOf(name)
		return w != nil && matches(w)
	})
}

// workingCopiesOn returns the number of working copies that a loop would lose with a worker. If w
// is nil, it counts the working copies whose worker is gone.
func (d *WorkingCopyHomes) workingCopiesOn(x *Step, w *record.Worker) (count int) {
	h := &x.StoreInterval
	if !h.CanBeLost() {
		return 0
	}
	for position, tasks := range h.workingCopies {
		if tasks == 0 || d.HomeOf(x.Group[position]) != w {
			continue
		}
		// The members below Cursor have got their store tasks. Once such a task has ended, the
		// state has the content of the working copy.
		isReported := h.Phase == Storing && uint64(position) < h.Cursor && d.tasks.Live(x.StoreID(position)) == nil
		if !isReported {
			count++
		}
	}
	return count
}

// FollowCandidate lists a candidate if it is bound.
func (d *WorkingCopyHomes) FollowCandidate(t *record.Task, level uint64) {
	if d.isBound(t, level) {
		d.bound = append(d.bound, t)
	}
}

// TakeBound empties the list, and returns the bound candidates in the order that they have after
// Load.
func (d *WorkingCopyHomes) TakeBound(level uint64) []*record.Task {
	homesChanged := d.workers.TakeHomesChanged()
	if len(d.bound) == 0 && !homesChanged { // every command asks
		return nil
	}
	list := d.bound
	if homesChanged {
		list = d.firstTasks()
	}
	d.bound = nil
	list = slices.DeleteFunc(list, func(t *record.Task) bool { return !t.Placing.IsCandidate() || !d.isBound(t, level) })
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return slices.Compact(list)
}

// firstTasks returns the first task in the queue of each member of an open store interval.
func (d *WorkingCopyHomes) firstTasks() (list []*record.Task) {
	for _, x := range d.steps.loops {
		for position := range x.StoreInterval.workingCopies {
			if t := d.namespaces.Head(x.Group[position]); t != nil {
				list = append(list, t)
			}
		}
	}
	return list
}

// isBound reports whether a task must continue a working copy although the placement would not
// offer it to the home worker.
func (d *WorkingCopyHomes) isBound(t *record.Task, level uint64) bool {
	if level < since.PlannedEnds || !d.steps.HasWorkingCopy(t) {
		return false
	}
	w := d.HomeOf(t.Namespace)
	if w != nil && w.Silent() {
		return WaitForStoreInterval(w, d.steps.StepOf(t)) != nil
	}
	return w != nil && (w.Drain || d.PassesFullDisks(level) || d.PassesQueue(t, level))
}

// PassesQueue reports whether a task with a working copy starts despite the pause or the limits of
// its queue.
func (d *WorkingCopyHomes) PassesQueue(t *record.Task, level uint64) bool {
	return t.IsPart() && d.steps.StepOf(t).RunsNoCode(level) && d.restricts(t.Options)
}

// RunsNoCode reports whether the parts of a loop now only report what its members have done. They
// need neither its token nor the consent of its queue.
func (x *Step) RunsNoCode(level uint64) bool {
	return level >= since.RequestedStores && (x.StoreInterval.Phase == Storing || x.StoreInterval.IsIn(ReportingFastPath))
}

// restricts reports whether a pause or a limit applies to the tasks with some options.
func (d *WorkingCopyHomes) restricts(o *record.TaskOptions) bool {
	return d.placement.Queue(o.QueueName()).Restricts(o.Key)
}

// PassesFullDisks reports whether the tasks with working copies start although the disks are full.
// Full disks cannot wait for a store, so the rest of the round and the store count as running
// attempts.
func (d *WorkingCopyHomes) PassesFullDisks(level uint64) bool {
	return level >= since.RequestedStores && *d.full != ""
}

// TakesNextTask reports whether the home worker of a working copy gets the task that continues it.
// A home worker that is quarantined for this work gets the task too, and TakesNextTask then
// requests a store.
func (d *WorkingCopyHomes) TakesNextTask(t *record.Task, at record.Moment) bool {
	w := d.HomeOf(t.Namespace)
	switch {
	case w == nil:
		return false
	case w.Place.Suits(&t.Placing), d.isBound(t, at.Level) && w.Place.SuitsDespiteDrain(&t.Placing):
		return true
	case at.Level < since.RequestedStores, w.Silent(), w.Slots == 0:
		return false
	}
	asked := t.Requirements().ForPlacement()
	if !t.Placing.Fits(&w.Place) || !w.Offer.Covers(asked.Amounts) || w.EndsBefore(at.Now+asked.Duration) {
		return false
	}
	d.steps.requestStore(d.steps.StepOf(t), at.Now)
	return true
}

// DescribeLostHomeWorker returns the cause of a loss for a member whose worker is gone.
func DescribeLostHomeWorker(member string) string {
	return "the worker that had namespace " + member + " was lost or takes no more tasks"
}

// WorkingCopyOf returns what the assignment of a running task tells its worker about loops.
func (d *WorkingCopyHomes) WorkingCopyOf(t *record.Task, level uint64) (v record.WorkingCopy) {
	v.NonLoopSlots, v.StoreIntervalSlots = d.allowance(t)
	x := d.steps.StepOf(t)
	if x == nil || !x.Has(t.Namespace) {
		return v
	}
	// Lent has the arguments and the request to keep files that a message gets from its step.
	v.Lent = x.lentTo(t, d.tasks, level)
	h := &x.StoreInterval
	w := d.workers.Get(t.Worker)
	mayActOutside := h.cadence.isDefault && w != nil && t.CanActOutside(w)
	if (h.every != 0 && !mayActOutside) || h.IsOpen() {
		v.Cell, v.FallsBack, v.IsDefault = x.Task, level >= since.DefaultStoreIntervals, h.cadence.isDefault
	}
	if h.IsOpen() {
		ahead := slices.Index(d.namespaces.GetOrEmpty(t.Namespace).Tasks, t) // these were assigned before it
		v.StoreInterval, v.Stores = h.Number, x.IsStoreTask(t)
		// Count is the number of tasks that the working copy must have run before this one.
		v.Count = h.workingCopies[x.Positions[t.Namespace]] + uint64(max(ahead, 0))
	}
	if x.OpensFastPath(t) {
		v.OpensFastPath = h.FastPath.Number
	}
	if x.ReportsFastPath(t) {
		v.ReportsFastPath, v.LastSuperstep = h.FastPath.Number, h.FastPath.superstep
		// Unheard means that the report must bring the outputs of the last superstep's calls.
		v.Unheard = slices.Contains(h.FastPath.unheard, t.Worker)
	}
	return v
}

// isHeldByPause reports whether a loop cannot store before somebody resumes its queue.
func (d *WorkingCopyHomes) isHeldByPause(x *Step, level uint64) bool {
	if !d.isPaused(x) || x.RunsNoCode(level) {
		return false
	}
	isQueued := func(name string) bool {
		t := d.namespaces.Head(name)
		return t != nil && t.State == record.Queued
	}
	return level < since.RequestedStores || slices.ContainsFunc(x.Group, isQueued)
}

// isPaused reports whether the queue of a loop's parts is paused.
func (d *WorkingCopyHomes) isPaused(x *Step) bool { return d.isQueuePaused(x.Task.Options.QueueName()) }

func (d *WorkingCopyHomes) isQueuePaused(name string) bool {
	q := d.placement.Queue(name)
	return q != nil && q.IsPaused()
}

// The loss of a working copy costs all rounds of its store interval, however young the running
// attempts are. So from the level AwaitedStoreIntervals on, the farm waits for the store intervals
// of a silent worker as for long attempts. Such an AwaitedAttempt has the ID of
// the loop, and the number 0.
//
// The worker keeps all attempts of an awaited store interval, and gets the next tasks of its
// working copies like a draining worker. It receives them when it connects again.

// IntervalsOn returns the log times at which the store intervals with a working copy on a worker
// have begun, by the ID of their loop. It returns nil below the level AwaitedStoreIntervals.
func (d *WorkingCopyHomes) IntervalsOn(w *record.Worker, level uint64) map[string]int64 {
	if level < since.AwaitedStoreIntervals {
		return nil
	}
	began := map[string]int64{}
	for _, x := range d.steps.loops {
		if d.workingCopiesOn(x, w) > 0 {
			began[x.ID] = x.StoreInterval.began
		}
	}
	return began
}

// NamesStoreIntervalOn reports whether an awaited attempt stands for a store interval that needs
// the worker.
func (d *WorkingCopyHomes) NamesStoreIntervalOn(a record.AwaitedAttempt, w *record.Worker, level uint64) bool {
	x := d.steps.open[a.Task]
	return level >= since.AwaitedStoreIntervals && a.Number == 0 && x != nil && d.workingCopiesOn(x, w) > 0
}

// WaitForStoreInterval returns the wait for the store interval of a loop on a silent worker, or
// nil. x can be nil.
func WaitForStoreInterval(w *record.Worker, x *Step) *record.AwaitedAttempt {
	i := slices.IndexFunc(w.Awaited, func(a record.AwaitedAttempt) bool { return x != nil && a.AttemptRef == record.AttemptRef{Task: x.ID} })
	if i < 0 {
		return nil
	}
	return &w.Awaited[i]
}
