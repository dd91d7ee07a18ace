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
// map.go and run.go read their flags into jobOptions, and runJob in launch.go carries the job out.
// job.go, job_*.go and retry.go have the verbs of "farm job".
//
// Functions whose names begin with tell, warn or advise only write to standard error.
package job

import (
	"cmp"
	"context"
	"errors"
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
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// actions has what all commands of this package share.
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
		Subcommands: []*cli.Command{a.jobListCommand(), a.jobShowCommand(), a.jobWaitCommand(), a.jobResultsCommand(), a.jobFailuresCommand(), a.jobRetryCommand(), a.jobCancelCommand(), a.jobRemoveCommand()},
	}
}

func (a *actions) jobListCommand() *cli.Command {
	var filter tasks.JobFilter
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list jobs, the newest first", UsageText: "farm job list [flags]",
		Description: "List unfinished jobs, and finished ones until the end of their retention period. DONE counts inputs, and STORED is the space that " +
			"\"farm job remove\" frees at most. If the list has stages of a pipeline, PIPELINE has their skipped inputs and earlier jobs.",
		Flags: cmdline.ClientFlags(
			&cli.StringFlag{Name: "state", Usage: "select only jobs in `STATE`: " + strings.Join(view.JobStates, ", "), Destination: &filter.State},
			&cli.IntFlag{Name: "limit", Usage: "list at most `N` jobs", Value: 100, Destination: &filter.Limit}),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if filter.State != "" && !slices.Contains(view.JobStates, filter.State) {
				return usage.Errorf("job list: --state %q is not one of %s", filter.State, strings.Join(view.JobStates, ", "))
			}
			if filter.Limit < 1 {
				return usage.Errorf("job list: --limit must be positive")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return a.runJobList(ctx, conn, filter, c.Bool("json"))
			})
		}),
	}
}

func (a *actions) runJobList(ctx context.Context, conn *connect.Connection, filter tasks.JobFilter, asJSON bool) error {
	jobs, err := conn.Jobs(ctx, filter)
	if err != nil {
		return err
	}
	columns := []string{"ID", "STATE", "DONE", "FAILED", "FOLDED", "CREATED", "TOOK", "BY", "STORED", "RUNS"}
	optional := []string{"FOLDED", "TOOK"} // a narrow terminal drops these columns
	if slices.ContainsFunc(jobs, (*tasks.Job).IsStage) {
		columns = append(columns, "PIPELINE")
		optional = append(optional, "BY", "STORED", "CREATED")
	}
	table := a.io.Table(columns...).KeepReadable(columns[len(columns)-1], optional...)
	for _, job := range jobs {
		if asJSON {
			if err := a.io.PrintJSON(view.Job(job)); err != nil {
				return err
			}
			continue
		}
		folded := ""
		if job.Folds > 0 {
			folded = fmt.Sprintf("%d/%d", job.Folded, job.Folds)
		}
		cells := []any{job.ID, job.State, view.DoneText(job), job.FailedTasks(), folded, a.io.TimeText(job.Created), jobDuration(job),
			job.By, view.SizeText(job.StoredBytes), shortenText(cmp.Or(job.Command, job.Call)), stageSummary(job)}
		table.Row(cells[:len(columns)]...) // the last cell is only for the column PIPELINE
	}
	if !asJSON && (len(jobs) > 0 || !a.io.OutTerm) {
		table.Print()
	}
	if !asJSON {
		a.tellIncomplete(jobs...)
	}
	return nil
}

// maxIncompleteNotes is the largest number of incomplete jobs that a command reports one by one.
const maxIncompleteNotes = 5

// tellIncomplete tells the user which jobs lack the end of their input, and how to continue them.
func (a *actions) tellIncomplete(jobs ...*tasks.Job) {
	incomplete := 0
	for _, j := range jobs {
		if j.Incomplete == "" {
			continue
		}
		incomplete++
		if incomplete <= maxIncompleteNotes {
			a.io.Message("%s", j.Incomplete)
		}
	}
	if others := incomplete - maxIncompleteNotes; others > 0 {
		a.io.Message("the same holds for %d other %s without a total in DONE", others, present.Noun(others, "job"))
	}
}

// tellIfIncomplete reads a job, and tells the user if it lacks the end of its input. The note only
// adds to another message, so it is left out if the farm does not answer soon.
func (a *actions) tellIfIncomplete(ctx context.Context, conn *connect.Connection, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobPollInterval)
	defer cancel()
	if j, err := conn.JobHandle(id).Get(ctx); err == nil {
		a.tellIncomplete(j)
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
			job, err := conn.InspectJob(ctx, args[0])
			if err != nil {
				return err
			}
			firstTask, err := conn.MapOptions(ctx, job.ID)
			if err != nil {
				return err
			}
			object := view.Job(job)
			if firstTask != nil {
				object.Options = new(taskopts.Of(firstTask).JSON())
			}
			return a.io.PrintObject(c.Bool("json"), object, func() {
				a.showJob(job, firstTask, firstFailedTaskID(ctx, conn, job))
				if len(job.Stages()) > 0 {
					fmt.Fprintln(a.io.Out)
					view.PrintStages(a.io, job.Stages())
				}
				// The line "incomplete" has already explained a wait for inputs.
				waitsForOtherReason := job.Waiting.Text != "" && job.Incomplete == ""
				if job.Waiting.Tasks > 0 || waitsForOtherReason {
					a.io.Message("%s", job.WaitText())
				}
				for _, earlier := range connect.StagesBefore(job) {
					if earlier.Waiting.Stuck {
						a.io.Message("%s", earlier.WaitText())
					}
				}
			})
		}),
	}
}

// firstFailedTaskID returns the ID of a job's first failed task, or "" if it finds none. Cancelled
// and skipped tasks do not count as failed.
func firstFailedTaskID(ctx context.Context, conn *connect.Connection, job *tasks.Job) string {
	if job.FirstError == "" || job.FailedTasks() == 0 {
		return ""
	}
	if job.Skipped > 0 { // FirstError can be a skipped task
		if failure := firstInputError(ctx, conn, job.ID, isOwnFailure); failure != nil {
			return failure.Task
		}
		return ""
	}
	if task, err := conn.Get(ctx, job.FirstError); err == nil && task.State == tasks.Cancelled {
		return ""
	}
	return job.FirstError
}

// showJob prints the fields of a job that are neither empty nor 0. firstTask has the options of its
// first task, and can be nil. failedTaskID can be "".
func (a *actions) showJob(job *tasks.Job, firstTask *tasks.Task, failedTaskID string) {
	const nameWidth = 12
	line := func(name string, v any) {
		if s := fmt.Sprint(v); s != "" && s != "0" {
			a.io.PrintField(nameWidth, name, s)
		}
	}
	line("id", job.ID)
	line("state", job.State)
	line("stopped", job.Stopped)
	line("incomplete", job.Incomplete)
	line("disturbed", job.Disturbed)
	line("by", job.By)
	line("kind", job.Kind)
	line("call", job.Call)
	line("command", job.Command)
	line("earlier", view.EarlierText(job))
	line("folder", job.Folder)
	line("not seen", job.Unseen)
	line("program", view.SizeText(job.ProgramBytes))
	line("shared", view.SizeText(job.SharedBytes))
	line("stored", view.SizeText(job.StoredBytes))
	if job.KeepFailedFiles {
		line("keeps", "created files, also of failed runs")
	} else if job.KeepFiles {
		line("keeps", "created files")
	}
	if files := discardedText(job); files != "" {
		line("discarded", files+"; farm keeps only those in the folder of a task, and none with --keep-files=false")
	}
	if job.Concurrency > 0 {
		line("limit", fmt.Sprintf("%d at once (-j)", job.Concurrency))
	}
	line("may fail", failureLimitText(job))
	line("inputs", job.Inputs)
	line("done", job.Done)
	if job.Reuse {
		line("reused", reuseText(job))
	}
	line("skipped", job.Skipped)
	line("retries", job.Retries)
	if job.LeastRetries > 0 {
		line("each input", fmt.Sprintf("may try again %d %s (--retries)", job.LeastRetries, present.Noun(job.LeastRetries, "time")))
	}
	line("tasks", job.Total)
	line("running", job.Running)
	line("succeeded", job.Succeeded)
	// Failed includes the cancelled and the skipped tasks, and FoldFailed the cancelled folds.
	line("failed", job.Failed-job.Cancelled-job.SkippedTasks)
	line("cancelled", job.Cancelled+job.FoldCancelled)
	line("folded", job.Folded)
	line("fold failed", job.FoldFailed-job.FoldCancelled)
	line("last fold", job.LastFold)
	if job.OutOfOrder {
		line("fold order", warning.FoldOutOfOrder(job.ID))
	}
	line("first error", failedTaskID)
	line("created", view.Time(job.Created))
	line("finished", view.Time(job.Finished))
	line("took", jobDuration(job))
	if left := job.Remaining().Round(time.Second); left > 0 {
		line("remaining", "about "+left.String())
	}
	line("used", view.UsageText(job.CPUSeconds, job.PeakMemory))
	line("speculated", extraWorkText(job))
	showWorkers(job, line)
	if firstTask != nil {
		line("options of", "task "+firstTask.ID)
	}
	for _, option := range taskopts.Of(firstTask).Lines() {
		line("  "+option.Name, option.Text)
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
	job, err := conn.JobHandle(id).Get(ctx)
	if err != nil {
		return err
	}
	// A local farm holds (pauses) the jobs of earlier commands when it starts.
	if err := a.farm.ContinueHeld(ctx, conn.Client, job); err != nil {
		return err
	}
	if job.State == "open" { // the job has not received the end of its input
		a.tellIncomplete(job)
	}
	watch := a.watchJob(ctx, conn, id)
	defer watch.stop()
	progress := &jobProgress{watch: watch, begun: time.Now()}
	bar := a.showProgress(watch, progress.line)
	defer bar.End()
	job, err = conn.JobHandle(id).Wait(ctx)
	bar.End()
	if err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm job wait "+id)
		return err
	}
	a.tellDiscarded(job)
	a.tellFoldOrder(job)
	a.warnOfChangedFile(ctx, conn, id)
	a.tellOfWorkers(ctx, conn, id, adviceToRetry)
	a.tellStored(ctx, conn, id)
	if asJSON {
		if err := a.io.PrintJSON(view.Job(job)); err != nil {
			return err
		}
		return a.jobError(ctx, conn, job, false /* tell */)
	}
	if err := a.jobError(ctx, conn, job, true /* tell */); err != nil {
		return err
	}
	if job.KeepFiles && hasCreatedFiles(ctx, conn, job.ID) {
		a.tellKept(job.ID, false /* hasFailures */)
	}
	if job.LastFold == "" {
		return nil
	}
	fold, err := conn.Map(tasks.Map{ID: job.ID}, nil).Fold(ctx)
	if err != nil {
		return err
	}
	return a.showFold(fold, false /* asJSON */)
}

// tellFoldOrder warns if the fold of a job has not kept the order of the inputs.
func (a *actions) tellFoldOrder(j *tasks.Job) {
	if j.OutOfOrder {
		a.io.Message("warning: %s", warning.WithRerunWarning(warning.FoldOutOfOrder(j.ID)))
	}
}

// adviceInsteadOfRetry returns what to do if the first failure of a job is in its types, so that a
// retry would fail again. Otherwise it returns "".
func adviceInsteadOfRetry(ctx context.Context, conn *connect.Connection, job *tasks.Job) string {
	if job.FirstError == "" {
		return ""
	}
	switch first, err := conn.Get(ctx, job.FirstError); {
	case err != nil || first.Error == nil:
	case job.Failed == 0 && errors.Is(first.Error, tasks.ErrInvalid):
		return correctFoldAdvice(job.Kind == string(kinds.Command))
	case job.Failed > 0 && warning.LosesField(first.Error.Message):
		return correctTypeAdvice
	}
	return ""
}

// jobError returns nil for a successful job, and otherwise an error. With tell, it also prints the
// error of the first failed task. Without tell, the returned error is silent: it only sets the exit
// code.
func (a *actions) jobError(ctx context.Context, conn *connect.Connection, job *tasks.Job, tell bool) error {
	if job.State == "succeeded" {
		return nil
	}
	// Disturbed says why the total of the fold is wrong, for example because another job has
	// changed its variables. Such a job fails even if none of its tasks has failed.
	if job.Disturbed != "" && job.State == "failed" && job.Failed+job.FoldFailed == 0 {
		return job.FoldError()
	}
	counts := fmt.Sprintf("%d of %d tasks succeeded", job.Succeeded, job.Total)
	if n := int(job.FoldFailed - job.FoldCancelled); n > 0 {
		counts += fmt.Sprintf(", %d %s failed", n, present.Noun(n, "fold"))
	}
	if job.Skipped > 0 {
		counts += fmt.Sprintf(", %d %s skipped", job.Skipped, present.Noun(int(job.Skipped), "input"))
	}
	if advice := adviceInsteadOfRetry(ctx, conn, job); advice != "" {
		counts += "; " + advice
	} else if job.Incomplete == "" && job.Skipped == 0 { // otherwise a later message gives the advice
		counts += fmt.Sprintf(`; "farm job failures %s" lists what is missing, and "farm job retry %[1]s" runs it again`, job.ID)
	}
	err := fmt.Errorf("job %s %s: %s", job.ID, job.State, counts)
	onlySkipped := job.Skipped > 0 && job.FailedTasks() == 0
	if job.Stopped != "" && !onlySkipped { // Stopped says why the job has ended early
		a.io.Message("%s", job.Stopped)
	}
	a.tellIncomplete(job)
	if job.Disturbed != "" {
		a.io.Message("%s", warning.WithRerunWarning(job.Disturbed))
	}
	if !tell {
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
	}
	if job.Skipped == 0 {
		a.tellFailure(ctx, conn, job.FirstError)
		return err
	}
	// The cause of a skipped input is in an earlier stage, and becomes the error of the command.
	a.tellFailure(ctx, conn, firstFailedTaskID(ctx, conn, job))
	skipped := firstInputError(ctx, conn, job.ID, isSkip)
	if skipped == nil { // a retry has begun meanwhile
		return err
	}
	a.io.Message("%v", err)
	return skippedError(ctx, conn, job.ID, skipped.Position)
}

// tellFailure prints the error of a task, unless its ID is empty.
func (a *actions) tellFailure(ctx context.Context, conn *connect.Connection, taskID string) {
	if taskID == "" {
		return
	}
	if info, err := conn.Get(ctx, taskID); err == nil && info.Error != nil {
		a.io.Message("task %s:", info.ID)
		work.PrintFailure(a.io, work.Source{Name: "program"}, info.Error, "  ")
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
				return func() error { return a.io.PrintObject(c.Bool("json"), view.Job(j), func() { a.tellIncomplete(j) }) }, nil
			})
		}),
	}
}
