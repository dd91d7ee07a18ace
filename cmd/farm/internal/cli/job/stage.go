package job

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text"
	"farm/internal/work/names"
)

// This file prepares a stage of a pipeline, which is a job that names earlier jobs with --from,
// --from-all or --after. The ID of an earlier job can come through a shell pipe. Package tasks
// makes most checks of the earlier jobs.

// pipedID stands for the job whose ID is on standard input.
const pipedID = "-"

// pipeLead is the time by which one command of a shell pipe can start before another.
const pipeLead = time.Second

// maxPipedBytes is the number of bytes of standard input that can belong to an ID.
const maxPipedBytes = 4096

// stageFlags returns the flags that name earlier jobs.
func (o *jobOptions) stageFlags() []cli.Flag {
	fromHelp := "Its output is the standard input, and its created files are in the folder"
	fromAllHelp := "with all its outputs in order as standard input, and all its created files"
	groupHelp := "with the outputs and files of the inputs that have this value"
	if o.verb == "map" {
		groupHelp = "and pass the results of the inputs that have this value as a slice"
		fromHelp = "The function gets its result"
		fromAllHelp = "and pass all its results as a slice"
	}
	return []cli.Flag{
		cmdline.RepeatedFlag("from", "take the inputs of the earlier `JOB`, and run each as soon as it has succeeded there. "+fromHelp+
			". - reads the ID from standard input; several --from join their jobs", &o.From),
		cmdline.RepeatedFlag("group-by", "with --from: run once for each different value of the placeholder `KEY`, such as {sample}, "+groupHelp+"; may be repeated", &o.GroupBy),
		&cli.BoolFlag{Name: "pass-files", Usage: "pass the files of the earlier jobs on to later stages, also those that a run has not changed", Destination: &o.PassFiles},
		cmdline.RepeatedFlag("from-all", "run when the earlier `JOB` has succeeded, "+fromAllHelp+". JOB can be -; may be repeated", &o.FromAll),
		cmdline.RepeatedFlag("after", "run when the earlier `JOB` has succeeded, without its results. JOB can be -; may be repeated", &o.After),
	}
}

// earlierJobs returns the values of the flags for earlier jobs.
func (o *jobOptions) earlierJobs() []string { return slices.Concat(o.From, o.FromAll, o.After) }

// readStage checks the flags for earlier jobs against those for inputs, and decides where the
// inputs come from.
func (o *jobOptions) readStage(c *cli.Context) error {
	in := &o.inputs
	in.stdinHasID = slices.Contains(o.earlierJobs(), pipedID)
	o.getsProducts = len(o.From)+len(o.FromAll) > 0
	// With only --from-all, a command can have inputs of its own, but a function cannot.
	in.fromFarm = len(o.From) > 0 || (o.getsProducts && o.verb == "map")
	switch {
	case slices.Contains(o.earlierJobs(), ""):
		return usage.Errorf("%s: the ID of an earlier job is empty; the command that was to print it has failed", o.verb)
	case len(o.GroupBy) > 0 && len(o.From) == 0:
		return usage.Errorf("%s: --group-by groups the inputs of an earlier job, so it needs --from", o.verb)
	case !in.fromFarm:
		return nil
	case len(o.From) > 0 && (c.IsSet("in") || len(in.sweep.patterns) > 0):
		return usage.Errorf("%s: --from takes the inputs of the earlier job, so leave out --in and --files; --grid combines each of them with further values, "+
			"and --from-all and --after go with inputs of a command's own", o.verb)
	case in.namedByFlag && len(o.From) == 0:
		return usage.Errorf("map: with --from-all the function gets the results in place of an input, so leave out --in, --files and --grid; " +
			"--from adds the result of each input of another job")
	}
	return refuseDataFlags(o.verb, c, "an earlier job")
}

// followPipe replaces - among the earlier jobs by the ID on standard input. It reads to the end, so
// a command never starts before the earlier one has succeeded in submitting its job. The caller
// must call release when it no longer needs the farm.
func (a *actions) followPipe(ctx context.Context, opts *jobOptions) (release func(), err error) {
	read := func() error {
		opts.pipeBegan = time.Now().Add(-pipeLead)
		data, err := a.readPipe(ctx, opts)
		if err != nil || (opts.inputs.Preview && opts.takePreview(data)) {
			return err
		}
		id, err := idIn(data, opts.verb)
		opts.pipedJob = id
		for _, jobs := range [][]string{opts.From, opts.FromAll, opts.After} {
			for i := range jobs {
				if jobs[i] == pipedID {
					jobs[i] = id
				}
			}
		}
		return err
	}
	switch {
	case !opts.inputs.stdinHasID:
		return func() {}, nil
	case opts.inputs.fromStdin():
		return nil, usage.Errorf("%s: standard input has the ID of the earlier job, so name the inputs with --in FILE, --files or --grid, "+
			"or take those of that job with --from", opts.verb)
	case opts.noSandbox: // the command must start its own farm, and cannot take over the pipe's
		return func() {}, read()
	}
	return a.farm.FollowPipe(ctx, opts.addr, read)
}

// readPipe returns what the command before this one has printed.
func (a *actions) readPipe(ctx context.Context, opts *jobOptions) ([]byte, error) {
	if a.io.InTerm {
		return nil, usage.Errorf("%s: - reads the ID of a job from a pipe, as in: farm run --detach ... | farm %[1]s --from - ...", opts.verb)
	}
	limit := int64(maxPipedBytes)
	if opts.inputs.Preview {
		limit = maxPreviewBytes
	}
	var data []byte
	done := make(chan error, 1)
	go func() { // a read cannot be interrupted, so it runs in a goroutine
		var err error
		data, err = io.ReadAll(io.LimitReader(a.io.In, limit))
		done <- err
	}()
	select {
	case err := <-done:
		return data, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// idIn returns the one word in the output of the command before this one.
func idIn(data []byte, verb string) (string, error) {
	switch words := strings.Fields(string(data)); {
	case len(words) == 0:
		return "", usage.Errorf("%s: standard input has no ID of a job, so nothing runs; the command before this one must succeed, with --detach", verb)
	case len(words) > 1 || strings.HasPrefix(words[0], "{"):
		return "", usage.Errorf("%s: standard input must have only the ID of one job, but begins with %s; "+
			"the command before this one needs --detach, without --json; --preview must be in all stages or in none",
			verb, names.Quote(text.Clip(strings.TrimSpace(string(data)), maxPipedBytes)))
	default:
		return words[0], nil
	}
}

// checkStage makes the checks of a stage that only the command can make. It counts the inputs that
// come from the farm.
func (a *actions) checkStage(ctx context.Context, conn *connect.Connection, opts *jobOptions, in *datafile.Inputs) error {
	for i, id := range opts.earlierJobs() {
		earlier, err := conn.JobHandle(id).Get(ctx)
		if err != nil {
			return nil //nolint:nilerr // package tasks reports the error when it starts the job
		}
		if opts.hasFleet() && earlier.Finished.IsZero() {
			return usage.Errorf(`%s: the workers of %s would serve only this stage, but job %s has not ended. Start "farm worker %[2]s" for the whole `+
				`pipeline and leave the flag out here, or run the earlier stages to their end first`, opts.verb, opts.slurm.FleetFlag(), id)
		}
		if i == 0 && len(opts.From) > 0 { // the stage has the inputs of the first job of --from
			in.Total = int64(earlier.Inputs)
		}
		// A local farm holds (pauses) the jobs of earlier commands when it starts.
		if err := a.farm.ContinueHeld(ctx, conn.Client, earlier); err != nil {
			return err
		}
	}
	changesInputs := len(opts.GroupBy) > 0 || in.Lines != nil
	if !opts.inputs.fromFarm || (opts.checkInput == nil && !changesInputs) {
		return nil
	}
	in.Total = 0
	return opts.inputs.checkAll(ctx, conn.Map(opts.Map, in.Lines).Inputs(ctx), func(position int64, input json.RawMessage) error {
		in.Total++
		if opts.checkInput == nil {
			return nil
		}
		return opts.checkInput(position, input)
	})
}
