package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/internal/work/warning"
	"farm/tasks"
)

func (a *actions) jobFailuresCommand() *cli.Command {
	return &cli.Command{
		Name: "failures", Usage: "list the failed inputs of a job", UsageText: "farm job failures [flags] ID",
		Description: "An input appears in the list when its task has no retries left. The column INPUT counts from 0. An input that a stage of a pipeline has skipped keeps its place, and its error names the job with the cause. Cancelled inputs come last, " +
			"and a terminal shows only their number. With --json all appear, in no particular order. \"farm job retry\" runs the inputs again.",
		Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runJobFailures(ctx, conn, args[0], c.Bool("json"))
		}),
	}
}

func (a *actions) runJobFailures(ctx context.Context, conn *connect.Connection, id string, asJSON bool) error {
	var failed, cancelled []failureRow
	var lost error // farm no longer keeps some failed tasks; that must not hide the others
	defer a.noteJobEnd(ctx, conn, id)
	for f, err := range conn.JobHandle(id).Failures(ctx) {
		switch {
		case errors.Is(err, tasks.ErrIncomplete): // always comes last; noteJobEnd reports it
		case errors.Is(err, tasks.ErrNotFound) && len(failed)+len(cancelled) > 0:
			lost = err
		case err != nil:
			return err
		case asJSON:
			if err := a.io.PrintJSON(view.Failure(f)); err != nil {
				return err
			}
		case errors.Is(f, tasks.ErrCancelled):
			cancelled = append(cancelled, a.failureRow(f))
		default:
			failed = append(failed, a.failureRow(f))
		}
	}
	if !asJSON {
		a.printFailures(failed, cancelled)
	}
	return lost
}

// failureRow is a row of "farm job failures".
type failureRow struct {
	position                  uint64
	input, value, cause, task string
}

func (a *actions) failureRow(f *tasks.InputError) failureRow {
	input := fmt.Sprint(f.Position)
	position := f.Position
	switch {
	case f.Fold:
		input = "fold"
	case f.Joined:
		input, position = "joined", math.MaxUint64 // after the inputs
	}
	cause, lastLine := warning.SplitStandardError(f.Err.Error())
	if a.io.Width == 0 { // no terminal, so the table does not cut its cells
		cause = shortenText(cause)
	}
	if lastLine != "" {
		cause += ": " + shortenText(lastLine)
	}
	return failureRow{position, input, shortenText(string(f.Input)), cause, f.Task}
}

// printFailures prints the table. One failure can cancel thousands of inputs, which must not hide
// that failure, so a terminal gets only their number.
func (a *actions) printFailures(failed, cancelled []failureRow) {
	byPosition := func(x, y failureRow) int { return cmp.Compare(x.position, y.position) }
	slices.SortStableFunc(failed, byPosition)
	slices.SortStableFunc(cancelled, byPosition)
	rows := failed
	if !a.io.OutTerm {
		rows = slices.Concat(failed, cancelled)
	}
	t := a.io.Table("INPUT", "VALUE", "ERROR", "TASK").KeepReadable("ERROR")
	for _, r := range rows {
		t.Row(r.input, r.value, r.cause, r.task)
	}
	if len(rows) > 0 || !a.io.OutTerm {
		t.Print()
	}
	if n := len(cancelled); n > 0 && a.io.OutTerm {
		a.io.Message("not shown: %d cancelled %s; --json lists all", n, present.Noun(n, "input"))
	}
}
