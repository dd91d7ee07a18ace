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
// in spite of these is bound. TrackIfBound lists the bound tasks, and State.assignBound serves
// them before the placement chooses. Those that run code still wait for the limits of their queues.

// WorkingCopyHomes knows which workers have the working copies of the loops. It has no records.
type WorkingCopyHomes struct {
	steps          *Store
	workers        *workers.List
	placement      *placement.Placement
	namespaces     *namespaces.Store
	tasks          active.Tasks
	diskFullReason *string        // empty unless the disks are full
	bound          []*record.Task // the bound candidates; TakeBound filters out the outdated entries
}

// NewWorkingCopyHomes returns the view of the workers for the loops in a store. diskFullReason
// points to a text that is empty while the disks have space.
func NewWorkingCopyHomes(steps *Store, list *workers.List, p *placement.Placement, nsStore *namespaces.Store, tasks active.Tasks,
	diskFullReason *string) WorkingCopyHomes {
	return WorkingCopyHomes{steps: steps, workers: list, placement: p, namespaces: nsStore, tasks: tasks, diskFullReason: diskFullReason}
}

// HomeOf returns the home worker of a namespace, or nil.
func (h *WorkingCopyHomes) HomeOf(name string) *record.Worker {
	if homeWorker := h.workers.HomeWorker(h.namespaces.Get(name)); homeWorker != nil {
		return homeWorker.Owner.(*record.Worker)
	}
	return nil
}

// homeWorkersOf returns the home workers of a loop's members. It returns nil and false if a member
// has no home worker.
func (h *WorkingCopyHomes) homeWorkersOf(step *Step) (homeWorkers []*record.Worker, allHaveHome bool) {
	seen := map[*record.Worker]bool{}
	for _, name := range step.Group {
		worker := h.HomeOf(name)
		if worker == nil {
			return nil, false
		}
		if !seen[worker] {
			seen[worker] = true
			homeWorkers = append(homeWorkers, worker)
		}
	}
	return homeWorkers, true
}

// hasHomeWorker reports whether a worker with a member of a loop matches.
func (h *WorkingCopyHomes) hasHomeWorker(step *Step, matches func(*record.Worker) bool) bool {
	return slices.ContainsFunc(step.Group, func(name string) bool {
		worker := h.HomeOf(name)
		return worker != nil && matches(worker)
	})
}

// workingCopiesOn returns the number of working copies that a loop would lose with a worker. With a
// nil worker, it counts the working copies whose worker is gone.
func (h *WorkingCopyHomes) workingCopiesOn(step *Step, worker *record.Worker) (count int) {
	interval := &step.StoreInterval
	if !interval.CanBeLost() {
		return 0
	}
	for position, accepted := range interval.acceptedTasks {
		if accepted == 0 || h.HomeOf(step.Group[position]) != worker {
			continue
		}
		// The members below Cursor have got their store tasks. Once such a task has ended, the
		// state has the content of the working copy.
		isReported := interval.Phase == Storing && uint64(position) < interval.Cursor && h.tasks.Live(step.StoreID(position)) == nil
		if !isReported {
			count++
		}
	}
	return count
}

// hasOrphanedWorkingCopy reports whether a loop has a working copy whose worker is gone.
func (h *WorkingCopyHomes) hasOrphanedWorkingCopy(step *Step) bool {
	return h.workingCopiesOn(step, nil) > 0
}

// TrackIfBound lists a candidate if it is bound.
func (h *WorkingCopyHomes) TrackIfBound(task *record.Task, level uint64) {
	if h.isBound(task, level) {
		h.bound = append(h.bound, task)
	}
}

// TakeBound returns the bound candidates, and empties their list. It sorts them by their Order, so
// that a node which has just loaded its state gets the same result.
func (h *WorkingCopyHomes) TakeBound(level uint64) []*record.Task {
	homesChanged := h.workers.TakeHomesChanged()
	if len(h.bound) == 0 && !homesChanged { // every command asks
		return nil
	}
	bound := h.bound
	if homesChanged { // a change of a worker, a queue or the disks can have bound any candidate
		bound = h.headsOfMembers()
	}
	h.bound = nil
	bound = slices.DeleteFunc(bound, func(task *record.Task) bool { return !task.Placing.IsCandidate() || !h.isBound(task, level) })
	slices.SortFunc(bound, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return slices.Compact(bound)
}

// headsOfMembers returns the first task in the queue of each member of an open store interval.
func (h *WorkingCopyHomes) headsOfMembers() (list []*record.Task) {
	for _, step := range h.steps.loops {
		for position := range step.StoreInterval.acceptedTasks {
			if task := h.namespaces.Head(step.Group[position]); task != nil {
				list = append(list, task)
			}
		}
	}
	return list
}

// isBound reports whether a task must continue a working copy although the placement would not
// offer it to the home worker.
func (h *WorkingCopyHomes) isBound(task *record.Task, level uint64) bool {
	if level < since.PlannedEnds || !h.steps.HasWorkingCopy(task) {
		return false
	}
	worker := h.HomeOf(task.Namespace)
	if worker == nil {
		return false
	}
	if worker.Silent() {
		return AwaitedStoreInterval(worker, h.steps.StepOf(task)) != nil
	}
	return worker.Drain || h.PassesFullDisks(level) || h.PassesQueue(task, level)
}

// PassesQueue reports whether a task with a working copy starts despite the pause or the limits of
// its queue.
func (h *WorkingCopyHomes) PassesQueue(task *record.Task, level uint64) bool {
	return task.IsPart() && h.steps.StepOf(task).RunsNoCode(level) && h.queueRestricts(task.Options)
}

// RunsNoCode reports whether the parts of a loop now only report what its members have done. They
// need neither its token nor the consent of its queue.
func (s *Step) RunsNoCode(level uint64) bool {
	return level >= since.RequestedStores && (s.StoreInterval.Phase == Storing || s.StoreInterval.IsIn(ReportingFastPath))
}

// queueRestricts reports whether a pause or a limit applies to the tasks with some options.
func (h *WorkingCopyHomes) queueRestricts(options *record.TaskOptions) bool {
	return h.placement.Queue(options.QueueName()).Restricts(options.Key)
}

// PassesFullDisks reports whether the disks are full, and the tasks with working copies start
// nevertheless. Full disks let running attempts finish, and the same holds for the rest of a round
// and its store, without which the loop could lose its store interval.
func (h *WorkingCopyHomes) PassesFullDisks(level uint64) bool {
	return level >= since.RequestedStores && *h.diskFullReason != ""
}

// TakesNextTask reports whether the home worker of a working copy gets the task that continues it.
// A home worker that is quarantined for this work gets the task too, and TakesNextTask then
// requests a store.
func (h *WorkingCopyHomes) TakesNextTask(task *record.Task, at record.Moment) bool {
	worker := h.HomeOf(task.Namespace)
	switch {
	case worker == nil:
		return false
	case worker.Place.Suits(&task.Placing):
		return true
	case h.isBound(task, at.Level) && worker.Place.SuitsDespiteDrain(&task.Placing):
		return true
	case at.Level < since.RequestedStores, worker.Silent(), worker.Slots == 0:
		return false
	}
	asked := task.Requirements().ForPlacement()
	if !task.Placing.Fits(&worker.Place) || !worker.Offer.Covers(asked.Amounts) || worker.EndsBefore(at.Now+asked.Duration) {
		return false
	}
	// The worker could run the task, and the placement only avoids it. After the store, the member
	// can move.
	h.steps.requestStore(h.steps.StepOf(task), at.Now)
	return true
}

// DescribeLostHomeWorker returns the cause of a loss for a member whose worker is gone.
func DescribeLostHomeWorker(member string) string {
	return "the worker that had namespace " + member + " was lost or takes no more tasks"
}

// WorkingCopyOf returns what the assignment of a running task tells its worker about loops.
func (h *WorkingCopyHomes) WorkingCopyOf(task *record.Task, level uint64) (info record.WorkingCopy) {
	info.NonLoopSlots, info.StoreIntervalSlots = h.slotAllowance(task)
	step := h.steps.StepOf(task)
	if step == nil || !step.Has(task.Namespace) {
		return info
	}
	// Lent has the arguments and the request to keep files that a message gets from its step.
	info.Lent = step.lentTo(task, h.tasks, level)
	interval := &step.StoreInterval
	worker := h.workers.Get(task.Worker)
	// A loop that may get store intervals says so in its ordinary rounds too. The worker then
	// reports whether the code and the variables would suit a working copy.
	mayActOutside := interval.cadence.isDefault && worker != nil && task.CanActOutside(worker)
	if (interval.isEnabled() && !mayActOutside) || interval.IsOpen() {
		info.Cell = step.Task
		info.FallsBack = level >= since.DefaultStoreIntervals
		info.IsDefault = interval.cadence.isDefault
	}
	if interval.IsOpen() {
		info.StoreInterval = interval.Number
		info.Stores = step.IsStoreTask(task)
		// Count is the number of tasks that the working copy must have run before this one: the
		// accepted tasks, and the running tasks ahead of it in the namespace queue.
		ahead := slices.Index(h.namespaces.GetOrEmpty(task.Namespace).Tasks, task)
		info.Count = interval.acceptedTasks[step.Positions[task.Namespace]] + uint64(max(ahead, 0))
	}
	if step.OpensFastPath(task) {
		info.OpensFastPath = interval.FastPath.Number
	}
	if step.ReportsFastPath(task) {
		info.ReportsFastPath = interval.FastPath.Number
		info.LastSuperstep = interval.FastPath.lastSuperstep
		// Unheard means that the report must bring the outputs of the last superstep's calls.
		info.Unheard = slices.Contains(interval.FastPath.unheardWorkers, task.Worker)
	}
	return info
}

// isHeldByPause reports whether a loop cannot store before somebody resumes its queue.
func (h *WorkingCopyHomes) isHeldByPause(step *Step, level uint64) bool {
	if !h.isPaused(step) || step.RunsNoCode(level) {
		return false
	}
	isQueued := func(name string) bool {
		task := h.namespaces.Head(name)
		return task != nil && task.State == record.Queued
	}
	// From the level RequestedStores on, a store passes the pause, so only a queued task holds it
	// up.
	return level < since.RequestedStores || slices.ContainsFunc(step.Group, isQueued)
}

// isPaused reports whether the queue of a loop's parts is paused.
func (h *WorkingCopyHomes) isPaused(step *Step) bool {
	return h.isQueuePaused(step.Task.Options.QueueName())
}

func (h *WorkingCopyHomes) isQueuePaused(name string) bool {
	q := h.placement.Queue(name)
	return q != nil && q.IsPaused()
}

// The loss of a working copy costs all rounds of its store interval, however young the running
// attempts are. So from the level AwaitedStoreIntervals on, the farm waits for the store intervals
// of a silent worker as for long attempts. Worker.Awaited then has an entry with the ID of the loop
// in place of a task, and with the attempt number 0.
//
// The worker keeps all attempts of an awaited store interval, and gets the next tasks of its
// working copies like a draining worker. It receives them when it connects again.

// IntervalsOn returns the log times at which the store intervals with a working copy on a worker
// have begun, by the ID of their loop. It returns nil below the level AwaitedStoreIntervals.
func (h *WorkingCopyHomes) IntervalsOn(worker *record.Worker, level uint64) map[string]int64 {
	if level < since.AwaitedStoreIntervals {
		return nil
	}
	began := map[string]int64{}
	for _, step := range h.steps.loops {
		if h.workingCopiesOn(step, worker) > 0 {
			began[step.ID] = step.StoreInterval.began
		}
	}
	return began
}

// NamesStoreIntervalOn reports whether an awaited attempt stands for a store interval that needs
// the worker.
func (h *WorkingCopyHomes) NamesStoreIntervalOn(awaited record.AwaitedAttempt, worker *record.Worker, level uint64) bool {
	step := h.steps.open[awaited.Task]
	return level >= since.AwaitedStoreIntervals && awaited.Number == 0 && step != nil && h.workingCopiesOn(step, worker) > 0
}

// AwaitedStoreInterval returns the entry in Worker.Awaited for the store interval of a loop, or
// nil. step can be nil.
func AwaitedStoreInterval(worker *record.Worker, step *Step) *record.AwaitedAttempt {
	if step == nil {
		return nil
	}
	for i := range worker.Awaited {
		if worker.Awaited[i].AttemptRef == (record.AttemptRef{Task: step.ID}) {
			return &worker.Awaited[i]
		}
	}
	return nil
}
