package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"farm/tasks"
)

// measureScatter scatters new random numbers in each run, so that the farm has none of their
// chunks.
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
	milliseconds, err = s.median(func() error {
		last, lists = lists[0], lists[1:]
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
