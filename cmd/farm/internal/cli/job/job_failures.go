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

// runJobFailures lists the failed inputs of a job. It prints JSON at once, but collects the rows of
// a table in order to sort them.
func (a *actions) runJobFailures(ctx context.Context, conn *connect.Connection, id string, asJSON bool) error {
	var failed, cancelled []failureRow
	var expiredErr error // farm no longer keeps some failed tasks; the others are still listed
	defer a.tellIfIncomplete(ctx, conn, id)
	for failure, err := range conn.JobHandle(id).Failures(ctx) {
		switch {
		case errors.Is(err, tasks.ErrIncomplete): // always comes last; tellIfIncomplete reports it
			continue
		case errors.Is(err, tasks.ErrNotFound) && len(failed)+len(cancelled) > 0:
			expiredErr = err
		case err != nil:
			return err
		case asJSON:
			if err := a.io.PrintJSON(view.Failure(failure)); err != nil {
				return err
			}
		case errors.Is(failure, tasks.ErrCancelled):
			cancelled = append(cancelled, a.failureRow(failure))
		default:
			failed = append(failed, a.failureRow(failure))
		}
	}
	if !asJSON {
		a.printFailures(failed, cancelled)
	}
	return expiredErr
}

// failureRow is a row of "farm job failures".
type failureRow struct {
	position                  uint64 // only for sorting
	input, value, cause, task string
}

func (a *actions) failureRow(failure *tasks.InputError) failureRow {
	input := fmt.Sprint(failure.Position)
	position := failure.Position
	switch {
	case failure.Fold:
		input = "fold"
	case failure.Joined: // a task that a task of the job has submitted
		input, position = "joined", math.MaxUint64 // after the inputs
	}
	cause, lastLine := warning.SplitStandardError(failure.Err.Error())
	if a.io.Width == 0 { // no terminal, so the table does not cut its cells
		cause = shortenText(cause)
	}
	if lastLine != "" {
		cause += ": " + shortenText(lastLine)
	}
	return failureRow{position: position, input: input, value: shortenText(string(failure.Input)), cause: cause, task: failure.Task}
}

// printFailures prints the table. One failure can cancel thousands of inputs, which must not hide
// that failure, so a terminal gets only the number of the cancelled inputs.
func (a *actions) printFailures(failed, cancelled []failureRow) {
	byPosition := func(x, y failureRow) int { return cmp.Compare(x.position, y.position) }
	slices.SortStableFunc(failed, byPosition)
	slices.SortStableFunc(cancelled, byPosition)
	rows := failed
	if !a.io.OutTerm {
		rows = slices.Concat(failed, cancelled)
	}
	table := a.io.Table("INPUT", "VALUE", "ERROR", "TASK").KeepReadable("ERROR")
	for _, r := range rows {
		table.Row(r.input, r.value, r.cause, r.task)
	}
	if len(rows) > 0 || !a.io.OutTerm {
		table.Print()
	}
	if n := len(cancelled); n > 0 && a.io.OutTerm {
		a.io.Message("not shown: %d cancelled %s; --json lists all", n, present.Noun(n, "input"))
	}
}

// firstInputError returns the first failure of a job that satisfies matches, or nil.
func firstInputError(ctx context.Context, conn *connect.Connection, jobID string, matches func(error) bool) *tasks.InputError {
	for failure, err := range conn.JobHandle(jobID).Failures(ctx) {
		if err == nil && matches(failure) {
			return failure
		}
	}
	return nil
}

// isSkip reports whether an input was skipped, because an earlier stage has no result for it.
func isSkip(err error) bool { return errors.Is(err, tasks.ErrSkipped) }

// isOwnFailure reports whether an input has failed itself, and was neither skipped nor cancelled.
func isOwnFailure(err error) bool { return !isSkip(err) && !errors.Is(err, tasks.ErrCancelled) }
