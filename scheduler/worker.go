package scheduler

import (
	"slices"
	"strings"

	"farm/internal/wire"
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

	tasks       []*TaskRecord  // assigned tasks in no particular order
	load        int            // private tasks plus namespaces with running tasks
	groups      []*workerGroup // to which it belongs
	hasHandlers bool           // offers handlers, so it runs no cells
	suspect     bool           // runs a suspect, so it gets no other task, see suspect.go
	dirty       bool
}

// Busy returns the number of attempts that the worker may be running.
func (w *Worker) Busy() int { return min(w.load, int(w.Slots)) }

// Assigned returns the number of attempts that are assigned to the worker.
func (w *Worker) Assigned() int { return len(w.tasks) }

func (w *Worker) addTask(t *TaskRecord) {
	t.workerIndex = len(w.tasks)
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
	return t.workerIndex < len(w.tasks) && w.tasks[t.workerIndex] == t
}

func (w *Worker) append(b []byte) []byte {
	if len(w.Has) > 0 {
		b = append(b, optionsVersion)
	} else {
		b = append(b, recordVersion)
	}
	b = wire.AppendString(b, w.ID)
	b = wire.AppendUint(b, w.Incarnation)
	b = wire.AppendString(b, w.Node)
	b = wire.AppendUint(b, uint64(w.Slots))
	b = wire.AppendBool(b, w.Drain)
	b = wire.AppendInt(b, w.Average)
	if len(w.Has) > 0 {
		b = appendStrings(b, w.Has)
	}
	return b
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

// maxLoad returns the greatest load of the worker, including tasks in advance.
func (w *Worker) maxLoad() int { return int(w.Slots) * (1 + w.ahead()) }

func (w *Worker) hasRoom() bool { return !w.Drain && !w.suspect && w.load < w.maxLoad() }

func (w *Worker) freeSlots() int { return int(w.Slots) - w.load }

// fits reports whether a worker can run tasks with these needs. A worker with handlers is a
// process of the user: it runs calls of its handlers, and no cells.
func (w *Worker) fits(needs []string) bool {
	calls := false
	for _, n := range needs {
		if _, has := slices.BinarySearch(w.Has, n); !has {
			return false
		}
		calls = calls || strings.HasPrefix(n, NeedHandler)
	}
	return calls || !w.hasHandlers
}

// equip sets the labels and handlers of a worker.
func (w *Worker) equip(has []string) {
	w.Has = slices.Clone(has)
	w.hasHandlers = slices.ContainsFunc(w.Has, func(h string) bool { return strings.HasPrefix(h, NeedHandler) })
}

func (s *State) workerUp(c *WorkerUp) Result {
	if !ValidName(c.Worker) || c.Slots == 0 || c.Slots > MaxSlots || len(c.Node) > MaxIDBytes {
		return refuse(Invalid, "the worker needs a valid name and 1 to %d slots", MaxSlots)
	}
	if r := propertiesAllowed("the worker has", c.Has, MaxHas); r.Code != OK {
		return r
	}
	i, found := s.placement.workerIndex(c.Worker)
	if !found {
		if len(s.placement.workers) >= MaxWorkers {
			return refuse(Limit, "there are %d workers, which is the limit", len(s.placement.workers))
		}
		w := &Worker{ID: c.Worker, Incarnation: c.Incarnation, Node: c.Node, Slots: c.Slots, Average: initialAverage}
		w.equip(c.Has)
		s.placement.workers = slices.Insert(s.placement.workers, i, w)
		s.placement.rebuildGroups()
		s.placement.touchWorker(w)
		return Result{Code: OK}
	}
	old := s.placement.workers[i]
	switch {
	case c.Incarnation == old.Incarnation:
		return Result{Code: Duplicate}
	case c.Incarnation < old.Incarnation:
		return refuse(Stale, "worker %s has a newer incarnation, %d", c.Worker, old.Incarnation)
	}
	s.loseWorker(old, nil, true, "the worker was started again")
	old.Incarnation, old.Node, old.Slots, old.Drain = c.Incarnation, c.Node, c.Slots, false
	old.equip(c.Has)
	s.placement.rebuildGroups()
	s.placement.touchWorker(old)
	return Result{Code: OK}
}

func (s *State) workerLost(c *WorkerLost) Result {
	w := s.placement.worker(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	s.loseWorker(w, c.Began, c.Guess, c.Cause)
	i, _ := s.placement.workerIndex(c.Worker)
	s.placement.workers = slices.Delete(s.placement.workers, i, i+1)
	s.placement.rebuildGroups()
	s.rec.Delete("w/" + c.Worker)
	return Result{Code: OK}
}

func (s *State) workerIdle(c *DrainWorker) Result {
	w := s.placement.worker(c.Worker)
	if w == nil {
		return refuse(NotFound, "there is no worker %s", c.Worker)
	}
	w.Drain = c.Drain
	s.placement.updateGroups(w)
	s.placement.touchWorker(w)
	return Result{Code: OK}
}

func (s *State) workerSlots(c *WorkerSlots) Result {
	w := s.placement.worker(c.Worker)
	switch {
	case w == nil || w.Incarnation != c.Incarnation:
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	case c.Slots > MaxSlots:
		return refuse(Invalid, "a worker can have at most %d slots", MaxSlots)
	}
	w.Slots = c.Slots
	s.placement.updateGroups(w)
	s.placement.touchWorker(w)
	return Result{Code: OK}
}

// loseWorker takes all tasks from a lost worker. Only tasks that had started can be the cause
// of the loss: those in began or, if guess is set, the first Slots assigned ones.
func (s *State) loseWorker(w *Worker, began []AttemptRef, guess bool, cause string) {
	tasks := s.assignedTo(w)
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
	s.placement.noteLost(begun)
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
