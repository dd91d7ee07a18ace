// Package task has the commands that submit, show and change single tasks, steps and loops.
//
// A selection names several namespaces, as in "c{0..3}". A step runs the same cell or method in
// each namespace of a selection, and waits for the messages that this code sends. A part is the
// task of a step in one namespace. A loop is a step that the farm repeats in rounds (--rounds), and
// a store is the moment at which a loop makes its variables durable. A caution is a fact that
// speaks against the retry of a failed task.
package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning/caution"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.submitCommand(), a.execCommand(), a.callCommand(), a.taskCommand(), a.logsCommand()}
}

func (a *actions) taskCommand() *cli.Command {
	return &cli.Command{
		Name: "task", Usage: "list, show, wait for, cancel, retry and remove tasks", UsageText: "farm task VERB [flags] [args]",
		Subcommands: []*cli.Command{a.taskLsCommand(), a.taskShowCommand(), a.taskCancelCommand(), a.taskWaitCommand(), a.taskRetryCommand(), a.taskRemoveCommand()},
	}
}

func (a *actions) taskLsCommand() *cli.Command {
	var f tasks.Filter
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list tasks: unfinished ones, then finished ones, newest first", UsageText: "farm task list [flags]",
		Description: "An ATTEMPT above 1 need not mean a failure: a task that moves to an idle worker before it starts also gets a new number. " +
			"A list with calls has the column METHOD, with the version that ran. In a pipe, that column follows RESULT, and CAUTIONS comes last. " +
			"A terminal also gets the column SOURCE, which says why a task exists; --json and -o have it as source. " +
			"If tasks call handlers, a terminal gets the column HANDLER. " +
			"If facts speak against the retry of a task, the column CAUTIONS has their codes, which \"farm task show\" explains.\n\n" +
			"Without a filter or --limit, the table on a terminal leaves out the succeeded tasks of jobs, such as batches and folds.",
		Flags: cmdline.ClientFlags(append(filterFlags(&f),
			stateFlag("select only tasks in `STATE`: queued, running, succeeded, failed, cancelled, or retrying for unfinished ones with a failed attempt. "+
				"Of the failed tasks in \"farm status\", unconfirmed selects the calls whose callers may know of the failure, and unheard the rest. "+
				"Each task for which a client has waited counts as such a call",
				&f.State, tasks.Queued, tasks.Running, tasks.Succeeded, tasks.Failed, tasks.Cancelled, tasks.Retrying, tasks.Unheard, tasks.Unconfirmed),
			&cli.IntFlag{Name: "limit", Usage: "list at most `N` tasks", Value: 100, Destination: &f.Limit})...),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if f.Limit < 1 {
				return usage.Errorf("task list: --limit must be positive")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				list, err := conn.List(ctx, f)
				if err != nil {
					return err
				}
				hasSelection := isSelective(&f) || f.State != "" || c.IsSet("limit")
				if a.io.OutTerm && !hasSelection && !c.Bool("json") {
					return a.showWithoutBatches(ctx, conn, list, f.Limit)
				}
				return a.showTasks(list, c.Bool("json"))
			})
		}),
	}
}

// taskDuration returns the duration of the last attempt, or "" if the task has not finished.
func taskDuration(i *tasks.Info) string {
	if i.Started.IsZero() || i.Finished.IsZero() {
		return ""
	}
	return i.Finished.Sub(i.Started).Round(10 * time.Microsecond).String()
}

// resultText returns the beginning of a task's value or error for a table.
func (a *actions) resultText(i *tasks.Info) string {
	most := max(50, a.io.Width)
	s := a.io.ValueText(i.Value, i.Shown)
	if err := i.Err(); err != nil {
		s = err.Error()
	}
	if i.Waiting != "" {
		return "waits for " + i.Waiting
	}
	if i.Alone {
		return "runs alone after lost workers"
	}
	if r := []rune(s); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s
}

func (a *actions) taskShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a task", UsageText: "farm task show [flags] ID", Flags: cmdline.ClientFlags(),
		Description: "The fields include the input of the task, and the cautions of a failed task. For the ID of a loop, which is a step with --rounds, show its state and its progress.",
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			i, err := conn.Get(ctx, args[0])
			if err != nil {
				// Without such a task, try the ID as a loop.
				l, err := loopInstead(ctx, conn, args[0], err)
				if err != nil {
					return err
				}
				return a.showLoop(ctx, conn, l, c.Bool("json"))
			}
			var process view.ProcessJSON
			var source string
			if in, err := conn.TaskInput(ctx, i.ID); err == nil { // the rest is worth showing without it
				process, source = view.Process(in), in.Source
			}
			object := view.Task(i)
			object.ProcessJSON = process
			return a.io.PrintObject(c.Bool("json"), object, func() { a.showTask(i, process, source) })
		}),
	}
}

// maxShownCode is the number of columns of a cell that "farm task show" prints.
const maxShownCode = 500

// showTask prints the fields of a task. source is the code of a cell, or empty.
func (a *actions) showTask(i *tasks.Info, process view.ProcessJSON, source string) {
	line := func(name string, v any) {
		if s := fmt.Sprint(v); s != "" && (s != "0" || name == "input") {
			a.io.PrintField(10, name, s)
		}
	}
	line("id", i.ID)
	line("state", i.State)
	line("namespace", i.Namespace)
	line("job", i.Job)
	line("parent", i.Parent)
	line("timer", i.Timer)
	line("replies to", i.RepliesTo)
	line("reply", i.Reply)
	for _, id := range slices.Sorted(maps.Keys(i.DuplicateSubtasks)) {
		line("duplicate", fmt.Sprintf("no subtask %s, because task %s had the unique key", id, i.DuplicateSubtasks[id]))
	}
	line("imports", strings.Join(i.Imports, ", "))
	if i.RerunBy != "" {
		line("rerun", "because of namespace "+i.RerunBy)
	}
	line("source", i.Source)
	line("by", i.By)
	line("attempt", i.Attempt)
	line("worker", i.Worker)
	line("kind", i.Kind)
	line("handler", i.Handler)
	line("code", present.Truncate(present.Visible(strings.Join(strings.Fields(source), " ")), maxShownCode))
	process.Lines(func(name, text string) { line(name, text) })
	line("version", i.DeploymentVersion)
	line("uses", strings.Join(i.Grants, ", "))
	if i.Progress != nil {
		line("progress", console.ProgressText(i.Progress))
	}
	if i.CheckpointBytes > 0 {
		line("checkpoint", fmt.Sprintf("%d bytes, saved %v ago", i.CheckpointBytes, max(time.Since(i.CheckpointSaved), 0).Round(time.Second)))
	}
	if i.Waiting != "" {
		a.io.PrintField(0, "waiting for:", i.Waiting)
	}
	if i.Alone {
		a.io.PrintField(0, "runs alone", "workers were lost with it, so its worker gets no other tasks; with a higher --fail-after-losses this begins later")
	}
	for _, l := range taskopts.Of(i.Options).Lines() {
		line(l.Name, l.Text)
	}
	line("submitted", view.Time(i.Submitted))
	line("not before", view.Time(i.NotBefore))
	line("started", view.Time(i.Started))
	line("finished", view.Time(i.Finished))
	line("took", taskDuration(i))
	line("used", view.UsageText(i.Usage.CPU.Seconds(), i.Usage.PeakMemory))
	for _, e := range view.EarlierUsage(i) {
		line("earlier", fmt.Sprintf("attempt %d: %s", e.Number, view.UsageText(e.Usage.CPU.Seconds(), e.Usage.PeakMemory)))
	}
	for _, step := range i.Slow {
		line("slow", present.Visible(step.Text))
	}
	line("reused from", i.ReusedFrom)
	line("receipt", view.ReceiptText(i))
	line("created", view.SizeText(i.CreatedBytes))
	line("discarded", present.Visible(i.Discarded))
	line("notice", present.Visible(i.Notice))
	if i.Kind == string(kinds.Command) && i.Value != nil {
		if out, err := tasks.CommandOutput(i.Value); err == nil {
			line("output", fmt.Sprintf("%d bytes; \"farm task wait %s\" prints them", len(out), i.ID))
		}
	} else {
		line("type", i.Type)
		line("value", a.io.ValueText(i.Value, i.Shown))
	}
	for _, r := range i.Results {
		line("result", string(r))
	}
	if err := i.Err(); err != nil && !i.ResultGone {
		line("error", err)
	}
	for _, c := range i.Causes {
		line("cause", c)
	}
	for _, code := range i.Cautions {
		line("caution", code+": "+caution.Text(code, caution.Details{Refusal: i.RetryRefusal, KeySince: i.KeySince}))
	}
	if i.Stdout != "" {
		console.Prefixed(a.io.Out, "stdout     ", present.Visible(i.Stdout))
	}
	if i.StdoutEnd != "" {
		console.Prefixed(a.io.Out, "stdout end ", present.Visible(i.StdoutEnd))
	}
	if i.Stderr != "" {
		console.Prefixed(a.io.Out, "stderr     ", present.Visible(i.Stderr))
	}
	if i.StderrEnd != "" {
		console.Prefixed(a.io.Out, "stderr end ", present.Visible(i.StderrEnd))
	}
}

func (a *actions) taskWaitCommand() *cli.Command {
	var timeout time.Duration
	var outDir string
	return &cli.Command{
		Name: "wait", Usage: "wait for a task and print its value", UsageText: "farm task wait [flags] ID",
		Description: "For the function main of a program, print its output. The exit code is 1 if the task failed. Ctrl-C ends the waiting, not the task. --out-dir writes the files that it has " +
			"created, if it was submitted with --out-dir or --keep-files. For the ID of a loop, wait until it has ended, failed or stopped. " +
			"--out-dir then gets the newest file of each name from all rounds, in a folder for each namespace if the loop has several.",
		Flags: cmdline.ClientFlags(work.OutDirFlag(&outDir), work.OverwriteFlag(),
			cmdline.DurationFlag("timeout", "wait at most `TIME`, and then end with exit code 3", &timeout)),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			if timeout < 0 {
				return usage.Errorf("task wait: --timeout cannot be negative")
			}
			if err := work.CheckOutDir(outDir); err != nil {
				return err
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				if timeout > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, timeout)
					defer cancel()
				}
				if err := a.farm.ContinueJobOf(ctx, conn, args[0]); err != nil {
					return err
				}
				i, err := conn.Wait(ctx, args[0])
				var failure *tasks.TaskError
				if err != nil && !errors.As(err, &failure) {
					l, err := loopInstead(ctx, conn, args[0], err)
					if err == nil {
						return a.waitForLoop(ctx, conn, l, outDir, c.Bool("json"))
					}
					work.ReportWorkContinues(ctx, a.io, "task "+args[0], "farm task wait "+args[0])
					return err
				}
				return a.showEnd(ctx, conn, i, outDir, c.Bool("json"))
			})
		}),
	}
}

// showEnd shows the outcome of a finished task, and writes its files. The outcome of the function
// main is its output.
func (a *actions) showEnd(ctx context.Context, conn *connect.Connection, i *tasks.Info, outDir string, asJSON bool) error {
	out := console.NewProgramOutput(a.io)
	if i.Kind == string(kinds.Program) && !asJSON {
		in, err := conn.TaskInput(ctx, i.ID)
		if err != nil {
			return err
		}
		if in.Call == "" && i.Job == "" { // the task has run the function main
			out.Finish(i)
		} else {
			out.ShowWarnings(i)
		}
	}
	if err := work.ShowOutcome(a.io, work.Source{Name: "cell"}, i, asJSON, ""); err != nil {
		work.SaveFailedFiles(ctx, a.io, conn, i, outDir)
		return err
	}
	if err := work.SaveFiles(ctx, a.io, conn, i, outDir); err != nil || outDir != "" {
		return err
	}
	return out.Err()
}
