package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/internal/taskopts"
	"farm/tasks"
)

func (a *app) taskCommand() *cli.Command {
	return &cli.Command{
		Name: "task", Usage: "list, show, wait for, cancel, retry and remove tasks", UsageText: "farm task VERB [flags] [args]",
		Subcommands: []*cli.Command{a.taskLsCommand(), a.taskShowCommand(), a.taskCancelCommand(), a.taskWaitCommand(), a.taskRetryCommand(), a.taskRemoveCommand()},
	}
}

func (a *app) taskLsCommand() *cli.Command {
	var f tasks.Filter
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list tasks: unfinished ones, then finished ones, newest first", UsageText: "farm task list [flags]",
		Flags: a.clientFlags(append(filterFlags(&f),
			stateFlag("select only tasks in `STATE`: queued, running, succeeded, failed, cancelled, or retrying for unfinished ones with a failed attempt",
				&f.State, tasks.Queued, tasks.Running, tasks.Succeeded, tasks.Failed, tasks.Cancelled, tasks.Retrying),
			&cli.IntFlag{Name: "limit", Usage: "list at most `N` tasks", Value: 100, Destination: &f.Limit})...),
		Action: func(c *cli.Context) error {
			if _, err := wantArgs(c, 0, 0); err != nil {
				return err
			}
			if f.Limit < 1 {
				return usageErrorf("task list: --limit must be positive")
			}
			return a.withFarm(c, func(ctx context.Context, conn *connection) error { return a.runTaskLs(ctx, conn, f, c.Bool("json")) })
		},
	}
}

func (a *app) runTaskLs(ctx context.Context, conn *connection, f tasks.Filter, asJSON bool) error {
	list, err := conn.List(ctx, f)
	if err != nil {
		return err
	}
	t := a.io.table("ID", "STATE", "NAMESPACE", "QUEUE", "ATTEMPT", "WORKER", "SUBMITTED", "TOOK", "RESULT").keepReadable("RESULT", "WORKER", "ATTEMPT", "QUEUE", "TOOK", "NAMESPACE", "SUBMITTED")
	for _, i := range list {
		if asJSON {
			if err := a.printJSON(jsonTask(i)); err != nil {
				return err
			}
			continue
		}
		t.row(i.ID, i.State, i.Namespace, i.Queue, i.Attempt, i.Worker, a.io.timeText(i.Submitted), taskDuration(i), a.resultText(i))
	}
	if !asJSON && (len(list) > 0 || !a.io.outTerm) {
		t.print()
	}
	return nil
}

// taskDuration returns the duration of the last attempt, or "" if the task has not finished.
func taskDuration(i *tasks.Info) string {
	if i.Started.IsZero() || i.Finished.IsZero() {
		return ""
	}
	return i.Finished.Sub(i.Started).Round(10 * time.Microsecond).String()
}

// resultText returns the beginning of a task's value or error for a table.
func (a *app) resultText(i *tasks.Info) string {
	most := max(50, a.io.width)
	s := a.valueText(i.Value, i.Shown)
	if err := i.Err(); err != nil {
		s = err.Error()
	}
	if i.Waiting != "" {
		return "waits for " + i.Waiting
	}
	if r := []rune(s); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s
}

func (a *app) taskShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a task", UsageText: "farm task show [flags] ID", Flags: a.clientFlags(),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 1, 1)
			if err != nil {
				return err
			}
			return a.withFarm(c, func(ctx context.Context, conn *connection) error {
				i, err := conn.Get(ctx, args[0])
				if err != nil {
					return err
				}
				if c.Bool("json") {
					return a.printJSON(jsonTask(i))
				}
				a.showTask(i)
				return nil
			})
		},
	}
}

func (a *app) showTask(i *tasks.Info) {
	line := func(name string, v any) {
		if s := fmt.Sprint(v); s != "" && s != "0" {
			a.io.printField(10, name, s)
		}
	}
	line("id", i.ID)
	line("state", i.State)
	line("namespace", i.Namespace)
	line("job", i.Job)
	line("parent", i.Parent)
	line("imports", strings.Join(i.Imports, ", "))
	if i.RerunBy != "" {
		line("rerun", "because of namespace "+i.RerunBy)
	}
	line("by", i.By)
	line("attempt", i.Attempt)
	line("worker", i.Worker)
	line("handler", i.Handler)
	if i.Progress != nil {
		line("progress", progressText(i.Progress))
	}
	if i.Waiting != "" {
		a.io.printField(0, "waiting for:", i.Waiting)
	}
	for _, l := range taskopts.Of(i.Options).Lines() {
		line(l.Name, l.Text)
	}
	line("submitted", jsonTime(i.Submitted))
	line("not before", jsonTime(i.NotBefore))
	line("started", jsonTime(i.Started))
	line("finished", jsonTime(i.Finished))
	line("took", taskDuration(i))
	line("type", i.Type)
	line("value", a.valueText(i.Value, i.Shown))
	for _, r := range i.Results {
		line("result", string(r))
	}
	if err := i.Err(); err != nil {
		line("error", err)
	}
	for _, c := range i.Causes {
		line("cause", c)
	}
	if i.Stdout != "" {
		prefixed(a.io.out, "stdout     ", visible(i.Stdout))
	}
	if i.Stderr != "" {
		prefixed(a.io.out, "stderr     ", visible(i.Stderr))
	}
}

func (a *app) taskWaitCommand() *cli.Command {
	var timeout time.Duration
	return &cli.Command{
		Name: "wait", Usage: "wait for a task and print its value", UsageText: "farm task wait [flags] ID",
		Description: "The exit code is 1 if the task failed. Ctrl-C ends the waiting, not the task.",
		Flags:       a.clientFlags(&cli.DurationFlag{Name: "timeout", Usage: "wait at most `TIME`, and then end with exit code 3", Destination: &timeout}),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 1, 1)
			if err != nil {
				return err
			}
			if timeout < 0 {
				return usageErrorf("task wait: --timeout cannot be negative")
			}
			return a.withFarm(c, func(ctx context.Context, conn *connection) error {
				if timeout > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, timeout)
					defer cancel()
				}
				i, err := conn.Wait(ctx, args[0])
				var failure *tasks.TaskError
				if err != nil && !errors.As(err, &failure) {
					a.reportWorkContinues(ctx, "task "+args[0], "farm task wait "+args[0])
					return err
				}
				return a.showOutcome(source{name: "cell"}, i, c.Bool("json"), "")
			})
		},
	}
}
