package scheduler

import "slices"

// A transaction is stranded while no worker could run it. It then stands in no line, because it would
// stop its namespaces, and through other transactions further ones. It keeps its Order.

// takesWork reports whether a worker of the group accepts tasks, now or when it has a free slot.
func (g *workerGroup) takesWork() bool {
	return slices.ContainsFunc(g.workers, func(w *Worker) bool { return !w.Drain && w.Slots > 0 })
}

// strands reports whether a transaction must stay out of its lines.
func (s *State) strands(t *TaskRecord) bool {
	return s.Level >= strandedTransactions && t.State == Queued && t.bucket != nil && !t.bucket.subqueue.needs.served && len(t.placeNames()) > 0
}

// updateServed updates needsSet.served, and reports whether it has changed for a set.
func (p *placement) updateServed() (changed bool) {
	for _, set := range p.needsList {
		was := set.served
		set.served = set.group.takesWork()
		changed = changed || set.served != was
	}
	return changed
}

// reviewPlacesAfter calls reviewPlaces if a command has made that necessary.
func (s *State) reviewPlacesAfter(c Command) {
	switch c.(type) {
	case *RaiseLevel:
		s.reviewPlaces()
	case *WorkerUp, *WorkerLost, *DrainWorker, *WorkerSlots:
		if s.placement.updateServed() {
			s.reviewPlaces()
		}
	}
}

// reviewPlaces returns transactions to their lines if they have a worker again, and takes out those
// that have lost their last one.
func (s *State) reviewPlaces() {
	for _, t := range s.liveWhere(func(t *TaskRecord) bool { return t.stranded && !s.strands(t) }) {
		s.takePlaces(t)
	}
	for _, t := range s.liveWhere(func(t *TaskRecord) bool { return len(t.places) > 0 && s.strands(t) }) {
		s.dequeue(t)
		s.takePlaces(t)
	}
}
