package scheduler

import "fmt"

// A worker that stops returns its running attempts, which costs their tasks nothing. So a task that needs more
// time than any worker lives would start again for ever. From the level Resources on, a task counts such
// attempts, and its cause says when there are too many. It still does not fail, because the next worker can
// live longer.

// Numbers of attempts that stopping workers must have cut short before a task is circling.
const (
	circlingInVain = 3   // in a row, if none of them has saved a checkpoint
	circlingAtAll  = 100 // in all, because a checkpoint is no proof of progress
)

// cutShortAfter is the time in nanoseconds from which a returned attempt counts as begun. A worker returns
// an attempt earlier if it has no slot for it.
const cutShortAfter = second / 2

// cutShort counts the attempts of a task that stopping workers have returned, or that ended as Disturbed. Both numbers end at circlingAtAll.
type cutShort struct {
	all     uint8
	inVain  uint8 // those since the last one that saved a checkpoint
	insists bool  // the task waits for a worker with the time in Timing.needed
}

// Circling reports whether so many workers have stopped during the attempts of the task that it may never finish.
func (t *TaskRecord) Circling() bool {
	c := t.timing().cutShort
	return c.inVain >= circlingInVain || c.all >= circlingAtAll
}

// countReturn counts the current attempt of a task if its worker returns it because the worker stops, and reports whether it has.
func (s *State) countReturn(w *Worker, t *TaskRecord) bool {
	ran := s.Clock - t.Began()
	if s.Level < Resources || !w.Drain || ran < cutShortAfter || s.namespaces.follows(t) {
		return false
	}
	s.checkpoints.countCutShort(t)
	if seconds := (ran + second/2) / second; t.Circling() {
		t.addCause(fmt.Sprintf("returned: workers keep stopping before the task ends, this time after %d s", seconds))
	} else {
		t.addCause(fmt.Sprintf("returned: its worker stopped when it had run for %d s", seconds))
	}
	return true
}

// countCutShort counts the current attempt of a task as one that its worker has cut short.
func (l *checkpointList) countCutShort(t *TaskRecord) {
	c := &t.options().cutShort
	c.all, c.inVain = min(c.all+1, circlingAtAll), min(c.inVain+1, circlingAtAll)
	for _, x := range l.byTask[t.ID] {
		if x.attempt == t.Attempt {
			c.inVain = 0
		}
	}
}
