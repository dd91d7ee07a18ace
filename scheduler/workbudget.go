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
// worker connects meanwhile, mustHold keeps the other mails from starting.
//
// The pending changes follow from the records, so a replica that loads its state in between
// continues like the others. Changes of running tasks need no work budgets, because the slots of
// the workers limit their number.

// mayDo reports whether the current entry can go on with a background operation.
func (s *State) mayDo(c record.BackgroundOp) bool {
	return s.Level < since.WorkBudgets || (s.entry.Spent[c] < s.memory.WorkBudget() && !s.pause.putsOff(c))
}

// mustHold reports whether a pending change keeps a task from starting. That change will either end
// the task, or wake older tasks that must run before it.
func (s *State) mustHold(t *record.Task) bool {
	if s.Level < since.WorkBudgets {
		return false
	}
	// The task is being cancelled, is past its deadline, or belongs to a job or a removal that will
	// cancel it.
	isDoomed := t.Cancelling || s.isOverdue(t) || s.jobs.AwaitsSweep(t) || s.pending.CancellationOf(t) != nil
	followsWake := s.pending.WakesIn(t) && !s.pause.on // a removal cannot wait for the end of a pause
	return isDoomed || s.steps.IsEnding(t) || followsWake || s.steps.ReadsCommitting(t)
}

// endEarlyCancellations ends the queued tasks that are being cancelled, when the level rises. Below
// the level RevokedCancellations, such a task could return to its queue. mustHold would keep it
// there for ever, and with it the tasks behind it.
func (s *State) endEarlyCancellations() {
	if s.Level >= since.WorkBudgets {
		waiting := s.live.Where(func(t *record.Task) bool { return t.Cancelling && t.State == record.Queued })
		s.cancelled = append(s.cancelled, waiting...)
	}
}

// putsOffAvoiding reports whether a later entry must decide about a candidate. A retry can wait for
// a better worker than the one that is free, and that decision changes its record.
func (s *State) putsOffAvoiding(t *record.Task) bool {
	if s.mayDo(record.Avoiding) {
		return false
	}
	x := t.FailedAttempts()
	// Only a task that has failed somewhere, and does not avoid those workers yet, needs a
	// decision.
	return len(x.List) > 0 && x.Hold == record.NotHeld
}

// runningWhere returns the selected running tasks, the newest first. A background operation that
// ends tasks must end these at once, because mustHold cannot stop a task that a worker already has.
func (s *State) runningWhere(selects func(*record.Task) bool) (list []*record.Task) {
	for _, w := range s.workers.All() {
		for _, t := range w.Tasks {
			if selects(t) && s.tasks.Live(t.ID) == t { // a second attempt is a copy
				list = append(list, t)
			}
		}
	}
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(b.Order, a.Order) })
	return list
}

// takesTurn reports whether the current entry can still handle a task that is first in its
// namespace queue and needs no worker to leave it. Otherwise the task stays first, and the next
// entry asks again. The end of one cell can release 100,000 patches that wait behind it.
func (s *State) takesTurn(t *record.Task) bool {
	// The current entry has submitted it. The size of the entry limits the number of such tasks,
	// but not the bytes that they change.
	isNew := t.Order > s.entry.Order
	mayGo := (isNew || s.mayDo(record.Turning)) && !s.pause.holdsTurn(t, isNew)
	if !mayGo || !s.mayDo(t.Kind.BackgroundOp()) || s.mustHold(t) {
		s.pending.Turns = append(s.pending.Turns, t)
		return false
	}
	if !isNew {
		s.entry.Spend(record.Turning, t)
	}
	return true
}

// offerTurns begins an entry with the tasks that takesTurn has put off. It sorts them by their
// Order, because a replica that has just loaded its state knows no other order.
func (s *State) offerTurns() {
	list := s.pending.Turns
	s.pending.Turns = nil
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	for _, t := range slices.Compact(list) {
		switch {
		case t.State != record.Queued: // it has ended meanwhile
		case len(t.Places) > 0 || t.Kind == record.Commit:
			s.enqueueIfFirst(t)
		case s.Head(t.Home()) == t:
			s.enqueueNamespace(s.namespaces.Get(t.Namespace))
		}
	}
}

// loadTurns queues the tasks that Load has found first in their namespace queues and that need no
// worker. The next log entry carries them out.
func (s *State) loadTurns() {
	if s.Level < since.WorkBudgets {
		return
	}
	for _, n := range s.workerless {
		s.pending.Turns = append(s.pending.Turns, n.Tasks[0])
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
func (s *State) spendBytes(c record.BackgroundOp, before uint64) {
	if s.Level >= since.WeighedChanges {
		s.entry.Spent[c] += s.namespaces.ChangedBytes() - before
	}
}

// exceedsEntry reports whether a report must come again in a later entry. n is its namespace, or
// nil. An ordinary report never must, because the size of the entry limits its work.
func (s *State) exceedsEntry(c *record.Complete, n *record.Namespace) bool {
	if s.mayDo(record.Reporting) || c.Status != record.Success {
		return false
	}
	var own, replaced uint64
	add := func(n *record.Namespace, d *record.Delta) {
		_, whole := s.namespaces.Replaced(n, d)  // the replaced values that are not in chunks
		whole += s.namespaces.ResavedBytes(n, d) // the copies that an undo log would write again
		own, replaced = own+uint64(d.Size()), replaced+whole
	}
	removes := c.Removes
	if n != nil {
		add(n, &c.Delta)
	}
	if a := c.Access; a != nil {
		removes = removes || a.Drops()
		for i := range a.Writes {
			add(s.namespaces.GetOrEmpty(a.Writes[i].Namespace), &a.Writes[i].Delta)
		}
	}
	return removes || replaced > 2*own+s.memory.WorkBudget()/record.LightPart
}

// postponeReport asks the worker to repeat a report. The worker may have run the next tasks of the
// namespace already. Their reports would look stale, and all these tasks would run a second time.
// So the task records the postponement, which then applies to the reports behind it too.
func (s *State) postponeReport(t *record.Task) record.Result {
	if t.Home() != "" || len(t.Places) > 0 {
		t.EnsureOptions().Postponed = true
		s.touch(t)
	}
	return record.Result{Code: record.Missing, Passing: true}
}

// endPostponement undoes postponeReport, if the task was postponed.
func (s *State) endPostponement(t *record.Task) {
	if !t.IsPostponed() {
		return
	}
	t.Options.Postponed = false
	if t.Options.None() {
		t.Options = nil // as after decoding
	}
	s.touch(t)
}

// historyFits reports whether a transaction keeps its replaced values.
//
// A transaction can empty 1,024 namespaces, and no work budget can divide it. Their undo records
// could exhaust a node. Such a transaction therefore keeps no replaced values, and cannot be
// undone, like a change beyond MaxUndoBytes. Keeping a part would not be safe, because reading the
// other values fills the heap with gaps.
func (s *State) historyFits(t *record.Task, a *record.Access) bool {
	budget := s.historyBudget()
	// The left side is the most that the writes can keep, with a second copy for a step.
	if uint64(len(a.Writes))*2*record.MaxUndoBytes <= budget {
		return true
	}
	var needed uint64
	for i := 0; i < len(a.Writes) && needed <= budget; i++ {
		needed += s.historyBytes(t, &a.Writes[i])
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
func (s *State) historyBytes(t *record.Task, w *record.Write) uint64 {
	_, whole := s.namespaces.Replaced(s.namespaces.GetOrEmpty(w.Namespace), &w.Delta)
	if w.Drop || whole > record.MaxUndoBytes { // no undo record keeps these
		return 0
	}
	if x := s.steps.StepOf(t); x != nil {
		if _, inGroup := x.Positions[w.Namespace]; inGroup { // the step saves a second copy
			return 2 * whole
		}
	}
	return whole
}

// removalsFit refuses a transaction that removes so many items that a node cannot hold their keys.
func (s *State) removalsFit(a *record.Access) record.Result {
	var items uint64
	for i := range a.Writes {
		if w := &a.Writes[i]; w.Drop {
			items += s.namespaces.GetOrEmpty(w.Namespace).Items
		}
	}
	if most := max(s.memory.NodeMemory(s.Level), record.BaseMemory) / record.RecordBytes; items > most {
		return record.Refuse(record.Limit, "the transaction removes %d items, but node %s can remove only %d at once: divide the transaction", items, s.memory.Limit().Node, most)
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

// makeWayFor makes the pending changes that concern a submission. It can end tasks, so it must come
// before the checks of that submission.
func (s *State) makeWayFor(c *record.Submit) {
	first := s.deadlines.First()
	someAreOverdue := first != nil && s.isOverdue(first)
	if u := c.Options.UniqueOrNil(); u != nil && (someAreOverdue || s.pending.Remains()) {
		if owner := s.tasks.Live(s.UniqueHolder(u.Key)); owner != nil { // the submission would be lost as its duplicate
			s.endIfDoomed(owner)
		}
	}
	// More timers are due than one entry can start, or the calendar is being corrected.
	timersAreBehind := s.pending.Lag > 0 || s.pending.Redating.By != 0
	if timersAreBehind && c.Delay == 0 && s.mayDo(record.Hastening) {
		s.startTimersAhead(s.deployments.Sketch(c, nil, s.moment()))
	}
}

// endIfDoomed ends a queued task that a later entry would end, and reports whether it did.
func (s *State) endIfDoomed(t *record.Task) bool {
	switch cancellation := s.pending.CancellationOf(t); {
	case s.Level < since.WorkBudgets || t.State != record.Queued:
		return false
	case cancellation != nil:
		s.cancelCall(t, cancellation)
	case s.jobs.AwaitsSweep(t):
		s.cancelTask(t)
	case s.isOverdue(t):
		s.failAtDeadline(t)
	default:
		return false
	}
	return true
}

// startTimersAhead queues the due timers in the namespaces of a new task, which would otherwise
// overtake them.
func (s *State) startTimersAhead(t *record.Task) {
	var due []*record.Task
	for _, name := range t.PlaceNames() {
		for _, x := range s.delayed.TimersIn(name) {
			if x.IsDelayed() && x.Attempt == 0 && s.startOf(x) <= s.Clock {
				due = append(due, x)
			}
		}
	}
	slices.SortFunc(due, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(s.startOf(a), s.startOf(b)), cmp.Compare(a.Order, b.Order))
	})
	for _, x := range due {
		if x.IsDelayed() && s.mayDo(record.Hastening) { // it can be in the list twice
			s.entry.Spend(record.Hastening, x)
			s.endBackoff(x)
		}
	}
}

// startOf returns the start time of a delayed task, including a pending correction of the calendar.
func (s *State) startOf(t *record.Task) int64 {
	if t.AwaitsDate(s.due()) && s.pending.Redating.Contains(t) {
		return t.NotBefore + s.pending.Redating.By
	}
	return t.AskedStart()
}
