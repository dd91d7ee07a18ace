// Package actor has farm's side of the case "methods" of tools/peers. The methods that begin with Fill prepare a context. The
// others return a number from which the benchmark can tell that they have done their work.
package actor

import (
	"math"
	"math/rand/v2"
	"strconv"
)

// Actor has the data of all steps. Each context fills only one field.
type Actor struct {
	calls  int
	floats []float64
	words  map[string]int
	rows   map[string]*row
	points [][8]float64
}

type row struct {
	name  string
	count int
}

func (a *Actor) FillNothing() {}

func (a *Actor) Count() int {
	a.calls++
	return a.calls
}

func (a *Actor) FillList() {
	a.floats = make([]float64, 3_125_000)
	for i := range a.floats {
		a.floats[i] = rand.Float64()
	}
	a.floats[500] = 0
}

func (a *Actor) ChangeList() int {
	a.floats[500]++
	return int(a.floats[500])
}

func (a *Actor) FillMap() {
	a.words = map[string]int{}
	for i := range 1_000_000 {
		a.words["w"+strconv.Itoa(i)] = i
	}
}

func (a *Actor) ChangeMap() int {
	a.words["w0"]++
	return a.words["w0"]
}

func (a *Actor) FillRows() {
	a.rows = map[string]*row{}
	for range 1_000_000 {
		a.AddRow()
	}
}

func (a *Actor) AddRow() int {
	name := "r" + strconv.Itoa(len(a.rows))
	a.rows[name] = &row{name: name, count: 1}
	return len(a.rows)
}

func (a *Actor) FillPoints() {
	a.points = make([][8]float64, 390_625)
	for i := range a.points {
		for j := range a.points[i] {
			a.points[i][j] = rand.Float64()
		}
	}
}

// Assign is a round of k-means, with the first four points as centres. It returns the number of centres that have got points.
func (a *Actor) Assign() (used int) {
	centres := a.points[:4]
	var totals [4][8]float64
	for i := range a.points {
		point := &a.points[i]
		nearest, least := 0, math.Inf(1)
		for c := range centres {
			distance := 0.0
			for j := range point {
				d := point[j] - centres[c][j]
				distance += d * d
			}
			if distance < least {
				nearest, least = c, distance
			}
		}
		for j := range point {
			totals[nearest][j] += point[j]
		}
	}
	for _, total := range totals {
		if total[0] > 0 {
			used++
		}
	}
	return used
}
