//go:build ignore

// Package shard holds a part of the samples. It runs in each of the namespaces shard0 to shard3. The
// build constraint hides this cell from the go command.
package shard

import (
	"farm"
	"math/rand"
)

type sample struct {
	x [3]float64
	y float64
}

var (
	samples []sample
	weights [3]float64
)

// Start makes noisy samples of y = 3 + 2a - b.
func Start() {
	_, me := farm.Group()
	r := rand.New(rand.NewSource(int64(me)))
	for range 250 {
		a, b := 2*r.Float64()-1, 2*r.Float64()-1
		samples = append(samples, sample{[3]float64{1, a, b}, 3 + 2*a - b + r.NormFloat64()/100})
	}
}

// Step reports the gradient of the squared error to the model.
func Step() {
	var gradient [3]float64
	for _, s := range samples {
		miss := weights[0]*s.x[0] + weights[1]*s.x[1] + weights[2]*s.x[2] - s.y
		for i, x := range s.x {
			gradient[i] += miss * x / float64(len(samples))
		}
	}
	farm.Send("model", "Report", gradient)
}

// Update receives the weights for the next round. The loop ends when all shards vote.
func Update(next [3]float64, converged bool) {
	weights = next
	if converged {
		farm.VoteToStop()
	}
}
