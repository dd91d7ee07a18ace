package scheduler

// A transaction is stranded while no worker could run it. It then stands in no line, because it would
// stop its namespaces, and through other transactions further ones. It keeps its Order.

// strands reports whether the transaction must stay out of its lines.
func (t *TaskRecord) strands(level uint64) bool {
	return level >= strandedTransactions && t.State == Queued && t.placing.Joined() && !t.placing.Served() && len(t.placeNames()) > 0
}

// reviewPlacesAfter calls reviewPlaces if a command has made that necessary.
func (s *State) reviewPlacesAfter(c Command) {
	switch c := c.(type) {
	case *RaiseLevel:
		s.reviewPlaces()
		s.reviewClaims(func(*TaskRecord) bool { return true })
	case *SetQueue:
		s.reviewClaims(func(t *TaskRecord) bool { return t.Options.queue() == c.Name })
	case *WorkerUp, *WorkerLost, *WorkerSilent, *WorkerHeard, *WorkerOffers, *DrainWorker, *OrderWorker, *WorkerSlots, *Return:
		if s.placement.UpdateServed() {
			s.reviewPlaces()
		}
	}
}

// reviewPlaces returns transactions to their lines if they have a worker again, and takes out those
// that have lost their last one.
func (s *State) reviewPlaces() {
	for _, t := range s.live.where(func(t *TaskRecord) bool { return t.stranded && !t.strands(s.Level) }) {
		s.takePlaces(t)
	}
	for _, t := range s.live.where(func(t *TaskRecord) bool { return len(t.places) > 0 && t.strands(s.Level) }) {
		s.dequeue(t)
		s.takePlaces(t)
	}
}
