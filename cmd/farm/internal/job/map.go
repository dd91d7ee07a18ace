package job

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/datafile"
	"farm/cmd/farm/internal/work"
	"farm/internal/kinds"
	"farm/namespace"
	"farm/tasks"
)

// mapOptions are the flags and arguments of "farm map".
type mapOptions struct {
	jobOptions
	file string // path of the code, or "-" for standard input
}

func (a *actions) mapCommand() *cli.Command {
	o := mapOptions{jobOptions: a.newJobOptions("map")}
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
		Flags: o.flags(
			&cli.StringFlag{Name: "call", Usage: "call the function `FUNC` of FILE.go", Destination: &o.Call},
			&cli.StringFlag{Name: "handler", Usage: "call the handler `NAME` instead of a function", Destination: &o.Handler},
			&cli.BoolFlag{Name: "strict", Usage: "refuse inputs with fields that the type of the parameter does not have; with --handler, refuse such results in the fold", Destination: &o.Strict},
			work.EngineFlag(&o.Engine),
			work.ArgFlag(&o.Args),
			&cli.IntFlag{Name: "chunk", Usage: "run `N` inputs in one task (default: depends on the time that they take)", Destination: &o.Chunk}),
		Action: func(c *cli.Context) error {
			if err := o.read(c); err != nil {
				return err
			}
			if o.Handler != "" {
				o.inputs.MaxRecord = tasks.MaxInput
			}
			least := 1
			if o.inputs.Preview || o.Handler != "" {
				least = 0
			}
			if c.NArg() > 1 && c.IsSet("in") {
				return cmdline.UsageErrorf("map: unexpected argument %q after the program; put quotes around a pattern: --in '*.csv'", c.Args().Get(1))
			}
			args, err := cmdline.WantArgs(c, least, 1)
			if err != nil {
				return err
			}
			o.file = strings.Join(args, "")
			if o.inputs.Preview {
				return a.previewMap(c.Context, &o)
			}
			if err := o.validate(); err != nil {
				return err
			}
			src, err := a.loadProgram(&o)
			if err != nil {
				return err
			}
			o.warn = func(ctx context.Context, conn *connect.Connection) { a.warnOfMissingHandler(ctx, conn, o.Handler) }
			return a.launch(c.Context, &o.jobOptions, src)
		},
	}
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
		if o.inputs.Type, err = src.CheckProgram(o.Call, ""); err != nil {
			return work.TaskEnd(a.io, src, nil, err, "")
		}
	}
	return datafile.Print(a.io, o.inputs.first(ctx))
}

// validate checks the options without a farm.
func (o *mapOptions) validate() error {
	switch {
	case o.Call == "" && o.Handler == "":
		return cmdline.UsageErrorf("map: --call is needed: it names the function. For a handler, use --handler")
	case o.Handler != "" && (o.Call != "" || o.Chunk > 1):
		return cmdline.UsageErrorf("map: a handler gets one input in each task: --handler has no --call and no --chunk")
	case o.Handler != "" && o.FoldCall == "" && (o.file != "" || len(o.shared) > 0 || o.Engine != "" || o.Strict):
		return cmdline.UsageErrorf("map: with --handler, FILE.go, --file, --engine and --strict are only for --fold; name the inputs with --in")
	case o.FoldCall != "" && o.file == "":
		return cmdline.UsageErrorf("map: --fold needs FILE.go, which declares the function %s", o.FoldCall)
	case o.Chunk < 0 || o.Chunk > tasks.MaxChunk:
		return cmdline.UsageErrorf("map: --chunk must be 1 to %d", tasks.MaxChunk)
	case o.file == "-" && o.inputs.fromStdin():
		return cmdline.UsageErrorf("map: program and inputs cannot both come from standard input")
	}
	return o.jobOptions.validate()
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
	if o.inputs.Type, err = src.CheckProgram(o.Call, o.FoldCall); err != nil {
		return src, work.TaskEnd(a.io, src, nil, err, "")
	}
	if o.Source = src.Text; o.Call != "" {
		o.explained = a.reportHiddenResult(src, o.Call)
		a.warnOfVariables(o)
	}
	o.Files, err = work.ReadFiles(o.shared)
	return src, err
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
