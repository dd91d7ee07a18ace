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

// actions has what all commands need. Its methods define and run the commands.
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
		Subcommands: []*cli.Command{a.taskListCommand(), a.taskShowCommand(), a.taskCancelCommand(), a.taskWaitCommand(), a.taskRetryCommand(), a.taskRemoveCommand()},
	}
}

func (a *actions) taskListCommand() *cli.Command {
	var filter tasks.Filter
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list tasks: unfinished ones, then finished ones, newest first", UsageText: "farm task list [flags]",
		Description: "An ATTEMPT above 1 need not mean a failure: a task that moves to an idle worker before it starts also gets a new number. " +
			"A list with calls has the column METHOD, with the version that ran. In a pipe, that column follows RESULT, and CAUTIONS comes last. " +
			"A terminal also gets the column SOURCE, which says why a task exists; --json and -o have it as source. " +
			"If tasks call handlers, a terminal gets the column HANDLER. " +
			"If facts speak against the retry of a task, the column CAUTIONS has their codes, which \"farm task show\" explains.\n\n" +
			"Without a filter or --limit, the table on a terminal leaves out the succeeded tasks of jobs, such as batches and folds.",
		Flags: cmdline.ClientFlags(append(filterFlags(&filter),
			stateFlag("select only tasks in `STATE`: queued, running, succeeded, failed, cancelled, or retrying for unfinished ones with a failed attempt. "+
				"Of the failed tasks in \"farm status\", unconfirmed selects the calls whose callers may know of the failure, and unheard the rest. "+
				"Each task for which a client has waited counts as such a call",
				&filter.State, tasks.Queued, tasks.Running, tasks.Succeeded, tasks.Failed, tasks.Cancelled, tasks.Retrying, tasks.Unheard, tasks.Unconfirmed),
			&cli.IntFlag{Name: "limit", Usage: "list at most `N` tasks", Value: 100, Destination: &filter.Limit})...),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if filter.Limit < 1 {
				return usage.Errorf("task list: --limit must be positive")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				list, err := conn.List(ctx, filter)
				if err != nil {
					return err
				}
				hasSelection := isSelective(&filter) || filter.State != "" || c.IsSet("limit")
				if a.io.OutTerm && !hasSelection && !c.Bool("json") {
					return a.showWithoutBatches(ctx, conn, list, filter.Limit)
				}
				return a.showTasks(list, c.Bool("json"))
			})
		}),
	}
}

// taskDuration returns the duration of the last attempt, or "" if the task has not finished.
func taskDuration(info *tasks.Info) string {
	if info.Started.IsZero() || info.Finished.IsZero() {
		return ""
	}
	return info.Finished.Sub(info.Started).Round(10 * time.Microsecond).String()
}

// resultText returns the text for the column RESULT: the reason why a task waits, or the beginning
// of its value or error.
func (a *actions) resultText(info *tasks.Info) string {
	const minRunes = 50
	maxRunes := max(minRunes, a.io.Width)
	text := a.io.ValueText(info.Value, info.Shown)
	if err := info.Err(); err != nil {
		text = err.Error()
	}
	if info.Waiting != "" {
		return "waits for " + info.Waiting
	}
	if info.Alone {
		return "runs alone after lost workers"
	}
	if runes := []rune(text); len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "…"
	}
	return text
}

func (a *actions) taskShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a task", UsageText: "farm task show [flags] ID", Flags: cmdline.ClientFlags(),
		Description: "The fields include the input of the task, and the cautions of a failed task. For the ID of a loop, which is a step with --rounds, show its state and its progress.",
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			info, err := conn.Get(ctx, args[0])
			if err != nil {
				// Without such a task, try the ID as a loop.
				loop, err := fallBackToLoop(ctx, conn, args[0], err)
				if err != nil {
					return err
				}
				return a.showLoop(ctx, conn, loop, c.Bool("json"))
			}
			var process view.ProcessJSON
			var source string                                        // the code of a cell
			if in, err := conn.TaskInput(ctx, info.ID); err == nil { // the rest is worth showing without it
				process, source = view.Process(in), in.Source
			}
			object := view.Task(info)
			object.ProcessJSON = process
			return a.io.PrintObject(c.Bool("json"), object, func() { a.showTask(info, process, source) })
		}),
	}
}

// maxShownCode is the number of columns of a cell that "farm task show" prints.
const maxShownCode = 500

// fieldNameWidth is the number of columns for the name of a field in "farm task show".
const fieldNameWidth = 10

// showTask prints the fields of a task. source is the code of a cell, or empty.
func (a *actions) showTask(info *tasks.Info, process view.ProcessJSON, source string) {
	// line leaves out an empty or zero field. Only an input of 0 is worth showing.
	line := func(name string, value any) {
		if text := fmt.Sprint(value); text != "" && (text != "0" || name == "input") {
			a.io.PrintField(fieldNameWidth, name, text)
		}
	}
	line("id", info.ID)
	line("state", info.State)
	line("namespace", info.Namespace)
	line("job", info.Job)
	line("parent", info.Parent)
	line("timer", info.Timer)
	line("replies to", info.RepliesTo)
	line("reply", info.Reply)
	for _, id := range slices.Sorted(maps.Keys(info.DuplicateSubtasks)) {
		line("duplicate", fmt.Sprintf("no subtask %s, because task %s had the unique key", id, info.DuplicateSubtasks[id]))
	}
	line("imports", strings.Join(info.Imports, ", "))
	if info.RerunBy != "" {
		line("rerun", "because of namespace "+info.RerunBy)
	}
	line("source", info.Source)
	line("by", info.By)
	line("attempt", info.Attempt)
	line("worker", info.Worker)
	line("kind", info.Kind)
	line("handler", info.Handler)
	line("code", present.Truncate(present.Visible(strings.Join(strings.Fields(source), " ")), maxShownCode))
	process.Lines(func(name, text string) { line(name, text) })
	line("version", info.DeploymentVersion)
	line("uses", strings.Join(info.Grants, ", "))
	if info.Progress != nil {
		line("progress", console.ProgressText(info.Progress))
	}
	if info.CheckpointBytes > 0 {
		line("checkpoint", fmt.Sprintf("%d bytes, saved %v ago", info.CheckpointBytes, max(time.Since(info.CheckpointSaved), 0).Round(time.Second)))
	}
	if info.Waiting != "" {
		a.io.PrintField(0, "waiting for:", info.Waiting)
	}
	if info.Alone {
		a.io.PrintField(0, "runs alone", "workers were lost with it, so its worker gets no other tasks; with a higher --fail-after-losses this begins later")
	}
	for _, l := range taskopts.Of(info.Options).Lines() {
		line(l.Name, l.Text)
	}
	line("submitted", view.Time(info.Submitted))
	line("not before", view.Time(info.NotBefore))
	line("started", view.Time(info.Started))
	line("finished", view.Time(info.Finished))
	line("took", taskDuration(info))
	line("used", view.UsageText(info.Usage.CPU.Seconds(), info.Usage.PeakMemory))
	for _, e := range view.EarlierUsage(info) {
		line("earlier", fmt.Sprintf("attempt %d: %s", e.Number, view.UsageText(e.Usage.CPU.Seconds(), e.Usage.PeakMemory)))
	}
	for _, step := range info.Slow {
		line("slow", present.Visible(step.Text))
	}
	line("reused from", info.ReusedFrom)
	line("receipt", view.ReceiptText(info))
	line("created", view.SizeText(info.CreatedBytes))
	line("discarded", present.Visible(info.Discarded))
	line("notice", present.Visible(info.Notice))
	if info.Kind == string(kinds.Command) && info.Value != nil {
		if out, err := tasks.CommandOutput(info.Value); err == nil {
			line("output", fmt.Sprintf("%d bytes; \"farm task wait %s\" prints them", len(out), info.ID))
		}
	} else {
		line("type", info.Type)
		line("value", a.io.ValueText(info.Value, info.Shown))
	}
	for _, r := range info.Results {
		line("result", string(r))
	}
	// With ResultGone, the task has succeeded, and Err only says that its result has expired.
	if err := info.Err(); err != nil && !info.ResultGone {
		line("error", err)
	}
	for _, c := range info.Causes {
		line("cause", c)
	}
	for _, code := range info.Cautions {
		line("caution", code+": "+caution.Text(code, caution.Details{Refusal: info.RetryRefusal, KeySince: info.KeySince}))
	}
	if info.Stdout != "" {
		console.Prefixed(a.io.Out, "stdout     ", present.Visible(info.Stdout))
	}
	if info.StdoutEnd != "" {
		console.Prefixed(a.io.Out, "stdout end ", present.Visible(info.StdoutEnd))
	}
	if info.Stderr != "" {
		console.Prefixed(a.io.Out, "stderr     ", present.Visible(info.Stderr))
	}
	if info.StderrEnd != "" {
		console.Prefixed(a.io.Out, "stderr end ", present.Visible(info.StderrEnd))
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
			id := args[0]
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
				if err := a.farm.ContinueJobOf(ctx, conn, id); err != nil {
					return err
				}
				info, err := conn.Wait(ctx, id)
				var failure *tasks.TaskError
				if err != nil && !errors.As(err, &failure) {
					// The wait itself has failed. Without such a task, try the ID as a loop.
					loop, err := fallBackToLoop(ctx, conn, id, err)
					if err == nil {
						return a.waitForLoop(ctx, conn, loop, outDir, c.Bool("json"))
					}
					work.ReportWorkContinues(ctx, a.io, "task "+id, "farm task wait "+id)
					return err
				}
				return a.showFinished(ctx, conn, info, outDir, c.Bool("json"))
			})
		}),
	}
}

// showFinished shows the outcome of a finished task, and writes its files. If the task has run the
// function main of a program, its outcome is its output.
func (a *actions) showFinished(ctx context.Context, conn *connect.Connection, info *tasks.Info, outDir string, asJSON bool) error {
	out := console.NewProgramOutput(a.io)
	if info.Kind == string(kinds.Program) && !asJSON {
		in, err := conn.TaskInput(ctx, info.ID)
		if err != nil {
			return err
		}
		if in.Call == "" && info.Job == "" { // the task has run the function main
			out.Finish(info)
		} else {
			out.ShowWarnings(info)
		}
	}
	if err := work.ShowOutcome(a.io, work.Source{Name: "cell"}, info, asJSON, ""); err != nil {
		work.SaveFailedFiles(ctx, a.io, conn, info, outDir)
		return err
	}
	if err := work.SaveFiles(ctx, a.io, conn, info, outDir); err != nil || outDir != "" {
		return err
	}
	// Only without --out-dir is it an error if a file or pipe has not got the exact output.
	return out.Err()
}
