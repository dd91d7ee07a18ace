package main

import "farm"

// Strip is a part of the film. Each field is a variable of the strip's namespace.
type Strip struct {
	Rows         []Row
	above, below Row    // edges of the neighbours
	picture      []byte // the next frame; only the first strip has it
}

// Step is one round of the loop. It returns the residual of the strip.
func (s *Strip) Step() (residual float64, err error) {
	names, me := farm.Group()
	n := len(names)
	if farm.Round() == 1 {
		first, end := me*height/n, (me+1)*height/n
		*s = Strip{above: hotRow(first - 1), Rows: hotRows(first, end), below: hotRow(end)}
	}
	residual = relax(s.above, s.Rows, s.below)
	farm.To(names[(me+n-1)%n]).Send((*Strip).FromBelow, s.Rows[0])
	farm.To(names[(me+1)%n]).Send((*Strip).FromAbove, s.Rows[len(s.Rows)-1])

	// A message cannot create a file, so a frame is collected one round before it is written.
	if (farm.Round()+1)%frameEvery == 0 {
		farm.To(names[0]).Send((*Strip).Paint, colours(s.Rows))
	}
	if farm.Round()%frameEvery == 0 && me == 0 {
		err = writeFrame(farm.Round(), s.picture)
		s.picture = nil
	}
	return residual, err
}

// FromAbove receives the last row of the strip above.
func (s *Strip) FromAbove(edge Row) { s.above = edge }

// FromBelow receives the first row of the strip below.
func (s *Strip) FromBelow(edge Row) { s.below = edge }

// Paint receives the colours of a strip. Messages arrive in the order of their senders.
func (s *Strip) Paint(wheel []byte) { s.picture = append(s.picture, wheel...) }

// Checksum returns a hash of every bit of the strip.
func (s *Strip) Checksum() string { return checksum(s.Rows) }
