package job

import (
	"context"
	"encoding/json"
	"errors"
	"go/types"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// jobOptions has the flags that "farm map" and "farm run" share, and the state that runJob gathers
// on its way. The embedded tasks.Map describes the job to the farm.
type jobOptions struct {
	signature *types.Signature // of the function; nil if there is none, or if its types are unknown
	tasks.Map
	verb        string // name of the command, for messages
	inputs      inputs
	sharedFiles []string // values of --file
	outOptions

	maxFailures int // number of inputs that may fail before the job is cancelled; negative: any number

	folder   *work.Folder // package of a program; nil for other kinds
	noValues bool         // the function returns nothing but an error

	// checkInput is called for each input before the job starts, if the inputs can be read twice,
	// and otherwise for the first one. It can be nil.
	checkInput func(position int64, input json.RawMessage) error
	// connectedCheck is called when the farm is connected, before the job starts. It can be nil.
	connectedCheck func(context.Context, *connect.Connection) error

	// findUnsent returns a path of this machine that a failed input may have lacked, or "". It can
	// be nil.
	findUnsent func(tasks.InputResult) string

	stopReading func() // ends a read of the inputs that waits for a pipe
	endedEarly  bool   // the loop over the results has ended early, so tasks.MapRun has dealt with the job

	pipedJob  string    // the ID on standard input, or ""
	pipeBegan time.Time // with pipedJob: no command of the pipe has submitted a job before this time
	// earlierPreview is on standard input in place of an ID, if all stages of the pipe have --preview.
	earlierPreview *pipedPreview
	columnsInUse   *columnsInUse // nil unless the inputs of a command are the rows of a table
	newID          string        // without --id: the ID for a new job, if adoptUnfinishedJob has chosen one

	addr   string
	detach bool
	hosts  []string // values of --ssh
	slurm  cmdline.Slurm

	ownAllocation         bool
	noSandbox             bool
	isFollowed            bool // the job is submitted, and the next command of a pipe takes its ID
	warnedOfSharedWorkers bool // warnOfSharedWorkers has printed its warning
}

// newJobOptions returns the options of a command before its flags are parsed.
func (a *actions) newJobOptions(verb string) jobOptions {
	return jobOptions{verb: verb, inputs: inputs{Reader: datafile.Reader{Streams: a.io}, sweep: sweep{asText: verb == "run"}}}
}

// flags returns the shared flags, which fill o, after the flags of one command. The method read
// handles the flags without a destination.
func (o *jobOptions) flags(commandFlags ...cli.Flag) []cli.Flag {
	return cmdline.ClientFlags(slices.Concat(commandFlags, o.inputs.flags(), o.stageFlags(), o.outOptions.flags(), cmdline.DataFlags(records.RecordFormats()), []cli.Flag{
		&cli.GenericFlag{Name: "fold", Usage: "combine the results with `NS:FUNC`: call the function FUNC in the namespace NS with each of them", Value: cmdline.Setter(o.setFold)},
		&cli.BoolFlag{Name: "fold-any-order", Usage: "with --fold: use each result as soon as it is ready, not in the order of the inputs", Destination: &o.FoldAnyOrder},
		&cli.BoolFlag{Name: "continue", Usage: "with --fold: keep the present variables of the namespace, instead of starting again", Destination: &o.Continue},
		work.FileFlag(&o.sharedFiles),
		work.KeepFilesFlag(&o.KeepFiles, &o.DiscardFiles, "farm job results --out-dir"),
		work.KeepFailedFilesFlag(&o.KeepFailedFiles),
		work.UseFlag(&o.Grants),
		reuseFlag(&o.Reuse),
		limitFlag(&o.Concurrency),
		speculateFlag(),
		sshFlag(&o.hosts),
		&cli.BoolFlag{Name: "own-allocation", Usage: "with --slurm: give each attempt a Slurm job of its own, as sbatch does. Each input then waits in the queue of Slurm", Destination: &o.ownAllocation},
		&cli.IntFlag{Name: "max-failures", Usage: "stop the job when more than `N` inputs have failed; -1 means that any number may fail (default: 0, and -1 with --detach)", Destination: &o.maxFailures},
		&cli.StringFlag{Name: "id", Usage: "name the job `ID`, so that the same command continues it. farm refuses that ID with other code or inputs", Destination: &o.ID},
		&cli.BoolFlag{Name: "detach", Usage: "submit all inputs and print the ID of the job, instead of waiting for the results. \"farm job results ID\" prints them later, and --from passes them to a further job", Destination: &o.detach},
	}, o.slurm.Flags("run the inputs only in allocations of Slurm with `OPTIONS`, such as '-p short -c 16 -t 2:00:00'"), cmdline.OptionFlags(&o.Map))...)
}

// read reads the flags that have no destination.
func (o *jobOptions) read(c *cli.Context) error {
	o.addr, o.json = c.String("addr"), c.Bool("json")
	o.KeepFiles = o.KeepFiles || o.KeepFailedFiles
	o.wantsNoFiles = o.DiscardFiles
	if o.detach && !c.IsSet("max-failures") {
		o.maxFailures = -1 // any number
	}
	o.StopAfter = stopAfter(o.maxFailures)
	o.Speculate = speculateValue(c)
	// These flags can need columns for which the function has no parameter.
	o.inputs.KeepAll = o.withInputs || len(o.inputs.attached) > 0
	if err := o.inputs.readFlags(o.verb, c); err != nil {
		return err
	}
	return o.readStage(c)
}

// validate checks the common options without a farm.
func (o *jobOptions) validate() error {
	switch {
	case o.detach && o.out != "":
		return usage.Errorf("%s: use either --detach or --out; \"farm job results --out\" writes the results later", o.verb)
	case o.detach && o.outDir != "":
		return usage.Errorf("%s: --detach writes no files; use \"farm job results --out-dir\" later", o.verb)
	case o.detach && o.hasFleet():
		return usage.Errorf("%s: the workers of %s end with this command, so it cannot --detach; \"farm worker %[2]s\" keeps them running", o.verb, o.slurm.FleetFlag())
	case o.Handler != "" && o.hasFleet():
		return usage.Errorf("%s: a handler runs in a program of your own, which %s cannot start", o.verb, o.slurm.FleetFlag())
	case o.withInputs && o.FoldCall != "" && o.out == "" && !o.detach:
		return usage.Errorf("%s: --fold prints only its own value, so --with-inputs needs --out FILE", o.verb)
	}
	if err := connect.RefuseGroup(o.FoldNamespace, "a fold combines all results in one"); err != nil {
		return err
	}
	if err := o.requireSlurmLabels(); err != nil {
		return err
	}
	return cmdline.CheckOptions(o.verb, &o.Map)
}

// hasOwnWorkers reports whether all workers have the environment of this process. That is the case
// if this command, or the first command of its pipe, has started a local farm.
func (o *jobOptions) hasOwnWorkers(conn *connect.Connection) bool {
	return !o.hasFleet() && (conn.StartedFarm() || (o.pipedJob != "" && conn.IsTemporary()))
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

// openInputs opens and checks the inputs. A stage gets its inputs from the farm, so its Lines
// hold only the values of --grid, and are nil without that flag.
func (o *jobOptions) openInputs(ctx context.Context) (datafile.Inputs, error) {
	if o.inputs.fromFarm {
		return o.openOwnInputs(ctx)
	}
	if t := o.inputs.Type; t != nil && t.Tuple { // the function has several parameters
		o.parameters = t.Names()
	}
	in, err := o.inputs.open(ctx)
	if err == nil && o.inputs.KeepAll && o.parameters != nil {
		if o.detach && o.withInputs {
			return in, usage.Errorf("%s: a detached job stores only the arguments of a function with several parameters; "+
				"omit --with-inputs, or let the function take a struct, which keeps all columns", o.verb)
		}
		// The job gets only the arguments, so keep the other columns for the output.
		o.rows = &wholeRows{parameters: o.parameters}
		in.Lines = o.rows.arguments(in.Lines)
	}
	if err != nil || o.checkInput == nil {
		return in, err
	}
	if in.Total > 0 { // only inputs that can be read twice have been counted
		if command, ok := o.inputs.Command.(commandWithAttachments); ok && !o.inputs.sweep.given() {
			o.columnsInUse = newColumnsInUse(command)
		}
		return in, o.inputs.checkAll(ctx, in.Lines, func(position int64, input json.RawMessage) error {
			o.columnsInUse.add(input)
			return o.checkInput(position, input)
		})
	}
	in.Lines, err = checkFirst(in.Lines, o.checkInput, o.noInputsError())
	return in, err
}

// openOwnInputs opens the inputs that do not come from earlier jobs. Their Lines can be nil.
func (o *jobOptions) openOwnInputs(ctx context.Context) (datafile.Inputs, error) {
	switch {
	case !o.inputs.fromFarm:
		return o.inputs.open(ctx)
	case o.inputs.sweep.given(): // package tasks fits the values to the parameters of a function
		return o.inputs.sweep.open(o.inputs.Streams, &records.ReaderOptions{})
	}
	return datafile.Inputs{}, nil
}

// noInputsError returns the error for a standard input without data, or nil if that is no mistake. A
// command with --from-all usually runs once, and its {} may be meant for a program such as xargs.
func (o *jobOptions) noInputsError() error {
	if !o.getsProducts || o.inputs.namedByFlag {
		return nil
	}
	return usage.Errorf("%s: the command has a placeholder, but standard input has no inputs for it; to run it once with the text {}, write {{}}", o.verb)
}

// addFiles puts the files of a program or command into o.Map.
func (o *jobOptions) addFiles(in datafile.Inputs) (err error) {
	if kind := o.kind(); kind != kinds.Program && kind != kinds.Command {
		return nil
	}
	o.InputFiles, o.InputDir = o.inputs.sweep.filesOf, o.inputs.sweep.dir
	if len(o.inputs.attached) > 0 {
		o.InputFiles = o.filesOfInput
	} else if o.Here && !o.Reuse && in.Total > tasks.MaxFileInputs {
		// A job cannot list so many files. With --here it need not, because no file is sent.
		o.InputFiles = nil
	}
	o.KeepFiles = o.KeepFiles || o.outDir != ""
	o.mayHaveJoinedTasks = o.folder != nil && !o.detach
	if o.Shared, err = work.SharedFiles(o.sharedFiles); err != nil {
		return err
	}
	work.TellOmitted(o.inputs.Streams, o.Shared)
	if !o.Here {
		work.AddOwnPaths(o.inputs.Streams, o.Shared, o.sharedFiles, o.Command)
	}
	return work.CheckOutDir(o.outDir)
}

// printsResults reports whether the command writes the result of each input.
func (o *jobOptions) printsResults() bool {
	onlyFiles := o.noValues && o.outDir != "" && !o.withInputs && !o.json
	toStandardOutput := o.FoldCall == "" && !onlyFiles
	return !o.detach && (o.out != "" || toStandardOutput)
}

// setFold parses the value of --fold.
func (o *jobOptions) setFold(text string) error {
	ns, fn, _ := strings.Cut(text, ":")
	hasBothParts := ns != "" && fn != ""
	if text != "" && !hasBothParts {
		return errors.New("is not NS:FUNC")
	}
	o.FoldNamespace, o.FoldCall = ns, fn
	return nil
}
