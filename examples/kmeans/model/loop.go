package model

import "farm"

// Start generates the points of a shard. Its position in the group is the seed.
func (s *Shard) Start(count int) {
	_, me := farm.Group()
	s.Generate(uint64(me), count)
	s.Centres = FirstCentres()
}

// Step begins a round: it sends the sums of this shard to the first one.
func (s *Shard) Step() {
	names, _ := farm.Group()
	farm.To(names[0]).Send((*Shard).Collect, s.Assign(s.Centres))
}

// Collect receives the sums in the order of the shards. After the last one, it sends the next
// centres to all shards.
func (s *Shard) Collect(sums Sums) {
	names, _ := farm.Group()
	s.collected = append(s.collected, sums)
	if len(s.collected) < len(names) {
		return
	}
	centres := Means(s.collected)
	s.collected = nil
	for _, name := range names {
		farm.To(name).Send((*Shard).Move, centres)
	}
}

// Move receives the centres for the next round.
func (s *Shard) Move(centres [Clusters]Point) { s.Centres = centres }
