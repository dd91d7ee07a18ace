package scheduler

import (
	"cmp"
	"slices"
)

// A command can meet a task whose change is still pending. Portions must not change an outcome, so
// the command then makes that one change early. There are two such cases.
//
// A task with a unique key is past its deadline, but 100,000 others expire before it. A new task
// with the same key would be dropped as its duplicate, and then neither would run.
//
// The timer that closes an auction is due, but 100,000 others start before it. A late bid would
// join the line of the auction first, and win.

// makeWayFor makes the pending changes that concern a submission. It can end tasks, so it must come
// before the checks of that submission.
func (s *State) makeWayFor(c *Submit) {
	first := s.deadlines.first()
	someAreOverdue := first != nil && s.isOverdue(first)
	if u := c.Options.unique(); u != nil && (someAreOverdue || s.pending.remains()) {
		if owner := s.tasks.byID[s.UniqueHolder(u.Key)]; owner != nil { // the submission would be lost as its duplicate
			s.endIfDoomed(owner)
		}
	}
	timersAreBehind := s.pending.lag > 0 || s.pending.redating.by != 0
	if timersAreBehind && c.Delay == 0 && s.mayDo(hastening) {
		s.startTimersAhead(s.deployments.sketch(c, nil, s.moment()))
	}
}

// endIfDoomed ends a queued task that a later entry would end, and reports whether it did.
func (s *State) endIfDoomed(t *TaskRecord) bool {
	switch cancellation := s.pending.cancellationOf(t); {
	case s.Level < portions || t.State != Queued:
		return false
	case cancellation != nil:
		s.cancelCall(t, cancellation)
	case s.jobs.awaitsSweep(t):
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
func (s *State) startTimersAhead(t *TaskRecord) {
	var due []*TaskRecord
	for _, name := range t.placeNames() {
		for _, x := range s.delayed.timersIn(name) {
			if x.isDelayed() && x.Attempt == 0 && s.startOf(x) <= s.Clock {
				due = append(due, x)
			}
		}
	}
	slices.SortFunc(due, func(a, b *TaskRecord) int {
		return cmp.Or(cmp.Compare(s.startOf(a), s.startOf(b)), cmp.Compare(a.Order, b.Order))
	})
	for _, x := range due {
		if x.isDelayed() && s.mayDo(hastening) { // it can be in the list twice
			s.entry.spend(hastening, x)
			s.endBackoff(x)
		}
	}
}

// startOf returns the start time of a delayed task, including a pending correction of the calendar.
func (s *State) startOf(t *TaskRecord) int64 {
	if t.awaitsDate(s.due()) && s.pending.redating.contains(t) {
		return t.NotBefore + s.pending.redating.by
	}
	return t.askedStart()
}
