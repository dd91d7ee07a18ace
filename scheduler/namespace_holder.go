package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// A large namespace stays on its holder, even if the holder is busy and another worker has capacity. The holder gets the
// task in advance, and returns it when the task has waited as long as a move would take. After maxStays such
// attempts, the task goes to any worker.
//
// That rule alone could leave all large namespaces on one worker, where they wait for each other in every step.
// So a namespace also moves if that spreads the large namespaces more evenly, and if the next steps will repay the
// move. Each such move reduces the imbalance, so the namespaces stop moving.

const (
	maxStays      = 2   // attempts of a task that wait on a busy holder, without failed attempts
	repayingSteps = 100 // steps whose saved waits must repay a move
)

// holderKey names an incarnation of a worker. The zero value is no worker.
type holderKey struct {
	worker      string
	incarnation uint64
}

func (w *Worker) holderKey() holderKey { return holderKey{w.ID, w.Incarnation} }

// lostWith returns the namespaces whose placement ends with the loss of a worker. tasks are the tasks of that worker.
//
// From the level lastingHolders, these are only the namespaces in which it runs tasks. The others, which can be all
// namespaces, keep naming their holder. No other incarnation matches that name, so their next task begins a new epoch.
// If the same incarnation returns first, it continues as after a broken connection.
func (d *namespaceStore) lostWith(w *Worker, tasks []*TaskRecord, level uint64) (lost []*NamespaceRecord) {
	if level >= lastingHolders {
		for _, t := range tasks {
			if d.head(t.Home()) == t {
				lost = append(lost, d.get(t.Home()))
			}
		}
	} else {
		for _, n := range d.byName { // sorted below
			if n.Worker == w.ID && n.Incarnation == w.Incarnation {
				lost = append(lost, n)
			}
		}
	}
	slices.SortFunc(lost, func(a, b *NamespaceRecord) int { return strings.Compare(a.Name, b.Name) })
	return lost
}

// place makes a worker the holder of a namespace without running tasks. A change of the worker begins a new epoch.
func (d *namespaceStore) place(n *NamespaceRecord, w *Worker, lastEpoch *uint64) {
	if n.Worker != w.ID || n.Incarnation != w.Incarnation {
		*lastEpoch++
		n.Epoch = *lastEpoch
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		d.touch(n)
	}
}

// preferHolder returns the worker for the first task of a namespace. chosen is the choice of the placement.
// n and chosen can be nil.
func (d *namespaceStore) preferHolder(n *NamespaceRecord, t *TaskRecord, chosen *placement.Worker, prefer placement.Preference, level uint64) *placement.Worker {
	h := prefer.Holder
	wouldMove := chosen != nil && h != nil && h != chosen
	if wouldMove && prefer.Bound {
		return h
	}
	if level < stayingNamespaces || !wouldMove || n.Bytes < d.largeBytes {
		return chosen
	}
	hasWaited := t.Attempt >= t.Failures+maxStays
	canWait := h.CanQueue(&t.placing, maxAhead) && h.LetsQueue(&t.placing, prefer.Loop)
	if hasWaited || prefer.Alone || slices.Contains(prefer.Unwanted, h.ID) || !canWait {
		return chosen
	}
	isOfLoop := level >= plannedEnds && t.link() != nil && t.link().inLoop
	if isOfLoop && h.Owner.(*Worker).endsBefore(prefer.Until) && !chosen.Owner.(*Worker).endsBefore(prefer.Until) {
		return chosen
	}
	if d.spreadingPays(n, t.placing.Pool(), h.Owner.(*Worker), chosen.Owner.(*Worker)) {
		return chosen
	}
	return h
}

// spreadingPays reports whether a large namespace should leave its busy holder for a worker with fewer large namespaces.
func (d *namespaceStore) spreadingPays(n *NamespaceRecord, o placement.Pool, from, to *Worker) bool {
	fromSlots, toSlots := int64(from.Slots), int64(to.Slots)
	fromLarge, toLarge := d.largeOn[from.holderKey()], d.largeOn[to.holderKey()]
	crowded := fromLarge > fromSlots
	spreads := (toLarge+1)*fromSlots < fromLarge*toSlots
	wait := from.averageIn(o) * int64(from.place.LoadIn(o)) / fromSlots
	return crowded && spreads && wait >= resources.MoveCost(int64(n.Bytes))/repayingSteps
}

// adaptLarge sets the size from which namespaces are large at a feature level, and counts them again if that size changes.
func (d *namespaceStore) adaptLarge(level uint64) {
	if level < smallerStays || d.largeBytes == resources.StayingBytes {
		return
	}
	d.largeBytes = resources.StayingBytes
	var large []string
	for name, n := range d.byName { // sorted below
		if n.Bytes >= d.largeBytes {
			large = append(large, name)
		}
	}
	slices.Sort(large)
	for _, name := range large {
		d.countLarge(d.byName[name])
	}
}

// countLarge updates largeOn after a change of the size or the holder of a namespace.
func (d *namespaceStore) countLarge(n *NamespaceRecord) {
	var was, is holderKey
	if n.countedOn != nil {
		was = *n.countedOn
	}
	if n.Bytes >= d.largeBytes {
		is = holderKey{n.Worker, n.Incarnation}
	}
	if is == was {
		return
	}
	d.largeOn[was]--
	if d.largeOn[was] <= 0 {
		delete(d.largeOn, was)
	}
	n.countedOn = nil
	if is.worker != "" {
		d.largeOn[is]++
		n.countedOn = new(is)
	}
}

// earlyWorkers is an entry of Sharing.barred that no token has as its ID. It keeps the task from the workers
// of releases without the level LargeVariables.
const earlyWorkers = "(early workers)"

// cannotLoad reports whether a task uses a namespace with a variable that is too large for the release of a worker.
func (d *namespaceStore) cannotLoad(w *Worker, t *TaskRecord, level uint64) bool {
	if level < LargeVariables || w.Node != "" || w.ServesHandlers() {
		return false
	}
	tooLarge := func(name string) (found bool) {
		n := d.get(name)
		if n == nil || n.ChunkedBytes <= earlyVariableBytes || slices.Contains(w.Has, kinds.LevelCapability(LargeVariables)) {
			return false
		}
		d.eachItem(name, 0, func(it Item, _ uint64) { found = found || it.size() > earlyVariableBytes })
		return found
	}
	return tooLarge(t.Namespace) || slices.ContainsFunc(t.Options.ImportNames(), tooLarge)
}
