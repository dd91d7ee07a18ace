package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/node"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/internal/work/problem"
	"farm/internal/work/taskopts"
	"farm/localfarm"
	"farm/replica"
	"farm/tasks"
)

// This file runs a command line. newCLI builds the tree of commands, prepare wraps the action of
// each command in the checks that all commands share, and exitCode turns the resulting error into
// the exit code. A verb is the name of a command, and a path is the list of verbs that leads to a
// command, such as "task show".

// app is the command line of one process.
type app struct {
	io   *console.Streams
	farm *connect.Connector
}

// run executes a command line and returns its exit code.
func (a *app) run(ctx context.Context, args []string) int {
	args = loginFlagsFirst(args)
	root := a.newCLI(args)
	parsable := cmdline.SeparateNumbers(root, helpOfSubcommand(root, args))
	err := root.RunContext(ctx, parsable)
	if cause := context.Cause(ctx); errors.Is(cause, console.ErrOutput) {
		err = cause // the failed write is the reason for every other error
	}
	code := exitCode(ctx, err)
	if err != nil && !errors.Is(err, cmdline.ErrSilent) && code != cmdline.ExitNoReader {
		a.printError(code, err)
	}
	return code
}

// printError prints the error that ends a command with an exit code.
func (a *app) printError(code int, err error) {
	panicked, isBug := errors.AsType[*problem.BugError](err)
	// A ReplayError refuses a repeated step or loop that no longer fits its namespaces.
	refusal, isReplay := errors.AsType[*tasks.ReplayError](err)
	switch {
	case code == cmdline.ExitInterrupted:
		a.io.Message("interrupted")
	case isBug:
		fmt.Fprintln(a.io.Err, panicked.Report())
		a.io.Message("%s. %s", err, panicked.Remedy())
	case isReplay:
		a.io.Message("%s", refusal.Err)
		for _, line := range refusal.Advice() {
			a.io.Message("%s", line)
		}
	default:
		a.io.Message("%s", err)
	}
}

// exitCode returns the exit code of a command that ended with err.
func exitCode(ctx context.Context, err error) int {
	var wrong *usage.Error
	var unknownTopic cli.ExitCoder // package cli returns it for "farm help" with an unknown verb
	var task *tasks.TaskError
	var panicked *problem.BugError
	switch {
	case err == nil:
		return cmdline.ExitDone
	case errors.Is(context.Cause(ctx), cmdline.ErrInterrupted), errors.Is(err, cmdline.ErrTerminated):
		return cmdline.ExitInterrupted
	case errors.Is(err, console.ErrOutput) && errors.Is(err, syscall.EPIPE):
		return cmdline.ExitNoReader
	case errors.As(err, &panicked):
		return problem.BugExitCode
	case errors.As(err, &wrong), errors.As(err, &unknownTopic),
		isAny(err, tasks.ErrInvalid, console.ErrTemplate, replica.ErrConfig, replica.ErrNodeID):
		return cmdline.ExitUsage
	case errors.As(err, &task):
		switch task.Kind {
		case "not-allowed", "limit", "conflict", "denied":
			return cmdline.ExitRefused
		}
		return cmdline.ExitFailed
	case isAny(err, tasks.ErrUnavailable, tasks.ErrTimeout, replica.ErrJoin, localfarm.ErrNotRunning):
		return cmdline.ExitUnreachable
	case isRefusal(err):
		return cmdline.ExitRefused
	}
	return cmdline.ExitFailed
}

// isRefusal reports whether err means that a limit, a conflict or a missing permission has stopped
// the command.
func isRefusal(err error) bool {
	var notAllowed *namespace.NotAllowedError
	var limit *namespace.LimitError
	return isAny(err,
		tasks.ErrDenied, tasks.ErrLimit, tasks.ErrConflict, errors.ErrUnsupported,
		replica.ErrDataInUse, replica.ErrLimits, replica.ErrRecover, replica.ErrSalvage,
		replica.ErrRemoved, replica.ErrOutdated, replica.ErrNewerFormat,
		localfarm.ErrInUse, localfarm.ErrNodes, localfarm.ErrPort,
		namespace.ErrNotExport, namespace.ErrNewerExport, namespace.ErrCorrupt,
	) || errors.As(err, &notAllowed) || errors.As(err, &limit)
}

// isAny reports whether err matches one of the targets.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// newCLI returns the tree of all commands. args is the command line, or nil if the tree only serves
// the manual or the completion.
func (a *app) newCLI(args []string) *cli.App {
	c := &cli.App{
		Name:            "farm",
		Usage:           "run tasks, Go contexts and durable objects on many machines, even if some die",
		UsageText:       "farm VERB [flags] [args]",
		Description:     description,
		Version:         versionText(),
		HideVersion:     true,
		HideHelpCommand: false,
		// Values stay as typed, because text may contain commas. ListFlag splits the values
		// that are lists.
		DisableSliceFlagSeparator: true,
		ErrWriter:                 a.io.Err,
		// Keeps package cli from ending the process.
		ExitErrHandler: func(*cli.Context, error) {},
		Before:         node.HideNodeSettings,
		Commands:       a.commands(),
		Flags:          []cli.Flag{&cli.BoolFlag{Name: "version", Usage: "print the version"}, commandTimeoutFlag()},
		Action: func(c *cli.Context) error {
			if c.Bool("version") {
				a.printVersion()
				return nil
			}
			return cmdline.UnknownVerb("farm")(c)
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return usage.Errorf("%v (flags go after the verb: farm VERB [flags] [args])", err)
		},
	}
	c.Writer = &helpWriter{Writer: a.io.Out, streams: a.io, app: c, args: args}
	needed := c.Commands
	if len(args) > 1 && c.Command(args[1]) != nil { // no other command can run or show its help
		needed = []*cli.Command{c.Command(args[1])}
	}
	for _, cmd := range needed {
		a.prepare("", cmd, args)
	}
	return c
}

// prepare adds the common flags and the common checks to a command and its subcommands.
func (a *app) prepare(parent string, cmd *cli.Command, args []string) {
	path := strings.TrimSpace(parent + " " + cmd.Name)
	cmd.OnUsageError = func(c *cli.Context, err error, _ bool) error {
		return cmdline.FlagError(path, cmd.Flags, c.App.Commands, err)
	}
	if len(cmd.Subcommands) > 0 {
		for _, sub := range cmd.Subcommands {
			a.prepare(path, sub, args)
		}
		if cmd.Action == nil {
			cmd.Action = cmdline.UnknownVerb(path)
			return
		}
	}
	// Otherwise package cli would treat a namespace called "help" as a command.
	cmd.HideHelpCommand = true
	if cmd.SkipFlagParsing {
		return
	}
	// The whole command can be limited by --timeout after the verb, unless the verb has its own
	// flag of that name. login connects to a farm too, although it has no --addr.
	timeoutAfterVerb := needsTimeoutFlag(cmd) || path == "login"
	if timeoutAfterVerb {
		cmd.Flags = append(cmd.Flags, timeoutFlag())
	}
	// The last wrapper runs first.
	action := withTimeLimit(path, timeoutAfterVerb, cmd.Action)
	action = a.withTemplate(path, action)
	action = a.withSubjects(path, action)
	action = a.withOnlyReads(path, action)
	action = refuseLateFlags(path, args, action)
	if path != "node" && path != "worker" { // they submit no work
		action = refuseWrongEngine(action)
	}
	cmd.Action = action
}

// refuseWrongEngine ends a command with a wrong FARM_ENGINE before it reads input or starts a farm.
func refuseWrongEngine(next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if _, err := taskopts.EngineFromEnvironment(); err != nil {
			return usage.Errorf("%v", err)
		}
		return next(c)
	}
}

// withTemplate handles -o for all commands that have the flag. It prints the objects of --json
// through the template.
func (a *app) withTemplate(path string, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if !c.IsSet("o") {
			return next(c)
		}
		t, err := console.ParseTemplate(c.String("o"))
		if err != nil {
			return usage.Errorf("%s: -o: %v", path, err)
		}
		a.io.Template = t
		if err := c.Set("json", "true"); err != nil {
			return err
		}
		return next(c)
	}
}

// refuseLateFlags refuses arguments that look like flags. The flag parser stops at the first
// argument, so it would treat a later flag as an argument, and the flag would have no
// effect. Negative numbers and "-" for standard input are valid arguments. After "--" every
// argument is valid.
func refuseLateFlags(path string, commandLine []string, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		args := c.Args().Slice()
		if beforeArgs := len(commandLine) - len(args) - 1; beforeArgs >= 0 && commandLine[beforeArgs] == "--" {
			return next(c)
		}
		if path == "submit" || path == "cron add" { // the rest belongs to a program or command
			args, _ = work.SplitArgs(args)
		}
		for _, arg := range args {
			looksLikeFlag := len(arg) > 1 && arg[0] == '-' && (arg[1] < '0' || arg[1] > '9')
			if looksLikeFlag {
				if path == "submit" && work.IsFolder(args[0]) {
					return usage.Errorf("submit: %q comes after the folder; farm's flags go before it, and those of the program after --", arg)
				}
				return usage.Errorf("%s: %q comes after the arguments; flags go before them (if an argument begins with a dash, put -- before the first argument)", path, arg)
			}
		}
		return next(c)
	}
}

// readingVerbs are the verbs that only read, that need a deployment, or that manage the security of
// a farm. They can start an existing farm, but never create one.
var readingVerbs = []string{
	"status", "get", "gather", "logs", "ns list", "ns show", "ns history", "ns export", "node list", "worker list",
	"task list", "task show", "task wait", "job list", "job show", "job wait", "job results", "job failures",
	"queue list", "queue show", "cron list", "cron show", "deployment list", "deployment show", "call",
	"token create", "token list", "token remove", "token hand-over", "token authority", "audit", "secure", "rotate",
}

// withOnlyReads wraps the action of one of the readingVerbs, so that the connector creates no farm.
// It returns other actions unchanged.
func (a *app) withOnlyReads(path string, next cli.ActionFunc) cli.ActionFunc {
	if !slices.Contains(readingVerbs, path) {
		return next
	}
	return func(c *cli.Context) error {
		a.farm.OnlyReads = true
		return next(c)
	}
}

// withSubjects returns an action that first tells the connector which jobs the command names. The
// connector warns of the paused ("held") jobs of a temporary local farm, and leaves the named jobs
// out, because the command deals with them itself.
func (a *app) withSubjects(path string, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		a.farm.Subjects = []string{c.String("id")}
		// "job failures" and "job retry" would not tell the user themselves that a job stays held.
		if strings.HasPrefix(path, "job ") && path != "job failures" && path != "job retry" {
			a.farm.Subjects = c.Args().Slice()
		}
		return next(c)
	}
}

// loginFlagsFirst moves the address of "farm login ADDRESS --token TOKEN" behind the flags, where
// the parser expects it.
func loginFlagsFirst(args []string) []string {
	if len(args) > 3 && args[1] == "login" && !strings.HasPrefix(args[2], "-") {
		address, flags := args[2], args[3:]
		return slices.Concat(args[:2], flags, []string{address})
	}
	return args
}
