//go:build ignore

// Package model holds the parameters that all shards share. It runs in the namespace model.
package model

var (
	Weights [3]float64
	Round   int // finished rounds
)

// Done reports whether the weights are final.
func Done() bool { return Round == 60 }
