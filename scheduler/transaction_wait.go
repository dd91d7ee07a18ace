package scheduler

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A rerun follows an attempt that had no effect and did not fail: it lacked a namespace, its reads
// were outdated, or its condition was false. A rerun uses no retry and has no backoff.
//
// A task whose condition was false, as in farm.Wait, is blocked until one of its namespaces
// changes. This file first decides about a rerun, then wakes blocked tasks, and at last describes
// their waits. The report's Access has the namespaces that the attempt has read and written.

// checkSharing checks the parts of a report that concern other namespaces and waiting. If rerun is
// true, the attempt has no effect, and rerunBy names the namespace that is the reason. If rerun is
// true and rerunBy is empty, the task becomes blocked.
func (s *State) checkSharing(task *record.Task, report *record.Complete) (rerun bool, rerunBy string, r record.Result) {
	access := report.Access
	needsAccess := report.Status == record.Incomplete || (report.Status == record.Blocked && task.IsTransaction())
	// A task that has run on the home worker of its namespace reports an Access only to ask for
	// imports.
	allowsAccess := task.Home() == "" || report.Status == record.Incomplete
	switch {
	case access != nil && s.Level < since.Transactions:
		return false, "", transactionsUnsupported()
	case access == nil && needsAccess, access != nil && !allowsAccess:
		return false, "", record.Refuse(record.Invalid, "the report does not fit the imports of the task")
	case access == nil && report.Status == record.Blocked:
		return true, "", s.blocked.Allows(task)
	case access == nil:
		return false, "", record.Result{Code: record.OK}
	}
	if r := record.FirstRefusal(s.accessAllowed(task, access), s.workers.MachineAccessAllowed(task, report)); r.Code != record.OK {
		return false, "", r
	}
	if r := s.PermitsSubtask(task, s.access.Actor, access.NewNames(task)...); r.Code != record.OK {
		return false, "", r
	}

	switch {
	// A false condition blocks the task, unless a namespace has changed since the attempt has read
	// it.
	case report.Status == record.Blocked && s.Level >= since.WaitingHandlers:
		return true, s.Outdated(access.Reads), s.blocked.Allows(task, access.NewNames(task)...)
	case report.Status == record.Blocked:
		return true, s.Outdated(access.Reads), s.blocked.Allows(task)
	case report.Status == record.Incomplete: // the attempt has lacked an import, or has read an outdated one
		if names := access.NewNames(task); len(names) > 0 {
			rerunBy = names[0]
		}
		rerunBy = cmp.Or(rerunBy, s.Outdated(access.Reads))
		if rerunBy == "" {
			return false, "", record.Refuse(record.Invalid, "the attempt could not start: %s", report.Cause)
		}
		return true, rerunBy, record.Result{Code: record.OK}
	case report.Status != record.Success || len(access.Writes)+len(report.Submits) == 0:
		// An attempt without effects cannot conflict. It counts as having run at the time of its
		// reads.
		return false, "", record.Result{Code: record.OK}
	}
	if conflict := s.findConflict(task, access); conflict != "" {
		return true, conflict, record.Result{Code: record.OK}
	}
	return false, "", s.namespaces.WritesFit(access, s.Level)
}

// rerun ends an attempt without effect. rerunBy is the namespace because of which the task is
// queued again. If rerunBy is empty, the task is blocked instead.
func (s *State) rerun(task *record.Task, report *record.Complete, rerunBy string) {
	condition := report.Condition
	if report.Status == record.Success { // the observer must not count a success
		report = &record.Complete{Status: record.Incomplete, Duration: report.Duration, Access: report.Access}
		// A success is blocked only if it would close a channel too early.
		condition = record.Condition{Closes: true}
	} else {
		condition.Closes = false
	}
	s.retention.Observer.Reported(task, report)
	s.revokeFollowers(task)
	if s.endIfCancelling(task) {
		return
	}
	if ns := s.namespaces.Get(task.Home()); ns != nil && report.Status == record.Incomplete {
		// The task stays first in its namespace queue, so the tasks behind it must not run.
		for ns.Running > 1 {
			s.revoke(ns.Tasks[ns.Running-1])
		}
	}
	s.unassign(task)
	s.dequeue(task)
	task.State = record.Queued
	s.touch(task)
	sharing := task.Sharing()
	isBlocked := rerunBy == ""
	switch {
	case isBlocked:
		sharing.Conflicts = 0
	// A false condition counts too, because a busy import must not keep the task first in its
	// namespace queues.
	case task.Uses(rerunBy):
		sharing.Conflicts++
	}
	if report.Access != nil {
		task.AddImports(report.Access)
		s.updateBars(task)
	}
	if isBlocked {
		s.blocked.SetCondition(task, condition, s.Level)
		s.blocked.Add(task)
		s.steps.MarkStepPending(task, s.Clock)
		s.limitWait(task, report.Until)
		// Assign the waiting tasks now. A queued change could otherwise wake this task, which would
		// overtake them each time.
		s.assignCandidates()
		return
	}
	sharing.RerunBy = rerunBy
	s.enqueue(task)
}

// A task is blocked if its code has found a condition to be false. It is then in no namespace queue
// and has no worker. The next change of one of its namespaces queues it again.
//
// A handler names its namespaces only in its report, and can add a time at which its wait ends in
// any case. Such a task is both blocked and delayed. The first of the two events ends both waits.

// limitWait lets a task that has just been blocked run again at a calendar time. 0 means never.
func (s *State) limitWait(task *record.Task, until int64) {
	if until <= 0 || s.Level < since.WaitingHandlers || !task.IsTransaction() {
		return
	}
	task.NotBefore = max(s.moment().LogTime(min(until, s.Today()+record.MaxDelay)), s.Clock+1)
	task.Options.At = task.NotBefore // it follows corrections of the calendar
	// The pending correction of the calendar must skip the task, because until has been converted
	// with the new calendar.
	if s.pending.Redating.Contains(task) {
		task.Options.At = 0
	}
	s.delayed.Add(task)
}

// wakeBlocked queues the blocked tasks of a namespace that has changed. A guard identifies a
// condition. Tasks with the same guard wait for the same thing, so it queues only the oldest of
// them. Beyond the work budget, it leaves that to a later entry.
func (s *State) wakeBlocked(name string) {
	if !s.hasBudgetFor(record.Waking) {
		if !s.pending.Changed.Has(name) {
			s.pending.Changed.Push(active.PendingEvent{Name: name})
		}
		return
	}
	woken := map[uint64]bool{} // by guard
	var previous uint64        // the guard that was woken last, which spares a lookup in the map
	s.wakeIf(name, func(task *record.Task) bool {
		guard := task.GuardIn(name)
		if guard != noGuard && (guard == previous || woken[guard]) {
			return false
		}
		woken[guard] = true
		previous = guard
		return true
	})
}

// noGuard is the guard of a condition that the worker could not describe.
const noGuard = 0

// wakeIf queues the blocked tasks of a namespace that it selects, the oldest first.
func (s *State) wakeIf(name string, selects func(*record.Task) bool) {
	for _, task := range s.blocked.Take(name, selects) {
		s.entryWork.Spend(record.Waking, task)
		s.delayed.DropWaitLimit(task)
		task.Sharing().RerunBy = name
		s.touch(task)
		s.enqueue(task)
		s.steps.OnTaskWoken(task, s.Clock)
	}
}

// A worker describes the condition for which an attempt waits. Step uses the description for two
// rules.
//
// Tasks with the same guard wait for the same thing, such as a value in one mailbox: if one of them
// has to wait, the others would too. So a change wakes only the oldest of them. When that task no
// longer waits for the guard, the next ones follow. All of them have a place in one namespace
// queue, so they could not run at the same time anyway.
//
// Later messages pass one that waits, because they may wake it. But a message that sends to a
// channel, or closes it, must not pass one that waits for space there.

// handOverTasks is the number of tasks with the same guard that follow one that has left. It is
// more than one, so that a guard that stays open soon fills the namespace queue.
const handOverTasks = 2

// wakeNext queues the tasks that follow one which no longer waits for its guard. Without a guard,
// it queues those that wait to close a channel.
func (s *State) wakeNext(handOver active.HandOver) {
	left := handOverTasks
	s.wakeIf(handOver.Namespace, func(task *record.Task) bool {
		if handOver.Guard == noGuard {
			return task.Condition().Closes
		}
		if task.GuardIn(handOver.Namespace) != handOver.Guard {
			return false
		}
		left--
		return left >= 0
	})
}

// keepChannelOrder checks a successful attempt. It returns the same as checkSharing: a message runs
// again if it would pass a woken task on its way into a channel, and it is blocked if it would
// close a channel before the values of its sender.
func (s *State) keepChannelOrder(task *record.Task, condition record.Condition) (rerun bool, rerunBy string, r record.Result) {
	if s.Level < since.Conditions || !condition.Channel || !task.IsMessage() {
		return false, "", record.Result{Code: record.OK}
	}
	for _, name := range task.Namespaces() {
		if ns := s.namespaces.Get(name); ns != nil && task.PassesWoken(ns) {
			return true, name, record.Result{Code: record.OK}
		}
	}
	if condition.Closes && s.passesBlocked(task) {
		return true, "", s.blocked.Allows(task)
	}
	return false, "", record.Result{Code: record.OK}
}

// passesBlocked reports whether an earlier message of the same sender waits for space in a channel.
func (s *State) passesBlocked(message *record.Task) bool {
	sender := s.Task(message.Parent)
	return slices.ContainsFunc(s.blocked.In(message.Namespace), func(blocked *record.Task) bool {
		if blocked.Order > message.Order || blocked.Namespace != message.Namespace || !blocked.IsMessage() || !blocked.Condition().Room {
			return false
		}
		if blocked.Parent == message.Parent || sender == nil { // a sender that is no longer kept can be the same
			return true
		}
		otherSender := s.Task(blocked.Parent)
		// All tasks of one namespace count as the same sender.
		return otherSender == nil || (otherSender.Namespace != "" && otherSender.Namespace == sender.Namespace)
	})
}

// describeBlocked describes for people why a blocked task waits.
func (s *State) describeBlocked(task *record.Task) string {
	text := "a change of namespace " + record.SomeOf(task.Namespaces(), " or ")
	switch condition := task.Condition(); {
	case task.IsDelayed():
		return text + ", or the end of its waiting time"
	case condition.Closes:
		return "earlier messages of its sender, which wait for room in a channel"
	case condition.Sent:
		text += "; the task sends a message before it waits, but nobody gets that message until the task has ended, so no answer can come: wait for it in a second task"
	}
	if ids := s.Cycle(task); ids != nil {
		slices.Sort(ids)
		text += "; tasks " + record.SomeOf(ids, " and ") + " wait for each other"
	}
	return text
}

// Numbers of tasks and namespaces that the search for a cycle examines.
const (
	maxCycleSteps   = 512
	shortCycleSteps = 32 // if it runs for every waiting task
)

// Cycle returns the IDs of blocked tasks that wait for each other, beginning with the given task,
// or nil. Each of them imports a namespace that the next one would change, and in which no task is
// queued. A new task can still end the cycle.
func (s *State) Cycle(task *record.Task) []string { return s.findCycle(task, maxCycleSteps) }

// findCycle is Cycle with a limit for its depth-first search.
func (s *State) findCycle(start *record.Task, maxSteps int) []string {
	if !start.Blocked() || start.IsDelayed() {
		return nil
	}
	steps := 0
	seen := map[*record.Task]bool{}
	// search returns the IDs on a path from a task back to the start, or nil.
	var search func(from *record.Task) []string
	search = func(from *record.Task) []string {
		seen[from] = true
		for _, imported := range from.Options.Imports() {
			steps++
			if steps > maxSteps || s.Head(imported.Name) != nil {
				return nil
			}
			for _, next := range s.blocked.In(imported.Name) {
				steps++
				switch {
				case steps > maxSteps:
					return nil
				case !next.Supplies(imported), next.IsDelayed():
					continue // it would not change that namespace, or its wait has a time limit
				case next == start:
					return []string{from.ID}
				case !seen[next]:
					if rest := search(next); rest != nil {
						return slices.Insert(rest, 0, from.ID)
					}
				}
			}
		}
		return nil
	}
	return search(start)
}
