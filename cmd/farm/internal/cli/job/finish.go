package job

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/internal/work/mapjob"
	"farm/tasks"
)

// This file has the two ways in which "farm map" and "farm run" end: submitMap for --detach, and
// otherwise runMapToEnd.

// submitMap submits all inputs of a map and names the commands that return to the job.
func (a *actions) submitMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, total int64, opts *jobOptions) error {
	progress := &mapProgress{conn: conn, run: run, watch: &jobWatch{}, total: total, begun: time.Now(), endText: "sealing the job"}
	bar := a.io.Progress(progress.line)
	defer bar.End()
	job, err := run.Submit(mapjob.WithShortcuts(ctx, mapjob.Shortcuts{Inputs: total}))
	bar.End()
	if errors.Is(err, tasks.ErrStopped) { // the job has reached its limit of failures
		a.io.Message(`the job took no further inputs; "farm job failures %s" lists the failed ones`, run.ID)
		// Print the ID despite the error, unless the next command of a pipe would take it.
		if !opts.json && !a.farm.IsFollowed() {
			fmt.Fprintln(a.io.Out, run.ID)
		}
	}
	if err != nil {
		return a.reportMapError(ctx, conn, src, run, err)
	}
	opts.isFollowed = a.farm.IsFollowed()
	a.adviseSubmitted(ctx, conn, opts, run, job)
	if opts.json {
		return a.io.PrintJSON(view.Job(job))
	}
	fmt.Fprintln(a.io.Out, job.ID)
	return nil
}

// runMapToEnd submits the inputs of a map, writes the results, and waits for the end of the job.
// total is the number of inputs, or 0 if that is not known.
func (a *actions) runMapToEnd(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, results *resultFile, total int64, opts *jobOptions) error {
	endText := "waiting for the end of the job"
	if opts.outDir != "" {
		endText = "receiving files"
	}
	watch := a.watchJob(ctx, conn, run.ID)
	defer watch.stop()
	progress := &mapProgress{conn: conn, run: run, watch: watch, total: total, begun: time.Now(), endText: endText}
	bar := a.showProgress(watch, progress.line)
	defer bar.End()
	failed, err := results.addAll(opts.outcomes(mapjob.WithShortcuts(a.io.WithWarnings(ctx), results.shortcuts(total)), run), opts.maxFailures)
	// A broken output cancels the job. During the loop over the results, tasks.MapRun does that.
	// The last buffered lines can fail after the loop, so the command must do it here.
	flushErr := results.stdoutBuffer.flush()
	if flushErr != nil && !isDetached(ctx) && !opts.endedEarly {
		a.cancelJob(ctx, conn, run.ID)
	}
	if err != nil {
		bar.End()
		err = a.explainInputError(ctx, conn, opts, run.ID, err)
		if results.file != nil && results.file.Replaces() {
			a.io.Message("%s was not written", opts.out)
		}
		return a.reportMapError(ctx, conn, src, run, err)
	}
	if err := results.commit(run.ID); err != nil {
		return err
	}
	if submitted, _ := run.Progress(); submitted == 0 {
		a.io.Message("there are no inputs, so nothing ran")
	} else if opts.outDir != "" {
		work.TellSaved(a.io, conn, opts.outDir)
	}
	if failed > 0 {
		if opts.FoldCall != "" { // fold the results of the other inputs
			if _, err := run.Handle().Wait(ctx); err != nil {
				return a.reportMapError(ctx, conn, src, run, err)
			}
		}
		bar.End()
		if opts.outDir != "" && !opts.KeepFailedFiles {
			a.io.Message("a failed run keeps its files only with --keep-failed-files")
		}
		hasFiles := !opts.Here && (opts.InputFiles != nil || len(opts.Shared) > 0)
		return a.withFirstCause(ctx, conn, run.ID, results, results.failedInputsError(run.ID, failed, hasFiles))
	}
	// After a failed joined task, the value of the fold would be incomplete.
	if opts.FoldCall == "" || results.sideEvents.failedJoined > 0 {
		return nil
	}
	lastFold, err := run.Fold(ctx)
	bar.End()
	if _, foldFailed := errors.AsType[*tasks.TaskError](err); foldFailed {
		advice := fmt.Sprintf(`"farm job retry %s" folds the missing results`, run.ID)
		if errors.Is(err, tasks.ErrInvalid) {
			advice = correctFoldAdvice(opts.Reuse || len(opts.Command) > 0)
		}
		a.io.Message("the fold %s of job %s failed, so its total in namespace %s is incomplete; %s", opts.FoldCall, run.ID, opts.FoldNamespace, advice)
	}
	if err != nil {
		return a.reportMapError(ctx, conn, src, run, err)
	}
	if j, err := conn.JobHandle(run.ID).Get(ctx); err == nil {
		a.tellFoldOrder(j)
	}
	return a.showFold(lastFold, opts.json)
}

// correctTypeAdvice replaces the advice of a retry for a failure for which warning.LosesField reports true.
const correctTypeAdvice = "correct the type of the results, and start a new job"

// correctFoldAdvice replaces the advice of a retry for a result that does not fit its fold, because
// the retry would fail again. mayReuse is true if a new job can reuse this job's results.
func correctFoldAdvice(mayReuse bool) string {
	if mayReuse {
		return "correct the fold, and start a new job with --reuse, which runs no input again"
	}
	return "correct the fold or the results, and start a new job"
}

// explainInputError describes the failed or skipped input that has ended the results, and returns
// the error to report in place of err. It returns other errors unchanged.
func (a *actions) explainInputError(ctx context.Context, conn *connect.Connection, opts *jobOptions, jobID string, err error) error {
	input, ok := errors.AsType[*tasks.InputError](err)
	if ok && errors.Is(input, tasks.ErrSkipped) {
		return skippedError(ctx, conn, jobID, input.Position)
	}
	if !ok || len(input.Input) == 0 {
		return err
	}
	a.adviseFailedInput(ctx, conn, opts, jobID, input)
	if opts.display.failure != nil { // adviseFailedInput has shown the error
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
	}
	return err
}

// outcomes yields the result or the failure of each input. If the caller's loop ends early,
// outcomes stops the reading of the inputs, so that the map does not wait for its next input.
func (o *jobOptions) outcomes(ctx context.Context, run *tasks.MapRun) iter.Seq2[tasks.InputResult, error] {
	return func(yield func(tasks.InputResult, error) bool) {
		for r, err := range run.ResultsWith(ctx, o.resultOptions()) {
			o.endedEarly = err != nil
			if !yield(r, err) {
				o.endedEarly = true
				o.stopReading()
				return
			}
		}
	}
}

// cancelTimeout limits the attempt to cancel a job whose command ends.
const cancelTimeout = 5 * time.Second

// cancelJob cancels a job, also if ctx has ended.
func (a *actions) cancelJob(ctx context.Context, conn *connect.Connection, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	if _, err := conn.JobHandle(id).Cancel(ctx); err != nil {
		a.io.Message("job %s may still run: %v", id, err)
	}
}

// reportMapError gives the advice for a map that has failed, prints the failure, and returns the
// error of the command.
func (a *actions) reportMapError(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, err error) error {
	a.adviseEarlyEnd(ctx, conn, run, err)
	if ctx.Err() != nil || errors.Is(err, cmdline.ErrSilent) {
		return err
	}
	return work.ShowValueOrFailure(a.io, src, nil, err, "")
}

// showFold prints the value of the last fold task, or the whole task as JSON.
func (a *actions) showFold(info *tasks.Info, asJSON bool) error {
	if asJSON {
		return a.io.PrintJSON(view.Task(info))
	}
	if info.Value == nil {
		return a.io.ShowTaskValue(info, "")
	}
	var b bytes.Buffer
	if err := json.Indent(&b, info.Value, "", "  "); err != nil {
		return err
	}
	fmt.Fprintln(a.io.Out, a.io.JSONText(b.Bytes()))
	return nil
}
