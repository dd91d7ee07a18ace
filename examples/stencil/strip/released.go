package strip

// This file stays only for scripts that call Strip.Start. To write a stencil, copy strip.go.

import (
	"farm"
	"fmt"
)

const strips = 4

// Strip is a [Part] that drives itself without a loop, in the namespaces stencil0 to stencil3.
type Strip struct {
	Rows         [height]Row
	Steps, Goal  int
	rank         int   // position of the strip, from the top
	above, below []Row // edges of the neighbours, the oldest first
}

// Reset cools the strip, and heats its left edge.
func (s *Strip) Reset() error {
	var p Part
	p.Reset()
	*s = Strip{Rows: p.Rows}
	_, err := fmt.Sscanf(farm.Namespace(), "stencil%d", &s.rank)
	return err
}

// Start begins a number of steps.
func (s *Strip) Start(steps int) {
	s.Goal = steps
	s.sendEdges()
	s.advance()
}

// FromAbove receives the last row of the strip above.
func (s *Strip) FromAbove(edge Row) {
	s.above = append(s.above, edge)
	s.advance()
}

// FromBelow receives the first row of the strip below.
func (s *Strip) FromBelow(edge Row) {
	s.below = append(s.below, edge)
	s.advance()
}

// sendEdges sends the outer rows to the neighbours. Outside the plate the temperature is 0.
func (s *Strip) sendEdges() {
	if s.rank > 0 {
		farm.To(fmt.Sprint("stencil", s.rank-1)).Send((*Strip).FromBelow, s.Rows[0])
	} else {
		s.above = append(s.above, Row{})
	}
	if s.rank < strips-1 {
		farm.To(fmt.Sprint("stencil", s.rank+1)).Send((*Strip).FromAbove, s.Rows[height-1])
	} else {
		s.below = append(s.below, Row{})
	}
}

// advance makes the steps for which both edges have arrived.
func (s *Strip) advance() {
	for s.Steps < s.Goal && len(s.above) > 0 && len(s.below) > 0 {
		p := Part{Rows: s.Rows, top: s.above[0], bottom: s.below[0]}
		p.relax()
		s.Rows, s.above, s.below = p.Rows, s.above[1:], s.below[1:]
		s.Steps++
		if s.Steps < s.Goal {
			s.sendEdges()
		}
	}
}
