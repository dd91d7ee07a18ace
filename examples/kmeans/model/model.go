// Package model clusters points with k-means. This file is plain Go, and loop.go lets a farm
// run it in several shards.
package model

import (
	"math"
	"math/rand/v2"

	"gonum.org/v1/gonum/floats"
)

// Clusters is the number of clusters.
const Clusters = 4

// Point has eight coordinates.
type Point = [8]float64

// Shard has a part of the points. In farm, each field is a variable of a namespace.
type Shard struct {
	Points    []Point
	Centres   [Clusters]Point
	rounds    int
	collected []Sums // of this round, in the first shard
}

// Sums has the total and the number of the points that are nearest to each centre.
type Sums struct {
	Totals [Clusters]Point
	Counts [Clusters]int
}

// Generate replaces the points. The coordinates of a point scatter around 0, 3, 6 or 9.
func (s *Shard) Generate(seed uint64, count int) {
	random := rand.New(rand.NewPCG(seed, 0))
	*s = Shard{Points: make([]Point, count)}
	for i := range s.Points {
		for j := range s.Points[i] {
			s.Points[i][j] = float64(3*(i%Clusters)) + random.NormFloat64()
		}
	}
}

// Assign adds each point to its nearest centre.
func (s *Shard) Assign(centres [Clusters]Point) (sums Sums) {
	for i := range s.Points {
		point := s.Points[i][:]
		nearest, least := 0, math.Inf(1)
		for c := range centres {
			if d := floats.Distance(point, centres[c][:], 2); d < least {
				nearest, least = c, d
			}
		}
		floats.Add(sums.Totals[nearest][:], point)
		sums.Counts[nearest]++
	}
	s.rounds++
	return sums
}

// FirstCentres returns a rough guess of the centres.
func FirstCentres() (centres [Clusters]Point) {
	for c := range centres {
		floats.AddConst(float64(1+2*c), centres[c][:])
	}
	return centres
}

// Means returns the next centres from the sums of all shards.
func Means(shards []Sums) (centres [Clusters]Point) {
	for c := range centres {
		count := 0
		for _, s := range shards {
			floats.Add(centres[c][:], s.Totals[c][:])
			count += s.Counts[c]
		}
		floats.Scale(1/float64(max(count, 1)), centres[c][:])
	}
	return centres
}
