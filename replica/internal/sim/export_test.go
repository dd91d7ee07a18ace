package sim

var DrawObjects, DrawSteps, DrawPipelines = drawObjects, drawSteps, drawPipelines

// RarestOfPipelines returns the lowest count among the events that only pipelines have.
func (s *EventCounts) RarestOfPipelines() int {
	return min(s.stages, s.skipped, s.reused, s.split, s.removed, s.expired)
}

// RarestOfSteps returns the lowest count among the events that only steps have.
func (s *EventCounts) RarestOfSteps() int {
	return min(s.rounds, s.repaired, s.restored, s.stores, s.dropped, s.tight, s.fastPaths, s.unheard, s.broken, s.effects, s.voidEffects)
}

// RarestOfMemory returns the lowest count among the events of full farms.
func (s *EventCounts) RarestOfMemory() int { return min(s.crowdedOut, s.discarded, s.divided) }

// RarestOfObjects returns the lowest count among the events that only objects have.
func (s *EventCounts) RarestOfObjects() int {
	return min(s.deployed, s.pooled, s.replies, s.unwanted, s.guarded, s.advised)
}
