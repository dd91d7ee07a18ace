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
	By          string   // token of a worker machine; empty for other workers
	// Patience is the longest wait for an attempt while the worker is silent, in nanoseconds. 0 means
	// DefaultPatience, or no wait if the worker runs handlers.
	Patience int64
	Offer    Offer
	Host     uint64 // equal for the workers of one machine; 0 if it is unknown
	// DrainTimeout is the time that its attempts and stores have after SIGTERM. 0 means DefaultDrainTimeout.
	DrainTimeout int64

	awaited []AwaitedAttempt // see Silent; can have attempts that have ended
	order   standingOrder    // as in workerList.orders

	averages []poolAverage // sorted by pool

	sprinters []*stepRecord // the loop of each member that sprints here, see countSprinters

	tasks []*TaskRecord    // assigned tasks in no particular order
	bytes int              // sum of their attemptBytes
	place placement.Worker // see equip and workerList.changed
	dirty bool

	divides bool // the result of dividesSlots
}

// Busy returns the number of attempts that the worker may be running in its ordinary slots. Each
// member of a sprint counts as one.
func (w *Worker) Busy() int { return min(w.place.Load()+len(w.sprinters), int(w.Slots)) }

// Assigned returns the number of attempts that are assigned to the worker.
func (w *Worker) Assigned() int { return len(w.tasks) }

func (w *Worker) addTask(t *TaskRecord) {
	t.workerIndex = int32(len(w.tasks))
	w.tasks = append(w.tasks, t)
	w.bytes += t.attemptBytes()
}

func (w *Worker) removeTask(t *TaskRecord) {
	last := len(w.tasks) - 1
	moved := w.tasks[last]
	w.tasks[t.workerIndex], moved.workerIndex = moved, t.workerIndex
	w.tasks[last] = nil
	w.tasks = w.tasks[:last]
	w.bytes -= t.attemptBytes()
}

// has reports whether a task is assigned to the worker.
func (w *Worker) has(t *TaskRecord) bool {
	return int(t.workerIndex) < len(w.tasks) && w.tasks[t.workerIndex] == t
}

// equip sets the labels and handlers of a worker. placement.AddWorkers applies them.
func (w *Worker) equip(has []string) {
	w.Has = slices.Clone(has)
	w.place.Owner, w.place.ID, w.place.Has = w, w.ID, w.Has
	w.divides = w.dividesSlots()
}

func (w *Worker) capacity() placement.Capacity {
	return placement.Capacity{Slots: w.Slots, Ahead: w.ahead(), Drain: w.Drain || w.Silent(), Away: w.Silent() && !w.Drain, Divides: w.divides}
}

// welcomeWorker registers a worker, and lets its lost attempts continue.
func (s *State) welcomeWorker(c *WorkerUp) Result {
	r := s.workerUp(c)
	if (r.Code == OK || r.Code == Duplicate) && s.resumeHeld(c) {
		r.Code = OK
	}
	return r
}

func (s *State) workerUp(c *WorkerUp) Result {
	if !ValidName(c.Worker) || c.Slots == 0 || c.Slots > MaxSlots || len(c.Node) > MaxIDBytes {
		return refuse(Invalid, "the worker needs a valid name and 1 to %d slots", MaxSlots)
	}
	if r := firstRefusal(propertiesAllowed("the worker has", c.Has, MaxHas), c.Offer.allowed(s.Level)); r.Code != OK {
		return r
	}
	w := s.workers.get(c.Worker)
	switch {
	case s.workers.isStopped(c):
		return refuse(Conflict, "an operator has stopped worker %s", c.Worker)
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
		w.Patience, w.awaited = 0, nil
		s.health.setHost(w, 0)
	}
	w.Incarnation, w.Node, w.Slots = c.Incarnation, c.Node, c.Slots
	s.workers.applyOrder(w)
	w.equip(c.Has)
	w.place.SeeksFolders = w.canSeekFolders(s.Level)
	s.access.bindToToken(w, s.Level)
	s.workers.changed(w)
	s.workers.setOffer(w, c.Offer)
	s.placement.AddWorkers(&w.place)
	if c.Host != 0 && s.Level >= SickMachines {
		s.health.setHost(w, c.Host)
	}
	s.offerWholeLifetime(w)
	s.holders.countReturnedSprinters(w)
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

// loseWorker takes all tasks from a lost worker.
func (s *State) loseWorker(w *Worker, began []AttemptRef, guess bool, cause string) {
	w.sprinters = nil
	s.health.forget(w)
	s.workers.setUnseen(w, nil)
	s.loseRivals(w, nil, cause)
	tasks := w.assigned()
	s.blame(w, w.begun(tasks, began, guess), func(*TaskRecord) bool { return false }, cause)
	for _, n := range s.namespaces.lostWith(w, tasks, s.Level) {
		s.revokeNamespace(n)
	}
	s.requeueLost(tasks)
}

// begun returns the tasks of a worker that had started: those in began or, if guess is set, the first
// assigned ones that fill its slots. Only they can be the cause of its loss.
func (w *Worker) begun(tasks []*TaskRecord, began []AttemptRef, guess bool) (begun []*TaskRecord) {
	named := make(map[AttemptRef]bool, len(began)) // a map, because both lists can have tens of thousands of entries
	for _, a := range began {
		named[a] = true
	}
	taken := map[placement.Pool]int{}
	for _, t := range tasks {
		o := t.placing.Pool()
		taken[o]++
		mayHaveSlot := guess && taken[o] <= w.place.SlotsIn(o)
		if named[AttemptRef{t.ID, t.Attempt}] || mayHaveSlot {
			begun = append(begun, t)
		}
	}
	return begun
}

// blame counts the loss of a worker against the tasks that may have caused it, unless they are spared.
func (s *State) blame(w *Worker, begun []*TaskRecord, spared func(*TaskRecord) bool, cause string) {
	s.workers.recordLost(slices.DeleteFunc(slices.Clone(begun), spared), s.Clock)
	for _, t := range slices.DeleteFunc(blamed(begun, s.Level), spared) {
		t.Losses++
		t.addCause("worker " + w.ID + " was lost: " + cause)
		s.touch(t)
	}
}

// requeueLost queues or ends the tasks that a worker has lost. Those in namespaces must have been revoked.
func (s *State) requeueLost(tasks []*TaskRecord) {
	for _, t := range tasks {
		if t.State.Final() { // it was being cancelled, and an earlier transaction of its series has revoked it
			continue
		}
		if t.Home() == "" {
			s.requeueWithSuccessors(t)
		}
		if s.endIfCancelling(t) {
			continue
		}
		if t.settleLoss(tasks) {
			s.finish(t, Failed, nil)
		}
	}
}
