package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
)

// A task fails if it is not final at its deadline. Step revokes it if it is running, and
// refuses a later report.

// deadlineList contains the live tasks that have a deadline.
type deadlineList struct{ byTime heap.Heap[deadlineItem] }

// deadlineItem is a live task in the heap of deadlines. Like delayedTask, it does not embed its record.
type deadlineItem struct{ task *TaskRecord }

func (d deadlineItem) Before(o deadlineItem) bool {
	if a, b := d.task.Options.Deadline, o.task.Options.Deadline; a != b {
		return a < b
	}
	return d.task.ID < o.task.ID
}

func (d deadlineItem) Position() *heap.Position { return &d.task.deadlineIndex }

// Deadline returns the log time at which the task fails unless it is final; 0 means never.
func (t *TaskRecord) Deadline() int64 { return t.timing().Deadline }

// isOverdue reports whether the deadline of a live task has passed. That never counts in a pause.
func (s *State) isOverdue(t *TaskRecord) bool {
	if s.pause.on {
		return false
	}
	if t.hasDateDeadline() && s.pending.redating.contains(t) {
		return t.Deadline()+s.pending.redating.by <= s.Clock
	}
	return t.Deadline() > 0 && t.Deadline() <= s.Clock
}

// setDeadline computes a deadline that is relative to now.
func (t *TaskRecord) setDeadline(now int64) {
	if o := t.Options; o != nil && o.Within > 0 {
		o.Deadline = now + o.Within
	}
}

// renewDeadline is setDeadline for a task that becomes live again. It removes an absolute
// deadline that has passed.
func (t *TaskRecord) renewDeadline(at moment) {
	t.setDeadline(at.now)
	if t.Deadline() <= 0 || t.Deadline() > at.now {
		return
	}
	t.Options.Deadline = 0
	if at.level >= recordedSequels {
		t.keepSequels(deadlineRemoval)
	}
}

// add adds a live task if it has a deadline.
func (l *deadlineList) add(t *TaskRecord) {
	if t.Deadline() > 0 {
		heap.Push(&l.byTime, deadlineItem{t})
	}
}

// remove is the opposite of add.
func (l *deadlineList) remove(t *TaskRecord) {
	if t.Deadline() > 0 {
		heap.Remove(&l.byTime, deadlineItem{t})
	}
}

// first returns the task with the earliest deadline, or nil.
func (l *deadlineList) first() *TaskRecord {
	if len(l.byTime) == 0 {
		return nil
	}
	return l.byTime[0].task
}

// failOverdue fails the tasks whose deadline has passed, or a portion of them and all that run. It starts with the newest one,
// because the end of a task can start the next one in its namespace.
func (s *State) failOverdue() {
	var late []*TaskRecord
	leavesSome := s.pending.redating.by != 0 // the heap has times of two calendars
	for t := s.deadlines.first(); !leavesSome && t != nil && t.Deadline() <= s.Clock; t = s.deadlines.first() {
		s.deadlines.remove(t)
		late = append(late, t)
		s.entry.spend(expiring, t)
		leavesSome = !s.mayDo(expiring)
	}
	if leavesSome {
		late = append(late, s.runningWhere(s.isOverdue)...)
	}
	slices.SortFunc(late, func(a, b *TaskRecord) int { return cmp.Compare(b.Order, a.Order) })
	for _, t := range late {
		if !t.State.Final() { // the end of another task can have ended this one
			s.DueTask = t.ID
			s.failAtDeadline(t)
			s.DueTask = ""
		}
	}
}

func (s *State) failAtDeadline(t *TaskRecord) {
	was := "it waited"
	if t.State == Running {
		was = "it ran"
		s.revokeWithSuccessors(t)
	}
	if s.endIfCancelling(t) {
		return
	}
	s.fail(t, source.Expired, "its deadline came while "+was)
}

// revokeWithSuccessors revokes a running task and the later tasks of its namespace that build
// on it.
func (s *State) revokeWithSuccessors(t *TaskRecord) {
	n := s.namespaces.get(t.Home())
	switch {
	case n == nil:
		s.revoke(t)
	case n.tasks[0] == t:
		s.revokeNamespace(n)
	default:
		for t.State == Running {
			s.revoke(n.tasks[n.running-1])
		}
	}
}
