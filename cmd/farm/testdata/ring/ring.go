// Package ring passes numbers around a group. Its sums depend on the rounds, the positions and the order of calls.
package ring

import "farm"

type Ring struct{ Sum int }

func (r *Ring) Pass(last int) int {
	names, me := farm.Group()
	r.Sum *= 10
	farm.To(names[(me+1)%len(names)]).Send((*Ring).Take, me, last)
	return farm.Round()
}

func (r *Ring) Take(from, last int) {
	r.Sum += from + farm.Round()
	if farm.Round() == last {
		farm.VoteToStop()
	}
}

// Grid has a large field.
type Grid struct{ Cells []byte }

func (g *Grid) Step() int {
	if g.Cells == nil {
		g.Cells = make([]byte, 7<<20)
	}
	g.Cells[0]++
	return int(g.Cells[0])
}
