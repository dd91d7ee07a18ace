package scheduler

import (
	"math"
	"slices"
)

// The removal of a deployment cancels all its calls, and the removal of a namespace cancels the messages that the
// namespace has sent to itself. A Drop can cancel those and all timers. A pending event describes each of them.
// It stays in pending.cancelled until the last of its calls has ended.

// fewCalls is the number of calls that a removal cancels even beyond the portion, so that ordinary objects leave no pending event.
const fewCalls = 8

// The states in the pending event of a Drop.
const (
	withTimers = 1 // it cancels all timers
	onlyTied   = 8 // it cancels the named timers and the replies; only below the level endedTimers
	onlyOwn    = 9 // it cancels the messages of the namespace to itself, except for those that a loop runs or ends
)

// cancels reports whether a task belongs to a cancellation.
func (n *pendingEvent) cancels(t *TaskRecord) bool {
	switch {
	case t.Order > n.upTo:
		return false
	case n.remover == "":
		return t.callsMethod() && matches(n.name, t.Namespace)
	case t.Namespace != n.name:
		return false
	case n.state == withTimers:
		return t.endsWithTimers()
	case n.state == onlyTied:
		return t.Source().Tied()
	case n.state == onlyOwn:
		isRemover := t.ID == n.remover // a transaction has not ended when it removes a namespace
		belongsToLoop := t.link() != nil && t.link().inLoop && !t.Source().Tied()
		return t.isOwnMessage() && !isRemover && !belongsToLoop
	}
	return t.isOwnMessage()
}

// isOwnRemoval reports whether a method has removed its own namespace.
func (n *pendingEvent) isOwnRemoval() bool {
	return n.remover != "" && n.state == 0
}

func (n *pendingEvent) cause() string {
	if n.remover == "" {
		return "its deployment was removed"
	}
	return "task " + n.remover + " has removed the namespace"
}

// cancelCalls begins a cancellation, and returns the calls that later entries will end.
func (s *State) cancelCalls(n pendingEvent, calls []*TaskRecord) (left []*TaskRecord) {
	n.upTo = s.Order
	for len(calls) > 0 && (len(calls) <= fewCalls || s.mayDo(cancelling)) {
		s.cancelCall(takeFirst(&calls), &n)
	}
	if len(calls) == 0 {
		return nil
	}
	s.pending.cancelled.push(n)
	for _, t := range s.runningWhere(n.cancels) {
		s.cancelCall(t, &n)
	}
	return slices.DeleteFunc(calls, func(t *TaskRecord) bool { return t.State.Final() })
}

// cancelCall cancels a live call at once, also if it runs.
func (s *State) cancelCall(t *TaskRecord, n *pendingEvent) {
	s.entry.spend(cancelling, t)
	if t.State == Running {
		s.revokeWithSuccessors(t)
	}
	s.live.applyCause(t, n, s.Level)
	s.finish(t, Cancelled, nil)
}

// applyCause records the reason of a cancellation in a task that ends in this entry.
func (l *liveList) applyCause(t *TaskRecord, n *pendingEvent, level uint64) {
	t.addCause(n.cause())
	if n.isOwnRemoval() {
		l.dismissMessage(t, level)
	}
}

// cancelMoreCalls continues the cancellations.
func (s *State) cancelMoreCalls() {
	for behind := uint64(0); len(s.pending.cancelled.list) > 0 && s.mayDo(cancelling); {
		n := &s.pending.cancelled.list[0]
		var next *TaskRecord
		behind, _ = s.LiveFrom(behind, math.MaxInt, func(t *TaskRecord) bool {
			if n.cancels(t) {
				next = t
			}
			return next == nil
		})
		if next == nil {
			s.pending.cancelled.pop()
			return // each search can visit all tasks
		}
		s.cancelCall(next, n)
	}
}

// cancellationOf returns the unfinished cancellation that will end a task, or nil.
func (p *pendingChanges) cancellationOf(t *TaskRecord) *pendingEvent {
	for i := range p.cancelled.list {
		if n := &p.cancelled.list[i]; n.cancels(t) {
			return n
		}
	}
	return nil
}

// StillCancels reports whether later log entries will cancel more tasks because of a command that the state has applied.
func (s *State) StillCancels(c Command) bool { return rowOf(c).stillCancels(s, c) }
