package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"text/template"

	"github.com/urfave/cli/v2"

	"farm/localfarm"
	"farm/namespace"
	"farm/replica"
	"farm/tasks"
)

// Exit codes. Scripts rely on them.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnreachable = 3
	exitRefused     = 4
	exitInterrupted = 130
	exitNoReader    = 141 // the code of a program that SIGPIPE has ended
)

// app is the command line of one process.
type app struct {
	io streams
	// connect returns a client for the value of --addr. Without an address it can start a
	// local farm. Tests replace it.
	connect func(ctx context.Context, addr string) (*connection, error)
	// connectRunning is connect that never starts a farm. Completion uses it.
	connectRunning func(ctx context.Context, addr string) (*connection, error)
	// onlyReads is true for commands that must not create a farm.
	onlyReads bool
	// template is the parsed template of -o, or nil if objects are printed as JSON.
	template *template.Template
	// interrupts is the function that receives Ctrl-C instead of the command. See
	// onInterrupt.
	interrupts atomic.Pointer[func()]
}

// connection is a client with the resources that must be released after it.
type connection struct {
	*tasks.Client
	release func()
	local   bool // whether this command started the farm and will stop it
}

func (c *connection) close() {
	_ = c.Client.Close() // the command has already received all answers that it needs
	if c.release != nil {
		c.release()
	}
}

// usageError is a mistake in the command line. It ends the command with exitUsage.
type usageError struct{ msg string }

func (e *usageError) Error() string { return e.msg }

func usageErrorf(format string, args ...any) error { return &usageError{fmt.Sprintf(format, args...)} }

// errSilent is the error of a failure that the command has already reported to the user.
var errSilent = errors.New("failed")

// run executes a command line and returns its exit code.
func (a *app) run(ctx context.Context, args []string) int {
	args = loginFlagsFirst(args)
	err := a.cli(args).RunContext(ctx, args)
	if lost := context.Cause(ctx); errors.Is(lost, errOutput) {
		err = lost // the failed write is the reason for every other error
	}
	code := exitCode(ctx, err)
	if err != nil && !errors.Is(err, errSilent) && code != exitNoReader {
		if code == exitInterrupted {
			a.io.message("interrupted")
		} else {
			a.io.message("%s", err)
		}
	}
	return code
}

// exitCode returns the exit code of a command that ended with err.
func exitCode(ctx context.Context, err error) int {
	var wrong *usageError
	var unknownTopic cli.ExitCoder // the library returns it for "farm help" with an unknown verb
	var task *tasks.TaskError
	is := func(targets ...error) bool {
		for _, t := range targets {
			if errors.Is(err, t) {
				return true
			}
		}
		return false
	}
	switch {
	case err == nil:
		return exitDone
	case errors.Is(context.Cause(ctx), errInterrupted):
		return exitInterrupted
	case errors.Is(err, errOutput) && errors.Is(err, syscall.EPIPE):
		return exitNoReader
	case errors.As(err, &wrong), errors.As(err, &unknownTopic), is(tasks.ErrInvalid, errTemplate, replica.ErrConfig, replica.ErrNodeID):
		return exitUsage
	case errors.As(err, &task):
		if task.Kind == "not-allowed" || task.Kind == "limit" || task.Kind == "conflict" || task.Kind == "denied" {
			return exitRefused
		}
		return exitFailed
	case is(tasks.ErrUnavailable, tasks.ErrTimeout, replica.ErrJoin, localfarm.ErrNotRunning):
		return exitUnreachable
	case is(tasks.ErrDenied, tasks.ErrLimit, tasks.ErrConflict, replica.ErrDataInUse, replica.ErrLimits, replica.ErrRecover, replica.ErrRemoved, replica.ErrOutdated, replica.ErrNewerFormat, localfarm.ErrInUse, localfarm.ErrNodes, localfarm.ErrPort,
		namespace.ErrNotExport, namespace.ErrNewerExport, namespace.ErrCorrupt), isRefusal(err):
		return exitRefused
	}
	return exitFailed
}

// isRefusal reports whether err is of a type that means a refusal.
func isRefusal(err error) bool {
	var notAllowed *namespace.NotAllowedError
	var limit *namespace.LimitError
	return errors.As(err, &notAllowed) || errors.As(err, &limit)
}

// commandList is the list of commands in a help text. It omits aliases, which are the names of
// earlier versions and still work.
const commandList = `{{range .VisibleCommands}}
   {{.Name}}{{"\t"}}{{if eq .Name "help"}}show the help of a command{{else}}{{.Usage}}{{end}}{{end}}`

// init changes the help texts of the library, which are global.
func init() {
	cli.FlagStringer = flagText
	for _, text := range []*string{&cli.AppHelpTemplate, &cli.SubcommandHelpTemplate} {
		*text = strings.Replace(*text, `{{template "visibleCommandCategoryTemplate" .}}`, commandList, 1)
	}
}

// cli returns the complete command line with all verbs.
func (a *app) cli(args []string) *cli.App {
	c := &cli.App{
		Name:            "farm",
		Usage:           "run Go code on many machines, and keep its state",
		UsageText:       "farm VERB [flags] [args]",
		Description:     description,
		HideVersion:     true,
		HideHelpCommand: false,
		// Values stay as typed, because text may contain commas. listFlag splits the values
		// that are lists.
		DisableSliceFlagSeparator: true,
		Writer:                    a.io.out,
		ErrWriter:                 a.io.err,
		ExitErrHandler:            func(*cli.Context, error) {},
		Before:                    hideNodeSettings,
		Commands: []*cli.Command{
			a.devCommand(), a.nodeCommand(),
			a.submitCommand(), a.execCommand(), a.replCommand(), a.mapCommand(),
			a.setCommand(), a.getCommand(), a.delCommand(), a.scatterCommand(), a.gatherCommand(), a.nsCommand(),
			a.taskCommand(), a.logsCommand(), a.jobCommand(), a.queueCommand(), a.cronCommand(), a.statusCommand(),
			a.loginCommand(), a.logoutCommand(), a.tokenCommand(), a.auditCommand(), a.secretCommand(), a.secureCommand(), a.rotateCommand(),
			a.dashboardCommand(), a.backupCommand(), a.restoreCommand(), a.exampleCommand(), a.manualCommand(),
			a.benchCommand(), a.chaosCommand(), a.verifyCommand(), a.completionCommand(), a.completeCommand(), a.versionCommand(),
		},
		Flags: []cli.Flag{&cli.BoolFlag{Name: "version", Usage: "print the version"}, commandTimeoutFlag()},
		Action: func(c *cli.Context) error {
			if c.Bool("version") {
				a.printVersion()
				return nil
			}
			return a.unknownVerb("farm")(c)
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return usageErrorf("%v (flags go after the verb: farm VERB [flags] [args])", err)
		},
	}
	for _, cmd := range c.Commands {
		a.prepare("", cmd, args)
	}
	return c
}

const description = `Without --addr or FARM_ADDR a command uses the farm that "farm dev" runs in this folder,
or in the nearest one above it. If none runs, the command starts a local farm of three
nodes and stops it at the end. The data is in the folder .farm. Commands that only read
never create a farm. After "farm login", commands outside a folder with a local farm use
the farm of the login. FARM_TOKEN or FARM_TOKEN_FILE selects another token.

Exit codes: 0 done; 1 failed, or not found; 2 wrong usage; 3 no node reached, or no answer
in time; 4 refused because of a limit, a conflict or a missing permission; 130 interrupted;
141 nobody reads the output.`

// helpWidth is the largest number of columns of a description in a help text.
const helpWidth = 115

// wrapText breaks the lines of text so that they have at most width columns. Empty lines separate
// paragraphs.
func wrapText(text string, width int) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		var b strings.Builder
		used := 0
		for _, word := range strings.Fields(p) {
			switch n := columns(word); {
			case used == 0:
				used = n
			case used+1+n <= width:
				b.WriteString(" ")
				used += 1 + n
			default:
				b.WriteString("\n")
				used = n
			}
			b.WriteString(word)
		}
		paragraphs[i] = b.String()
	}
	return strings.Join(paragraphs, "\n\n")
}

// prepare adds the examples, the common flags and the common checks to a command and its
// subcommands.
func (a *app) prepare(parent string, cmd *cli.Command, args []string) {
	path := strings.TrimSpace(parent + " " + cmd.Name)
	cmd.Description = withExamples(path, wrapText(cmd.Description, helpWidth))
	cmd.OnUsageError = func(_ *cli.Context, err error, _ bool) error {
		return flagError(path, cmd.Flags, err)
	}
	if len(cmd.Subcommands) > 0 {
		for _, sub := range cmd.Subcommands {
			a.prepare(path, sub, args)
		}
		if cmd.Action == nil {
			cmd.Action = a.unknownVerb(path)
			return
		}
	}
	// Otherwise the library would treat a namespace called "help" as a command.
	cmd.HideHelpCommand = true
	if !cmd.SkipFlagParsing {
		own := takesTimeout(cmd) || path == "login"
		if own {
			cmd.Flags = append(cmd.Flags, timeoutFlag())
		}
		cmd.Action = refuseLateFlags(path, args, a.markReading(path, a.withTemplate(path, withTimeLimit(path, own, cmd.Action))))
	}
}

// withTemplate handles -o for all commands that have the flag. It prints the objects of --json
// through the template.
func (a *app) withTemplate(path string, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if !c.IsSet("o") {
			return next(c)
		}
		t, err := parseTemplate(c.String("o"))
		if err != nil {
			return usageErrorf("%s: -o: %v", path, err)
		}
		a.template = t
		if err := c.Set("json", "true"); err != nil {
			return err
		}
		return next(c)
	}
}

// unknownVerb returns an action that reports an unknown verb, or shows the help if there is
// no verb.
func (a *app) unknownVerb(path string) cli.ActionFunc {
	return func(c *cli.Context) error {
		word := c.Args().First()
		if word == "" {
			if c.Command.Name == "farm" || path == "farm" {
				return cli.ShowAppHelp(c)
			}
			return cli.ShowSubcommandHelp(c)
		}
		commands := c.App.Commands
		if path != "farm" {
			commands = c.Command.Subcommands
		}
		return usageErrorf("%s has no verb %q%s", path, word, suggest(commands, word))
	}
}

// suggest returns a hint that names the verb which the user probably meant, or "".
func suggest(commands []*cli.Command, word string) string {
	commands = slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || c.Name == "help" })
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]rune(s)))) }
	if i := slices.IndexFunc(commands, func(c *cli.Command) bool { return letters(c.Name) == letters(word) }); i >= 0 {
		commands = commands[i : i+1] // the library overlooks swapped letters in short words
	}
	// The library returns a sentence that has a name or alias in quotes.
	parts := strings.Split(cli.SuggestCommand(commands, word), `"`)
	for _, c := range commands {
		if len(parts) == 3 && c.HasName(parts[1]) {
			return fmt.Sprintf("; did you mean %q?", c.Name)
		}
	}
	return ""
}

// refuseLateFlags refuses arguments that look like flags. The flag parser stops at the first
// argument, so it would treat a later flag as an argument, and the flag would have no
// effect. Negative numbers and "-" for standard input are valid arguments. After "--" every
// argument is valid.
func refuseLateFlags(path string, raw []string, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		args := c.Args().Slice()
		if i := len(raw) - len(args) - 1; i >= 0 && raw[i] == "--" {
			return next(c)
		}
		for _, arg := range args {
			if len(arg) > 1 && arg[0] == '-' && (arg[1] < '0' || arg[1] > '9') {
				return usageErrorf("%s: %q comes after the arguments; flags go before them (put -- before arguments that begin with a dash)", path, arg)
			}
		}
		return next(c)
	}
}

// wantArgs returns the arguments, or an error if their number is not between least and
// most. A negative most allows any number.
func wantArgs(c *cli.Context, least, most int) ([]string, error) {
	args := c.Args().Slice()
	if len(args) < least || most >= 0 && len(args) > most {
		problem := "an argument is missing"
		if len(args) > least {
			problem = fmt.Sprintf("%q is one argument too many", args[most])
		}
		return nil, usageErrorf("%s; usage: %s", problem, c.Command.UsageText)
	}
	return args, nil
}

// withFarm connects to a farm, calls fn, and closes the connection.
func (a *app) withFarm(c *cli.Context, fn func(ctx context.Context, conn *connection) error) error {
	conn, err := a.connect(c.Context, c.String("addr"))
	if err != nil {
		return err
	}
	defer conn.close()
	return fn(c.Context, conn)
}

// farmAction returns the action of a verb that takes least to most arguments and needs a
// connection. A negative most allows any number of arguments.
func (a *app) farmAction(least, most int, do func(ctx context.Context, conn *connection, c *cli.Context, args []string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := wantArgs(c, least, most)
		if err != nil {
			return err
		}
		return a.withFarm(c, func(ctx context.Context, conn *connection) error { return do(ctx, conn, c, args) })
	}
}

// printObject prints object as JSON if the user set --json or -o. Otherwise it calls text.
func (a *app) printObject(c *cli.Context, object any, text func()) error {
	if c.Bool("json") {
		return a.printJSON(object)
	}
	text()
	return nil
}

// onInterrupt makes f receive Ctrl-C instead of the whole command. The caller must call
// release.
func (a *app) onInterrupt(f func()) (release func()) {
	a.interrupts.Store(&f)
	return func() { a.interrupts.CompareAndSwap(&f, nil) }
}

// passInterrupt passes Ctrl-C to the function of onInterrupt. It reports whether there was one.
func (a *app) passInterrupt(s os.Signal) bool {
	f := a.interrupts.Load()
	if s != os.Interrupt || f == nil {
		return false
	}
	(*f)()
	return true
}
