package scheduler

// A transaction is stranded while no worker could run it. It then stands in no line, because it would
// stop its namespaces, and through other transactions further ones. It keeps its Order.

// strands reports whether the transaction must stay out of its lines.
func (t *TaskRecord) strands(level uint64) bool {
	return level >= strandedTransactions && t.State == Queued && t.placing.Joined() && !t.placing.Served() && len(t.placeNames()) > 0
}

// reviewServed calls reviewPlaces if a change of the workers has made that necessary.
func (s *State) reviewServed() {
	if s.placement.UpdateServed() {
		s.reviewPlaces()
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
