package scheduler

import (
	"errors"
	"math"

	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// A farm can have millions of tasks, and a reader must not hold the lock of the state for long. So
// most lists of tasks come in pages: each call returns a position at which the next one continues.

// Live returns up to limit tasks that are not final, sorted by their Order. It filters them by
// namespace and job unless ns or job is empty.
func (s *State) Live(ns, job string, limit int) []*record.Task {
	out := s.live.Where(func(task *record.Task) bool {
		return (ns == "" || task.Namespace == ns) && (job == "" || task.Job == job)
	})
	return out[:min(limit, len(out))]
}

// LiveFrom calls fn in ascending order for the live tasks whose Order is greater than afterOrder.
// It stops after limit tasks, or if fn returns false. last is the Order of the last visited task,
// and more reports whether others follow.
func (s *State) LiveFrom(afterOrder uint64, limit int, fn func(*record.Task) bool) (last uint64, more bool) {
	return s.live.Page(afterOrder, limit, fn)
}

// LiveAt returns the live task with the given Order, or nil.
func (s *State) LiveAt(order uint64) *record.Task {
	return s.live.At(order)
}

// Finished returns up to limit finished tasks, the newest first. It filters them like Live.
func (s *State) Finished(ns, job string, limit int) []*record.Task {
	var out []*record.Task
	_, _ = s.FinishedFrom("", math.MaxInt, func(task *record.Task) bool { // the empty position is always valid
		if len(out) < limit && (ns == "" || task.Namespace == ns) && (job == "" || task.Job == job) {
			out = append(out, task)
		}
		return len(out) < limit
	})
	return out
}

// FinishedFrom calls fn for finished tasks, the newest first. It stops after limit tasks, or if fn
// returns false. from is a position that an earlier call returned, or "" for the newest task. next
// is the position after the last task, or "" at the end. Error: ErrPlace.
func (s *State) FinishedFrom(from string, limit int, fn func(*record.Task) bool) (next string, err error) {
	next, ok := s.retention.FinishedFrom(from, limit, s.moment(), fn)
	if !ok {
		return "", ErrPlace
	}
	return next, nil
}

// ErrPlace is the error for an invalid position in the list of finished tasks.
var ErrPlace = errors.New("scheduler: no place in the list of finished tasks")

// Observe sets the only observer, which learns of the ends of attempts. nil removes it. Queries do
// not use the observer, so they can run meanwhile.
func (s *State) Observe(o retention.Observer) {
	if o == nil {
		o = retention.NoObserver{}
	}
	s.retention.Observer = o
}

// ListedBefore returns the IDs in one page of the list of finished tasks, the newest first. below
// is math.MaxUint64 for the newest page, and then the previous value of next, which is 0 at the
// end.
//
// Finished tasks are kept in three places: the list, which has pages; the retention classes, each
// with its own limit; and a set of tasks that stay because something needs them.
func (s *State) ListedBefore(below uint64) (ids []string, next uint64) {
	return s.retention.ListedBefore(below)
}

// ClassEntriesFrom returns the IDs of some finished tasks in the retention classes that have ended
// until a log time, the oldest first. from is empty at first, and then the previous value of next,
// which is empty at the end.
func (s *State) ClassEntriesFrom(from string, until int64) (ids []string, next string) {
	return s.retention.ClassEntriesFrom(from, until)
}

// KeptIDs returns the IDs of the finished tasks that are neither in the list nor in a retention
// class. A task can move from the list to a class, and from either to this set, but never back.
func (s *State) KeptIDs() []string {
	return s.retention.KeptIDs()
}
