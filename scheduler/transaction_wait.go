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

// checkSharing checks the parts of a report that concern other namespaces and waiting. If rerun is
// true, the attempt has no effect, and by names the namespace that is the reason. If rerun is true
// and by is empty, the task becomes blocked.
func (s *State) checkSharing(t *record.Task, c *record.Complete) (rerun bool, by string, r record.Result) {
	a := c.Access
	needsAccess := c.Status == record.Incomplete || (c.Status == record.Blocked && t.IsTransaction())
	switch {
	case a != nil && s.Level < since.Transactions:
		return false, "", noTransactions()
	// A task that has run on the home worker of its namespace reports an Access only to ask for
	// imports.
	case a == nil && needsAccess, a != nil && t.Home() != "" && c.Status != record.Incomplete:
		return false, "", record.Refuse(record.Invalid, "the report does not fit the imports of the task")
	case a == nil && c.Status == record.Blocked:
		return true, "", s.blocked.Allows(t)
	case a == nil:
		return false, "", record.Result{Code: record.OK}
	}
	if r := record.FirstRefusal(s.accessAllowed(t, a), s.workers.MachineAccessAllowed(t, c)); r.Code != record.OK {
		return false, "", r
	}
	if r := s.PermitsSubtask(t, s.access.Actor, a.NewNames(t)...); r.Code != record.OK {
		return false, "", r
	}
	switch {
	case c.Status == record.Blocked && s.Level >= since.WaitingHandlers:
		return true, s.Outdated(a.Reads), s.blocked.Allows(t, a.NewNames(t)...)
	case c.Status == record.Blocked:
		return true, s.Outdated(a.Reads), s.blocked.Allows(t)
	case c.Status == record.Incomplete:
		if names := a.NewNames(t); len(names) > 0 { // it lacks an import
			by = names[0]
		}
		by = cmp.Or(by, s.Outdated(a.Reads))
		if by == "" {
			return false, "", record.Refuse(record.Invalid, "the attempt could not start: %s", c.Cause)
		}
	case c.Status != record.Success || len(a.Writes)+len(c.Submits) == 0:
		// An attempt without effects cannot conflict. It counts as having run when it has read.
	default:
		by = s.conflict(t, a)
		if by == "" {
			return false, "", s.namespaces.WritesFit(a, s.Level)
		}
	}
	return by != "", by, record.Result{Code: record.OK}
}

// rerun ends an attempt without effect. The task is queued again, or blocked if no namespace is the
// reason.
func (s *State) rerun(t *record.Task, c *record.Complete, by string) {
	condition := c.Condition
	if c.Status == record.Success { // the observer must not count a success
		c = &record.Complete{Status: record.Incomplete, Duration: c.Duration, Access: c.Access}
		// A success is blocked only if it would close a channel too early.
		condition = record.Condition{Closes: true}
	} else {
		condition.Closes = false
	}
	s.retention.Observer.Reported(t, c)
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	if n := s.namespaces.Get(t.Home()); n != nil && c.Status == record.Incomplete { // the task stays first
		for n.Running > 1 {
			s.revoke(n.Tasks[n.Running-1])
		}
	}
	s.unassign(t)
	s.dequeue(t)
	t.State = record.Queued
	s.touch(t)
	x := t.Sharing()
	switch {
	case by == "":
		x.Conflicts = 0
	// A false condition counts too, because a busy import must not keep the task first in its
	// namespace queues.
	case t.Uses(by):
		x.Conflicts++
	}
	if c.Access != nil {
		t.AddImports(c.Access)
		s.updateBars(t)
	}
	if by == "" {
		s.blocked.SetCondition(t, condition, s.Level)
		s.blocked.Add(t)
		s.steps.StepEvent(t, s.Clock)
		s.limitWait(t, c.Until)
		// Assign the waiting tasks now. A queued change could otherwise wake t, which would
		// overtake them each time.
		s.assignCandidates()
		return
	}
	x.RerunBy = by
	s.enqueue(t)
}

// A task is blocked if its code has found a condition to be false. It is then in no namespace queue
// and has no worker. The next change of one of its namespaces queues it again.
//
// A handler names its namespaces only in its report, and can add a time at which its wait ends in
// any case. Such a task is both blocked and delayed. The first of the two events ends both waits.

// limitWait lets a task that has just been blocked run again at a calendar time. 0 means never.
func (s *State) limitWait(t *record.Task, until int64) {
	if until <= 0 || s.Level < since.WaitingHandlers || !t.IsTransaction() {
		return
	}
	t.NotBefore = max(s.moment().LogTime(min(until, s.Today()+record.MaxDelay)), s.Clock+1)
	t.Options.At = t.NotBefore // it follows corrections of the calendar
	// The pending correction of the calendar must skip the task, because until has been converted
	// with the new calendar.
	if s.pending.Redating.Contains(t) {
		t.Options.At = 0
	}
	s.delayed.Add(t)
}

// wake queues the blocked tasks of a namespace that has changed. Tasks with the same guard wait for
// the same thing, so it queues only the oldest of them. Beyond the work budget, it leaves that to a
// later entry.
func (s *State) wake(name string) {
	if !s.mayDo(record.Waking) {
		if !s.pending.Changed.Has(name) {
			s.pending.Changed.Push(active.PendingEvent{Name: name})
		}
		return
	}
	woken, previous := map[uint64]bool{}, uint64(0) // previous spares a lookup in the map
	s.wakeIf(name, func(t *record.Task) bool {
		guard := t.GuardIn(name)
		if guard != 0 && (guard == previous || woken[guard]) { // 0 is an unknown guard
			return false
		}
		woken[guard], previous = true, guard
		return true
	})
}

// wakeIf queues the blocked tasks of a namespace that it selects, the oldest first.
func (s *State) wakeIf(name string, selects func(*record.Task) bool) {
	for _, t := range s.blocked.Take(name, selects) {
		s.entry.Spend(record.Waking, t)
		s.delayed.DropWaitLimit(t)
		t.Sharing().RerunBy = name
		s.touch(t)
		s.enqueue(t)
		s.steps.FollowWake(t, s.Clock)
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
func (s *State) wakeNext(h active.HandOver) {
	left := handOverTasks
	s.wakeIf(h.Namespace, func(t *record.Task) bool {
		if h.Guard == 0 {
			return t.Condition().Closes
		}
		if t.GuardIn(h.Namespace) != h.Guard {
			return false
		}
		left--
		return left >= 0
	})
}

// keepChannelOrder checks a successful attempt. It returns the same as checkSharing: a message runs
// again if it would pass a woken task on its way into a channel, and it is blocked if it would
// close a channel before the values of its sender.
func (s *State) keepChannelOrder(t *record.Task, c record.Condition) (rerun bool, by string, r record.Result) {
	if s.Level >= since.Conditions && c.Channel && t.IsMessage() {
		for _, name := range t.Namespaces() {
			if n := s.namespaces.Get(name); n != nil && t.PassesWoken(n) {
				return true, name, record.Result{Code: record.OK}
			}
		}
		if c.Closes && s.passesBlocked(t) {
			return true, "", s.blocked.Allows(t)
		}
	}
	return false, "", record.Result{Code: record.OK}
}

// passesBlocked reports whether an earlier message of the same sender waits for space in a channel.
func (s *State) passesBlocked(t *record.Task) bool {
	sender := s.Task(t.Parent)
	return slices.ContainsFunc(s.blocked.In(t.Namespace), func(o *record.Task) bool {
		if o.Order > t.Order || o.Namespace != t.Namespace || !o.IsMessage() || !o.Condition().Room {
			return false
		}
		if o.Parent == t.Parent || sender == nil { // a sender that is no longer kept can be the same
			return true
		}
		other := s.Task(o.Parent)
		return other == nil || other.Namespace != "" && other.Namespace == sender.Namespace
	})
}

// describeBlocked describes for people why a blocked task waits.
func (s *State) describeBlocked(t *record.Task) string {
	text := "a change of namespace " + record.SomeOf(t.Namespaces(), " or ")
	switch c := t.Condition(); {
	case t.IsDelayed():
		return text + ", or the end of its waiting time"
	case c.Closes:
		return "earlier messages of its sender, which wait for room in a channel"
	case c.Sent:
		text += "; the task sends a message before it waits, but nobody gets that message until the task has ended, so no answer can come: wait for it in a second task"
	}
	if ids := s.Cycle(t); ids != nil {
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

// Cycle returns the IDs of blocked tasks that wait for each other, beginning with t, or nil. Each
// of them imports a namespace that the next one would change, and in which no task is queued. A new
// task can still end the cycle.
func (s *State) Cycle(t *record.Task) []string { return s.findCycle(t, maxCycleSteps) }

func (s *State) findCycle(t *record.Task, maxSteps int) []string {
	if !t.Blocked() || t.IsDelayed() {
		return nil
	}
	steps, seen := 0, map[*record.Task]bool{}
	var search func(from *record.Task) []string
	search = func(from *record.Task) []string {
		seen[from] = true
		for _, im := range from.Options.Imports() {
			steps++
			if steps > maxSteps || s.Head(im.Name) != nil {
				return nil
			}
			for _, next := range s.blocked.In(im.Name) {
				steps++
				switch {
				case steps > maxSteps:
					return nil
				case !next.Supplies(im), next.IsDelayed():
					// It would not change that namespace, or its wait has a time limit.
				case next == t:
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
	return search(t)
}
