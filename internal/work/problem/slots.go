package problem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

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
	for _, w := range f.Status.GetWorkers() {
		for _, h := range f.SlotOccupants[w.Id] {
			// Each slot counts as one CPU, up to the number of CPUs.
			usable := min(w.Slots, cmp.Or(w.Offers.GetCpus(), w.Slots))
			spare[h] += int64(usable)*1000*idlePercent/100 - int64(w.UsedMillicpus)
		}
	}
	byName := func(a, b SlotOccupant) int { return cmp.Compare(a.Deployment, b.Deployment) }
	for _, h := range slices.SortedFunc(maps.Keys(spare), byName) {
		if spare[h] <= 0 || unfilled[h.Deployment] { // more slots would not help
			continue
		}
		r := remedy{fmt.Sprintf("Deploy it with --slots %d, and see", advisedSlots), showDeployment(h.Deployment)}
		if h.Slots > 0 {
			r.lead = fmt.Sprintf("Deploy it with more than --slots %d, and see", h.Slots)
		}
		f.add(Slots, h.Deployment, r, "calls wait for slots in which the calls of the deployment %s hardly use the processors", h.Deployment)
	}
}

func showDeployment(pattern string) string { return "farm deployment show '" + pattern + "'" }

// unfilledSlots adds a problem for each deployment whose slots a worker cannot fill, with one such
// worker as the example. It returns the set of these deployments.
func (f *finder) unfilledSlots() map[string]bool {
	const lack = "calls of the deployment %s wait, because worker %s has too "
	found := map[string]bool{}
	for _, w := range f.Status.GetWorkers() {
		for _, s := range f.Shortages[w.Id] {
			switch {
			case found[s.Deployment]:
			case s.Method == "": // without a method, the shortage is one of open files
				f.add(Slots, s.Deployment, see("farm worker list"),
					lack+"few open files (ulimit -n) for its slots", s.Deployment, w.Id)
			default:
				f.add(Slots, s.Deployment, see("farm worker list"),
					lack+"little --memory for its slots: a call of %.200q needs up to %d MiB",
					s.Deployment, w.Id, s.Method, s.CallBytes>>20)
			}
			found[s.Deployment] = true
		}
	}
	return found
}
