// Package cycles simulates hares and lynxes, whose numbers rise and fall in turn.
package cycles

import (
	"errors"
	"math"
	"math/rand/v2"

	"gonum.org/v1/gonum/floats"
)

const (
	months       = 4096
	stepsInMonth = 20
	lynxDeaths   = 0.1 // part of the lynxes that dies in a month without hares
)

// Result describes one history of the two populations.
type Result struct {
	Months int     // length of a cycle
	Peak   float64 // most hares, as a multiple of their usual number
}

// Simulate follows the populations for a monthly birth rate of the hares. seed chooses the weather.
func Simulate(rate float64, seed uint64) (Result, error) {
	if rate <= 0 {
		return Result{}, errors.New("the hares need a positive birth rate")
	}
	weather := rand.New(rand.NewPCG(seed, 0))
	hares, lynxes := 1.2, 1.0
	history := make([]float64, months)
	for month := range history {
		births := rate * (1 + 0.01*weather.NormFloat64())
		for range stepsInMonth {
			hares += hares * (births - rate*lynxes) / stepsInMonth
			lynxes += lynxes * lynxDeaths * (hares - 1) / stepsInMonth
		}
		history[month] = hares
	}
	return Result{Months: period(history), Peak: math.Round(100*floats.Max(history)) / 100}, nil
}
