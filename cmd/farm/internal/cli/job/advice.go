package job

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/internal/base/text/present"
	"farm/internal/work/warning"
	"farm/tasks"
)

// The functions of this file give advice before and after a job. They only write to standard error,
// and change no job, no result and no exit code. They ignore a farm that does not answer, because
// the command reports that elsewhere.

// adviseBefore gives the advice for a job that is about to start. total is the number of its
// inputs, or 0 if that is not known.
func (a *actions) adviseBefore(ctx context.Context, conn *connect.Connection, opts *jobOptions, total int64) {
	a.tellKeptOptions(ctx, conn, opts)
	a.tellEarlierResults(ctx, conn, opts)
	a.warnOfOverwriting(ctx, conn, opts)
	_, setsPath := opts.Env["PATH"]
	// On other workers, the command can lack the search paths that it has on this machine.
	if len(opts.Command) > 0 && !opts.Here && !setsPath && !opts.hasOwnWorkers(conn) {
		work.WarnOfEnvironment(a.io, opts.Command, opts.Shell || opts.Bash)
	}
	a.tellFewerSlots(ctx, conn, opts, total)
}

// adviseAfter gives the advice at the end of the command, whatever the outcome of its job.
func (a *actions) adviseAfter(ctx context.Context, conn *connect.Connection, opts *jobOptions, run *tasks.MapRun, results *resultFile) {
	isStage := len(opts.earlierJobs()) > 0
	switch submitted, _ := run.Progress(); {
	case submitted == 0 || ctx.Err() != nil: // nothing has run, or the command was interrupted
	case isStage && !opts.detach:
		a.tellOfPipeline(ctx, conn, run.ID)
	case opts.Reuse && !isStage && !opts.isFollowed: // a stage knows what it reuses only when the earlier results are there
		a.tellOfReuse(ctx, conn, run.ID)
	}
	// A doubt is a reason why a reused or continued result can be out of date.
	for _, doubt := range run.Doubts() {
		a.io.Message("%s", doubt)
	}
	a.tellFolderProblems(ctx, conn, opts, run.ID, results)
	a.tellKeptFiles(ctx, conn, run.ID, results)
	if !opts.detach {
		a.tellOfWorkers(ctx, conn, run.ID, adviceToRepeat)
	}
}

// adviseSubmitted tells the user how to follow a detached job, and how the job handles failures and
// created files.
func (a *actions) adviseSubmitted(ctx context.Context, conn *connect.Connection, opts *jobOptions, run *tasks.MapRun, job *tasks.Job) {
	submitted, _ := run.Progress()
	if opts.isFollowed { // the last command of the pipe reports on all jobs
		a.io.Message("submitted job %s with %d %s", job.ID, submitted, present.Noun(int(submitted), "input"))
		return
	}
	if connect.IsPipe(a.io.OutFile()) { // a script takes the ID, as with $(…)
		a.io.Message("submitted job %s with %d %s", job.ID, submitted, present.Noun(int(submitted), "input"))
		a.tellIfStuck(ctx, conn, job.ID)
		a.farm.WarnLocalFarmStops(conn)
		return
	}
	a.io.Message("submitted %d %s in %d %s; \"farm job wait %s\" waits for the end, and \"farm job results %[5]s\" prints the results",
		submitted, present.Noun(int(submitted), "input"), job.Total, present.Noun(int(job.Total), "task"), job.ID)
	a.tellFailureLimit(job)
	if job.KeepFiles {
		a.io.Message(`the farm keeps any files that the inputs create; "farm job results --out-dir FOLDER %s" writes them`, job.ID)
	}
	a.tellIfStuck(ctx, conn, job.ID)
	a.farm.WarnLocalFarmStops(conn)
}

// adviseFailedInput describes the input whose failure has ended a job.
func (a *actions) adviseFailedInput(ctx context.Context, conn *connect.Connection, opts *jobOptions, jobID string, input *tasks.InputError) {
	state := "is cancelled"
	if j, err := conn.JobHandle(jobID).Get(ctx); err == nil && j.State == "failed" { // it had ended before
		state = "has failed"
	}
	switch {
	case opts.display.failure != nil:
		opts.display.failure(input)
		a.io.Message("job %s %s", jobID, state)
	case opts.getsProducts: // the function gets earlier results, and not the input
		a.io.Message("%s failed; job %s %s", describeFailed(input), jobID, state)
	default:
		a.io.Message("%s failed, with the value %s; job %s %s", warning.InputName(input.Position), shortenText(string(input.Input)), jobID, state)
	}
	if opts.withInputs {
		a.io.Message("with --max-failures -1 the job continues, and the output has the error beside each failed input")
	}
	if place := opts.inputs.Locate(int64(input.Position)); place != "" {
		a.io.Message("input %d is on %s", input.Position, place)
	}
	if opts.outDir != "" {
		work.TellSavedUntil(a.io, conn, opts.outDir, jobID, input.Position)
	}
}

// adviseEarlyEnd tells the user whether the job still runs after an error of its map, and how to
// continue the job.
func (a *actions) adviseEarlyEnd(ctx context.Context, conn *connect.Connection, run *tasks.MapRun, err error) {
	if ctx.Err() != nil && a.fleet == nil {
		if advised := a.adviseEndOfStage(ctx, conn, run.ID); advised {
			return
		}
	}
	switch submitted, _ := run.Progress(); {
	case isDetached(ctx):
		a.tellDetached(ctx, conn, run.ID)
	case errors.Is(context.Cause(ctx), syscall.EPIPE): // the reader of standard output has ended
		a.io.Message("cancelled job %s, unless another command has continued it; to continue it, repeat the command with \"--id %[1]s\" among its flags", run.ID)
	case ctx.Err() != nil:
		a.io.Message("cancelled job %s; to continue it, repeat the command with \"--id %[1]s\" among its flags", run.ID)
	case errors.Is(err, tasks.ErrDenied) && submitted > 0:
		a.io.Message(`job %s may still run; with a valid token, "farm job show %[1]s" shows it`, run.ID)
	case !errors.Is(err, tasks.ErrIncomplete) && !errors.Is(err, tasks.ErrConflict):
		// ErrIncomplete and ErrConflict get no advice, because the same command would fail again.
		a.tellIfIncomplete(ctx, conn, run.ID)
	}
}

// tellEarlierResults warns if the command continues a job that has results, which it does not
// compute again.
func (a *actions) tellEarlierResults(ctx context.Context, conn *connect.Connection, opts *jobOptions) {
	if opts.ID == "" {
		return
	}
	if j, err := conn.JobHandle(opts.ID).Get(ctx); err == nil && j.Done > 0 { // the map itself reports a farm that does not answer
		a.io.Message("job %s began at %s and keeps %d earlier %s; to compute everything again, use another --id",
			j.ID, j.Created.Local().Format(time.DateTime), j.Done, present.Noun(int(j.Done), "result"))
	}
}

// tellFailureLimit tells the user what failed inputs do to a detached job.
func (a *actions) tellFailureLimit(j *tasks.Job) {
	switch {
	case j.StopAfter <= 0: // no limit
		a.io.Message("the job continues after failed inputs; --max-failures sets a limit")
	case j.StopAfter == 1:
		a.io.Message("the job stops at the first failed input")
	default:
		allowed := j.StopAfter - 1
		a.io.Message("the job stops when more than %d %s failed", allowed, present.Noun(allowed, "input"))
	}
}

const terminalAdvice = "With nohup or in tmux, a command outlives its terminal"

// tellDetached tells the user how to return to a job whose command ends.
func (a *actions) tellDetached(ctx context.Context, conn *connect.Connection, id string) {
	if conn.StartedFarm() {
		a.io.Message(`job %s stops, because its local farm ends with this command; to continue it, repeat the command with "--id %[1]s" among its flags. %s`, id, terminalAdvice)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobPollInterval)
	defer cancel()
	// Incomplete is empty if the job has received all its inputs.
	if j, err := conn.JobHandle(id).Get(ctx); err == nil && j.Incomplete == "" {
		a.io.Message(`job %s continues; "farm job results %[1]s" prints its results, and so does the same command with "--id %[1]s"`, id)
	} else {
		a.io.Message(`job %s continues with the inputs that it has; to send the others, repeat the command with "--id %[1]s" among its flags`, id)
	}
	if a.fleet != nil {
		a.io.Message("the workers of %s end with this command, so the job has only the other workers of the farm. %s", a.fleet.Flag(), terminalAdvice)
	}
}

// discardedText returns the number of a job's discarded files, or "" if there are none.
func discardedText(j *tasks.Job) string {
	files := fmt.Sprintf("%d created %s", j.DiscardedFiles, present.Noun(int(j.DiscardedFiles), "file"))
	switch {
	case j.DiscardedFiles > 0 && j.MoreDiscarded:
		return "at least " + files
	case j.DiscardedFiles > 0:
		return files
	case j.MoreDiscarded:
		return "some created files"
	}
	return ""
}

// tellDiscarded warns if a job has discarded files.
func (a *actions) tellDiscarded(j *tasks.Job) {
	switch files := discardedText(j); {
	case files == "":
		return
	case j.KeepFiles:
		a.io.Message("warning: job %s has discarded %s in the private HOME; %s", j.ID, files, work.HomeAdvice)
	default:
		a.io.Message("warning: job %s has discarded %s; to get the files, run the work again with --out-dir FOLDER or --keep-files", j.ID, files)
	}
}
