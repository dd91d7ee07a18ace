package main

import (
	"context"
	"errors"

	"farm/tasks"
)

// removeTypo removes the task of a cell that a person has typed, if its outcome is that it does not
// compile. The person corrects the cell and runs it again, so a retry would repeat its effect.
func (a *app) removeTypo(ctx context.Context, conn *connection, id string, outcome error) {
	e, ok := errors.AsType[*tasks.TaskError](outcome)
	if !ok || e.Kind != "compile" && e.Kind != "not-allowed" {
		return
	}
	if err := conn.Drop(ctx, id); err != nil {
		a.io.message("a retry of all failed tasks would run this cell again: %v", err)
	}
}
