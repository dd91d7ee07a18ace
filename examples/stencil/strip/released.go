// Package strip computes a strip of a plate whose left edge is hot.
package strip

import (
	"farm"
	"fmt"
)

const (
	strips = 4
	height = 4 // of a strip
	width  = 32
)

// Row contains the temperatures of one row of the plate.
type Row [width]float64

// Strip is the state of one of the namespaces stencil0 to stencil3.
type Strip struct {
	Rows         [height]Row
	Steps, Goal  int
	rank         int   // position of the strip, from the top
	above, below []Row // edges of the neighbours, the oldest first
}

// Reset cools the strip, and heats its left edge.
func (s *Strip) Reset() error {
	*s = Strip{}
	for y := range s.Rows {
		s.Rows[y][0] = 100
	}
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

// advance makes the steps for which both edges have arrived. A step sets each point to the mean of the four around it.
func (s *Strip) advance() {
	for s.Steps < s.Goal && len(s.above) > 0 && len(s.below) > 0 {
		old := [height + 2]Row{0: s.above[0], height + 1: s.below[0]}
		copy(old[1:], s.Rows[:])
		s.above, s.below = s.above[1:], s.below[1:]
		for y := 1; y <= height; y++ {
			for x := 1; x < width-1; x++ {
				s.Rows[y-1][x] = (old[y-1][x] + old[y+1][x] + old[y][x-1] + old[y][x+1]) / 4
			}
		}
		s.Steps++
		if s.Steps < s.Goal {
			s.sendEdges()
		}
	}
}
