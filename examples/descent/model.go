//go:build ignore

// Package model holds the parameters that all shards share. It runs in the namespace model. The
// build constraint hides this cell from the go command.
package model

import (
	"farm"
	"math"
)

const (
	rate      = 1.0
	tolerance = 5e-11 // of the change of each weight
)

var (
	Weights [3]float64
	Round   int // finished rounds

	total    [3]float64 // of the gradients of this round
	reported int
)

// Report receives the gradient of a shard. After the last one, it moves the weights downhill, and
// sends them to all shards.
func Report(gradient [3]float64) {
	shards, _ := farm.Group()
	for i := range total {
		total[i] += gradient[i]
	}
	reported++
	if reported < len(shards) {
		return
	}
	largest := 0.0
	for i := range total {
		change := rate * total[i] / float64(len(shards))
		Weights[i] -= change
		largest = math.Max(largest, math.Abs(change))
	}
	Round, total, reported = farm.Round(), [3]float64{}, 0
	for _, shard := range shards {
		farm.Send(shard, "Update", Weights, largest < tolerance)
	}
}
