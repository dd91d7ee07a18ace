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
	var o resultsOptions
	return &cli.Command{
		Name: "results", Usage: "print the results of a job, in the order of its inputs", UsageText: "farm job results [flags] ID",
		Description: "Print one JSON value per line, or the output of each command, and wait for missing results. You can repeat the command while farm keeps the " +
			"tasks of the job. It ends at the first failed input with exit code 1, unless you set --max-failures. It also fails " +
			"if the job has not received the end of its input. Ctrl-C ends the command, not the job.\n\n" +
			"--out-dir writes the files that the inputs have created.",
		Flags: append(cmdline.AddrFlags(o.flags()...),
			&cli.BoolFlag{Name: "tag", Usage: "for commands: put the input and a tab before each line of their output", Destination: &o.tag},
			&cli.BoolFlag{Name: "stderr", Usage: "also print the standard error of each task, to standard error", Destination: &o.stderr},
			&cli.IntFlag{Name: "max-failures", Usage: "continue after up to `N` failed inputs, which are null in JSON and missing in the plain output of commands; -1 means that any number may fail (default: 0)", Destination: &o.maxFailures}),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			if err := a.fitResults(ctx, conn, args[0], &o); err != nil {
				return err
			}
			return a.runJobResults(ctx, conn, args[0], &o)
		}),
	}
}

// fitResults checks the options against a job, and completes them for its kind of work. If the job
// is held (paused since a local farm has started), it lets the job continue.
func (a *actions) fitResults(ctx context.Context, conn *connect.Connection, id string, o *resultsOptions) error {
	j, err := conn.JobHandle(id).Get(ctx)
	switch {
	case err != nil:
		return err
	case o.outDir != "" && !j.KeepFiles:
		return usage.Errorf("job results: job %s keeps no files", id)
	case o.tag && j.Kind != string(kinds.Command):
		return usage.Errorf("job results: --tag is for the output of commands; for job %s use --with-inputs", id)
	}
	o.mayBeJoined = j.Kind == string(kinds.Program)
	o.hasFiles = j.Kind == string(kinds.Program) || j.Kind == string(kinds.Command)
	if j.Kind == string(kinds.Command) {
		o.display = a.commandDisplay(o.tag)
	}
	if o.stderr { // the hook stderr also covers failed inputs, unlike the hook each
		o.display.each = nil
		o.display.stderr = func(r tasks.InputResult) { a.printStderr(r, o.tag) }
	}
	if err := a.fitTypes(ctx, conn, j, o); err != nil {
		return err
	}
	if err := work.CheckOutDir(o.outDir); err != nil {
		return err
	}
	return a.farm.ContinueHeld(ctx, conn.Client, j)
}

// fitTypes sets the signature and the parameter names of the job's function in o, from which a
// table takes its columns.
func (a *actions) fitTypes(ctx context.Context, conn *connect.Connection, j *tasks.Job, o *resultsOptions) (err error) {
	output, _ := records.OutputOf(o.out) // openResults reports a wrong name
	isCell := j.Kind == "" || j.Kind == string(kinds.Cell)
	if isCell && (o.withInputs || output.IsTable()) {
		if o.signature, err = signatureOf(ctx, conn, j.ID); err != nil {
			return err
		}
	}
	from, fromAll, _ := j.Earlier()
	o.getsProducts = len(from)+len(fromAll) > 0
	switch {
	case o.getsProducts: // the parameters get earlier results, so they do not name the inputs
	case j.Parameters != "":
		o.parameters = strings.Split(j.Parameters, ",")
	case o.signature != nil && o.signature.Params().Len() > 1:
		// As in "farm map", only several parameters give names to an input.
		o.parameters = records.Parameters(o.signature).Names()
	}
	if j.Kind == string(kinds.Program) && (output.Format == records.Parquet || output.Format == records.XLSX) {
		a.io.Message("the farm does not keep the types of a program, so the columns of %s get the types of their values; "+
			"for the declared types, repeat the command \"farm map\" with --id %s and --out", o.out, j.ID)
	}
	return nil
}

// signatureOf returns the signature of the function of a job of a cell, or nil if it is unknown.
func signatureOf(ctx context.Context, conn *connect.Connection, job string) (*types.Signature, error) {
	first, err := conn.MapOptions(ctx, job)
	if first == nil {
		return nil, err
	}
	in, err := conn.TaskInput(ctx, first.ID)
	if err != nil {
		return nil, err
	}
	sig, _ := namespace.FunctionSignature("", in.Source, in.Call) // it fails if the types need imported namespaces
	return sig, nil
}

func (a *actions) runJobResults(ctx context.Context, conn *connect.Connection, id string, o *resultsOptions) error {
	results, err := a.openResults(o.outOptions, 0)
	if err != nil {
		return err
	}
	defer results.discard()
	endBar := func() {}
	if o.outDir != "" {
		watch := a.watchJob(ctx, conn, id)
		defer watch.stop()
		progress := &jobProgress{watch: watch, begun: time.Now()}
		endBar = a.showProgress(watch, func() string { return progress.line() + work.TransferText(conn.Transfers()) }).End
	}
	failed, err := results.addAll(conn.JobResultsWith(ctx, id, o.resultOptions()), o.maxFailures)
	endBar()
	a.tellKeptFiles(ctx, conn, id, results)
	if err == nil {
		err = results.commit(id)
	}
	if err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm job results "+id)
		if input, ok := errors.AsType[*tasks.InputError](err); ok {
			all := "all, with null for each failed input"
			switch {
			case results.plain:
				all = "the output of all successful inputs"
			case results.withInputs:
				all = "all, with the error beside each failed input"
			}
			end := "has failed"
			if errors.Is(input, tasks.ErrCancelled) {
				end, all = "was cancelled", strings.Replace(all, "failed", "failed or cancelled", 1)
			}
			if errors.Is(input, tasks.ErrSkipped) {
				end, all = "was skipped", strings.Replace(all, "failed", "failed or skipped", 1)
			}
			a.io.Message("the results end at %s, which %s; --max-failures -1 prints %s", warning.InputName(input.Position), end, all)
			if o.outDir != "" {
				work.TellSavedUntil(a.io, conn, o.outDir, id, input.Position)
			}
			a.noteJobEnd(ctx, conn, id)
			if errors.Is(input, tasks.ErrSkipped) {
				return skippedError(ctx, conn, id, input.Position)
			}
			if o.display.failure != nil {
				o.display.failure(input)
				return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			}
		}
		return work.TaskEnd(a.io, work.Source{Name: "program"}, nil, err, "")
	}
	a.warnOfChangedFile(ctx, conn, id)
	if o.outDir != "" {
		work.TellSaved(a.io, conn, o.outDir)
		a.tellStored(ctx, conn, id)
	}
	if failed > 0 {
		err = a.withFirstCause(ctx, conn, id, results, results.failedInputsError(id, failed, o.hasFiles))
	}
	return results.endError(id, err)
}
