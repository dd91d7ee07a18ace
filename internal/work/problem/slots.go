package problem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// This file finds the deployments whose calls wait for slots: either the calls in the slots hardly
// use the processors, so that more slots would help, or a worker cannot fill the slots that it has.

const (
	// idlePercent is the use of its processors below which the tasks of a worker mostly wait.
	idlePercent = 25
	// advisedSlots is the number that the remedy names for a deployment without slots.
	advisedSlots = 100
)

// SlotOccupant is a deployment whose calls have slots for which other calls wait.
type SlotOccupant struct {
	Deployment string
	Slots      uint32 // the slots that the deployment has for itself on each worker, or 0
}

// heldSlots finds the deployments whose calls keep others waiting, and use hardly any processor
// time.
func (f *finder) heldSlots() {
	unfilled := f.unfilledSlots()
	spare := map[SlotOccupant]int64{} // thousandths of a CPU below idlePercent, on all workers together
	for _, worker := range f.Status.GetWorkers() {
		for _, occupant := range f.SlotOccupants[worker.Id] {
			// Each slot counts as one CPU, up to the number of CPUs.
			usable := min(worker.Slots, cmp.Or(worker.Offers.GetCpus(), worker.Slots))
			idleMillicpus := int64(usable) * 1000 * idlePercent / 100
			spare[occupant] += idleMillicpus - int64(worker.UsedMillicpus)
		}
	}
	byName := func(a, b SlotOccupant) int { return cmp.Compare(a.Deployment, b.Deployment) }
	for _, occupant := range slices.SortedFunc(maps.Keys(spare), byName) {
		if spare[occupant] <= 0 || unfilled[occupant.Deployment] { // more slots would not help
			continue
		}
		r := remedy{fmt.Sprintf("Deploy it with --slots %d, and see", advisedSlots), showDeployment(occupant.Deployment)}
		if occupant.Slots > 0 {
			r.lead = fmt.Sprintf("Deploy it with more than --slots %d, and see", occupant.Slots)
		}
		f.add(Slots, occupant.Deployment, r, "calls wait for slots in which the calls of the deployment %s hardly use the processors", occupant.Deployment)
	}
}

func showDeployment(pattern string) string { return "farm deployment show '" + pattern + "'" }

// unfilledSlots adds a problem for each deployment whose slots a worker cannot fill, with one such
// worker as the example. It returns the set of these deployments.
func (f *finder) unfilledSlots() map[string]bool {
	const lack = "calls of the deployment %s wait, because worker %s has too "
	reported := map[string]bool{}
	for _, worker := range f.Status.GetWorkers() {
		for _, shortage := range f.Shortages[worker.Id] {
			if reported[shortage.Deployment] {
				continue
			}
			reported[shortage.Deployment] = true
			if shortage.Method == "" { // without a method, the shortage is one of open files
				f.add(Slots, shortage.Deployment, see("farm worker list"),
					lack+"few open files (ulimit -n) for its slots", shortage.Deployment, worker.Id)
			} else {
				f.add(Slots, shortage.Deployment, see("farm worker list"),
					lack+"little --memory for its slots: a call of %.200q needs up to %d MiB",
					shortage.Deployment, worker.Id, shortage.Method, shortage.CallBytes>>20)
			}
		}
	}
	return reported
}
