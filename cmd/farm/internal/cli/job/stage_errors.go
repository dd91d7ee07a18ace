package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file handles the end of a stage of a pipeline. It traces skipped inputs back to the earlier
// job in which they have failed, and decides what becomes of unfinished earlier jobs.

// skippedError returns the error of a stage that has skipped the input at a position, because an
// earlier job has no result for it. The error names the original failure and the remedies.
func skippedError(ctx context.Context, conn *connect.Connection, stageID string, position uint64) error {
	retry := fmt.Sprintf(`"farm job retry %s" finishes the whole pipeline`, stageID)
	causeJob, cause, err := conn.JobHandle(stageID).FirstCause(ctx, position)
	switch {
	case err != nil:
		return fmt.Errorf("job %s has skipped %s, for which an earlier job had no result; %s", stageID, warning.InputName(position), retry)
	case cause == nil:
		return fmt.Errorf(`job %s has not run, because job %s has not succeeded; "farm job show %[2]s" has the reason`, stageID, causeJob)
	case errors.Is(cause, tasks.ErrCancelled):
		return fmt.Errorf("job %s lacks results, because %s was cancelled in job %s; %s", stageID, describeFailed(cause), causeJob, retry)
	}
	if j, err := conn.InspectJob(ctx, causeJob); err == nil { // a generated ID does not tell the user which stage it is
		causeJob += " (" + present.Visible(shortenText(cmp.Or(j.Command, j.Call))) + ")"
	}
	reason := failureText(cause.Err)
	if cause.Err != nil && cause.Err.Kind == "exit" { // the message already has the word "exit"
		reason = cause.Err.Message
	}
	return fmt.Errorf("job %s lacks results, because %s has failed in job %s: %s\nAfter a repair, repeat the pipeline. After a passing fault, %s",
		stageID, describeFailed(cause), causeJob, strings.TrimSpace(reason), retry)
}

// describeFailed names what has failed, with the value of an input.
func describeFailed(e *tasks.InputError) string {
	switch {
	case e.Fold:
		return "the fold"
	case e.Joined:
		return "task " + e.Task
	case len(e.Input) == 0 || string(e.Input) == "null":
		return warning.InputName(e.Position)
	}
	return fmt.Sprintf("%s, %s,", warning.InputName(e.Position), shortenText(string(e.Input)))
}

// withFirstCause returns the error of a job whose inputs lack results, which is usually failedErr.
// If the job has skipped an input, it prints failedErr, and returns an error that names the failure
// in the earlier job.
func (a *actions) withFirstCause(ctx context.Context, conn *connect.Connection, jobID string, results *resultFile, failedErr error) error {
	if results.sideEvents.firstSkipped == nil {
		return failedErr
	}
	a.io.Message("%v", failedErr)
	return skippedError(ctx, conn, jobID, *results.sideEvents.firstSkipped)
}

// adviseEndOfStage tells the user, after a signal, how to continue a stage that has all its inputs.
// For any other job it prints nothing, and reports false.
func (a *actions) adviseEndOfStage(ctx context.Context, conn *connect.Connection, id string) bool {
	isDetached := isDetached(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	j, err := conn.InspectJob(ctx, id)
	if err != nil || !j.IsStage() || j.Incomplete != "" {
		return false
	}
	if isDetached {
		a.io.Message(`job %s continues with its pipeline whenever the farm runs; "farm job results %[1]s" prints its results`, id)
	} else {
		a.io.Message(`cancelled job %s; "farm job retry %[1]s" continues it`, id)
	}
	return true
}

// leaveEarlierJobs deals with the earlier jobs that are still unfinished when the command of a
// stage ends. failure is the error of the command, or nil.
//
// Usually these jobs go on, and the command names them. But after Ctrl-C or an error, the user will
// repeat the shell pipe, and the old jobs of that pipe can be in the way. On a local farm that
// stops now, they would run ahead of the new jobs at its next start. With --here, they would write
// the same files. In these two cases the command cancels them.
//
// A job always goes on if another stage waits for it. So does a job that is older than the pipe,
// such as one whose ID is in a shell variable, because the repeated pipe needs it.
func (a *actions) leaveEarlierJobs(ctx context.Context, conn *connect.Connection, opts *jobOptions, failure error) {
	if isDetached(ctx) || errors.Is(failure, tasks.ErrUnavailable) || (opts.detach && failure == nil) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	var running, cancelled []string
	for _, id := range opts.earlierJobs() {
		j, err := conn.InspectJob(ctx, id)
		if err != nil { // the map itself has reported it
			continue
		}
		// Later stages come first, so that a cancelled stage no longer keeps its earlier jobs.
		for _, earlier := range slices.Backward(append(connect.StagesBefore(j), j)) {
			if !isOngoing(earlier) || slices.Contains(running, earlier.ID) {
				continue
			}
			isOfPipe := id == opts.pipedJob && earlier.Created.After(opts.pipeBegan)
			// Only a job with --here has a Folder.
			isInTheWay := failure != nil && isOfPipe && (conn.IsTemporary() || earlier.Folder != "")
			if isInTheWay && !mayBeAwaited(ctx, conn, earlier.ID, cancelled) {
				a.cancelJob(ctx, conn, earlier.ID)
				cancelled = slices.Insert(cancelled, 0, earlier.ID)
			} else {
				running = slices.Insert(running, 0, earlier.ID)
			}
		}
	}
	list := func(ids []string) string { return present.Noun(len(ids), "job") + " " + strings.Join(ids, ", ") }
	if len(cancelled) > 0 {
		a.io.Message("cancelled the earlier %s of the pipe", list(cancelled))
	}
	if len(running) > 0 {
		where := "still running in the farm"
		if conn.IsTemporary() {
			where = "to be continued when a farm runs in this folder"
		}
		a.io.Message(`%s: the earlier %s; "farm job cancel %s" ends that work`, where, list(running), strings.Join(running, " "))
	}
}

// mayBeAwaited reports whether an unfinished stage other than the cancelled ones depends on a job.
// It also reports true if the farm does not answer. It inspects the job itself, because only that
// answer lists all branches that follow the job.
func mayBeAwaited(ctx context.Context, conn *connect.Connection, id string, cancelled []string) bool {
	j, err := conn.InspectJob(ctx, id)
	return err != nil || slices.ContainsFunc(j.Stages(), func(later *tasks.Job) bool {
		return isOngoing(later) && !slices.Contains(cancelled, later.ID) && slices.Contains(slices.Concat(later.Earlier()), id)
	})
}

// isOngoing reports whether a job has neither ended nor begun to end.
func isOngoing(j *tasks.Job) bool { return j.Finished.IsZero() && !j.Cancelling && j.Stopped == "" }

// tellOfPipeline reports at the end of a stage what the jobs of its pipeline have reused.
func (a *actions) tellOfPipeline(ctx context.Context, conn *connect.Connection, id string) {
	j, err := conn.InspectJob(ctx, id)
	if err != nil { // the map itself reports a farm that does not answer
		return
	}
	for _, stage := range append(connect.StagesBefore(j), j) {
		if stage.Reuse && (stage.ID == id || !stage.Finished.IsZero()) {
			a.io.Message("job %s: reused %s", view.StageName(stage), reuseText(stage))
		}
		if stage.Reused > 0 && stage.ID != id {
			a.warnOfChangedFile(ctx, conn, stage.ID)
		}
	}
	if j.Reused > 0 {
		a.warnOfRefresh(ctx, conn, id)
	}
}
