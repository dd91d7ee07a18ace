package task

import (
	"context"
	"fmt"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// loopLogs prints the output of a loop. Each line begins with its round and its namespace.
func (a *actions) loopLogs(ctx context.Context, conn *connect.Connection, id string, follow, asJSON bool) error {
	isEmpty := true
	for text, err := range conn.LoopOutput(ctx, id, tasks.LoopOutputOptions{Follow: follow}) {
		if err == nil {
			err = a.io.PrintObject(asJSON, view.LoopTextJSON(text), func() { a.printLoopText(text) })
		}
		if err != nil {
			work.ReportWorkContinues(ctx, a.io, "loop "+id, "farm logs -f "+id)
			return err
		}
		isEmpty = false
	}
	if isEmpty {
		a.io.Message("farm has no output of loop %s", id)
	}
	loop, err := conn.Loop(ctx, id)
	switch {
	case err != nil:
		return err
	case loop.State == tasks.Running && !follow:
		a.io.Message("%s; -f follows its output", view.LoopSummary(loop))
	case follow:
		a.io.Message("%s", view.LoopSummary(loop))
	}
	return nil
}

func (a *actions) printLoopText(t tasks.LoopText) {
	prefix := fmt.Sprintf("round %d, %s: ", t.Round, t.Namespace)
	if t.Namespace == "" {
		prefix = fmt.Sprintf("round %d: ", t.Round)
	}
	switch {
	case t.Note: // a text of farm, and not of the user's code
		a.io.Message("%s", t.Text)
	case t.Stderr:
		console.Prefixed(a.io.Err, prefix, t.Text)
	default:
		console.Prefixed(a.io.Out, prefix, t.Text)
	}
}
