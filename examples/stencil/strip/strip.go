// Package strip computes a strip of a plate whose left edge is hot.
package strip

import "farm"

const (
	height = 4 // of a strip
	width  = 32
)

// Row contains the temperatures of one row of the plate.
type Row [width]float64

// Part is the strip of one namespace.
type Part struct {
	Rows        [height]Row
	top, bottom Row // edges of the neighbours; 0 outside the plate
}

// Reset cools the strip, and heats its left edge.
func (p *Part) Reset() {
	*p = Part{}
	for y := range p.Rows {
		p.Rows[y][0] = 100
	}
}

// Step sets each point to the mean of the four around it, and sends the new edges.
func (p *Part) Step() {
	p.relax()
	names, me := farm.Group()
	if me > 0 {
		farm.To(names[me-1]).Send((*Part).FromBelow, p.Rows[0])
	}
	if me < len(names)-1 {
		farm.To(names[me+1]).Send((*Part).FromAbove, p.Rows[height-1])
	}
}

// FromAbove receives the last row of the strip above.
func (p *Part) FromAbove(edge Row) { p.top = edge }

// FromBelow receives the first row of the strip below.
func (p *Part) FromBelow(edge Row) { p.bottom = edge }

func (p *Part) relax() {
	old := [height + 2]Row{0: p.top, height + 1: p.bottom}
	copy(old[1:], p.Rows[:])
	for y := 1; y <= height; y++ {
		for x := 1; x < width-1; x++ {
			p.Rows[y-1][x] = (old[y-1][x] + old[y+1][x] + old[y][x-1] + old[y][x+1]) / 4
		}
	}
}
