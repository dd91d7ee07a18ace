// Package rounds has the objects of the case "rounds" in tools/peers. Each problem has a solution
// in closed form, from which the method Deviation tells the distance.
package rounds

import (
	"math"

	"farm"
)

// waves is the number of half waves along each side of the plate.
const waves = 5

// Plate is a strip of a plate whose border stays at zero. The plate begins as a standing wave, which
// each round only scales. Rows has the rows of the strip, between one row of each neighbour.
type Plate struct {
	Rows  []float64
	Width int
}

// wave returns the first value of a point in the strip.
func (p *Plate) wave(i int) float64 {
	names, me := farm.Group()
	height := len(p.Rows)/p.Width - 2
	y, x := me*height+i/p.Width, i%p.Width
	return math.Sin(waves*math.Pi*float64(y)/float64(len(names)*height+1)) * math.Sin(waves*math.Pi*float64(x)/float64(p.Width-1))
}

// Fill creates a strip with so many rows, and four times as many columns.
func (p *Plate) Fill(height int) {
	p.Width = 4 * height
	p.Rows = make([]float64, (height+2)*p.Width)
	for i := range p.Rows {
		p.Rows[i] = p.wave(i)
	}
}

// Advance replaces each point by the mean of its neighbours, and sends the outer rows.
func (p *Plate) Advance() {
	w, last := p.Width, len(p.Rows)-p.Width
	above, here := append([]float64(nil), p.Rows[:w]...), make([]float64, w)
	for start := w; start < last; start += w {
		row, below := p.Rows[start:start+w], p.Rows[start+w:start+2*w]
		copy(here, row)
		for x := 1; x < w-1; x++ {
			row[x] = 0.25 * (above[x] + below[x] + here[x-1] + here[x+1])
		}
		above, here = here, above
	}
	names, me := farm.Group()
	if me > 0 {
		farm.To(names[me-1]).Send((*Plate).Put, last, p.Rows[w:2*w])
	}
	if me < len(names)-1 {
		farm.To(names[me+1]).Send((*Plate).Put, 0, p.Rows[last-w:last])
	}
}

// Put receives the row of a neighbour.
func (p *Plate) Put(start int, row []float64) { copy(p.Rows[start:], row) }

// Deviation returns the greatest error of a point after so many rounds.
func (p *Plate) Deviation(rounds int) (worst float64) {
	names, _ := farm.Group()
	height := len(names) * (len(p.Rows)/p.Width - 2)
	factor := (math.Cos(waves*math.Pi/float64(height+1)) + math.Cos(waves*math.Pi/float64(p.Width-1))) / 2
	scale := math.Pow(factor, float64(rounds))
	for i, v := range p.Rows {
		worst = math.Max(worst, math.Abs(v-scale*p.wave(i)))
	}
	return worst
}

// Site takes part in an all-reduce of the round's number.
type Site struct{ Round, Arrived, Partial, Total int }

// Fill only creates the variables.
func (s *Site) Fill(int) {}

// Advance sends the number of the round to the first site.
func (s *Site) Advance() {
	names, _ := farm.Group()
	s.Round++
	farm.To(names[0]).Send((*Site).Collect, s.Round)
}

// Collect sends the sum to all sites when it is complete.
func (s *Site) Collect(n int) {
	names, _ := farm.Group()
	s.Partial += n
	s.Arrived++
	if s.Arrived < len(names) {
		return
	}
	for _, name := range names {
		farm.To(name).Send((*Site).Add, s.Partial)
	}
	s.Arrived, s.Partial = 0, 0
}

// Add receives a sum.
func (s *Site) Add(sum int) { s.Total += sum }

// Deviation returns the error of the total after so many rounds.
func (s *Site) Deviation(rounds int) float64 {
	names, _ := farm.Group()
	return math.Abs(float64(s.Total - len(names)*rounds*(rounds+1)/2))
}
