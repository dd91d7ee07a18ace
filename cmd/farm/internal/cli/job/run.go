package job

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/command/shell"
	"farm/tasks"
)

// runOptions are the flags and arguments of "farm run".
type runOptions struct {
	jobOptions
	template *argv.Template // the parsed command line
	// checkSpelling refuses a line that would run, but not as the user has meant it.
	checkSpelling func(input json.RawMessage) error
	spellingErr   error // an error of checkSpelling that counts only if the job of --id is new
	foldFile      string
	tag           bool
}

func (a *actions) runCommand() *cli.Command {
	opts := runOptions{jobOptions: a.newJobOptions("run")}
	c := &cli.Command{
		Name:      "run",
		Usage:     "run a command for each input, and print the outputs in order",
		UsageText: "farm run [flags] -- COMMAND [ARG...]",
		Description: "The command can have these placeholders, shown for the input in/a.tar.gz:\n\n" +
			"{}\tthe input: in/a.tar.gz\n" +
			"{.}, {..}\twithout its extension, or without any: in/a.tar, in/a\n" +
			"{/}\tits basename: a.tar.gz\n" +
			"{/.}, {/..}\tthat name without its extension, or without any: a.tar, a\n" +
			"{//}\tits folder: in\n" +
			"{#}\tits number\n" +
			"{NAME}, {2}\ta column of a table, or a value of --grid. {1} is also an input without columns\n" +
			"{{NAME}}\tthe text {NAME}\n\n" +
			"A command without a placeholder gets the input as its last argument. Values stay text, also with --shell and --bash, and inside the script of sh -c; only a placeholder that is that whole script is code. ${NAME} is never a placeholder.\n\n" +
			"Inputs: Without --in, --files and --grid, a command with a placeholder runs for each line of standard input, and any other command runs once.\n\n" +
			"Each run has an empty folder of its own, with the files of --files, --attach and --file. A program with a relative path, such as ./simulate, " +
			"travels there too. Other programs must be installed on the workers. --out-dir brings back the files that the runs create. " +
			"With --here, each run works in the current folder instead, as with GNU parallel.\n\n" +
			"Pipelines: With --from JOB, the command runs for each input of an earlier job. It reads that job's output on standard input, finds its " +
			"created files in the folder, and gets no last argument. With --from-all JOB, it gets the outputs and files of all inputs. " +
			"--group-by KEY runs the command once for each group of these inputs, and --grid combines each of them with further values. " +
			"An input that has failed is skipped in all later stages. - is the ID that a command with --detach prints into a pipe (docs/pipelines.md):\n\n" +
			"  farm run --detach --files 'raw/*.csv' -- ./clean {} |\n  farm run --detach --from - -- ./analyse |\n  farm run --from-all - -- ./total\n\n" +
			"Failures: An exit code other than 0 is a failure, and the first failure ends the job unless --max-failures allows more. A command has no " +
			"time limit unless --timeout sets one.\n\n" +
			"Detaching and continuing: Ctrl-C cancels the job, and the same command with --id continues it.\n\n" +
			"Workers that you start yourself need --allow commands, and tokens need that right. docs/run.md describes the environment, the limits and --here.",
		Flags: opts.flags(
			&cli.BoolFlag{Name: "here", Usage: "run each command in the current folder, with your search paths, home and locale, on the workers that see this folder. No file is copied. With --slurm, each command has the environment of a batch script", Destination: &opts.Here},
			cmdline.RepeatedFlag("ignore-changes", "with --reuse, or for a job that continues: accept the changes of the files and folders that match `PATTERN`, "+
				"as in notes.md or '**/*.log', because the command does not read them. With --reuse, files on the command line still count; may be repeated", &opts.IgnoreChanges),
			&cli.BoolFlag{Name: "no-sandbox", Destination: &opts.noSandbox, Usage: "run the commands without the sandbox on the workers that this command starts, " +
				"for example to use containers with --slurm or --ssh. The commands then reach all files, tokens and keys of your account"},
			work.ShellFlag(&opts.Shell),
			work.BashFlag(&opts.Bash),
			work.EnvFlag(&opts.Env),
			&cli.BoolFlag{Name: "tag", Usage: "put the input and a tab before each line of its output", Destination: &opts.tag},
			&cli.StringFlag{Name: "fold-source", Usage: "with --fold: first run `FILE.go` in the namespace, to declare the function and its variables (default: the namespace already has them)", Destination: &opts.foldFile},
			&cli.BoolFlag{Name: "strict", Usage: "with --fold: refuse JSON output with fields that the type of the parameter does not have", Destination: &opts.Strict}),
		Before: refuseExpandedPattern(func(args []string) bool {
			// A real command is on the PATH, and no -- follows it.
			_, err := exec.LookPath(args[0])
			return err == nil && !slices.Contains(args, "--")
		}),
		Action: func(c *cli.Context) error {
			if err := opts.read(c); err != nil {
				return err
			}
			if err := opts.validate(); err != nil {
				return err
			}
			return a.runCommands(c.Context, &opts)
		},
	}
	cmdline.Reword(c.Flags, "timeout", "10m", "no limit")
	cmdline.Reword(c.Flags, "memory", "of a cell", "of the command (default: no limit)")
	cmdline.Reword(c.Flags, "duration", ". Without --timeout, the timeout is at least twice this time", "")
	cmdline.Reword(c.Flags, "preview", "records as farm reads them", "command lines")
	cmdline.Reword(c.Flags, "preview", "nothing else", "nothing else. With --here and --reuse, it also says which inputs would run, and why")
	cmdline.Reword(c.Flags, "file", `the code. A cell reads it with farm.ReadFile("NAME"). A program or command finds`, "the command, which finds")
	return c
}

// read fills the options from the arguments, and from the flags that have no destination.
func (o *runOptions) read(c *cli.Context) error {
	o.Command = c.Args().Slice()
	return o.jobOptions.read(c)
}

// validate checks the options without a farm, and parses the command.
func (o *runOptions) validate() (err error) {
	switch {
	case len(o.Command) == 0:
		return usage.Errorf("run: the command is missing; write it after --, as in: farm run -- uname -a")
	case slices.Contains(o.Command, ":::") || slices.Contains(o.Command, "::::"):
		return usage.Errorf("run: farm has no :::; name the inputs before the command, with --files PATTERN, --grid NAME=a,b,c or --in FILE")
	case o.FoldCall == "" && (o.foldFile != "" || o.Strict):
		return usage.Errorf("run: --fold-source and --strict are only for --fold NS:FUNC")
	case o.Shell && o.Bash:
		return usage.Errorf("run: use either --shell or --bash")
	case o.foldFile == "-":
		return usage.Errorf("run: --fold-source needs a file")
	case o.tag && (o.json || o.withInputs):
		return usage.Errorf("run: --tag is for plain output; --with-inputs puts the inputs into JSON and tables")
	case o.Here && o.Speculate != nil && *o.Speculate:
		return usage.Errorf("run: %v", here.ErrSpeculation)
	case o.Here && (o.outDir != "" || o.KeepFiles):
		return usage.Errorf("run: with --here the files stay where the command writes them, so leave out --out-dir and --keep-files")
	case slices.Contains(o.IgnoreChanges, ""):
		return usage.Errorf("run: --ignore-changes needs a path or a pattern")
	case o.tag && o.detach:
		return usage.Errorf("run: --detach prints no results; use \"farm job results --tag\" later")
	}
	if o.template, err = shell.Template(o.Command, o.Shell, o.Bash); err != nil {
		return templateError(err)
	}
	// A command without a placeholder usually gets the input as its last argument. Close turns that
	// off, because a stage reads the earlier output instead.
	if len(o.From) > 0 {
		o.template.Close()
	}
	o.checkSpelling = shell.Line{Command: o.Command, Shell: o.Shell, Bash: o.Bash, Env: o.Env}.Checker(o.template)
	return o.jobOptions.validate()
}

// runCommands carries out "farm run".
func (a *actions) runCommands(ctx context.Context, opts *runOptions) error {
	if err := a.chooseInputs(opts); err != nil {
		return err
	}
	release, err := a.followPipe(ctx, &opts.jobOptions)
	if err != nil {
		return err
	}
	defer release()
	if opts.inputs.Preview {
		return a.previewRun(ctx, opts)
	}
	src, err := a.loadFold(opts)
	if err != nil {
		return err
	}
	opts.display = a.commandDisplay(opts.tag)
	opts.checkInput = func(position int64, input json.RawMessage) error { return a.checkLine(opts, position, input) }
	opts.checkSpellingAtFarm()
	opts.refuseLostAppends(ctx)
	opts.findUnsent = opts.unsentPath
	if !opts.hasNestedOutDir() { // explain only a nested folder that this job creates
		defer a.tellOfNestedOutDir(opts)
	}
	return asJobError(a.launch(ctx, &opts.jobOptions, src))
}

// asJobError returns an error of package tasks with "job ID" in place of "map ID", because the user
// has typed no map.
func asJobError(err error) error {
	if e, ok := err.(*tasks.MapError); ok { //nolint:errorlint // an error that wraps it has words of its own, which must stay
		return fmt.Errorf("job %s: %w", e.Job, e.Err)
	}
	return err
}

// hasNestedOutDir reports whether --out-dir has a folder with its own name, as out/out.
func (o *runOptions) hasNestedOutDir() bool {
	if !filepath.IsLocal(o.outDir) {
		return false
	}
	info, err := os.Stat(filepath.Join(o.outDir, o.outDir))
	return err == nil && info.IsDir()
}

// tellOfNestedOutDir explains the place of the files that the commands have written into a folder
// with the name of --out-dir.
func (a *actions) tellOfNestedOutDir(opts *runOptions) {
	if opts.hasNestedOutDir() {
		a.io.Message(`created files keep their paths below --out-dir, so those in %s/ have arrived in %[1]s/%[1]s/; with "--out-dir ." they arrive in %[1]s/`, filepath.Clean(opts.outDir))
	}
}
