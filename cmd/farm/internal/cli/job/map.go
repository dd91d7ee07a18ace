package job

import (
	"context"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

// mapOptions are the flags and arguments of "farm map".
type mapOptions struct {
	jobOptions
	file  string // path of the cell or of the program's folder, or "-" for standard input
	build tasks.BuildOptions
}

func (a *actions) mapCommand() *cli.Command {
	opts := mapOptions{jobOptions: a.newJobOptions("map")}
	c := &cli.Command{
		Name:      "map",
		Usage:     "call a Go function or a handler for each input",
		UsageText: "farm map --call FUNC [flags] FILE.go | FOLDER\nfarm map --handler NAME [flags] [--fold NS:FUNC FILE.go]",
		Description: "What to run: FILE.go is a plain Go file, which farm interprets (docs/cells.md). It can use neither the disk nor the network. farm refuses " +
			"a FUNC that changes a package variable, unless the line //farm:cache marks that variable as a memo table.\n\n" +
			"Inputs: Each record of the input is an argument for FUNC: a JSON value, a row of a table, or a line of text. If FUNC has " +
			"several parameters, a record is an array of them, or a row with columns of their names. docs/tables.md describes " +
			"the formats, and --preview shows the first records.\n\n" +
			"Inputs: --grid makes the inputs instead: all combinations of the values of its names, which are parameters of FUNC or fields of its " +
			"struct. The values of the last --grid change fastest.\n\n" +
			"What to run: A FOLDER in place of FILE.go is a program (docs/programs.md): farm compiles its Go package, which can use any module, and read and " +
			"write files. Each input runs in a private folder. --files makes each matching file an input, --attach adds files to each input, --file gives files to all inputs, " +
			"and --out-dir brings back the files that they create.\n\n" +
			"What to run: With --handler each record is the input of a task for that handler, and FILE.go is needed only for a fold. farm does not " +
			"know the type of this input, so a row of a CSV file is an object of strings.\n\n" +
			"Outputs: Results appear in the order of the inputs, one JSON value per line. --out replaces its file when all results have " +
			"arrived, so it may be the input file.\n\n" +
			"Folds: A fold combines all results into one value. Each result goes to FUNC in the namespace NS, exactly once and in the order of the inputs, and the " +
			"command prints the value of the last call. Before that, farm runs FILE.go in NS, which sets its variables to " +
			"their first values; --continue keeps the present ones.\n\n" +
			"Pipelines: With --from JOB, FUNC gets the result of each input of an earlier job, as soon as that is ready; several --from give one " +
			"argument each. The values of --grid follow them. --from-all JOB adds a slice of all results of a job, and with --group-by KEY each --from gives a slice of the results of one group. An input that has failed is skipped in all later stages. " +
			"- is the ID that a command with --detach prints into a pipe (docs/pipelines.md).\n\n" +
			"Failures: The first failed input ends the job. With --max-failures N the job continues until more than N inputs have failed: " +
			"the output has null for each of them, and the exit code is 1. \"farm job failures\" lists them, and \"farm job retry\" " +
			"runs them again. With --detach any number may fail, unless you set the flag.\n\n" +
			"Failures: --timeout, --duration and --retries apply to each input. An input that hangs, crashes or exhausts memory fails alone.\n\n" +
			"Detaching and continuing: Ctrl-C cancels the job. After any other signal the job continues with the inputs that it has, but it succeeds only " +
			"after it has received all of them. In both cases the same command with --id continues the job. With --detach the " +
			"command ends as soon as the farm has all inputs.",
		Flags: opts.flags(append([]cli.Flag{
			&cli.StringFlag{Name: "call", Usage: "call the function `FUNC` of FILE.go or FOLDER", Destination: &opts.Call},
			&cli.StringFlag{Name: "handler", Usage: "call the handler `NAME` instead of a function", Destination: &opts.Handler},
			&cli.BoolFlag{Name: "strict", Usage: "refuse inputs with fields that the type of the parameter does not have; with --handler, refuse such results in the fold", Destination: &opts.Strict},
			work.EngineFlag(&opts.Engine),
			work.ArgFlag(&opts.Args),
			&cli.IntFlag{Name: "chunk", Usage: "run `N` inputs in one task (default: depends on the time that they take)", Destination: &opts.Chunk},
		}, work.BuildFlags(&opts.build)...)...),
		Before: refuseExpandedPattern(func(args []string) bool {
			return len(args) == 1 || work.IsFolder(args[0]) || strings.HasSuffix(args[0], ".go")
		}),
		Action: func(c *cli.Context) error {
			if err := opts.read(c); err != nil {
				return err
			}
			if err := opts.validate(); err != nil {
				return err
			}
			return a.runMap(c.Context, &opts)
		},
	}
	cmdline.Reword(c.Flags, "memory", "a cell", "a cell or program")
	return c
}

// read fills the options from the arguments, and from the flags that have no destination.
func (o *mapOptions) read(c *cli.Context) error {
	if err := o.jobOptions.read(c); err != nil {
		return err
	}
	minArgs := 1
	if o.Handler != "" {
		minArgs = 0
		o.inputs.MaxRecord = tasks.MaxInput
	} else if o.inputs.Preview {
		minArgs = 0
	}
	for _, flag := range []string{"in", "files"} {
		if c.NArg() > 1 && c.IsSet(flag) {
			return usage.Errorf("map: unexpected argument %q after the program; put quotes around a pattern: --%s '*.csv'", c.Args().Get(1), flag)
		}
	}
	args, err := cmdline.WantArgs(c, minArgs, 1)
	if err != nil {
		return err
	}
	o.file = strings.Join(args, "") // there is at most one argument
	return nil
}

// validate checks the options without a farm.
func (o *mapOptions) validate() error {
	switch {
	case o.inputs.Preview: // nothing runs, so the job may be incomplete
		return nil
	case o.Call == "" && o.Handler == "":
		return usage.Errorf("map: --call is needed: it names the function. For a handler, use --handler")
	case o.Handler != "" && (o.Call != "" || o.Chunk > 1):
		return usage.Errorf("map: a handler gets one input in each task: --handler has no --call and no --chunk")
	case o.Handler != "" && o.FoldCall == "" && (o.file != "" || len(o.sharedFiles) > 0 || o.Engine != "" || o.Strict):
		return usage.Errorf("map: with --handler, FILE.go, --file, --engine and --strict are only for --fold; name the inputs with --in")
	case o.FoldCall != "" && o.file == "":
		return usage.Errorf("map: --fold needs FILE.go, which declares the function %s", o.FoldCall)
	case o.Chunk < 0 || o.Chunk > tasks.MaxChunk:
		return usage.Errorf("map: --chunk must be 1 to %d", tasks.MaxChunk)
	case o.file == "-" && o.inputs.stdinHasID:
		return usage.Errorf("map: the program and the ID of a job cannot both come from standard input")
	case o.file == "-" && o.inputs.fromStdin():
		return usage.Errorf("map: program and inputs cannot both come from standard input")
	}
	if err := o.checkKind(); err != nil {
		return err
	}
	return o.jobOptions.validate()
}

// checkKind refuses the flags that do not apply to the kind of work: a handler, a cell (FILE.go) or
// a program (FOLDER).
func (o *mapOptions) checkKind() error {
	usesFiles := len(o.inputs.sweep.patterns)+len(o.inputs.attached) > 0 || o.outDir != "" || o.KeepFiles || o.Reuse
	needsProgram := usesFiles || len(o.Grants)+len(o.build.Tags)+len(o.build.Archs) > 0
	const programFlags = "--files, --attach, --out-dir, --keep-files, --reuse, --use, --tags and --arch"
	switch isFolder := work.IsFolder(o.file); {
	case o.Handler != "" && isFolder:
		return usage.Errorf("map: %s is a folder, but the fold of a handler is in a file", o.file)
	case o.Handler != "" && needsProgram:
		return usage.Errorf("map: a handler runs in its worker's own process: %s are for programs", programFlags)
	case !isFolder && needsProgram:
		if _, err := os.Stat(o.file); err != nil && o.file != "-" {
			return usage.MissingFile(err)
		}
		return usage.Errorf("map: %s is a cell, which has no files and no network, so %s are not for it; %s", o.file, programFlags, work.ProgramAdvice)
	case isFolder && o.Engine != "" && o.FoldCall == "":
		return usage.Errorf("map: a program is compiled, so --engine is only for its --fold")
	case usesFiles && o.Chunk > 1:
		return usage.Errorf("map: with --files, --attach, --out-dir, --keep-files or --reuse each input has a task of its own; remove --chunk")
	}
	return nil
}

// runMap carries out "farm map".
func (a *actions) runMap(ctx context.Context, opts *mapOptions) error {
	release, err := a.followPipe(ctx, &opts.jobOptions)
	if err != nil {
		return err
	}
	defer release()
	if opts.inputs.Preview {
		return a.previewMap(ctx, opts)
	}
	src, err := a.loadCode(ctx, opts)
	if err != nil {
		return err
	}
	return a.launch(ctx, &opts.jobOptions, src)
}
