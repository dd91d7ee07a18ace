//go:build ignore

// Package shard holds a part of the samples. It runs in each of the namespaces shard0 to shard3. The
// build constraint hides this file from the go command, because its imports exist only in tasks.
package shard

import (
	"farm"
	"fmt"
	"math/rand"

	"ns/model"
)

type sample struct {
	x [3]float64
	y float64
}

var (
	rank    int
	samples []sample
)

// Start makes noisy samples of y = 3 + 2a - b, and begins the first round.
func Start() {
	fmt.Sscanf(farm.Namespace(), "shard%d", &rank)
	r := rand.New(rand.NewSource(int64(rank)))
	for range 250 {
		a, b := 2*r.Float64()-1, 2*r.Float64()-1
		samples = append(samples, sample{[3]float64{1, a, b}, 3 + 2*a - b + r.NormFloat64()/100})
	}
	Learn(0)
}

// Learn reports the gradient of the squared error at the weights of a round.
func Learn(round int) {
	farm.Wait(model.Round == round) // the barrier: all shards have reported in the round before
	if model.Done() {
		return
	}
	var gradient [3]float64
	w := model.Weights
	for _, s := range samples {
		miss := w[0]*s.x[0] + w[1]*s.x[1] + w[2]*s.x[2] - s.y
		for i, x := range s.x {
			gradient[i] += miss * x / float64(len(samples))
		}
	}
	farm.Send("trainer", "Report", rank, gradient)
	farm.Send(farm.Namespace(), "Learn", round+1)
}
