package rounds

import (
	"math"

	"farm"
)

// mailbox is the state of an object whose rounds cost only their messages. Each message is a block of Size floats.
type mailbox struct {
	Size, Round int
	Total       float64 // of the last numbers of all blocks that have arrived
}

// block returns numbers that count up from the round plus the label.
func (m *mailbox) block(label int) []float64 {
	numbers, first := make([]float64, m.Size), m.Round+label
	for i := range numbers {
		numbers[i] = float64(first + i)
	}
	return numbers
}

func (m *mailbox) add(block []float64) { m.Total += block[m.Size-1] }

// deviation returns the error of the total, if each round has brought one block with each label.
func (m *mailbox) deviation(rounds int, labels ...int) float64 {
	want := 0
	for _, label := range labels {
		want += rounds*(rounds+1)/2 + rounds*(label+m.Size-1)
	}
	return math.Abs(m.Total - float64(want))
}

// route returns the label of the blocks from one position to another.
func route(from, to int) int { return 1000*from + to }

// Ring sends a block to each of its two neighbours.
type Ring struct{ Box mailbox }

// Fill sets the size of a block.
func (r *Ring) Fill(size int) { r.Box.Size = size }

// Advance sends the blocks of a round.
func (r *Ring) Advance() {
	names, me := farm.Group()
	r.Box.Round++
	for _, to := range neighbours(me, len(names)) {
		farm.To(names[to]).Send((*Ring).Put, r.Box.block(route(me, to)))
	}
}

func neighbours(me, count int) [2]int { return [2]int{(me + count - 1) % count, (me + 1) % count} }

// Put receives a block.
func (r *Ring) Put(block []float64) { r.Box.add(block) }

// Deviation returns the error of the total after so many rounds.
func (r *Ring) Deviation(rounds int) float64 {
	names, me := farm.Group()
	senders := neighbours(me, len(names))
	return r.Box.deviation(rounds, route(senders[0], me), route(senders[1], me))
}

// Shuffle sends a different block to each member of the group.
type Shuffle struct{ Box mailbox }

// Fill sets the size of a block.
func (s *Shuffle) Fill(size int) { s.Box.Size = size }

// Advance sends the blocks of a round.
func (s *Shuffle) Advance() {
	names, me := farm.Group()
	s.Box.Round++
	for to, name := range names {
		farm.To(name).Send((*Shuffle).Put, s.Box.block(route(me, to)))
	}
}

// Put receives a block.
func (s *Shuffle) Put(block []float64) { s.Box.add(block) }

// Deviation returns the error of the total after so many rounds.
func (s *Shuffle) Deviation(rounds int) float64 {
	names, me := farm.Group()
	labels := make([]int, len(names))
	for from := range labels {
		labels[from] = route(from, me)
	}
	return s.Box.deviation(rounds, labels...)
}

// Weights sends one block from the first member of the group to all members.
type Weights struct{ Box mailbox }

// Fill sets the size of the block.
func (w *Weights) Fill(size int) { w.Box.Size = size }

// Advance sends the block of a round.
func (w *Weights) Advance() {
	names, me := farm.Group()
	w.Box.Round++
	if me > 0 {
		return
	}
	block := w.Box.block(0)
	for _, name := range names {
		farm.To(name).Send((*Weights).Put, block)
	}
}

// Put receives the block.
func (w *Weights) Put(block []float64) { w.Box.add(block) }

// Deviation returns the error of the total after so many rounds.
func (w *Weights) Deviation(rounds int) float64 { return w.Box.deviation(rounds, 0) }
