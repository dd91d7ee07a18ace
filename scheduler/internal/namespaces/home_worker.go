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

// This file decides when a namespace moves to another home worker. A small namespace goes wherever
// the placement sends its next task.
//
// A large namespace stays on its home worker, even if the home worker is busy and another worker
// has capacity. The home worker gets the task in advance, and returns it when the task has waited
// as long as a move would take. Such an attempt is a stay. After MaxStays stays, the task goes to
// any worker.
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

// PreferHomeWorker returns the worker for the first task of a namespace: either its home worker, or
// the worker that the placement has chosen. chosen is nil if the placement has found no worker. ns
// can be nil unless prefer has a HomeWorker.
func (s *Store) PreferHomeWorker(ns *record.Namespace, task *record.Task, chosen *placement.Worker, prefer placement.Preference,
	level uint64) *placement.Worker {
	home := prefer.HomeWorker
	wouldMove := chosen != nil && home != nil && home != chosen
	if !wouldMove {
		return chosen
	}
	if prefer.Bound { // the task can run only on its home worker
		return home
	}
	if level < since.StayingNamespaces || !s.IsLarge(ns) {
		return chosen
	}
	// Each earlier attempt that has not failed counts as a stay.
	hasUsedUpStays := task.Attempt >= task.Failures+MaxStays
	canWait := home.CanQueue(&task.Placing, record.MaxPrefetch) && home.LetsQueue(&task.Placing, prefer.Loop)
	if hasUsedUpStays || prefer.Alone || slices.Contains(prefer.Unwanted, home.ID) || !canWait {
		return chosen
	}
	from, to := home.Owner.(*record.Worker), chosen.Owner.(*record.Worker)
	// A loop leaves a home worker that would end within the round, which lasts until prefer.Until.
	isOfLoop := task.Link() != nil && task.Link().InLoop
	if level >= since.PlannedEnds && isOfLoop && from.EndsBefore(prefer.Until) && !to.EndsBefore(prefer.Until) {
		return chosen
	}
	if s.spreadingPays(ns, task.Placing.Pool(), from, to) {
		return chosen
	}
	return home
}

// spreadingPays reports whether a large namespace should leave its busy home worker for a worker
// with fewer large namespaces.
func (s *Store) spreadingPays(ns *record.Namespace, pool placement.Pool, from, to *record.Worker) bool {
	fromSlots, toSlots := int64(from.Slots), int64(to.Slots)
	fromLarge, toLarge := s.LargeOn(from), s.LargeOn(to)
	crowded := fromLarge > fromSlots
	// After the move, the target has fewer large namespaces per slot than the source has now.
	spreads := (toLarge+1)*fromSlots < fromLarge*toSlots
	// Each step waits for the tasks that are ahead on the home worker.
	waitPerStep := from.AverageIn(pool) * int64(from.Place.LoadIn(pool)) / fromSlots
	repays := waitPerStep >= resources.MoveCost(int64(ns.Bytes))/repayingSteps
	return crowded && spreads && repays
}

// SetHomeWorker gives a namespace without running tasks its home worker. A change of the worker
// begins a new epoch, and raises lastEpoch.
func (s *Store) SetHomeWorker(ns *record.Namespace, worker *record.Worker, lastEpoch *uint64) {
	if ns.Worker != worker.ID || ns.Incarnation != worker.Incarnation {
		*lastEpoch++
		ns.Epoch = *lastEpoch
		ns.Worker, ns.Incarnation = worker.ID, worker.Incarnation
		s.Touch(ns)
	}
}

// LostWith returns the namespaces that lose their home when a worker is lost, sorted by name. tasks
// are the tasks of that worker.
//
// From the level LastingHomeWorkers on, these are only the namespaces in which the worker runs
// tasks. The others, which can be all namespaces, keep naming the lost incarnation. No other
// incarnation matches that name, so their next task begins a new epoch. If the same incarnation
// returns first, it continues as after a broken connection.
func (s *Store) LostWith(worker *record.Worker, tasks []*record.Task, level uint64) (lost []*record.Namespace) {
	if level >= since.LastingHomeWorkers {
		for _, task := range tasks {
			if s.Head(task.Home()) == task {
				lost = append(lost, s.Get(task.Home()))
			}
		}
	} else {
		for _, ns := range s.byName { // sorted below
			if ns.Worker == worker.ID && ns.Incarnation == worker.Incarnation {
				lost = append(lost, ns)
			}
		}
	}
	slices.SortFunc(lost, func(a, b *record.Namespace) int { return strings.Compare(a.Name, b.Name) })
	return lost
}

// CannotLoad reports whether a task uses a namespace with a variable that is too large for the
// release of a worker. Releases without the level LargeVariables load at most EarlyVariableBytes.
func (s *Store) CannotLoad(worker *record.Worker, task *record.Task, level uint64) bool {
	// The worker of a node supports the farm's level, and a worker with handlers runs no cells.
	if level < since.LargeVariables || worker.Node != "" || worker.ServesHandlers() {
		return false
	}
	hasTooLargeItem := func(name string) (isTooLarge bool) {
		ns := s.Get(name)
		if ns == nil || ns.ChunkedBytes <= record.EarlyVariableBytes {
			return false
		}
		if slices.Contains(worker.Has, kinds.LevelCapability(since.LargeVariables)) {
			return false
		}
		s.EachItem(name, 0, func(item record.Item, _ uint64) {
			isTooLarge = isTooLarge || item.Size() > record.EarlyVariableBytes
		})
		return isTooLarge
	}
	return hasTooLargeItem(task.Namespace) || slices.ContainsFunc(task.Options.ImportNames(), hasTooLargeItem)
}

// IsLarge reports whether a move of a namespace costs so much that its tasks wait for the home
// worker instead.
func (s *Store) IsLarge(ns *record.Namespace) bool { return ns.Bytes >= s.largeBytes }

// LargeOn returns the number of large namespaces of which a worker is the home worker.
func (s *Store) LargeOn(worker *record.Worker) int64 {
	return s.largeOn[record.HomeWorkerKey{Worker: worker.ID, Incarnation: worker.Incarnation}]
}

// countLarge updates largeOn after a change of the size or the home worker of a namespace.
func (s *Store) countLarge(ns *record.Namespace) {
	var before, after record.HomeWorkerKey // the zero key: the namespace counts on no worker
	if ns.CountedOn != nil {
		before = *ns.CountedOn
	}
	if ns.Bytes >= s.largeBytes {
		after = record.HomeWorkerKey{Worker: ns.Worker, Incarnation: ns.Incarnation}
	}
	if after == before {
		return
	}
	// If the namespace was not counted, this creates an entry for the zero key, and deletes it
	// again.
	s.largeOn[before]--
	if s.largeOn[before] <= 0 {
		delete(s.largeOn, before)
	}
	ns.CountedOn = nil
	if after.Worker != "" {
		s.largeOn[after]++
		ns.CountedOn = new(after)
	}
}

// UpdateLargeThreshold sets the size from which namespaces are large at a feature level, and
// counts them again if that size changes.
func (s *Store) UpdateLargeThreshold(level uint64) {
	if level < since.SmallerStays || s.largeBytes == resources.StayingBytes {
		return
	}
	s.largeBytes = resources.StayingBytes
	var large []string
	for name, ns := range s.byName { // sorted below
		if ns.Bytes >= s.largeBytes {
			large = append(large, name)
		}
	}
	slices.Sort(large)
	for _, name := range large {
		s.countLarge(s.byName[name])
	}
}
