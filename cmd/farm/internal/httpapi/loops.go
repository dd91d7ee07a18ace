package httpapi

import (
	"context"

	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// LoopList is the answer of GET /loops.
type LoopList struct {
	Loops    []view.LoopJSON `json:"loops" about:"loops that run, have failed or are stopped, the oldest first"`
	Finished []view.LoopJSON `json:"finished_loops" about:"other loops whose output, values or files the farm still keeps: at most 100, the largest first"`
}

// ShownLoop is the answer of GET /loops/ID.
type ShownLoop struct {
	view.LoopJSON
	Errors []string `json:"errors,omitempty" about:"errors of the tasks with which the loop has failed"`
}

func listLoops(c *call) error {
	return c.answerLarge(c.budgets.lookups, func() (any, error) {
		open, err := c.farm.Loops(c.ctx)
		if err != nil {
			return nil, err
		}
		finished, err := c.farm.FinishedLoops(c.ctx)
		return LoopList{Loops: loopAnswers(open), Finished: loopAnswers(finished)}, err
	})
}

func loopAnswers(loops []*tasks.Loop) []view.LoopJSON {
	list := make([]view.LoopJSON, len(loops))
	for i, l := range loops {
		list[i] = view.Loop(l)
	}
	return list
}

func showLoop(c *call) error {
	id := c.r.PathValue("id")
	err := c.await(func(ctx context.Context) error {
		loop, err := c.farm.WaitLoop(ctx, id, nil)
		if loop != nil && loop.State != tasks.Running {
			return nil // the answer has the error of the loop
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.answerLarge(c.budgets.lookups, func() (any, error) {
		loop, err := c.farm.Loop(c.ctx, id)
		if err != nil {
			return nil, err
		}
		var series []tasks.LoopValue
		if loop.ValueRound > 0 { // a round has returned a value
			series, err = c.farm.LoopValues(c.ctx, id)
		}
		return ShownLoop{view.LoopWithSeries(loop, series), view.LoopFailures(loop)}, err
	})
}
