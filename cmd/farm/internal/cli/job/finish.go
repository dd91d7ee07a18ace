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
	"farm/tasks"
)

// submitMap submits all inputs of a map and names the commands that return to the job.
func (a *actions) submitMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, total int64, o *jobOptions) error {
	bar := a.io.Progress((&mapProgress{conn: conn, run: run, watch: &jobWatch{}, total: total, begun: time.Now(), end: "sealing the job"}).line)
	defer bar.End()
	job, err := run.Submit(ctx)
	bar.End()
	if errors.Is(err, tasks.ErrStopped) {
		a.io.Message(`the job took no further inputs; "farm job failures %s" lists the failed ones`, run.ID)
		if !o.json && !a.farm.IsFollowed() {
			fmt.Fprintln(a.io.Out, run.ID)
		}
	}
	if err != nil {
		return a.mapFailed(ctx, conn, src, run, err)
	}
	o.isFollowed = a.farm.IsFollowed()
	a.adviseSubmitted(ctx, conn, o, run, job)
	if o.json {
		return a.io.PrintJSON(view.Job(job))
	}
	fmt.Fprintln(a.io.Out, job.ID)
	return nil
}

// completeMap submits the inputs of a map, writes the results, and waits for the end of the
// job.
func (a *actions) completeMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, results *resultFile, total int64, o *jobOptions) error {
	end := "waiting for the end of the job"
	if o.outDir != "" {
		end = "receiving files"
	}
	watch := a.watchJob(ctx, conn, run.ID)
	defer watch.stop()
	bar := a.showProgress(watch, (&mapProgress{conn: conn, run: run, watch: watch, total: total, begun: time.Now(), end: end}).line)
	defer bar.End()
	failed, err := results.addAll(o.outcomes(a.io.WithWarnings(ctx), run), o.maxFailures)
	// A broken output cancels the job. During the loop over the results, tasks.MapRun does that.
	// The last buffered lines can fail after the loop, so the command must do it here.
	if results.lines.flush() != nil && !detached(ctx) && !o.endedEarly {
		a.cancelJob(ctx, conn, run.ID)
	}
	if err != nil {
		bar.End()
		if input, ok := errors.AsType[*tasks.InputError](err); ok && errors.Is(input, tasks.ErrSkipped) {
			err = skippedError(ctx, conn, run.ID, input.Position)
		} else if ok && len(input.Input) > 0 {
			a.adviseFailedInput(ctx, conn, o, run.ID, input)
			if o.display.failure != nil { // adviseFailedInput has shown the error
				err = fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			}
		}
		if results.file != nil && results.file.Replaces() {
			a.io.Message("%s was not written", o.out)
		}
		return a.mapFailed(ctx, conn, src, run, err)
	}
	if err := results.commit(run.ID); err != nil {
		return err
	}
	if submitted, _ := run.Progress(); submitted == 0 {
		a.io.Message("there are no inputs, so nothing ran")
	} else if o.outDir != "" {
		work.TellSaved(a.io, conn, o.outDir)
	}
	if failed > 0 {
		if o.FoldCall != "" { // fold the results of the other inputs
			if _, err := run.Handle().Wait(ctx); err != nil {
				return a.mapFailed(ctx, conn, src, run, err)
			}
		}
		bar.End()
		if o.outDir != "" && !o.KeepFailedFiles {
			a.io.Message("a failed run keeps its files only with --keep-failed-files")
		}
		hasFiles := !o.Here && (o.InputFiles != nil || len(o.Shared) > 0)
		return a.withFirstCause(ctx, conn, run.ID, results, results.failedInputsError(run.ID, failed, hasFiles))
	}
	// No fold, or its value would be incomplete.
	if o.FoldCall == "" || results.sideEvents.failedJoined > 0 {
		return nil
	}
	info, err := run.Fold(ctx)
	bar.End()
	if _, failed := errors.AsType[*tasks.TaskError](err); failed {
		a.io.Message(`the fold %s of job %s failed, so its total in namespace %s is incomplete; "farm job retry %[2]s" folds the missing results`,
			o.FoldCall, run.ID, o.FoldNamespace)
	}
	if err != nil {
		return a.mapFailed(ctx, conn, src, run, err)
	}
	if j, err := conn.JobHandle(run.ID).Get(ctx); err == nil {
		a.tellFoldOrder(j)
	}
	return a.showFold(info, o.json)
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

// mapFailed turns the error of a map into the error of the command.
func (a *actions) mapFailed(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, err error) error {
	a.adviseEarlyEnd(ctx, conn, run, err)
	if ctx.Err() != nil || errors.Is(err, cmdline.ErrSilent) {
		return err
	}
	return work.TaskEnd(a.io, src, nil, err, "")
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
