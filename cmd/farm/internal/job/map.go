package job

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/datafile"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/work"
	"farm/internal/kinds"
	"farm/internal/records"
	"farm/namespace"
	"farm/tasks"
)

// maxLine is the largest size of an input line in bytes. The limit of a task is 1 MiB, and
// the rest is for the other fields of the task.
const maxLine = 1<<20 - 64<<10

// mapOptions are the flags and arguments of "farm map".
type mapOptions struct {
	tasks.Map
	data  datafile.Reader
	file  string // path of the program, or "-" for standard input
	files []string
	outOptions

	maxFailures int // number of inputs that may fail before the job is cancelled; negative: any number

	stopReading func() // ends a read of the inputs that waits for a pipe

	addr   string
	detach bool
	json   bool
}

func (a *actions) mapCommand() *cli.Command {
	o := mapOptions{data: datafile.Reader{Streams: a.io}}
	return &cli.Command{
		Name:      "map",
		Usage:     "call a function or a handler for each record of data files",
		UsageText: "farm map --call FUNC [--in FILE] [--out FILE] [--fold NS:FUNC] [flags] FILE.go\nfarm map --handler NAME [--in FILE] [--out FILE] [flags] [--fold NS:FUNC FILE.go]",
		Description: "Each record of the input is an argument for FUNC: a JSON value, a row of a table, or a line of text. If FUNC has " +
			"several parameters, a record is an array of them, or a row with columns of their names. docs/files.md describes " +
			"the formats, and --preview shows the first records.\n\n" +
			"With --handler each record is the input of a task for that handler, and FILE.go is needed only for a fold. farm does not " +
			"know the type of this input, so a row of a CSV file is an object of strings.\n\n" +
			"Results appear in the order of the inputs, one JSON value per line. --out replaces its file when all results have " +
			"arrived, so it may be the input file.\n\n" +
			"With --fold each result goes to FUNC in the namespace NS, exactly once and in the order of the inputs, and the " +
			"command prints the value of the last call. Before that, farm runs FILE.go in NS, which sets its variables to " +
			"their first values; --continue keeps the present ones.\n\n" +
			"The first failed input ends the job. With --max-failures N the job continues until more than N inputs have failed: " +
			"the output has null for each of them, and the exit code is 1. \"farm job failures\" lists them, and \"farm job retry\" " +
			"runs them again.\n\n" +
			"--timeout, --duration and --retries apply to each input. An input that hangs, crashes or exhausts memory fails alone. Each task " +
			"starts with fresh package variables, so the command warns if FUNC changes one.\n\n" +
			"Ctrl-C cancels the job. If the command is killed, the job continues with the inputs that it has, but it succeeds only " +
			"after it has received all of them. In both cases the same command with --id continues the job. With --detach the " +
			"command ends as soon as the farm has all inputs.",
		Flags: cmdline.ClientFlags(o.flags()...),
		Action: func(c *cli.Context) error {
			if err := o.readData(c); err != nil {
				return err
			}
			least := 1
			if o.data.Preview || o.Handler != "" {
				least = 0
			}
			if c.NArg() > 1 && c.IsSet("in") {
				return cmdline.UsageErrorf("map: unexpected argument %q after the program; put quotes around a pattern: --in '*.csv'", c.Args().Get(1))
			}
			args, err := cmdline.WantArgs(c, least, 1)
			if err != nil {
				return err
			}
			o.file, o.addr, o.json = strings.Join(args, ""), c.String("addr"), c.Bool("json")
			if o.data.Preview {
				return a.previewMap(c.Context, &o)
			}
			if err := o.validate(); err != nil {
				return err
			}
			return a.runMap(c.Context, &o)
		},
	}
}

// flags returns the flags that fill o, except those that readData reads.
func (o *mapOptions) flags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "call", Usage: "call the function `FUNC` of FILE.go", Destination: &o.Call},
		&cli.StringFlag{Name: "handler", Usage: "call the handler `NAME` instead of a function", Destination: &o.Handler},
		&cli.StringSliceFlag{Name: "in", Usage: "read inputs from `FILE`, or from all files that match a pattern such as 'data/*.csv'; may be repeated (default: standard input)", KeepSpace: true},
		outFlag(&o.outOptions),
		rawCSVFlag(&o.outOptions),
	}, datafile.DataFlags(), []cli.Flag{
		&cli.BoolFlag{Name: "strict", Usage: "refuse inputs with fields that the type of the parameter does not have; with --handler, refuse such results in the fold", Destination: &o.Strict},
		&cli.GenericFlag{Name: "fold", Usage: "combine the results with `NS:FUNC`: call the function FUNC in the namespace NS with each of them", Value: cmdline.Setter(o.setFold)},
		&cli.BoolFlag{Name: "fold-any-order", Usage: "with --fold: use each result as soon as it is ready, not in the order of the inputs", Destination: &o.FoldAnyOrder},
		&cli.BoolFlag{Name: "continue", Usage: "with --fold: keep the present variables of the namespace, instead of starting again", Destination: &o.Continue},
		work.EngineFlag(&o.Engine),
		work.ArgFlag(&o.Args),
		work.FileFlag(&o.files),
		&cli.IntFlag{Name: "chunk", Usage: "run `N` inputs in one task (default: depends on the time that they take)", Destination: &o.Chunk},
		&cli.IntFlag{Name: "max-failures", Usage: "cancel the job when more than `N` inputs have failed; -1 means that any number may fail (default: 0)", Destination: &o.maxFailures},
		&cli.StringFlag{Name: "id", Usage: "choose `ID` as the ID of the job. Submitting the same map with the same ID again continues it. The same ID with other code or inputs is an error.", Destination: &o.ID},
		&cli.BoolFlag{Name: "detach", Usage: "submit all inputs and print the ID of the job, instead of waiting for the results. \"farm job results ID\" prints them later", Destination: &o.detach},
	}, cmdline.OptionFlags(&o.Map))
}

func (o *mapOptions) setFold(text string) error {
	ns, fn, ok := strings.Cut(text, ":")
	if text != "" && (!ok || ns == "" || fn == "") {
		return errors.New("is not NS:FUNC")
	}
	o.FoldNamespace, o.FoldCall = ns, fn
	return nil
}

// readData reads the flags that describe the inputs.
func (o *mapOptions) readData(c *cli.Context) error {
	if o.data.MaxRecord = maxLine; o.Handler != "" {
		o.data.MaxRecord = tasks.MaxInput
	}
	if o.data.Paths = c.StringSlice("in"); len(o.data.Paths) == 0 {
		o.data.Paths = []string{records.Stdin}
	}
	return o.data.Read("map", c)
}

// previewMap prints the first inputs of a map. If there is a program, its function
// determines their type.
func (a *actions) previewMap(ctx context.Context, o *mapOptions) error {
	if o.file != "" && o.Call != "" {
		src, err := work.ReadSource(a.io, o.file)
		if err != nil {
			return err
		}
		src.Engine = o.Engine
		if o.data.Type, err = src.CheckProgram(o.Call, ""); err != nil {
			return work.TaskEnd(a.io, src, nil, err, "")
		}
	}
	return o.data.RunPreview(ctx)
}

// validate checks the options without a farm.
func (o *mapOptions) validate() error {
	switch {
	case o.Call == "" && o.Handler == "":
		return cmdline.UsageErrorf("map: --call is needed: it names the function. For a handler, use --handler")
	case o.Handler != "" && (o.Call != "" || o.Chunk > 1):
		return cmdline.UsageErrorf("map: a handler gets one input in each task: --handler has no --call and no --chunk")
	case o.Handler != "" && o.FoldCall == "" && (o.file != "" || len(o.files) > 0 || o.Engine != "" || o.Strict):
		return cmdline.UsageErrorf("map: with --handler, FILE.go, --file, --engine and --strict are only for --fold; name the inputs with --in")
	case o.FoldCall != "" && o.file == "":
		return cmdline.UsageErrorf("map: --fold needs FILE.go, which declares the function %s", o.FoldCall)
	case o.Chunk < 0 || o.Chunk > tasks.MaxChunk:
		return cmdline.UsageErrorf("map: --chunk must be 1 to %d", tasks.MaxChunk)
	case o.file == "-" && slices.Contains(o.data.Paths, records.Stdin):
		return cmdline.UsageErrorf("map: program and inputs cannot both come from standard input")
	case o.detach && o.out != "":
		return cmdline.UsageErrorf("map: use either --detach or --out; \"farm job results --out\" writes the results later")
	}
	return cmdline.CheckOptions("map", &o.Map)
}

// loadProgram reads and checks the program of a map, and reads its files. A map of a handler has a
// program only for its fold.
func (a *actions) loadProgram(o *mapOptions) (work.Source, error) {
	if o.file == "" && o.Handler != "" {
		return work.Source{Name: kinds.Of("", o.Handler).Title(o.Handler)}, nil
	}
	src, err := work.ReadSource(a.io, o.file)
	if err != nil {
		return src, err
	}
	src.Engine = o.Engine
	if o.data.Type, err = src.CheckProgram(o.Call, o.FoldCall); err != nil {
		return src, work.TaskEnd(a.io, src, nil, err, "")
	}
	if o.Source = src.Text; o.Call != "" {
		o.explained = a.reportHiddenResult(src, o.Call)
		a.warnOfVariables(o)
	}
	o.Files, err = work.ReadFiles(o.files)
	return src, err
}

func (a *actions) runMap(ctx context.Context, o *mapOptions) error {
	src, err := a.loadProgram(o)
	if err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	o.stopReading = stop
	in, err := o.data.OpenInputs(reading)
	if err != nil {
		return err
	}
	results := a.noResults(o.outOptions)
	if !o.detach && (o.FoldCall == "" || o.out != "") {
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
	run, err := o.prepare(ctx, conn, in.Lines, in.Total)
	if err != nil {
		return err
	}
	a.warnOfMissingHandler(ctx, conn, o.Handler)
	if o.detach {
		return a.submitMap(ctx, conn, src, run, in.Total, o)
	}
	return a.completeMap(ctx, conn, src, run, results, in.Total, o)
}

// prepare returns the map, and compares its inputs with an existing job if possible.
func (o *mapOptions) prepare(ctx context.Context, conn *connect.Connection, inputs iter.Seq2[json.RawMessage, error], total int64) (*tasks.MapRun, error) {
	run := conn.Map(o.Map, inputs)
	if o.ID == "" || total == 0 { // only inputs with a known number can be read again
		return run, nil
	}
	return run, run.Check(ctx)
}

// warnOfVariables names the package variables that the function of a map changes.
func (a *actions) warnOfVariables(o *mapOptions) {
	if names := namespace.ChangedVariables(o.Source, o.Call); len(names) > 0 {
		a.io.Message("warning: %s changes the package %s %s, but each task starts with fresh variables, so the results can depend on how farm groups "+
			"the inputs; use local variables, and seed a generator from the input (see docs/jobs.md)", o.Call, console.Plural(len(names), "variable"), strings.Join(names, ", "))
	}
}

// warnOfMissingHandler tells the user if no worker has the handler of a map, which may be misspelt.
func (a *actions) warnOfMissingHandler(ctx context.Context, conn *connect.Connection, handler string) {
	if handler == "" {
		return
	}
	s, err := conn.Status(ctx) // the map itself reports a farm that does not answer
	if err == nil && !slices.ContainsFunc(s.Workers, func(w tasks.WorkerStatus) bool { return slices.Contains(w.Handlers, handler) }) {
		a.io.Message("no worker has the handler %s, so the job waits until one connects", handler)
	}
}

// submitMap submits all inputs of a map and names the commands that return to the job.
func (a *actions) submitMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, total int64, o *mapOptions) error {
	bar := a.io.Progress((&mapProgress{run: run, total: total, begun: time.Now(), end: "sealing the job"}).line)
	defer bar.End()
	job, err := run.Submit(ctx)
	bar.End()
	if err != nil {
		return a.mapFailed(ctx, conn, src, run, err)
	}
	submitted, _ := run.Progress()
	a.io.Message("submitted %d inputs in %d tasks; \"farm job wait %s\" waits for them, and \"farm job results %s\" prints the results", submitted, job.Total, job.ID, job.ID)
	a.farm.WarnLocalFarmStops(conn)
	if o.json {
		return a.io.PrintJSON(view.Job(job))
	}
	fmt.Fprintln(a.io.Out, job.ID)
	return nil
}

// completeMap submits the inputs of a map, writes the results, and waits for the end of the
// job.
func (a *actions) completeMap(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, results *resultFile, total int64, o *mapOptions) error {
	bar := a.io.Progress((&mapProgress{run: run, total: total, begun: time.Now(), end: "waiting for the end of the job"}).line)
	defer bar.End()
	failed, err := a.writeResults(results, o.results(ctx, run), o.maxFailures)
	if err != nil {
		bar.End()
		var input *tasks.InputError
		if errors.As(err, &input) && len(input.Input) > 0 {
			a.io.Message("input %d failed, with the value %s; job %s is cancelled", input.Position, shortenText(string(input.Input)), run.ID)
			if place := o.data.Locate(int64(input.Position)); place != "" {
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

// results yields the results of a map. If the loop ends early, the map does not wait for its next input.
func (o *mapOptions) results(ctx context.Context, run *tasks.MapRun) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for j, err := range run.Results(ctx) {
			if !yield(j, err) {
				o.stopReading()
				return
			}
		}
	}
}

// maxReportedInputs is the largest number of failed inputs that the command reports one by one.
const maxReportedInputs = 10

// writeResults writes each result on a line. It reports failed inputs and writes null for
// them, until more than most have failed. A negative most allows any number.
func (a *actions) writeResults(w io.Writer, results iter.Seq2[json.RawMessage, error], most int) (failed int, err error) {
	for j, err := range results {
		var input *tasks.InputError
		if errors.As(err, &input) && (most < 0 || failed < most) {
			if failed++; failed <= maxReportedInputs {
				a.io.Message("%v; its value is %s", input, shortenText(string(input.Input)))
			}
			j, err = json.RawMessage("null"), nil
		}
		switch {
		case err != nil:
		case a.io.Template != nil:
			err = console.Execute(w, a.io.Template, j)
		default:
			_, err = w.Write(append(j, '\n'))
		}
		if err != nil {
			return failed, err
		}
	}
	return failed, nil
}

// failedInputsError returns the error of a job in which n inputs failed.
func failedInputsError(job string, n int) error {
	return fmt.Errorf("%d %s failed: \"farm job failures %s\" lists the reasons, and \"farm job retry %s\" runs failed inputs again", n, console.Plural(n, "input"), job, job)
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

func (a *actions) mapFailed(ctx context.Context, conn *connect.Connection, src work.Source, run *tasks.MapRun, err error) error {
	if ctx.Err() != nil {
		a.io.Message("cancelled job %s", run.ID)
	}
	if !errors.Is(err, tasks.ErrIncomplete) {
		a.noteJobEnd(ctx, conn, run.ID)
	}
	if ctx.Err() != nil {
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

// mapProgress produces the progress line of a map.
type mapProgress struct {
	run   *tasks.MapRun
	total int64 // number of inputs, 0 if unknown
	begun time.Time
	end   string // text for the time after the last input
}

func (p *mapProgress) line() string {
	submitted, done := p.run.Progress()
	return progressLine(done, submitted, p.total, time.Since(p.begun), p.end)
}

// progressLine describes the progress of a map. total is 0 if it is unknown.
func progressLine(done, submitted, total int64, passed time.Duration, end string) string {
	rate := float64(done) / max(passed.Seconds(), 0.001)
	if total == 0 {
		return fmt.Sprintf("%d of %d read so far  %s", done, submitted, console.PerSecond(rate))
	}
	line := console.Bar(done, total)
	if done == total {
		return line + "  " + end
	}
	line += "  " + console.PerSecond(rate)
	if done > 0 {
		line += "  " + console.TimeLeft(total-done, rate)
	}
	return line
}
