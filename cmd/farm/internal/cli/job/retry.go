package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/command/named"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// retryOptions are the flags of "farm job retry".
type retryOptions struct {
	tasks.RetryOptions
	// Timeout (--timeout) only raises the time limit of an attempt. With other verbs, the same flag
	// limits the wait for the farm, so scripts pass a short value that must not cut their inputs
	// short.
	Timeout time.Duration
	// attemptTimeout (--attempt-timeout) replaces the limit, also by a lower one.
	attemptTimeout time.Duration
}

func (a *actions) jobRetryCommand() *cli.Command {
	var opts retryOptions
	var ignored []string
	flags := cmdline.OptionFlags(&opts)
	cmdline.Reword(flags, "timeout", "stop an attempt that takes longer than `TIME` (default: 10m)",
		"raise the time limit of an attempt to `TIME`. Inputs with a higher limit, or without one, stay as they are")
	flags = append(flags, retryLimitFlag(), raiseRetriesFlag(),
		&cli.BoolFlag{Name: "fold-any-order", Usage: "add the new results to the total of the fold, instead of folding all results again in the order of the inputs", Destination: &opts.FoldAnyOrder},
		cmdline.RepeatedFlag("ignore-changes", "for a job with --here: keep its results although the files that match `PATTERN` have changed; may be repeated", &ignored),
		cmdline.DurationFlag("attempt-timeout", "set the time limit of an attempt to `TIME`, even if that is less than before", &opts.attemptTimeout))
	return &cli.Command{
		Name: "retry", Usage: "run the failed inputs of jobs again", UsageText: "farm job retry [flags] ID...", Flags: cmdline.ClientFlags(flags...),
		Description: "Run each failed or cancelled input again, and fold the result if the job has a fold. Existing results stay, and " +
			"each input counts once. The inputs continue from their checkpoints, and keep their options except for the CPUs, the memory, the retries and the time limit. " +
			"For a stage of a pipeline, the command retries all stages, the earliest first; new limits apply to that stage and the earlier ones. " +
			"\"farm job wait\" waits for the end. A job that has not received the end of its input is refused: repeat its \"farm map\" with --id instead.",
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			if err := cmdline.CheckOptions("job retry", &opts); err != nil {
				return err
			}
			if opts.Timeout != 0 && opts.attemptTimeout != 0 {
				return usage.Errorf("job retry: use either --timeout or --attempt-timeout")
			}
			// The retry of a job with --here stops at a changed file, unless that file is ignored.
			return cmdline.ForEach(named.WithCheckedRetries(ctx, ignored), a.io, args, func(ctx context.Context, id string) (func() error, error) {
				return a.retryJob(ctx, conn, c, &opts, id)
			})
		}),
	}
}

// retryJob retries one job, and returns a function that prints the outcome.
func (a *actions) retryJob(ctx context.Context, conn *connect.Connection, c *cli.Context, opts *retryOptions, id string) (func() error, error) {
	if err := changeFailureLimit(ctx, conn, c, id); err != nil {
		return nil, err
	}
	if err := raiseRetries(ctx, conn, c, id); err != nil {
		return nil, err
	}
	before, err := conn.InspectJob(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(before.Stages()) > 0 {
		return a.retryPipeline(ctx, conn, c, opts, before)
	}
	timeout, err := a.newTimeout(ctx, conn, opts, before)
	if err != nil {
		return nil, err
	}
	// With --here, the retry can overwrite the files of a later job in the same folder.
	a.farm.WarnOfLater(ctx, conn.Client, before)
	after, err := conn.RetryJobWithTimeout(ctx, id, opts.RetryOptions, timeout)
	changesLimits := timeout != 0 || opts.RetryOptions != tasks.RetryOptions{} || c.IsSet("retries")
	if errors.Is(err, tasks.ErrIncomplete) && changesLimits {
		return nil, fmt.Errorf("%w; that command can raise --timeout, --retries, --memory and --cpus", err)
	}
	if err != nil {
		return nil, err
	}
	// Job.Retries counts how often the whole job has been retried, so it stays equal if nothing
	// runs again. A wrong total of the fold then stays wrong.
	if wrongTotal := after.FoldError(); wrongTotal != nil && after.Retries == before.Retries {
		return nil, wrongTotal
	}
	return func() error {
		retried := after.Retries > before.Retries
		if !retried && after.Finished.IsZero() {
			a.io.Message(`job %s has no failed inputs, so nothing runs again; to change the options of those that wait, first use "farm job cancel %[1]s"`, id)
		}
		stoppedAtLimit := before.StopAfter > 0 && before.Stopped != ""
		if retried && stoppedAtLimit && !c.IsSet("max-failures") {
			a.io.Message("job %s has stopped at its limit of failures, and stops there again if the same inputs fail; --max-failures -1 runs all inputs", id)
		}
		if runsHere := before.Folder != ""; retried && runsHere {
			a.tellOfBatchEnvironment(ctx, conn, id)
		}
		return a.io.PrintObject(c.Bool("json"), view.Job(after), func() { a.tellState(after) })
	}, nil
}

// retryPipeline is retryJob for a job in a pipeline, of which the farm retries all stages. before
// is that job as InspectJob has returned it.
func (a *actions) retryPipeline(ctx context.Context, conn *connect.Connection, c *cli.Context, opts *retryOptions, before *tasks.Job) (func() error, error) {
	// retryJob has raised the retries of the job itself.
	for _, stage := range connect.StagesBefore(before) {
		if stage.State == "succeeded" {
			continue
		}
		if err := raiseRetries(ctx, conn, c, stage.ID); err != nil {
			return nil, err
		}
	}
	retriesBefore := map[string]uint64{}
	for _, stage := range before.Stages() {
		retriesBefore[stage.ID] = stage.Retries
		a.farm.WarnOfLater(ctx, conn.Client, stage)
	}
	options := opts.RetryOptions
	options.LeastTimeout = opts.Timeout // the stages can have different limits
	after, err := conn.RetryJobWithTimeout(ctx, before.ID, options, opts.attemptTimeout)
	if err != nil {
		return nil, err
	}
	isRetried := func(stage *tasks.Job) bool { return stage.Retries > retriesBefore[stage.ID] }
	retried := slices.ContainsFunc(after.Stages(), isRetried)
	if wrongTotal := after.FoldError(); wrongTotal != nil && !retried {
		return nil, wrongTotal
	}
	return func() error {
		if !retried {
			a.io.Message("the pipeline of job %s has no failed inputs, so nothing runs again", after.ID)
		}
		return a.io.PrintObject(c.Bool("json"), view.Job(after), func() {
			for _, stage := range after.Stages() {
				a.tellState(stage)
			}
		})
	}, nil
}

// tellState describes a job after its retry.
func (a *actions) tellState(j *tasks.Job) {
	verb := "is"
	if j.State == "succeeded" || j.State == "failed" {
		verb = "has"
	}
	a.io.Message("job %s %s %s: %s inputs done", view.StageName(j), verb, j.State, view.DoneText(j))
}

// newTimeout returns the time limit for the retried inputs of a job, or 0 if they keep theirs.
func (a *actions) newTimeout(ctx context.Context, conn *connect.Connection, opts *retryOptions, j *tasks.Job) (time.Duration, error) {
	if opts.Timeout == 0 {
		return opts.attemptTimeout, nil
	}
	limit, err := highestTimeout(ctx, conn, j)
	if err != nil {
		return 0, err
	}
	const remedy = "--timeout only raises a limit, and --attempt-timeout sets one"
	switch {
	case limit == taskopts.NoTimeLimit:
		a.io.Message("the inputs of job %s still have no time limit: %s", j.ID, remedy)
	case limit > opts.Timeout:
		a.io.Message("the inputs of job %s keep their time limit of %v: %s", j.ID, limit, remedy)
	default:
		return opts.Timeout, nil
	}
	return 0, nil
}

// highestTimeout returns the highest time limit among the first task of a job and its newest failed
// and cancelled tasks, whose limits an earlier retry can have changed. The tasks of the fold do not
// count.
func highestTimeout(ctx context.Context, conn *connect.Connection, job *tasks.Job) (highest time.Duration, err error) {
	firstTask, err := conn.MapOptions(ctx, job.ID)
	if err != nil {
		return 0, err
	}
	if firstTask != nil {
		highest = taskopts.TimeLimit(firstTask.Timeout, job.Kind == string(kinds.Command))
	}
	for _, state := range []tasks.State{tasks.Failed, tasks.Cancelled} {
		newest, err := conn.List(ctx, tasks.Filter{Job: job.ID, State: state, Limit: 1})
		if err != nil {
			return 0, err
		}
		for _, listed := range newest {
			t, err := conn.Get(ctx, listed.ID)
			if errors.Is(err, tasks.ErrNotFound) {
				continue
			}
			if err != nil {
				return 0, err
			}
			// In a map, only the tasks of the fold have a namespace. In any other job, for which
			// firstTask is nil, each task can have a namespace.
			if ofFold := firstTask != nil && t.Namespace != ""; !ofFold {
				highest = max(highest, taskopts.TimeLimit(t.Options.Timeout, t.Kind == string(kinds.Command)))
			}
		}
	}
	return highest, nil
}

func raiseRetriesFlag() cli.Flag {
	return &cli.IntFlag{Name: "retries", Usage: "let each input try again up to `N` times, if possible on another worker. Inputs with more retries keep them", DefaultText: "the retries of the job"}
}

// raiseRetries gives a job the retries of raiseRetriesFlag, if that is set.
func raiseRetries(ctx context.Context, conn *connect.Connection, c *cli.Context, id string) error {
	if !c.IsSet("retries") {
		return nil
	}
	_, err := conn.RaiseRetries(ctx, id, c.Int("retries"))
	return err
}
