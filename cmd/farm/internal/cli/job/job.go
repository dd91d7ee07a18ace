// Package job has the commands "farm map", "farm run" and "farm job", and writes the results of
// jobs.
//
// A job runs the same work for each of many inputs. Both commands that start one describe it with a
// tasks.Map, so the comments also call the running job "the map". A run is the execution of a
// command for one input. A file travels if farm sends it to the private folder of a run; with
// --here, the runs work in the user's folder instead.
//
// A fold passes all results to one function in a namespace. A joined task is one that a task of the
// job has submitted, and so belongs to no input. A stage is a job of a pipeline, which depends on
// earlier jobs; their results and created files are its products. A fleet is the set of workers
// that a command starts with --ssh or --slurm.
//
// Functions whose names begin with tell, warn or advise only write to standard error.
package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

type actions struct {
	io    *console.Streams
	farm  *connect.Connector
	fleet *remote.Fleet // the workers of --ssh or --slurm; nil without any
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{io: streams, farm: farm}
	return []*cli.Command{a.mapCommand(), a.runCommand(), a.jobCommand()}
}

func (a *actions) jobCommand() *cli.Command {
	return &cli.Command{
		Name: "job", Usage: "watch and control the jobs of map and run, and read their results", UsageText: "farm job VERB [flags] [args]",
		Subcommands: []*cli.Command{a.jobLsCommand(), a.jobShowCommand(), a.jobWaitCommand(), a.jobResultsCommand(), a.jobFailuresCommand(), a.jobRetryCommand(), a.jobCancelCommand(), a.jobRemoveCommand()},
	}
}

func (a *actions) jobLsCommand() *cli.Command {
	var f tasks.JobFilter
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list jobs, the newest first", UsageText: "farm job list [flags]",
		Description: "List unfinished jobs, and finished ones until the end of their retention period. DONE counts inputs, and STORED is the space that " +
			"\"farm job remove\" frees at most. If the list has stages of a pipeline, PIPELINE has their skipped inputs and earlier jobs.",
		Flags: cmdline.ClientFlags(
			&cli.StringFlag{Name: "state", Usage: "select only jobs in `STATE`: " + strings.Join(view.JobStates, ", "), Destination: &f.State},
			&cli.IntFlag{Name: "limit", Usage: "list at most `N` jobs", Value: 100, Destination: &f.Limit}),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if f.State != "" && !slices.Contains(view.JobStates, f.State) {
				return usage.Errorf("job list: --state %q is not one of %s", f.State, strings.Join(view.JobStates, ", "))
			}
			if f.Limit < 1 {
				return usage.Errorf("job list: --limit must be positive")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return a.runJobLs(ctx, conn, f, c.Bool("json"))
			})
		}),
	}
}

func (a *actions) runJobLs(ctx context.Context, conn *connect.Connection, f tasks.JobFilter, asJSON bool) error {
	list, err := conn.Jobs(ctx, f)
	if err != nil {
		return err
	}
	columns := []string{"ID", "STATE", "DONE", "FAILED", "FOLDED", "CREATED", "TOOK", "BY", "STORED", "RUNS"}
	optional := []string{"FOLDED", "TOOK"}
	if slices.ContainsFunc(list, (*tasks.Job).IsStage) {
		columns, optional = append(columns, "PIPELINE"), append(optional, "BY", "STORED", "CREATED")
	}
	t := a.io.Table(columns...).KeepReadable(columns[len(columns)-1], optional...)
	for _, j := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Job(j)); err != nil {
				return err
			}
			continue
		}
		folded := ""
		if j.Folds > 0 {
			folded = fmt.Sprintf("%d/%d", j.Folded, j.Folds)
		}
		cells := []any{j.ID, j.State, view.DoneText(j), j.FailedTasks(), folded, a.io.TimeText(j.Created), jobDuration(j),
			j.By, view.SizeText(j.StoredBytes), shortenText(cmp.Or(j.Command, j.Call)), stageSummary(j)}
		t.Row(cells[:len(columns)]...)
	}
	if !asJSON && (len(list) > 0 || !a.io.OutTerm) {
		t.Print()
	}
	if !asJSON {
		a.noteIncomplete(list...)
	}
	return nil
}

// maxIncompleteNotes is the largest number of incomplete jobs that a command reports one by one.
const maxIncompleteNotes = 5

// noteIncomplete tells the user which jobs lack the end of their input, and how to continue them.
func (a *actions) noteIncomplete(jobs ...*tasks.Job) {
	n := 0
	for _, j := range jobs {
		if j.Incomplete == "" {
			continue
		}
		n++
		if n <= maxIncompleteNotes {
			a.io.Message("%s", j.Incomplete)
		}
	}
	n -= maxIncompleteNotes
	if n > 0 {
		a.io.Message("the same holds for %d other %s without a total in DONE", n, present.Noun(n, "job"))
	}
}

// noteJobEnd reads a job, and tells the user if it lacks the end of its input. The note only adds
// to another message, so it is left out if the farm does not answer soon.
func (a *actions) noteJobEnd(ctx context.Context, conn *connect.Connection, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobAskEvery)
	defer cancel()
	if j, err := conn.JobHandle(id).Get(ctx); err == nil {
		a.noteIncomplete(j)
	}
}

func jobDuration(j *tasks.Job) string {
	if j.Finished.IsZero() {
		return ""
	}
	return j.Finished.Sub(j.Created).Round(time.Millisecond).String()
}

func (a *actions) jobShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a job", UsageText: "farm job show [flags] ID", Flags: cmdline.ClientFlags(),
		Description: "A task of a job runs many inputs. \"Done\" counts the inputs with a result. \"Used\" has the processor time of all attempts " +
			"together, and the greatest memory of one of them. \"Skipped\" counts the inputs for which an earlier job has no result. " +
			"For a job of a pipeline, a table of all stages follows.",
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			j, err := conn.InspectJob(ctx, args[0])
			if err != nil {
				return err
			}
			first, err := conn.MapOptions(ctx, j.ID)
			if err != nil {
				return err
			}
			object := view.Job(j)
			if first != nil {
				object.Options = new(taskopts.Of(first).JSON())
			}
			return a.io.PrintObject(c.Bool("json"), object, func() {
				a.showJob(j, first, firstFailure(ctx, conn, j))
				if len(j.Stages()) > 0 {
					fmt.Fprintln(a.io.Out)
					view.PrintStages(a.io, j.Stages())
				}
				if j.Waiting.Tasks > 0 || j.Waiting.Text != "" && j.Incomplete == "" { // the line "incomplete" explains a wait for inputs
					a.io.Message("%s", j.WaitText())
				}
				for _, earlier := range connect.StagesBefore(j) {
					if earlier.Waiting.Stuck {
						a.io.Message("%s", earlier.WaitText())
					}
				}
			})
		}),
	}
}

// firstFailure returns the ID of a job's first unsuccessful task, or "" if that task was cancelled
// or skipped.
func firstFailure(ctx context.Context, conn *connect.Connection, j *tasks.Job) string {
	if j.FirstError == "" || j.FailedTasks() == 0 {
		return ""
	}
	if j.Skipped > 0 {
		return cmp.Or(firstInputError(ctx, conn, j.ID, isOwnFailure), &tasks.InputError{}).Task
	}
	if i, err := conn.Get(ctx, j.FirstError); err == nil && i.State == tasks.Cancelled {
		return ""
	}
	return j.FirstError
}

// showJob shows a job. first has the options of its first task, or is nil. failure is the ID of a
// failed task, or "".
func (a *actions) showJob(j *tasks.Job, first *tasks.Task, failure string) {
	line := func(name string, v any) {
		if s := fmt.Sprint(v); s != "" && s != "0" {
			a.io.PrintField(12, name, s)
		}
	}
	line("id", j.ID)
	line("state", j.State)
	line("stopped", j.Stopped)
	line("incomplete", j.Incomplete)
	line("disturbed", j.Disturbed)
	line("by", j.By)
	line("kind", j.Kind)
	line("call", j.Call)
	line("command", j.Command)
	line("earlier", view.EarlierText(j))
	line("folder", j.Folder)
	line("not seen", j.Unseen)
	line("program", view.SizeText(j.ProgramBytes))
	line("shared", view.SizeText(j.SharedBytes))
	line("stored", view.SizeText(j.StoredBytes))
	if j.KeepFailedFiles {
		line("keeps", "created files, also of failed runs")
	} else if j.KeepFiles {
		line("keeps", "created files")
	}
	if files := discardedText(j); files != "" {
		line("discarded", files+"; farm keeps only those in the folder of a task, and none with --keep-files=false")
	}
	if j.Concurrency > 0 {
		line("limit", fmt.Sprintf("%d at once (-j)", j.Concurrency))
	}
	line("may fail", failureLimitText(j))
	line("inputs", j.Inputs)
	line("done", j.Done)
	if j.Reuse {
		line("reused", reuseText(j))
	}
	line("skipped", j.Skipped)
	line("retries", j.Retries)
	if j.LeastRetries > 0 {
		line("each input", fmt.Sprintf("may try again %d %s (--retries)", j.LeastRetries, present.Noun(j.LeastRetries, "time")))
	}
	line("tasks", j.Total)
	line("running", j.Running)
	line("succeeded", j.Succeeded)
	// Failed includes the cancelled and the skipped tasks, and FoldFailed the cancelled folds.
	line("failed", j.Failed-j.Cancelled-j.SkippedTasks)
	line("cancelled", j.Cancelled+j.FoldCancelled)
	line("folded", j.Folded)
	line("fold failed", j.FoldFailed-j.FoldCancelled)
	line("last fold", j.LastFold)
	if j.OutOfOrder {
		line("fold order", warning.FoldOutOfOrder(j.ID))
	}
	line("first error", failure)
	line("created", view.Time(j.Created))
	line("finished", view.Time(j.Finished))
	line("took", jobDuration(j))
	if left := j.Remaining().Round(time.Second); left > 0 {
		line("remaining", "about "+left.String())
	}
	line("used", view.UsageText(j.CPUSeconds, j.PeakMemory))
	line("speculated", extraWorkText(j))
	showWorkers(j, line)
	if first != nil {
		line("options of", "task "+first.ID)
	}
	for _, l := range taskopts.Of(first).Lines() {
		line("  "+l.Name, l.Text)
	}
}

func (a *actions) jobWaitCommand() *cli.Command {
	var timeout time.Duration
	return &cli.Command{
		Name: "wait", Usage: "wait for a job", UsageText: "farm job wait [flags] ID",
		Description: "Show the progress, and print the value of the last fold if the job has one. The exit code is 1 if the job " +
			"failed or was cancelled. A job that has not received the end of its input does not end, and the command says so. " +
			"Ctrl-C ends the waiting, not the job.",
		Flags: cmdline.ClientFlags(cmdline.DurationFlag("timeout", "wait at most `TIME`, and then end with exit code 3", &timeout)),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			if timeout < 0 {
				return usage.Errorf("job wait: --timeout cannot be negative")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				if timeout > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, timeout)
					defer cancel()
				}
				return a.runJobWait(ctx, conn, args[0], c.Bool("json"))
			})
		}),
	}
}

func (a *actions) runJobWait(ctx context.Context, conn *connect.Connection, id string, asJSON bool) error {
	j, err := conn.JobHandle(id).Get(ctx)
	if err != nil {
		return err
	}
	// A local farm holds (pauses) the jobs of earlier commands when it starts.
	if err := a.farm.ContinueHeld(ctx, conn.Client, j); err != nil {
		return err
	}
	if j.State == "open" { // the job has not received the end of its input
		a.noteIncomplete(j)
	}
	watch := a.watchJob(ctx, conn, id)
	defer watch.stop()
	bar := a.showProgress(watch, (&jobProgress{watch: watch, begun: time.Now()}).line)
	defer bar.End()
	j, err = conn.JobHandle(id).Wait(ctx)
	bar.End()
	if err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm job wait "+id)
		return err
	}
	a.tellDiscarded(j)
	a.tellFoldOrder(j)
	a.warnOfChangedFile(ctx, conn, id)
	a.tellOfWorkers(ctx, conn, id, byRetrying)
	a.tellStored(ctx, conn, id)
	if asJSON {
		if err := a.io.PrintJSON(view.Job(j)); err != nil {
			return err
		}
		return a.jobError(ctx, conn, j, false)
	}
	if err := a.jobError(ctx, conn, j, true); err != nil {
		return err
	}
	if j.KeepFiles && showsFiles(ctx, conn, j.ID) {
		a.tellKept(j.ID, false)
	}
	if j.LastFold == "" {
		return nil
	}
	fold, err := conn.Map(tasks.Map{ID: j.ID}, nil).Fold(ctx)
	if err != nil {
		return err
	}
	return a.showFold(fold, false)
}

// tellFoldOrder warns if the fold of a job has not kept the order of the inputs.
func (a *actions) tellFoldOrder(j *tasks.Job) {
	if j.OutOfOrder {
		a.io.Message("warning: %s", warning.WithRerunWarning(warning.FoldOutOfOrder(j.ID)))
	}
}

// jobError returns nil for a successful job, and otherwise an error. If tell is true, it also
// prints the error of the first failed task. If not, the error is silent: it only sets the exit
// code.
func (a *actions) jobError(ctx context.Context, conn *connect.Connection, j *tasks.Job, tell bool) error {
	if j.State == "succeeded" {
		return nil
	}
	// Disturbed says why the total of the fold is wrong, for example because another job has
	// changed its variables. Such a job fails even if none of its tasks has failed.
	if j.Disturbed != "" && j.State == "failed" && j.Failed+j.FoldFailed == 0 {
		return j.FoldError()
	}
	counts := fmt.Sprintf("%d of %d tasks succeeded", j.Succeeded, j.Total)
	if n := int(j.FoldFailed - j.FoldCancelled); n > 0 {
		counts += fmt.Sprintf(", %d %s failed", n, present.Noun(n, "fold"))
	}
	if j.Skipped > 0 {
		counts += fmt.Sprintf(", %d %s skipped", j.Skipped, present.Noun(int(j.Skipped), "input"))
	}
	if j.Incomplete == "" && j.Skipped == 0 { // otherwise a later message gives the advice
		counts += fmt.Sprintf(`; "farm job failures %s" lists what is missing, and "farm job retry %[1]s" runs it again`, j.ID)
	}
	err := fmt.Errorf("job %s %s: %s", j.ID, j.State, counts)
	if j.Stopped != "" && (j.Skipped == 0 || j.FailedTasks() > 0) {
		a.io.Message("%s", j.Stopped)
	}
	a.noteIncomplete(j)
	if j.Disturbed != "" {
		a.io.Message("%s", warning.WithRerunWarning(j.Disturbed))
	}
	if !tell {
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
	}
	if j.Skipped == 0 {
		a.tellFailure(ctx, conn, j.FirstError)
		return err
	}
	a.tellFailure(ctx, conn, firstFailure(ctx, conn, j))
	skipped := firstInputError(ctx, conn, j.ID, isSkip)
	if skipped == nil { // a retry has begun meanwhile
		return err
	}
	a.io.Message("%v", err)
	return skippedError(ctx, conn, j.ID, skipped.Position)
}

// tellFailure prints the error of a task, unless its ID is empty.
func (a *actions) tellFailure(ctx context.Context, conn *connect.Connection, task string) {
	if task == "" {
		return
	}
	if i, err := conn.Get(ctx, task); err == nil && i.Error != nil {
		a.io.Message("task %s:", i.ID)
		work.PrintFailure(a.io, work.Source{Name: "program"}, i.Error, "  ")
	}
}

// maxShortText is the largest number of bytes that a table shows of an input or error.
const maxShortText = 80

func shortenText(s string) string {
	if len(s) <= maxShortText {
		return s
	}
	return strings.ToValidUTF8(s[:maxShortText], "") + "..."
}

func (a *actions) jobCancelCommand() *cli.Command {
	return &cli.Command{
		Name: "cancel", Usage: "cancel jobs", UsageText: "farm job cancel [flags] ID...", Flags: cmdline.ClientFlags(),
		Description: "Finished tasks and folded results stay unchanged. \"farm map\" with the --id of the job continues it.",
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, id string) (func() error, error) {
				j, err := conn.JobHandle(id).Cancel(ctx)
				if err != nil {
					return nil, err
				}
				return func() error { return a.io.PrintObject(c.Bool("json"), view.Job(j), func() { a.noteIncomplete(j) }) }, nil
			})
		}),
	}
}
