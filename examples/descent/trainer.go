//go:build ignore

// Package trainer adds up the gradients and changes the model. It runs in the namespace trainer.
package trainer

import (
	"farm"
	"farm/coord"

	"ns/model"
)

const (
	shards = 4
	rate   = 1.0
)

var gradients = coord.Reduction[[3]float64]{Parties: shards}

// Report receives the gradient of a shard.
func Report(shard int, gradient [3]float64) { gradients.Add(shard, gradient, add) }

// Descend waits for the gradients of all shards, and moves the weights downhill.
func Descend() {
	for i, sum := range gradients.Result(model.Round + 1) {
		model.Weights[i] -= rate * sum / shards
	}
	model.Round++
	if !model.Done() {
		farm.Send("trainer", "Descend")
	}
}

func add(a, b [3]float64) [3]float64 { return [3]float64{a[0] + b[0], a[1] + b[1], a[2] + b[2]} }
