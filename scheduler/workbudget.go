package scheduler

import (
	"cmp"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// One event can concern all live tasks: a common deadline, a cancelled job, a corrected calendar. A
// node must store all changes of a log entry together, and has no memory for a second copy of its
// tasks. So from the level WorkBudgets on, an entry has a work budget for each kind of change, and
// leaves the other changes pending. NextDeadline asks for further entries, and Advance continues.
//
// For example, 100,000 mails reach their deadline at noon. The first entry after noon fails 2,000
// of them, and each later entry fails 2,000 more before it applies its own commands. If a mail
// worker connects meanwhile, awaitsPendingChange keeps the other mails from starting.
//
// The pending changes follow from the records, so a replica that loads its state in between
// continues like the others. Changes of running tasks need no work budgets, because the slots of
// the workers limit their number.

// hasBudgetFor reports whether the current entry can go on with a background operation.
func (s *State) hasBudgetFor(op record.BackgroundOp) bool {
	if s.Level < since.WorkBudgets {
		return true
	}
	return s.entryWork.Spent[op] < s.memory.WorkBudget() && !s.pause.putsOff(op)
}

// awaitsPendingChange reports whether a pending change keeps a task from starting. That change will
// either end the task, or wake older tasks that must run before it.
func (s *State) awaitsPendingChange(task *record.Task) bool {
	if s.Level < since.WorkBudgets {
		return false
	}
	// The task is being cancelled, is past its deadline, or belongs to a job or a removal that will
	// cancel it.
	isDoomed := task.Cancelling || s.isOverdue(task) || s.jobs.AwaitsSweep(task) || s.pending.CancellationOf(task) != nil
	// Blocked tasks of its namespaces must wake first. A paused farm wakes none, and its removals
	// cannot wait for that.
	followsWake := s.pending.WakesIn(task) && !s.pause.on
	// A step that ends will remove its tasks, and a store may not have reached all members yet.
	return isDoomed || s.steps.IsEnding(task) || followsWake || s.steps.ReadsCommitting(task)
}

// endQueuedCancellations ends the queued tasks that are being cancelled, when the level rises.
// Below the level RevokedCancellations, such a task could return to its queue. awaitsPendingChange
// would keep it there for ever, and with it the tasks behind it.
func (s *State) endQueuedCancellations() {
	if s.Level >= since.WorkBudgets {
		waiting := s.live.Where(func(t *record.Task) bool { return t.Cancelling && t.State == record.Queued })
		s.toCancel = append(s.toCancel, waiting...)
	}
}

// putsOffAvoiding reports whether a later entry must decide about a candidate. A retry can wait for
// a better worker than the one that is free, and that decision changes its record.
func (s *State) putsOffAvoiding(task *record.Task) bool {
	if s.hasBudgetFor(record.Avoiding) {
		return false
	}
	failed := task.FailedAttempts()
	// Only a task that has failed somewhere, and does not avoid those workers yet, needs a
	// decision.
	return len(failed.List) > 0 && failed.Hold == record.NotHeld
}

// runningWhere returns the selected running tasks, the newest first. A background operation that
// ends tasks must end these at once, because awaitsPendingChange cannot stop a task that a worker
// already has.
func (s *State) runningWhere(selects func(*record.Task) bool) (list []*record.Task) {
	for _, worker := range s.workers.All() {
		for _, task := range worker.Tasks {
			if selects(task) && s.tasks.Live(task.ID) == task { // a second attempt is a copy
				list = append(list, task)
			}
		}
	}
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(b.Order, a.Order) })
	return list
}

// tryTakeTurn reports whether the current entry can still handle a task that is first in its
// namespace queue and needs no worker to leave it, and charges the work budget if so. Otherwise the
// task stays first, and the next entry asks again. The end of one cell can release 100,000 patches
// that wait behind it.
func (s *State) tryTakeTurn(task *record.Task) bool {
	// A new task is one that the current entry has submitted. The size of the entry limits the
	// number of such tasks, but not the bytes that they change.
	isNew := task.Order > s.entryWork.Order
	mayGo := (isNew || s.hasBudgetFor(record.Turning)) && !s.pause.holdsTurn(task, isNew)
	if !mayGo || !s.hasBudgetFor(task.Kind.BackgroundOp()) || s.awaitsPendingChange(task) {
		s.pending.Turns = append(s.pending.Turns, task)
		return false
	}
	if !isNew {
		s.entryWork.Spend(record.Turning, task)
	}
	return true
}

// offerTurns begins an entry with the tasks that tryTakeTurn has put off. It sorts them by their
// Order, because a replica that has just loaded its state knows no other order.
func (s *State) offerTurns() {
	tasks := s.pending.Turns
	s.pending.Turns = nil
	slices.SortFunc(tasks, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	for _, task := range slices.Compact(tasks) {
		if task.State != record.Queued { // it has ended meanwhile
			continue
		}
		switch {
		case len(task.Places) > 0 || task.Kind == record.Commit:
			s.enqueueIfFirst(task)
		case s.Head(task.Home()) == task:
			s.enqueueNamespace(s.namespaces.Get(task.Namespace))
		}
	}
}

// loadTurns leaves the tasks that Load has found first in their namespace queues, and that need no
// worker, to the next log entry.
func (s *State) loadTurns() {
	if s.Level < since.WorkBudgets {
		return
	}
	for _, ns := range s.workerless {
		s.pending.Turns = append(s.pending.Turns, ns.Tasks[0])
	}
	s.pending.Turns = append(s.pending.Turns, s.commits...)
	s.workerless, s.commits = nil, nil
}

// A command of a few bytes can change megabytes. A fork copies a namespace, a removal deletes one,
// and a cell that empties a variable moves the old value into an undo record. One log entry can
// hold 256 forks of 5 MB, which would kill every node, and again at each restart.
//
// So from the level WeighedChanges on, the store of namespaces counts the bytes that it writes or
// deletes, and the entry charges them to a work budget. Beyond the budget, a task without a worker
// stays first in its namespace queue until a later entry, and a worker must repeat a heavy report.
// A change is atomic, so an entry exceeds each budget by at most one change.

// spendBytes charges a background operation with the changes of namespaces since an earlier value
// of ChangedBytes.
func (s *State) spendBytes(op record.BackgroundOp, before uint64) {
	if s.Level >= since.WeighedChanges {
		s.entryWork.Spent[op] += s.namespaces.ChangedBytes() - before
	}
}

// exceedsEntry reports whether a report must come again in a later entry, because the work budget
// is used up and the report is heavy: it removes a namespace, or replaces far more bytes than it
// brings. For all other reports, the size of the entry limits the work. ns is the namespace of the
// report, or nil.
func (s *State) exceedsEntry(report *record.Complete, ns *record.Namespace) bool {
	if s.hasBudgetFor(record.Reporting) || report.Status != record.Success {
		return false
	}
	var writtenBytes, replacedBytes uint64
	add := func(ns *record.Namespace, delta *record.Delta) {
		_, whole := s.namespaces.Replaced(ns, delta)  // the replaced values that are not in chunks
		whole += s.namespaces.ResavedBytes(ns, delta) // the copies that an undo log would write again
		writtenBytes += uint64(delta.Size())
		replacedBytes += whole
	}
	removes := report.Removes
	if ns != nil {
		add(ns, &report.Delta)
	}
	if access := report.Access; access != nil {
		removes = removes || access.Drops()
		for i := range access.Writes {
			add(s.namespaces.GetOrEmpty(access.Writes[i].Namespace), &access.Writes[i].Delta)
		}
	}
	return removes || replacedBytes > 2*writtenBytes+s.memory.WorkBudget()/record.LightPart
}

// postponeReport asks the worker to repeat a report. The worker may have run the next tasks of the
// namespace already. Their reports would look stale, and all these tasks would run a second time.
// So the task records the postponement, which then applies to the reports behind it too.
func (s *State) postponeReport(task *record.Task) record.Result {
	if task.Home() != "" || len(task.Places) > 0 {
		task.EnsureOptions().Postponed = true
		s.touch(task)
	}
	return record.Result{Code: record.Missing, Passing: true}
}

// endPostponement undoes postponeReport, if the task was postponed.
func (s *State) endPostponement(task *record.Task) {
	if !task.IsPostponed() {
		return
	}
	task.Options.Postponed = false
	if task.Options.None() {
		task.Options = nil // as after decoding
	}
	s.touch(task)
}

// historyFits reports whether a transaction keeps its replaced values.
//
// A transaction can empty 1,024 namespaces, and no work budget can divide it. Their undo records
// could exhaust a node. Such a transaction therefore keeps no replaced values, and cannot be
// undone, like a change beyond MaxUndoBytes. Keeping a part would not be safe, because reading the
// other values fills the heap with gaps.
func (s *State) historyFits(task *record.Task, access *record.Access) bool {
	budget := s.historyBudget()
	// Each write can keep at most MaxUndoBytes, and a step keeps a second copy.
	worstCase := uint64(len(access.Writes)) * 2 * record.MaxUndoBytes
	if worstCase <= budget {
		return true
	}
	var needed uint64
	for i := 0; i < len(access.Writes) && needed <= budget; i++ {
		needed += s.historyBytes(task, &access.Writes[i])
	}
	return needed <= budget
}

// historyBudget returns the bytes of replaced values that a transaction can keep. The memory in use
// counts twice, because the garbage collector lets the heap grow beyond it.
func (s *State) historyBudget() uint64 {
	free := bytesBelow(s.memory.NodeMemory(s.Level), record.BaseMemory+2*s.memoryUsed())
	return max(free/record.StoredCopies, record.MaxWholeBytes)
}

// historyBytes returns the bytes of replaced values that a write of a task would keep.
func (s *State) historyBytes(task *record.Task, write *record.Write) uint64 {
	_, replaced := s.namespaces.Replaced(s.namespaces.GetOrEmpty(write.Namespace), &write.Delta)
	if write.Drop || replaced > record.MaxUndoBytes { // no undo record keeps these
		return 0
	}
	if step := s.steps.StepOf(task); step != nil {
		if _, inGroup := step.Positions[write.Namespace]; inGroup { // the step saves a second copy
			return 2 * replaced
		}
	}
	return replaced
}

// removalsFit refuses a transaction that removes so many items that a node cannot hold their keys.
func (s *State) removalsFit(access *record.Access) record.Result {
	var items uint64
	for i := range access.Writes {
		if write := &access.Writes[i]; write.Drop {
			items += s.namespaces.GetOrEmpty(write.Namespace).Items
		}
	}
	maxItems := max(s.memory.NodeMemory(s.Level), record.BaseMemory) / record.RecordBytes
	if items > maxItems {
		return record.Refuse(record.Limit, "the transaction removes %d items, but node %s can remove only %d at once: divide the transaction", items, s.memory.Limit().Node, maxItems)
	}
	return record.Result{Code: record.OK}
}

// A command can meet a task whose change is still pending. Work budgets must not change an outcome,
// so the command then makes that one change early. There are two such cases.
//
// A task with a unique key is past its deadline, but 100,000 others expire before it. A new task
// with the same key would be dropped as its duplicate, and then neither would run.
//
// The timer that closes an auction is due, but 100,000 others start before it. A late bid would
// join the namespace queue of the auction first, and win.

// applyPendingFor makes the pending changes that concern a submission. It can end tasks, so it must
// come before the checks of that submission.
func (s *State) applyPendingFor(cmd *record.Submit) {
	first := s.deadlines.First()
	someAreOverdue := first != nil && s.isOverdue(first)
	if u := cmd.Options.UniqueOrNil(); u != nil && (someAreOverdue || s.pending.Remains()) {
		if owner := s.tasks.Live(s.UniqueHolder(u.Key)); owner != nil { // the submission would be lost as its duplicate
			s.endIfDoomed(owner)
		}
	}
	// More timers are due than one entry can start, or the calendar is being corrected.
	timersAreBehind := s.pending.Lag > 0 || s.pending.Redating.By != 0
	if timersAreBehind && cmd.Delay == 0 && s.hasBudgetFor(record.Hastening) {
		s.startTimersAhead(s.deployments.Sketch(cmd, nil /* parent */, s.moment()))
	}
}

// endIfDoomed ends a queued task that a later entry would end, and reports whether it did.
func (s *State) endIfDoomed(task *record.Task) bool {
	switch cancellation := s.pending.CancellationOf(task); {
	case s.Level < since.WorkBudgets || task.State != record.Queued:
		return false
	case cancellation != nil:
		s.cancelCall(task, cancellation)
	case s.jobs.AwaitsSweep(task):
		s.cancelTask(task)
	case s.isOverdue(task):
		s.failAtDeadline(task)
	default:
		return false
	}
	return true
}

// startTimersAhead queues the due timers in the namespaces of a new task, which would otherwise
// overtake them.
func (s *State) startTimersAhead(task *record.Task) {
	var due []*record.Task
	for _, name := range task.PlaceNames() {
		for _, timer := range s.delayed.TimersIn(name) {
			// A task that has had an attempt is in its backoff, and no timer.
			if timer.IsDelayed() && timer.Attempt == 0 && s.startOf(timer) <= s.Clock {
				due = append(due, timer)
			}
		}
	}
	slices.SortFunc(due, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(s.startOf(a), s.startOf(b)), cmp.Compare(a.Order, b.Order))
	})
	for _, timer := range due {
		if timer.IsDelayed() && s.hasBudgetFor(record.Hastening) { // it can be in the list twice
			s.entryWork.Spend(record.Hastening, timer)
			s.endBackoff(timer)
		}
	}
}

// startOf returns the start time of a delayed task, including a pending correction of the calendar.
func (s *State) startOf(task *record.Task) int64 {
	if task.AwaitsDate(s.delayClock()) && s.pending.Redating.Contains(task) {
		return task.NotBefore + s.pending.Redating.By
	}
	return task.AskedStart()
}
