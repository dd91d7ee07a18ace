package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"farm/tasks"
)

// measureScatter returns the median time of scattering a list of numbers over the contexts. Each
// run has new random numbers, so that the farm cannot reuse chunks that it already stores.
func (s step) measureScatter(ctx context.Context, client *tasks.Client) (milliseconds float64, err error) {
	lists := make([][]float64, s.Runs)
	for i := range lists {
		lists[i] = make([]float64, s.Scatter)
		for k := range lists[i] {
			lists[i][k] = rand.Float64()
		}
	}
	xs := tasks.DeclareVar[[]float64]("xs")
	view := s.view(client, "scattered")
	var last []float64
	milliseconds, err = s.medianTime(func() error {
		last = lists[0]
		lists = lists[1:]
		return xs.Scatter(ctx, view, last)
	})
	if err != nil {
		return 0, err
	}
	gathered, err := xs.Gather(ctx, view)
	if err == nil && !slices.Equal(gathered, last) {
		err = errors.New("the gathered numbers differ from the scattered ones")
	}
	return milliseconds, err
}
