// Package shard has the methods of BenchmarkMethods.
package shard

import "math/rand"

// Shard has 25 MB of points after Fill.
type Shard struct {
	points [][8]float64
	n      int
}

func (s *Shard) Count() { s.n++ }

func (s *Shard) Change() { s.points[7][0]++ }

func (s *Shard) Fill() {
	s.points = make([][8]float64, 390625)
	for i := range s.points {
		for j := range 8 {
			s.points[i][j] = rand.Float64()
		}
	}
}

// Sums is the result of a round.
type Sums struct {
	Totals [4][8]float64
	Counts [4]int
}

// Assign is a round of k-means, with the first four points as centres.
func (s *Shard) Assign() (sums Sums) {
	points := s.points
	for i := range points {
		best, least := 0, 1e300
		for c := range 4 {
			distance := 0.0
			for j := range 8 {
				d := points[i][j] - points[c][j]
				distance += d * d
			}
			if distance < least {
				best, least = c, distance
			}
		}
		for j := range 8 {
			sums.Totals[best][j] += points[i][j]
		}
		sums.Counts[best]++
	}
	return sums
}
