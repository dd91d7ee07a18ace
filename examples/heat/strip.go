//go:build ignore

// Package strip computes a strip of a plate whose left edge is hot. It runs in each of the namespaces
// strip0 to strip3. The build constraint hides this cell from the go command.
package strip

import (
	"farm"
	"farm/coord"
)

const (
	strips = 4
	height = 4 // of a strip
	width  = 32
	steps  = 100
)

// Row contains the temperatures of one row of the plate.
type Row [width]float64

var (
	Rows         [height]Row
	Steps        int                // finished steps
	names        []string           // of all strips, from the top
	rank         int                // position of this strip
	above, below coord.Mailbox[Row] // borders of the neighbours, the oldest first
)

// FromAbove and FromBelow receive the messages of the neighbours.
func FromAbove(border Row) { above.Put(border) }
func FromBelow(border Row) { below.Put(border) }

// Start heats the edge and begins the first step.
func Start() {
	names, rank = farm.Group()
	for y := range Rows {
		Rows[y][0] = 100
	}
	exchange()
}

// exchange sends the borders to the neighbours, and the next step to this strip.
func exchange() {
	if rank > 0 {
		farm.Send(names[rank-1], "FromBelow", Rows[0])
	}
	if rank < strips-1 {
		farm.Send(names[rank+1], "FromAbove", Rows[height-1])
	}
	farm.Send(farm.Namespace(), "Step")
}

// Step waits for the borders of the neighbours, and sets each point to the mean of the four around it.
func Step() {
	var old [height + 2]Row // outside the plate the temperature is 0
	if rank > 0 {
		old[0] = above.Take()
	}
	if rank < strips-1 {
		old[height+1] = below.Take()
	}
	copy(old[1:], Rows[:])
	for y := 1; y <= height; y++ {
		for x := 1; x < width-1; x++ {
			Rows[y-1][x] = (old[y-1][x] + old[y+1][x] + old[y][x-1] + old[y][x+1]) / 4
		}
	}
	Steps++
	if !Done() {
		exchange()
	}
}

// Done reports whether the strip has made all steps.
func Done() bool { return Steps == steps }
