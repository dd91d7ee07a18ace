package work

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/program/gobuild"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// TaskOptions describe a task for "farm submit" and "farm cron add". A command fills them with
// Flags, and then calls Validate, LoadTask and, once it has a connection, Build.
type TaskOptions struct {
	Task    tasks.Task
	File    string   // path of the source or of a program's folder, or "-" for standard input
	Code    string   // source itself, instead of File
	HasCode bool     // whether Code is set, which can be empty
	input   string   // input of a handler or method: JSON, or "-" for standard input
	files   []string // values of --file

	build  tasks.BuildOptions
	folder *Folder // set by LoadTask for a program
}

// SplitArgs splits the arguments of a command at "--". after is nil if there is none.
func SplitArgs(args []string) (before, after []string) {
	if i := slices.Index(args, "--"); i >= 0 {
		return args[:i], args[i+1:]
	}
	return args, nil
}

// Kind returns the kind of the task's work.
func (o *TaskOptions) Kind() kinds.Name {
	switch {
	case len(o.Task.Command) > 0:
		return kinds.Command
	case IsFolder(o.File), o.callsDeployment():
		return kinds.Program
	}
	return kinds.Of("", o.Task.Handler).Name // a handler, or else a cell
}

// callsDeployment reports whether the task calls a method without bringing its program.
func (o *TaskOptions) callsDeployment() bool { return o.File == "" && o.callsMethod() }

func (o *TaskOptions) callsMethod() bool {
	t := &o.Task
	hasSourceFile := o.File != "" && !IsFolder(o.File)
	hasOtherCode := hasSourceFile || o.HasCode || t.Handler != "" || len(t.Command) > 0
	return kinds.CallsMethod(kinds.Target{Call: t.Call, HasOtherCode: hasOtherCode, InNamespace: t.Namespace != ""})
}

// Flags returns the flags that fill o.
func (o *TaskOptions) Flags() []cli.Flag {
	t := &o.Task
	options := cmdline.OptionFlags(t)
	cmdline.Reword(options, "timeout", "10m", "10m, and no limit for a command")
	cmdline.Reword(options, "memory", "a cell", "a cell, program or command")
	return slices.Concat([]cli.Flag{
		&cli.GenericFlag{Name: "c", Usage: "run `CODE` instead of a file", Value: cmdline.Setter(func(text string) error {
			o.Code, o.HasCode = text, true
			return nil
		})},
		&cli.StringFlag{Name: "ns", Usage: "run the code in `NAMESPACE`, which keeps its variables and functions", Destination: &t.Namespace},
		EngineFlag(&t.Engine),
		ArgFlag(&t.Args),
		FileFlag(&o.files),
		&cli.StringFlag{Name: "handler", Usage: "call the handler `NAME` instead of running code", Destination: &t.Handler},
		&cli.StringFlag{Name: "call", Usage: "call the method `TYPE.METHOD` of a program. The namespace of --ns keeps the fields of its receiver. Without a FOLDER, the deployment of that namespace has the program", Destination: &t.Call},
		&cli.StringFlag{Name: "json-input", Usage: "pass `JSON` to the handler; - reads it from standard input. With --call, the method gets it", Destination: &o.input},
		&cli.StringFlag{Name: "unique", Usage: "if another task holds the unique `KEY`, follow that task instead of creating a new one", Destination: &t.Unique.Key},
		uniqueWhileFlag(&t.Unique),
		UseFlag(&t.Grants),
		KeepFilesFlag(&t.KeepFiles, &t.DiscardFiles, "farm task wait --out-dir"),
		KeepFailedFilesFlag(&t.KeepFailedFiles),
	}, BuildFlags(&o.build), options)
}

// ArgFlag returns --arg, which fills a map.
func ArgFlag(to *map[string]string) cli.Flag {
	return &cli.GenericFlag{Name: "arg", Usage: "pass `KEY=VALUE` to the code, which reads VALUE with farm.Arg(\"KEY\"); may be repeated", Value: pairSetter(to)}
}

// EnvFlag returns --env, which fills a map.
func EnvFlag(to *map[string]string) cli.Flag {
	return &cli.GenericFlag{Name: "env", Usage: "set the environment variable `KEY=VALUE` for the command, or pass on your own value of KEY; may be repeated",
		Value: cmdline.Setter(func(text string) error {
			if strings.Contains(text, "=") {
				return pairSetter(to)(text)
			}
			value, ok := os.LookupEnv(text)
			if !ok {
				return errors.New("is neither KEY=VALUE nor a variable of your environment; export it")
			}
			return pairSetter(to)(text + "=" + value)
		})}
}

// pairSetter adds KEY=VALUE to a map.
func pairSetter(to *map[string]string) cmdline.Setter {
	return func(text string) error {
		k, v, ok := strings.Cut(text, "=")
		if !ok || k == "" {
			return errors.New("is not KEY=VALUE")
		}
		if *to == nil {
			*to = map[string]string{}
		}
		(*to)[k] = v
		return nil
	}
}

func uniqueWhileFlag(to *tasks.Unique) cli.Flag {
	return &cli.GenericFlag{Name: "unique-while", Usage: "with --unique: hold the key for `PERIOD`. The word queued means until the task starts, running means until it has finished, and 1h means one hour after its submission (default: running)",
		Value: cmdline.Setter(func(text string) error {
			to.While, to.For = "", 0
			switch while := tasks.While(text); while {
			case "", tasks.WhileQueued, tasks.WhileRunning:
				to.While = while
			default:
				d, err := taskopts.ParseDuration(text)
				if err != nil || d <= 0 {
					return errors.New("is not queued, running, or a time such as 1h")
				}
				to.For = d
			}
			return nil
		})}
}

// Validate checks the options without a farm. verb is the command for messages.
func (o *TaskOptions) Validate(verb string) error {
	t := &o.Task
	hasCode := o.HasCode || o.File != ""
	if err := o.checkKind(verb); err != nil {
		return err
	}
	lacksWork := !hasCode && len(t.Command) == 0 && t.Call == ""
	hasCodeTwice := o.HasCode && o.File != ""
	switch {
	case t.Handler == "" && t.Call == "" && o.input != "":
		return usage.Errorf("%s: --json-input needs --handler or --call; code receives data through --arg and --file", verb)
	case o.callsDeployment() && len(o.files)+len(o.build.Tags)+len(o.build.Archs) > 0:
		return usage.Errorf("%s: a deployed method has the code and the files of its deployment: give --file, --tags and --arch to \"farm deploy\"", verb)
	case t.Handler == "" && (lacksWork || hasCodeTwice):
		return usage.Errorf("%s: give one of FILE.go, FOLDER, -c CODE and - (standard input), or --handler NAME", verb)
	case t.Handler != "" && hasCode:
		return usage.Errorf("%s: give code or --handler, not both", verb)
	case t.Handler != "" && (t.Namespace != "" || len(o.files) > 0 || t.Engine != ""):
		return usage.Errorf("%s: a handler runs in its worker's own process: it has no --ns, no --file and no --engine", verb)
	case t.Unique.Key == "" && t.Unique != (tasks.Unique{}):
		return usage.Errorf("%s: --unique-while needs --unique", verb)
	case o.input != "" && o.input != "-":
		if err := datafile.CheckJSON(o.input); err != nil {
			return usage.Errorf("%s: --json-input: %v", verb, err)
		}
	}
	return cmdline.CheckOptions(verb, t)
}

// checkKind refuses the options that the kind of the task lacks.
func (o *TaskOptions) checkKind(verb string) error {
	t, kind := &o.Task, o.Kind()
	hasOwnProcess := kind == kinds.Program || kind == kinds.Command
	switch {
	case kind == kinds.Command && (o.HasCode || t.Handler != ""):
		return usage.Errorf("%s: give a command after --, or -c or --handler, not both", verb)
	case t.Call != "" && !o.callsMethod():
		return usage.Errorf("%s: --call needs a namespace, a method, and a folder unless the namespace has a deployment, as in --ns c0 --call Shard.Assign ./model; \"farm map\" calls functions", verb)
	case t.Call != "" && (t.Engine != "" || t.Argv != nil):
		return usage.Errorf("%s: a method has no --engine, and gets its arguments from --json-input", verb)
	case t.Call != "": // a valid call of a method, to which the other rules do not apply
	case kind == kinds.Program && t.Namespace != "":
		return usage.Errorf("%s: the function main has no --ns: name a method with --call TYPE.METHOD (docs/methods.md)", verb)
	case hasOwnProcess && (t.Namespace != "" || t.Engine != ""):
		return usage.Errorf("%s: a %s runs in a process of its own: it has no --ns and no --engine", verb, kind)
	case kind != kinds.Program && t.Argv != nil:
		return usage.Errorf("%s: arguments after -- are for the function main of a program; use --arg, or %s", verb, ProgramAdvice)
	case kind != kinds.Program && len(o.build.Tags)+len(o.build.Archs) > 0:
		return usage.Errorf("%s: --tags and --arch are not for a %s; %s", verb, kind, ProgramAdvice)
	case !hasOwnProcess && (t.KeepFiles || t.KeepFailedFiles || len(t.Grants) > 0):
		return usage.Errorf("%s: --out-dir, --keep-files and --use are not for a %s; %s", verb, kind, ProgramAdvice)
	}
	return nil
}

// Build compiles the program of the task, if it has one. It warns if no worker can run a program or
// a command. The call of a deployed method gets no such warning.
func (o *TaskOptions) Build(ctx context.Context, streams *console.Streams, conn *connect.Connection) (err error) {
	t := &o.Task
	if err := CheckLocalFarm(ctx, conn, o.Kind()); err != nil {
		return err
	}
	if o.callsDeployment() { // it needs no warning: if the call waits, the farm says why
		return nil
	}
	if o.folder != nil {
		if t.Program, err = o.folder.Build(ctx, streams, conn); err != nil {
			return err
		}
	}
	WarnOfVariables(streams, t.Command, Surroundings{Env: t.Env, Bash: t.Bash, OwnWorkers: conn.StartedFarm()})
	if t.Handler == "" { // if the task of a handler waits, the farm says why
		WarnOfWorkers(ctx, streams, conn, Needs{Of: "task", Kind: o.Kind(), Program: t.Program, Labels: t.Labels, Grants: t.Grants})
	}
	return nil
}

// LoadTask reads the source, the files and the input of the task into o.Task. It also checks the
// source of a task with a private namespace, so that the command finds mistakes before it connects.
// The returned source has its name for messages.
func LoadTask(ctx context.Context, streams *console.Streams, o *TaskOptions) (src Source, err error) {
	t := &o.Task
	switch kind := o.Kind(); kind {
	case kinds.Handler:
		t.Input, err = readJSONInput(ctx, streams, o.input)
		return Source{Name: kinds.Of("", t.Handler).Title(t.Handler)}, err
	case kinds.Program, kinds.Command:
		if t.Shared, err = SharedFiles(o.files); err == nil && kind == kinds.Program {
			err = o.loadProgram(ctx, streams)
		}
		TellOmitted(streams, t.Shared)
		if err == nil {
			AddOwnPaths(streams, t.Shared, o.files, t.Command)
		}
		return Source{Name: string(kind)}, err
	default:
		return o.loadCell(streams)
	}
}

// loadCell reads the files and the source of a cell, and checks the source unless the cell has a
// namespace.
func (o *TaskOptions) loadCell(streams *console.Streams) (src Source, err error) {
	t := &o.Task
	if t.Files, err = ReadFiles(o.files); err != nil {
		return src, err
	}
	src = Source{Name: "cell", Text: o.Code}
	if o.File != "" {
		if src, err = ReadSource(streams, o.File); err != nil {
			return src, err
		}
	}
	src.Engine, t.Source = t.Engine, src.Text
	if t.Namespace == "" {
		refusal := assist.Check(nil, assist.EngineIn(nil, src.Engine), src.Text)
		err = ShowValueOrFailure(streams, src, nil, refusal, "")
	}
	return src, err
}

// loadProgram reads the package of the task, and the input of its method.
func (o *TaskOptions) loadProgram(ctx context.Context, streams *console.Streams) (err error) {
	if o.Task.Call == "" {
		o.folder, err = LoadFolder(ctx, streams, o.File, "", o.build)
		return err
	}
	if !o.callsDeployment() {
		o.folder, err = readFolder(ctx, streams, o.File, o.build, func(p *gobuild.Package) error { return p.CheckMethod(o.Task.Call) })
		if err != nil {
			return err
		}
	}
	input, err := readJSONInput(ctx, streams, o.input)
	if input != nil {
		o.Task.Inputs = []json.RawMessage{input}
	}
	return err
}

// readJSONInput returns the value of --json-input, or the JSON value on standard input.
func readJSONInput(ctx context.Context, streams *console.Streams, flag string) (json.RawMessage, error) {
	if flag == "" {
		return nil, nil
	}
	if flag != "-" {
		return json.RawMessage(flag), nil
	}
	in := datafile.Reader{Streams: streams, Paths: []string{records.Stdin}}
	in.Format, in.Arrays, in.MaxRecord = records.Lines, records.ArraysWhole, tasks.MaxInput
	list, err := in.Sequence(ctx, tasks.MaxInput)
	switch {
	case err != nil || len(list) == 0:
		return nil, err
	case len(list) > 1:
		return nil, usage.Errorf("--json-input: standard input has %d JSON values, not one", len(list))
	}
	return list[0], nil
}
