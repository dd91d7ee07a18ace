package namespaces

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A large namespace stays on its home worker, even if the home worker is busy and another worker
// has capacity. The home worker gets the task in advance, and returns it when the task has waited
// as long as a move would take. After MaxStays such attempts, the task goes to any worker.
//
// That rule alone could leave all large namespaces on one worker, where they wait for each other in
// every step. So a namespace also moves if that spreads the large namespaces more evenly, and if
// the next steps will repay the move. Each such move reduces the imbalance, so the namespaces stop
// moving.

// The bounds for staying on a home worker, and for leaving it.
const (
	MaxStays      = 2   // attempts of a task that wait on a busy home worker, without failed attempts
	repayingSteps = 100 // steps whose saved waits must repay a move
)

// PreferHomeWorker returns the worker for the first task of a namespace. chosen is the choice of
// the placement. chosen can be nil, and n too unless prefer has a HomeWorker.
func (s *Store) PreferHomeWorker(n *record.Namespace, t *record.Task, chosen *placement.Worker, prefer placement.Preference, level uint64) *placement.Worker {
	h := prefer.HomeWorker
	wouldMove := chosen != nil && h != nil && h != chosen
	// A bound task can run only on its home worker.
	if wouldMove && prefer.Bound {
		return h
	}
	if level < since.StayingNamespaces || !wouldMove || n.Bytes < s.largeBytes {
		return chosen
	}
	// An attempt that has ended without a failure counts as a stay: a wait on the home worker.
	hasWaited := t.Attempt >= t.Failures+MaxStays
	canWait := h.CanQueue(&t.Placing, record.MaxPrefetch) && h.LetsQueue(&t.Placing, prefer.Loop)
	if hasWaited || prefer.Alone || slices.Contains(prefer.Unwanted, h.ID) || !canWait {
		return chosen
	}
	isOfLoop := level >= since.PlannedEnds && t.Link() != nil && t.Link().InLoop
	// A loop leaves a home worker that would end within the round, which lasts until prefer.Until.
	if isOfLoop && h.Owner.(*record.Worker).EndsBefore(prefer.Until) && !chosen.Owner.(*record.Worker).EndsBefore(prefer.Until) {
		return chosen
	}
	if s.spreadingPays(n, t.Placing.Pool(), h.Owner.(*record.Worker), chosen.Owner.(*record.Worker)) {
		return chosen
	}
	return h
}

// spreadingPays reports whether a large namespace should leave its busy home worker for a worker
// with fewer large namespaces.
func (s *Store) spreadingPays(n *record.Namespace, o placement.Pool, from, to *record.Worker) bool {
	fromSlots, toSlots := int64(from.Slots), int64(to.Slots)
	fromLarge, toLarge := s.LargeOn(from), s.LargeOn(to)
	crowded := fromLarge > fromSlots
	// After the move, the target has fewer large namespaces per slot than the source has now.
	spreads := (toLarge+1)*fromSlots < fromLarge*toSlots
	wait := from.AverageIn(o) * int64(from.Place.LoadIn(o)) / fromSlots
	return crowded && spreads && wait >= resources.MoveCost(int64(n.Bytes))/repayingSteps
}

// SetHomeWorker gives a namespace without running tasks its home worker. A change of the worker
// begins a new epoch, and raises lastEpoch.
func (s *Store) SetHomeWorker(n *record.Namespace, w *record.Worker, lastEpoch *uint64) {
	if n.Worker != w.ID || n.Incarnation != w.Incarnation {
		*lastEpoch++
		n.Epoch = *lastEpoch
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		s.Touch(n)
	}
}

// LostWith returns the namespaces that lose their home with a worker, by name. tasks are the tasks
// of that worker.
//
// From the level LastingHomeWorkers on, these are only the namespaces in which the worker runs
// tasks. The others, which can be all namespaces, keep naming the lost incarnation. No other
// incarnation matches that name, so their next task begins a new epoch. If the same incarnation
// returns first, it continues as after a broken connection.
func (s *Store) LostWith(w *record.Worker, tasks []*record.Task, level uint64) (lost []*record.Namespace) {
	if level >= since.LastingHomeWorkers {
		for _, t := range tasks {
			if s.Head(t.Home()) == t {
				lost = append(lost, s.Get(t.Home()))
			}
		}
	} else {
		for _, n := range s.byName { // sorted below
			if n.Worker == w.ID && n.Incarnation == w.Incarnation {
				lost = append(lost, n)
			}
		}
	}
	slices.SortFunc(lost, func(a, b *record.Namespace) int { return strings.Compare(a.Name, b.Name) })
	return lost
}

// CannotLoad reports whether a task uses a namespace with a variable that is too large for the
// release of a worker.
func (s *Store) CannotLoad(w *record.Worker, t *record.Task, level uint64) bool {
	// The worker of a node supports the farm's level, and a worker with handlers runs no cells.
	if level < since.LargeVariables || w.Node != "" || w.ServesHandlers() {
		return false
	}
	tooLarge := func(name string) (found bool) {
		n := s.Get(name)
		if n == nil || n.ChunkedBytes <= record.EarlyVariableBytes || slices.Contains(w.Has, kinds.LevelCapability(since.LargeVariables)) {
			return false
		}
		s.EachItem(name, 0, func(it record.Item, _ uint64) { found = found || it.Size() > record.EarlyVariableBytes })
		return found
	}
	return tooLarge(t.Namespace) || slices.ContainsFunc(t.Options.ImportNames(), tooLarge)
}

// IsLarge reports whether a move of a namespace costs so much that its tasks rather wait.
func (s *Store) IsLarge(n *record.Namespace) bool { return n.Bytes >= s.largeBytes }

// LargeOn returns the number of large namespaces of which a worker is the home worker.
func (s *Store) LargeOn(w *record.Worker) int64 {
	return s.largeOn[record.HomeWorkerKey{Worker: w.ID, Incarnation: w.Incarnation}]
}

// countLarge updates largeOn after a change of the size or the home worker of a namespace.
func (s *Store) countLarge(n *record.Namespace) {
	var was, is record.HomeWorkerKey
	if n.CountedOn != nil {
		was = *n.CountedOn
	}
	if n.Bytes >= s.largeBytes {
		is = record.HomeWorkerKey{Worker: n.Worker, Incarnation: n.Incarnation}
	}
	if is == was {
		return
	}
	// If the namespace was not counted, was is the zero key, whose entry goes again at once.
	s.largeOn[was]--
	if s.largeOn[was] <= 0 {
		delete(s.largeOn, was)
	}
	n.CountedOn = nil
	if is.Worker != "" {
		s.largeOn[is]++
		n.CountedOn = new(is)
	}
}

// AdaptLarge sets the size from which namespaces are large at a feature level, and counts them
// again if that size changes.
func (s *Store) AdaptLarge(level uint64) {
	if level < since.SmallerStays || s.largeBytes == resources.StayingBytes {
		return
	}
	s.largeBytes = resources.StayingBytes
	var large []string
	for name, n := range s.byName { // sorted below
		if n.Bytes >= s.largeBytes {
			large = append(large, name)
		}
	}
	slices.Sort(large)
	for _, name := range large {
		s.countLarge(s.byName[name])
	}
}
