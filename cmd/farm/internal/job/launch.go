package job

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/datafile"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/work"
	"farm/internal/kinds"
	"farm/tasks"
)

// jobOptions are the flags that the commands which start a job have in common.
type jobOptions struct {
	tasks.Map
	verb   string // name of the command, for messages
	inputs inputs
	shared []string // values of --file
	outOptions

	maxFailures int // number of inputs that may fail before the job is cancelled; negative: any number

	folder   *work.Folder // package of a program; nil for other kinds
	noValues bool         // the function returns nothing but an error

	// check is called when the farm is connected, before the job starts. It can be nil.
	check func(context.Context, *connect.Connection) error

	stopReading func() // ends a read of the inputs that waits for a pipe

	addr   string
	detach bool
}

// newJobOptions returns the options of a command before its flags are parsed.
func (a *actions) newJobOptions(verb string) jobOptions {
	return jobOptions{verb: verb, inputs: inputs{Reader: datafile.Reader{Streams: a.io}, sweep: sweep{asText: verb == "run"}}}
}

// flags returns the flags that fill o together with read. own are the further flags of the command.
func (o *jobOptions) flags(own ...cli.Flag) []cli.Flag {
	return cmdline.ClientFlags(slices.Concat(own, o.inputs.flags(), o.outOptions.flags(), datafile.DataFlags(), []cli.Flag{
		&cli.GenericFlag{Name: "fold", Usage: "combine the results with `NS:FUNC`: call the function FUNC in the namespace NS with each of them", Value: cmdline.Setter(o.setFold)},
		&cli.BoolFlag{Name: "fold-any-order", Usage: "with --fold: use each result as soon as it is ready, not in the order of the inputs", Destination: &o.FoldAnyOrder},
		&cli.BoolFlag{Name: "continue", Usage: "with --fold: keep the present variables of the namespace, instead of starting again", Destination: &o.Continue},
		work.FileFlag(&o.shared),
		work.KeepFilesFlag(&o.KeepFiles, "farm job results --out-dir"),
		work.UseFlag(&o.Grants),
		&cli.IntFlag{Name: "max-failures", Usage: "cancel the job when more than `N` inputs have failed; -1 means that any number may fail (default: 0)", Destination: &o.maxFailures},
		&cli.StringFlag{Name: "id", Usage: "choose `ID` as the ID of the job. The same command with the same ID continues the job. The same ID with other code or inputs is an error.", Destination: &o.ID},
		&cli.BoolFlag{Name: "detach", Usage: "submit all inputs and print the ID of the job, instead of waiting for the results. \"farm job results ID\" prints them later", Destination: &o.detach},
	}, cmdline.OptionFlags(&o.Map))...)
}

// read reads the flags that have no destination.
func (o *jobOptions) read(c *cli.Context) error {
	o.addr, o.json = c.String("addr"), c.Bool("json")
	return o.inputs.read(o.verb, c)
}

// validate checks the common options without a farm.
func (o *jobOptions) validate() error {
	switch {
	case o.detach && o.out != "":
		return cmdline.UsageErrorf("%s: use either --detach or --out; \"farm job results --out\" writes the results later", o.verb)
	case o.detach && o.withInputs:
		return cmdline.UsageErrorf("%s: --detach prints no results; use \"farm job results --with-inputs\" later", o.verb)
	case o.detach && o.outDir != "":
		return cmdline.UsageErrorf("%s: --detach writes no files; use --keep-files now, and \"farm job results --out-dir\" later", o.verb)
	case o.withInputs && o.FoldCall != "" && o.out == "":
		return cmdline.UsageErrorf("%s: --fold prints only its own value, so --with-inputs needs --out FILE", o.verb)
	}
	return cmdline.CheckOptions(o.verb, &o.Map)
}

// kind returns the kind of the job's work.
func (o *jobOptions) kind() kinds.Name {
	switch {
	case o.folder != nil:
		return kinds.Program
	case len(o.Command) > 0:
		return kinds.Command
	}
	return kinds.Of("", o.Handler).Name
}

// attach puts the files of a program or command into o.Map. The inputs must be open.
func (o *jobOptions) attach() (err error) {
	o.InputFiles, o.InputDir = o.inputs.sweep.filesOf, o.inputs.sweep.dir
	o.KeepFiles = o.KeepFiles || o.outDir != ""
	if o.Shared, err = work.SharedFiles(o.shared); err != nil {
		return err
	}
	return work.CheckOutDir(o.outDir)
}

// printsResults reports whether the command writes the result of each input.
func (o *jobOptions) printsResults() bool {
	onlyFiles := o.noValues && o.outDir != "" && !o.withInputs && !o.json
	return !o.detach && (o.out != "" || o.FoldCall == "" && !onlyFiles)
}

// launch starts the job that o.Map describes. Unless o.detach is set, it also writes the results
// and waits for the end. src is the cell of the job, or has only the name of its work.
func (a *actions) launch(ctx context.Context, o *jobOptions, src work.Source) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	o.stopReading = stop
	in, err := o.inputs.open(reading)
	if err != nil {
		return err
	}
	if kind := o.kind(); kind == kinds.Program || kind == kinds.Command {
		if err := o.attach(); err != nil {
			return err
		}
	}
	if t := o.inputs.Type; t != nil && t.Tuple {
		o.parameters = t.Names()
	}
	results := a.noResults(o.outOptions)
	if o.printsResults() {
		if results, err = a.openResults(o.outOptions, in.Total); err != nil {
			return err
		}
	}
	defer results.discard()
	conn, err := a.connectFor(ctx, o.addr, src)
	if err != nil {
		return err
	}
	defer conn.Close()
	if o.check != nil {
		if err := o.check(ctx, conn); err != nil {
			return err
		}
	}
	if o.folder != nil {
		if o.Program, err = o.folder.Build(ctx, a.io, conn); err != nil {
			return err
		}
	}
	run, err := o.prepare(ctx, conn, in.Lines, in.Total)
	if err != nil {
		return err
	}
	work.WarnOfWorkers(ctx, a.io, conn, work.Needs{Of: "job", Kind: o.kind(), Handler: o.Handler, Program: o.Program, Grants: o.Grants})
	if o.detach {
		return a.submitMap(ctx, conn, src, run, in.Total, o)
	}
	return a.completeMap(ctx, conn, src, run, results, in.Total, o)
}

// completeMap submits the inputs of a map, writes the results, and waits for the end of the
// job.
func (a *actions) completeMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, results *resultFile, total int64, o *jobOptions) error {
	bar := a.io.Progress((&mapProgress{conn: conn, run: run, total: total, begun: time.Now(), end: "waiting for the end of the job"}).line)
	defer bar.End()
	failed, err := results.addAll(o.outcomes(ctx, run), o.maxFailures)
	if err != nil {
		bar.End()
		if input, ok := errors.AsType[*tasks.InputError](err); ok && len(input.Input) > 0 {
			if o.display.failure != nil {
				o.display.failure(input)
				a.io.Message("job %s is cancelled", run.ID)
				err = fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			} else {
				a.io.Message("input %d failed, with the value %s; job %s is cancelled", input.Position, shortenText(string(input.Input)), run.ID)
			}
			if o.withInputs {
				a.io.Message("with --max-failures -1 the job continues, and the output has the error beside each failed input")
			}
			if place := o.inputs.Locate(int64(input.Position)); place != "" {
				a.io.Message("input %d is on %s", input.Position, place)
			}
		}
		if results.file != nil && results.file.Replaces() {
			a.io.Message("%s is unchanged", o.out)
		}
		return a.mapFailed(ctx, conn, src, run, err)
	}
	if err := results.commit(run.ID); err != nil {
		return err
	}
	a.tellOfFiles(conn, o, run.ID, results)
	if failed > 0 {
		if o.FoldCall != "" { // fold the results of the other inputs
			if _, err := run.Handle().Wait(ctx); err != nil {
				return a.mapFailed(ctx, conn, src, run, err)
			}
		}
		bar.End()
		return failedInputsError(run.ID, failed)
	}
	if o.FoldCall == "" {
		return nil
	}
	info, err := run.Fold(ctx)
	bar.End()
	if _, failed := errors.AsType[*tasks.TaskError](err); failed {
		a.io.Message("the fold %s of job %s failed", o.FoldCall, run.ID)
	}
	if err != nil {
		return a.mapFailed(ctx, conn, src, run, err)
	}
	return a.showFold(info, o.json)
}

// tellOfFiles tells the user what has become of the files that the inputs of a job have created.
func (a *actions) tellOfFiles(conn *connect.Connection, o *jobOptions, job string, results *resultFile) {
	switch {
	case o.outDir != "":
		work.TellSaved(a.io, conn, o.outDir)
	case o.KeepFiles:
		a.tellKept(job)
	case o.InputFiles != nil && results.empty+results.filled == 0 && !work.CanWriteElsewhere(o.Grants) && (o.folder == nil || !o.folder.Warned):
		a.io.Message("no input has a result, and %s", work.FilesAreDiscarded)
	}
}

// tellKept names the command that writes the created files of a job.
func (a *actions) tellKept(job string) {
	a.io.Message("the farm keeps the created files; \"farm job results --out-dir FOLDER %s\" writes them", job)
}

// outcomes yields the outcomes of a map. If the loop ends early, the map does not wait for its next input.
func (o *jobOptions) outcomes(ctx context.Context, run *tasks.MapRun) iter.Seq2[tasks.InputResult, error] {
	return func(yield func(tasks.InputResult, error) bool) {
		for r, err := range run.ResultsWith(ctx, tasks.ResultOptions{OutDir: o.outDir}) {
			if !yield(r, err) {
				o.stopReading()
				return
			}
		}
	}
}

func (o *jobOptions) setFold(text string) error {
	ns, fn, ok := strings.Cut(text, ":")
	if text != "" && (!ok || ns == "" || fn == "") {
		return errors.New("is not NS:FUNC")
	}
	o.FoldNamespace, o.FoldCall = ns, fn
	return nil
}

// prepare returns the map, and compares its inputs with an existing job if possible.
func (o *jobOptions) prepare(ctx context.Context, conn *connect.Connection, inputs iter.Seq2[json.RawMessage, error], total int64) (*tasks.MapRun, error) {
	run := conn.Map(o.Map, inputs)
	if o.ID == "" || total == 0 { // only inputs with a known number can be read again
		return run, nil
	}
	return run, run.Check(ctx)
}

// connectFor connects to the farm, and checks a program against the namespaces that it imports.
func (a *actions) connectFor(ctx context.Context, addr string, src work.Source) (*connect.Connection, error) {
	conn, err := a.farm.Connect(ctx, addr)
	if err != nil || !src.ImportsNamespaces() {
		return conn, err
	}
	if err := src.CheckIn(ctx, conn, ""); err != nil {
		conn.Close()
		return nil, work.TaskEnd(a.io, src, nil, err, "")
	}
	return conn, nil
}

// submitMap submits all inputs of a map and names the commands that return to the job.
func (a *actions) submitMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, total int64, o *jobOptions) error {
	bar := a.io.Progress((&mapProgress{conn: conn, run: run, total: total, begun: time.Now(), end: "sealing the job"}).line)
	defer bar.End()
	job, err := run.Submit(ctx)
	bar.End()
	if err != nil {
		return a.mapFailed(ctx, conn, src, run, err)
	}
	submitted, _ := run.Progress()
	a.io.Message("submitted %d inputs in %d tasks; \"farm job wait %s\" waits for them, and \"farm job results %s\" prints the results", submitted, job.Total, job.ID, job.ID)
	if o.KeepFiles {
		a.tellKept(job.ID)
	}
	a.farm.WarnLocalFarmStops(conn)
	if o.json {
		return a.io.PrintJSON(view.Job(job))
	}
	fmt.Fprintln(a.io.Out, job.ID)
	return nil
}

func (a *actions) mapFailed(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, err error) error {
	if ctx.Err() != nil {
		a.io.Message("cancelled job %s", run.ID)
	}
	if !errors.Is(err, tasks.ErrIncomplete) {
		a.noteJobEnd(ctx, conn, run.ID)
	}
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
