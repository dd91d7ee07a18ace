package scheduler

import (
	"cmp"
	"slices"
	"strings"
)

// liveList holds the tasks that are not final by TaskRecord.Order. Queries can therefore read them in
// order and in pages.
type liveList struct {
	entries []liveEntry
	gaps    int // number of entries without a task

	descendants map[string]int // number of subtasks with a derived ID, by the ID of their first ancestor
	byOrigin    map[string]int // number of messages, see task_origin.go
	byAuthor    map[string]int // number of subtasks outside steps, see ledgerFacts.author
	folds       map[string]int // number of fold tasks, by the ID of the task whose results they fold
}

type liveEntry struct {
	order uint64
	task  *TaskRecord // nil: the task was removed
}

// leastGaps is the number of gaps from which the list is compacted.
const leastGaps = 64

// add appends a task. Its Order must be the highest.
func (l *liveList) add(t *TaskRecord) {
	l.countDescendant(t, 1)
	l.countMessage(t, 1)
	l.countFold(t, 1)
	t.liveIndex = int32(len(l.entries))
	l.entries = append(l.entries, liveEntry{t.Order, t})
}

func (l *liveList) countDescendant(t *TaskRecord, by int) {
	if author := t.ledgerFacts().author; author != "" {
		addToCount(l.byAuthor, author, by)
	}
	root, _, derived := strings.Cut(t.ID, "/")
	if derived && t.Parent != "" {
		addToCount(l.descendants, root, by)
	}
}

func (l *liveList) countFold(t *TaskRecord, by int) {
	if t.FoldOf != "" {
		addToCount(l.folds, t.FoldOf, by)
	}
}

func (l *liveList) remove(t *TaskRecord) {
	l.countDescendant(t, -1)
	l.countMessage(t, -1)
	l.countFold(t, -1)
	l.entries[t.liveIndex].task = nil
	l.gaps++
	if l.gaps < max(leastGaps, len(l.entries)/2) {
		return
	}
	kept := l.entries[:0]
	for _, e := range l.entries {
		if e.task != nil {
			e.task.liveIndex = int32(len(kept))
			kept = append(kept, e)
		}
	}
	clear(l.entries[len(kept):])
	l.entries, l.gaps = kept, 0
}

// where returns the live tasks for which keep returns true, in order.
func (l *liveList) where(keep func(*TaskRecord) bool) []*TaskRecord {
	var out []*TaskRecord
	for _, e := range l.entries {
		if e.task != nil && keep(e.task) {
			out = append(out, e.task)
		}
	}
	return out
}

// renew moves a queued task to the end of the order. Unfinished chores know their tasks by the order, so they reach this one now.
func (s *State) renew(t *TaskRecord) {
	s.redate(t)
	if n := s.pending.cancellationOf(t); n != nil {
		s.live.applyCause(t, n, s.Level)
		t.Cancelling = true
		s.cancelled = append(s.cancelled, t)
	}
	s.live.remove(t)
	s.Order++
	t.Order = s.Order
	s.live.add(t)
}

// LiveFrom calls fn in ascending order for live tasks whose Order is greater than behind. It
// stops after look tasks, or if fn returns false. last is the Order of the last task, and more
// reports whether others follow.
func (s *State) LiveFrom(behind uint64, look int, fn func(*TaskRecord) bool) (last uint64, more bool) {
	at, _ := slices.BinarySearchFunc(s.live.entries, behind+1, func(e liveEntry, order uint64) int { return cmp.Compare(e.order, order) })
	last = behind
	on := true
	for _, e := range s.live.entries[at:] {
		switch {
		case e.task == nil:
			continue
		case look == 0 || !on:
			return last, true
		}
		look--
		last, on = e.order, fn(e.task)
	}
	return last, false
}
