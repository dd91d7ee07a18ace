package leases

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler"
)

// renumberingLevel is the feature level from which a stored variable can number its objects unlike a complete encoding.
const renumberingLevel = 7

// earlyWorkers has the IDs of the worker machines whose release takes other numbers of the objects in a variable for a
// change. Such a worker would refuse a checkpoint beside that variable. The set can also have workers that have left.
type earlyWorkers map[string]bool

// isEarly reports whether a worker, which can be nil, belongs into earlyWorkers. The feature level covers the workers of nodes.
func isEarly(w *scheduler.Worker) bool {
	isMachine := w != nil && w.Node == "" && !w.ServesHandlers()
	return isMachine && !slices.Contains(w.Has, kinds.LevelCapability(renumberingLevel))
}

// addEarly adds a worker that connects. The first call of a leadership also adds the workers that have not connected yet.
func (r *Roster) addEarly(s *scheduler.State, connecting *scheduler.Worker) {
	workers := []*scheduler.Worker{connecting}
	if r.early == nil {
		r.early, workers = earlyWorkers{}, s.Workers()
	}
	for _, w := range workers {
		if isEarly(w) {
			r.early[w.ID] = true
		}
	}
}

// mayRenumber returns api.Assign.MayRenumber.
func (e earlyWorkers) mayRenumber(s *scheduler.State) bool {
	for id := range e { // the order does not matter
		if isEarly(s.Worker(id)) {
			return false
		}
		delete(e, id)
	}
	return s.Level >= renumberingLevel
}
