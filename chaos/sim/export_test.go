package sim

var DrawObjects = drawObjects

// RarestOfObjects returns the lowest count among the events that only objects have.
func (s *EventCounts) RarestOfObjects() int {
	return min(s.deployed, s.pooled, s.replies, s.unwanted, s.guarded, s.advised)
}
