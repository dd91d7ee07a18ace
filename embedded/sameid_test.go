package embedded_test

import (
	"errors"
	"fmt"
	"testing"

	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// A task can end while another submission with its ID is on its way into the log. That submission
// is a conflict, and never gets the result of the first.
func TestOtherWorkWhileTaskEnds(t *testing.T) {
	tier.Gate(t)
	c, _ := serveSquares(t)
	var clients errgroup.Group
	clients.SetLimit(8)
	for i := range 400 {
		clients.Go(func() error {
			task := tasks.Task{ID: fmt.Sprint("t", i), Handler: "square", Input: []byte("2")}
			if _, err := c.Submit(t.Context(), task); err != nil {
				return err
			}
			task.Input = []byte("3")
			if info, err := c.Run(t.Context(), task); !errors.Is(err, tasks.ErrConflict) {
				return fmt.Errorf("the square of 3 with the ID of the square of 2: %+v, %w", info, err)
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
}
