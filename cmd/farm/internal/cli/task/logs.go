package task

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

// existingOutputWait is the time for which logsSoFar waits for the output of a running task.
const existingOutputWait = 500 * time.Millisecond

func (a *actions) logsCommand() *cli.Command {
	var follow bool
	var attempt int
	return &cli.Command{
		Name: "logs", Usage: "print the output of a task, job, loop or namespace", UsageText: "farm logs [-f | --attempt N] ID\nfarm logs [-f] [--limit N] --ns NS",
		Description: "Write the standard output of the task to standard output, and its standard error to standard error. Ctrl-C ends " +
			"the command, not the task.\n\n" +
			"For the ID of a job, print the output of all its finished tasks, in the order of their submission. Before the output of each task, a line " +
			"on standard error has its ID and outcome. -f then adds each further task when it ends.\n\n" +
			"For the ID of a loop, print the latest output of its cells and messages. Each line begins with its round and its namespace.\n\n" +
			"With --ns, print the output of the latest finished tasks of a namespace, the oldest first. Before each task, a line on standard error " +
			"has its time, ID, method and outcome. -f then adds each further task when it ends.",
		Flags: cmdline.ClientFlags(&cli.BoolFlag{Name: "f", Usage: "follow the output until the task, job or loop ends", Destination: &follow},
			&cli.IntFlag{Name: "attempt", Usage: "print the output of the failed attempt `N`", Destination: &attempt},
			&cli.StringFlag{Name: "ns", Usage: "print the output of the tasks in `NAMESPACE`. It may be a list (a,b), a glob ('c*') or a range ('c{0..3}')"},
			&cli.IntFlag{Name: "limit", Usage: "with --ns: begin with the latest `N` tasks", Value: 100}),
		Action: cmdline.Action(0, 1, func(c *cli.Context, args []string) error {
			if c.IsSet("ns") {
				return a.namespaceLogs(c, args)
			}
			if len(args) == 0 || c.IsSet("limit") {
				return usage.Errorf("logs: give the ID of a task, job or loop, or --ns NS with an optional --limit")
			}
			if follow && c.Bool("json") {
				return usage.Errorf("logs: use either -f or --json")
			}
			if c.IsSet("attempt") && (attempt < 1 || follow || c.Bool("json")) {
				return usage.Errorf("logs: --attempt needs a number from 1, and excludes -f and --json")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				id := args[0]
				if attempt > 0 {
					return withIDAdvice(ctx, conn, id, a.attemptLogs(ctx, conn, id, attempt))
				}
				return withIDAdvice(ctx, conn, id, a.runLogs(ctx, conn, id, follow, c.Bool("json")))
			})
		}),
	}
}

// withIDAdvice adds advice to the error for a missing task, if the ID belongs to a job or a
// namespace.
func withIDAdvice(ctx context.Context, conn *connect.Connection, id string, err error) error {
	if errors.Is(err, tasks.ErrNotFound) {
		if _, jobErr := conn.JobHandle(id).Get(ctx); jobErr == nil {
			return fmt.Errorf(`%w; that is a job: "farm task list --job %s" lists its tasks, and "farm job results %[2]s" prints its results`, err, id)
		}
		if _, nsErr := conn.Namespace(id).Show(ctx); nsErr == nil {
			return fmt.Errorf(`%w; that is a namespace: "farm logs --ns %s" prints the output of its tasks`, err, id)
		}
	}
	return err
}

// runLogs prints the output of the task, loop or job with an ID. With follow, it continues until
// that work ends.
func (a *actions) runLogs(ctx context.Context, conn *connect.Connection, id string, follow, asJSON bool) error {
	info, err := conn.Get(ctx, id)
	if err != nil {
		// Without such a task, try the ID as a loop, and then as a job.
		if _, err := fallBackToLoop(ctx, conn, id, err); err != nil {
			return a.fallBackToJobLogs(ctx, conn, id, err, follow, asJSON)
		}
		return a.loopLogs(ctx, conn, id, follow, asJSON)
	}
	switch {
	case asJSON:
		return a.io.PrintJSON(view.Task(info))
	case follow && !info.State.Final():
		// The task may belong to a job that the local farm holds back.
		if err := a.farm.ContinueJobOf(ctx, conn, id); err != nil {
			return err
		}
		_, err := work.Follow(ctx, a.io, conn, id, true /* show */)
		if err != nil {
			work.ReportWorkContinues(ctx, a.io, "task "+id, "farm logs -f "+id)
		}
		return err
	case !info.State.Final():
		return a.logsSoFar(ctx, conn, id)
	}
	console.NewOutput(a.io).Finish(info)
	return nil
}

// attemptLogs prints the output of one attempt.
func (a *actions) attemptLogs(ctx context.Context, conn *connect.Connection, id string, attempt int) error {
	info, err := conn.Get(ctx, id)
	if err != nil {
		return err
	}
	if attempt == info.Attempt { // the newest attempt, whose output is that of the task
		const follow, asJSON = false, false
		return a.runLogs(ctx, conn, id, follow, asJSON)
	}
	for _, earlier := range info.Earlier {
		if earlier.Number == attempt {
			console.NewOutput(a.io).Finish(&tasks.Info{Stdout: earlier.Stdout, Stderr: earlier.Stderr})
			return nil
		}
	}
	return fmt.Errorf("logs: %w: farm has no output of attempt %d of task %s, which had %d attempts", tasks.ErrNotFound, attempt, id, info.Attempt)
}

// logsSoFar prints the existing output of a running task. It follows the task for a moment, because
// a watch first delivers all existing output.
func (a *actions) logsSoFar(ctx context.Context, conn *connect.Connection, id string) error {
	ctx, cancel := context.WithTimeout(ctx, existingOutputWait)
	defer cancel()
	_, err := work.Follow(ctx, a.io, conn, id, true /* show */)
	if errors.Is(err, context.DeadlineExceeded) {
		a.io.Message("task %s has not finished; -f follows its output", id)
		return nil
	}
	if err != nil {
		return fmt.Errorf("logs: %w", err)
	}
	return nil
}
