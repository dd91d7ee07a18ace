package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
)

// Worker is a worker in the state.
type Worker struct {
	ID          string
	Incarnation uint64
	Node        string   // node to which it belongs, or empty
	Slots       uint32   // attempts that it runs at the same time
	Drain       bool     // gets no new tasks
	Average     int64    // smoothed duration of an attempt in nanoseconds
	Has         []string // labels and handlers in the form of TaskOptions.Needs, sorted

	tasks []*TaskRecord    // assigned tasks in no particular order
	place placement.Worker // see equip and workerList.changed
	dirty bool
}

// Busy returns the number of attempts that the worker may be running.
func (w *Worker) Busy() int { return min(w.place.Load(), int(w.Slots)) }

// Assigned returns the number of attempts that are assigned to the worker.
func (w *Worker) Assigned() int { return len(w.tasks) }

func (w *Worker) addTask(t *TaskRecord) {
	t.workerIndex = int32(len(w.tasks))
	w.tasks = append(w.tasks, t)
}

func (w *Worker) removeTask(t *TaskRecord) {
	last := len(w.tasks) - 1
	moved := w.tasks[last]
	w.tasks[t.workerIndex], moved.workerIndex = moved, t.workerIndex
	w.tasks[last] = nil
	w.tasks = w.tasks[:last]
}

// has reports whether a task is assigned to the worker.
func (w *Worker) has(t *TaskRecord) bool {
	return int(t.workerIndex) < len(w.tasks) && w.tasks[t.workerIndex] == t
}

// The load of a worker is the number of its private tasks and of namespaces with running tasks.
// Each takes a slot. If attempts are short, a worker also gets tasks in advance, so that it
// does not wait for a round trip between them: up to lookahead nanoseconds of work for each
// slot. Long tasks are not assigned in advance, because another worker may be free earlier.
const (
	lookahead      = int64(50e6) // nanoseconds of work that a worker gets in advance for each slot
	maxAhead       = 512         // attempts that a worker gets in advance for each slot, or for each namespace
	initialAverage = int64(1e6)  // assumed duration of an attempt on a new worker, in nanoseconds
)

// ahead returns the number of attempts that the worker gets in advance for each slot.
func (w *Worker) ahead() int {
	return int(min(max(lookahead/max(w.Average, 1)-1, 0), maxAhead))
}

// equip sets the labels and handlers of a worker. placement.AddWorkers applies them.
func (w *Worker) equip(has []string) {
	w.Has = slices.Clone(has)
	w.place.Owner, w.place.ID, w.place.Has = w, w.ID, w.Has
}

func (w *Worker) capacity() placement.Capacity {
	return placement.Capacity{Slots: w.Slots, Ahead: w.ahead(), Drain: w.Drain}
}

func (s *State) workerUp(c *WorkerUp) Result {
	if !ValidName(c.Worker) || c.Slots == 0 || c.Slots > MaxSlots || len(c.Node) > MaxIDBytes {
		return refuse(Invalid, "the worker needs a valid name and 1 to %d slots", MaxSlots)
	}
	if r := propertiesAllowed("the worker has", c.Has, MaxHas); r.Code != OK {
		return r
	}
	w := s.workers.get(c.Worker)
	switch {
	case w == nil && len(s.workers.list) >= maxWorkers(s.Level):
		return refuse(Limit, "there are %d workers, which is the limit", len(s.workers.list))
	case w == nil:
		w = &Worker{ID: c.Worker, Average: initialAverage}
		s.workers.add(w)
	case c.Incarnation == w.Incarnation:
		return Result{Code: Duplicate}
	case c.Incarnation < w.Incarnation:
		return refuse(Stale, "worker %s has a newer incarnation, %d", c.Worker, w.Incarnation)
	default:
		s.loseWorker(w, nil, true, "the worker was started again")
	}
	w.Incarnation, w.Node, w.Slots, w.Drain = c.Incarnation, c.Node, c.Slots, false
	w.equip(c.Has)
	s.workers.changed(w)
	s.placement.AddWorkers(&w.place)
	return Result{Code: OK}
}

func (s *State) workerLost(c *WorkerLost) Result {
	w := s.workers.get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	s.loseWorker(w, c.Began, c.Guess, c.Cause)
	s.workers.remove(w)
	return Result{Code: OK}
}

// loseWorker takes all tasks from a lost worker. Only tasks that had started can be the cause
// of the loss: those in began or, if guess is set, the first Slots assigned ones.
func (s *State) loseWorker(w *Worker, began []AttemptRef, guess bool, cause string) {
	tasks := w.assigned()
	named := make(map[AttemptRef]bool, len(began)) // a map, because both lists can have tens of thousands of entries
	for _, a := range began {
		named[a] = true
	}
	var begun []*TaskRecord
	for i, t := range tasks {
		if named[AttemptRef{t.ID, t.Attempt}] || guess && i < int(w.Slots) {
			begun = append(begun, t)
		}
	}
	s.workers.noteLost(begun, s.Clock)
	for _, t := range blamed(begun, s.Level) {
		t.Losses++
		t.addCause("worker " + w.ID + " was lost: " + cause)
		s.touch(t)
	}
	for _, n := range s.namespacesOf(w) {
		s.revokeNamespace(n)
	}
	for _, t := range tasks {
		if t.Home() == "" {
			s.requeueWithSuccessors(t)
		}
		switch {
		case t.Cancelling:
			s.finish(t, Cancelled, nil)
		case t.Losses > MaxLosses:
			s.finish(t, Failed, nil)
		}
	}
}
