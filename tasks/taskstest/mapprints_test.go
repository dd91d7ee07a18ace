package taskstest_test

import (
	"context"
	"slices"
	"testing"

	"farm/internal/testutil/faketime"
	"farm/internal/work/warning"
	"farm/tasks"
)

func TestMapPointsToItsFirstPrints(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, func(ctx context.Context, n int) (int, error) {
			if n > 0 {
				tasks.FromContext(ctx).Log("input", n)
			}
			return n, nil
		})
		serve()
		var got []string
		ctx = warning.To(ctx, func(text string) { got = append(got, text) })
		for _, err := range c.Map(tasks.Map{ID: "j", Handler: "h"}, tasks.Values([]int{0, 1, 2})).Results(ctx) {
			if err != nil {
				t.Fatal(err)
			}
		}
		if want := []string{"the function prints, and each task keeps its own output. See: farm logs j.1"}; !slices.Equal(got, want) {
			t.Errorf("the remarks are %q", got)
		}
	})
}
