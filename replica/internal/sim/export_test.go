package sim

var DrawObjects, DrawSteps, DrawPipelines = drawObjects, drawSteps, drawPipelines

// RarestOfPipelines returns the lowest count among the events that only pipelines have.
func (s *EventCounts) RarestOfPipelines() int {
	return min(s.stages, s.skipped, s.reused, s.split, s.removed, s.expired)
}

// RarestOfSteps returns the lowest count among the events that only steps have.
func (s *EventCounts) RarestOfSteps() int {
	return min(s.rounds, s.repaired, s.restored, s.stores, s.lostIntervals, s.storesForMemory, s.fastPaths, s.unansweredFastPaths, s.fastPathFaults, s.effects, s.voidEffects)
}

// RarestOfMemory returns the lowest count among the events of full farms.
func (s *EventCounts) RarestOfMemory() int {
	return min(s.refusedForMemory, s.discarded, s.pendingEntries)
}

// RarestOfObjects returns the lowest count among the events that only objects have.
func (s *EventCounts) RarestOfObjects() int {
	return min(s.deployed, s.pooled, s.replies, s.endedByObject, s.refusedRetries, s.advised)
}
