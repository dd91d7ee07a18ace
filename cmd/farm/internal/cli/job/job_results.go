package job

import (
	"context"
	"errors"
	"fmt"
	"go/types"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/tasks"
)

// resultsOptions are the flags of "farm job results".
type resultsOptions struct {
	outOptions
	maxFailures int
	tag         bool
	hasFiles    bool // the kind of the job can have input files
}

func (a *actions) jobResultsCommand() *cli.Command {
	var opts resultsOptions
	return &cli.Command{
		Name: "results", Usage: "print the results of a job, in the order of its inputs", UsageText: "farm job results [flags] ID",
		Description: "Print one JSON value per line, or the output of each command, and wait for missing results. You can repeat the command while farm keeps the " +
			"tasks of the job. It ends at the first failed input with exit code 1, unless you set --max-failures. It also fails " +
			"if the job has not received the end of its input. Ctrl-C ends the command, not the job.\n\n" +
			"--out-dir writes the files that the inputs have created.",
		Flags: append(cmdline.AddrFlags(opts.flags()...),
			&cli.BoolFlag{Name: "tag", Usage: "for commands: put the input and a tab before each line of their output", Destination: &opts.tag},
			&cli.BoolFlag{Name: "stderr", Usage: "also print the standard error of each task, to standard error", Destination: &opts.stderr},
			&cli.IntFlag{Name: "max-failures", Usage: "continue after up to `N` failed inputs, which are null in JSON and missing in the plain output of commands; -1 means that any number may fail (default: 0)", Destination: &opts.maxFailures}),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			if err := a.completeResultsOptions(ctx, conn, args[0], &opts); err != nil {
				return err
			}
			return a.runJobResults(ctx, conn, args[0], &opts)
		}),
	}
}

// completeResultsOptions checks the options against a job, and completes them for its kind of work.
// If the job is held (paused since a local farm has started), it lets the job continue.
func (a *actions) completeResultsOptions(ctx context.Context, conn *connect.Connection, id string, opts *resultsOptions) error {
	job, err := conn.JobHandle(id).Get(ctx)
	switch {
	case err != nil:
		return err
	case opts.outDir != "" && !job.KeepFiles:
		return usage.Errorf("job results: job %s keeps no files", id)
	case opts.tag && job.Kind != string(kinds.Command):
		return usage.Errorf("job results: --tag is for the output of commands; for job %s use --with-inputs", id)
	}
	opts.mayHaveJoinedTasks = job.Kind == string(kinds.Program)
	opts.hasFiles = job.Kind == string(kinds.Program) || job.Kind == string(kinds.Command)
	if job.Kind == string(kinds.Command) {
		opts.display = a.commandDisplay(opts.tag)
	}
	if opts.stderr { // unlike afterSuccess, the hook stderr also covers failed inputs
		opts.display.afterSuccess = nil
		opts.display.stderr = func(r tasks.InputResult) { a.printStderr(r, opts.tag) }
	}
	if err := a.loadColumns(ctx, conn, job, opts); err != nil {
		return err
	}
	if err := work.CheckOutDir(opts.outDir); err != nil {
		return err
	}
	return a.farm.ContinueHeld(ctx, conn.Client, job)
}

// loadColumns sets the types and the parameter names of the job's function in opts, from which a
// table takes its columns.
func (a *actions) loadColumns(ctx context.Context, conn *connect.Connection, job *tasks.Job, opts *resultsOptions) (err error) {
	from, fromAll, _ := job.Earlier()
	opts.getsProducts = len(from)+len(fromAll) > 0
	output, _ := records.OutputOf(opts.out) // openResults reports a wrong name
	isCell := job.Kind == "" || job.Kind == string(kinds.Cell)
	switch stored := job.Columns(); {
	case stored != nil:
		opts.columns, err = records.DecodeSchemas(stored)
	case job.Kind == string(kinds.Program) && output.IsTable():
		a.io.Message("job %[2]s does not keep the types of its program, so the columns of %[1]s get the types of their values, and a zero that omitempty omits stays empty; "+
			"for the declared types, repeat the command \"farm map\" with --id %[2]s and --out", opts.out, job.ID)
	case isCell && (opts.withInputs || output.IsTable()):
		// The job is from release 0.12 or earlier, or its types are very large.
		var signature *types.Signature
		signature, err = signatureOf(ctx, conn, job.ID)
		opts.columns = records.SchemasOf(signature)
	}
	switch {
	case opts.getsProducts: // the parameters get earlier results, so they do not name the inputs
	case job.Parameters != "":
		opts.parameters = strings.Split(job.Parameters, ",")
	default:
		opts.parameters = opts.columns.Parameters
	}
	return err
}

// signatureOf returns the signature of the function that a job calls in its cell, or nil if it is
// unknown.
func signatureOf(ctx context.Context, conn *connect.Connection, jobID string) (*types.Signature, error) {
	firstTask, err := conn.MapOptions(ctx, jobID)
	if firstTask == nil {
		return nil, err
	}
	in, err := conn.TaskInput(ctx, firstTask.ID)
	if err != nil {
		return nil, err
	}
	sig, _ := namespace.FunctionSignature("", in.Source, in.Call) // it fails if the types need imported namespaces
	return sig, nil
}

// runJobResults writes the results of a job as they arrive, and then reports its failures.
func (a *actions) runJobResults(ctx context.Context, conn *connect.Connection, id string, opts *resultsOptions) error {
	results, err := a.openResults(opts.outOptions, 0) // the number of results is unknown
	if err != nil {
		return err
	}
	defer results.discard()
	endBar := func() {}
	if opts.outDir != "" {
		watch := a.watchJob(ctx, conn, id)
		defer watch.stop()
		progress := &jobProgress{watch: watch, begun: time.Now()}
		endBar = a.showProgress(watch, func() string { return progress.line() + work.TransferText(conn.Transfers()) }).End
	}
	failed, err := results.addAll(conn.JobResultsWith(mapjob.WithShortcuts(ctx, results.shortcuts(0)), id, opts.resultOptions()), opts.maxFailures)
	endBar()
	a.tellKeptFiles(ctx, conn, id, results)
	if err == nil {
		err = results.commit(id)
	}
	if err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm job results "+id)
		if input, ok := errors.AsType[*tasks.InputError](err); ok {
			a.tellResultsEnd(results, input)
			if opts.outDir != "" {
				work.TellSavedUntil(a.io, conn, opts.outDir, id, input.Position)
			}
			a.tellIfIncomplete(ctx, conn, id)
			if errors.Is(input, tasks.ErrSkipped) {
				return skippedError(ctx, conn, id, input.Position)
			}
			if opts.display.failure != nil {
				opts.display.failure(input)
				return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			}
		}
		return work.ShowValueOrFailure(a.io, work.Source{Name: "program"}, nil, err, "")
	}
	a.warnOfChangedFile(ctx, conn, id)
	if opts.outDir != "" {
		work.TellSaved(a.io, conn, opts.outDir)
		a.tellStored(ctx, conn, id)
	}
	if failed > 0 {
		err = a.withFirstCause(ctx, conn, id, results, results.failedInputsError(id, failed, opts.hasFiles))
	}
	return results.endError(id, err)
}

// tellResultsEnd names the input at which the results have ended, and says how to get the others.
func (a *actions) tellResultsEnd(results *resultFile, input *tasks.InputError) {
	fullOutput := "all, with null for each failed input"
	switch {
	case results.plainText:
		fullOutput = "the output of all successful inputs"
	case results.withInputs:
		fullOutput = "all, with the error beside each failed input"
	}
	fate := "has failed"
	if errors.Is(input, tasks.ErrCancelled) {
		fate = "was cancelled"
		fullOutput = strings.Replace(fullOutput, "failed", "failed or cancelled", 1)
	}
	if errors.Is(input, tasks.ErrSkipped) {
		fate = "was skipped"
		fullOutput = strings.Replace(fullOutput, "failed", "failed or skipped", 1)
	}
	a.io.Message("the results end at %s, which %s; --max-failures -1 prints %s", warning.InputName(input.Position), fate, fullOutput)
}
