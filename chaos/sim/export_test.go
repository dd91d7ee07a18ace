package sim

var DrawObjects = drawObjects

// RarestOfMemory returns the lowest count among the events of full farms.
func (s *EventCounts) RarestOfMemory() int { return min(s.crowdedOut, s.discarded, s.divided) }

// RarestOfObjects returns the lowest count among the events that only objects have.
func (s *EventCounts) RarestOfObjects() int {
	return min(s.deployed, s.pooled, s.replies, s.unwanted, s.guarded, s.advised)
}
