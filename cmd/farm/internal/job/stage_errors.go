package job

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"farm/cmd/farm/internal/connect"
	"farm/internal/base/text"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// skippedError returns the error of a stage that has skipped the input at a position. It names the first cause, and the ways on.
func skippedError(ctx context.Context, conn *connect.Connection, stage string, position uint64) error {
	retry := fmt.Sprintf(`"farm job retry %s" finishes the whole pipeline`, stage)
	job, cause, err := conn.JobHandle(stage).FirstCause(ctx, position)
	switch {
	case err != nil:
		return fmt.Errorf("job %s has skipped %s, for which an earlier job had no result; %s", stage, text.Input(position), retry)
	case cause == nil:
		return fmt.Errorf(`job %s has not run, because job %s has not succeeded; "farm job show %[2]s" has the reason`, stage, job)
	case errors.Is(cause, tasks.ErrCancelled):
		return fmt.Errorf("job %s lacks results, because %s was cancelled in job %s; %s", stage, describeFailed(cause), job, retry)
	}
	return fmt.Errorf("job %s lacks results, because %s has failed in job %s: %s\nAfter a repair, repeat the pipeline. After a passing fault, %s",
		stage, describeFailed(cause), job, strings.TrimSpace(failureText(cause.Err)), retry)
}

// describeFailed names what has failed, with the value of an input.
func describeFailed(e *tasks.InputError) string {
	switch {
	case e.Fold:
		return "the fold"
	case e.Joined:
		return "task " + e.Task
	case len(e.Input) == 0 || string(e.Input) == "null":
		return text.Input(e.Position)
	}
	return fmt.Sprintf("%s, %s,", text.Input(e.Position), shortenText(string(e.Input)))
}

// withFirstCause returns the error of a job with failed inputs. If it has skipped one of them, that error names the first cause.
func (a *actions) withFirstCause(ctx context.Context, conn *connect.Connection, job string, r *resultFile, failed error) error {
	if r.side.firstSkipped == nil {
		return failed
	}
	a.io.Message("%v", failed)
	return skippedError(ctx, conn, job, *r.side.firstSkipped)
}

// adviseEndOfStage is adviseEarlyEnd for a stage that has all its inputs. It reports false for any other job.
func (a *actions) adviseEndOfStage(ctx context.Context, conn *connect.Connection, id string) bool {
	isDetached := detached(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	j, err := conn.InspectJob(ctx, id)
	if err != nil || !j.IsStage() {
		return false
	}
	if j.Incomplete == "" && isDetached {
		a.io.Message(`job %s continues with its pipeline whenever the farm runs; "farm job results %[1]s" prints its results`, id)
		return true
	}
	if j.Incomplete == "" {
		a.io.Message(`cancelled job %s; "farm job retry %[1]s" continues it`, id)
	}
	a.tellStillRunning(j)
	return j.Incomplete == ""
}

// tellStillRunning names the earlier jobs of a stage that go on without its command.
func (a *actions) tellStillRunning(j *tasks.Job) {
	var ids []string
	for _, stage := range connect.StagesBefore(j) {
		if stage.Finished.IsZero() {
			ids = append(ids, stage.ID)
		}
	}
	if len(ids) > 0 {
		a.io.Message(`still running in the farm: the earlier %s %s; "farm job cancel %s" ends that work`,
			present.Noun(len(ids), "job"), strings.Join(ids, ", "), strings.Join(ids, " "))
	}
}

// tellOfPipeline reports at the end of a stage what the jobs of its pipeline have reused, and which of them still run.
func (a *actions) tellOfPipeline(ctx context.Context, conn *connect.Connection, id string) {
	j, err := conn.InspectJob(ctx, id)
	if err != nil { // the map itself reports a farm that does not answer
		return
	}
	for _, stage := range append(connect.StagesBefore(j), j) {
		if stage.Reuse {
			a.io.Message("job %s: reused %s", stage.ID, reuseText(stage))
		}
		if stage.Reused > 0 && stage.ID != id {
			a.warnOfChangedFile(ctx, conn, stage.ID)
		}
	}
	if j.Reused > 0 {
		a.warnOfRefresh(ctx, conn, id)
	}
	a.tellStillRunning(j)
}
