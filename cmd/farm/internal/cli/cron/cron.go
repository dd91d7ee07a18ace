// Package cron has the commands for schedules.
package cron

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/cron"
	"farm/internal/base/text/present"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.cronCommand()}
}

func (a *actions) cronCommand() *cli.Command {
	return &cli.Command{
		Name: "cron", Usage: "submit tasks at times of a calendar", UsageText: "farm cron VERB [flags] [args]",
		Subcommands: []*cli.Command{a.cronAddCommand(), a.cronListCommand(), a.cronShowCommand(),
			a.cronVerb("pause", "pause schedules", "A paused schedule skips its times.",
				func(ctx context.Context, conn *connect.Connection, name string) (any, error) {
					schedule, err := conn.PauseSchedule(ctx, name)
					return view.Schedule(schedule), err
				}),
			a.cronVerb("resume", "resume paused schedules", "",
				func(ctx context.Context, conn *connect.Connection, name string) (any, error) {
					schedule, err := conn.ResumeSchedule(ctx, name)
					return view.Schedule(schedule), err
				}),
			a.cronRemoveCommand(), a.cronRunCommand(), a.cronHandOverCommand()},
	}
}

// cronVerb returns the command of a verb that changes schedules by their names. change returns
// the object that --json prints for a schedule, or nil.
func (a *actions) cronVerb(name, about, description string, change func(context.Context, *connect.Connection, string) (any, error)) *cli.Command {
	return &cli.Command{
		Name: name, Usage: about, UsageText: fmt.Sprintf("farm cron %s [flags] NAME...", name), Description: description, Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, name string) (func() error, error) {
				result, err := change(ctx, conn, name)
				if err != nil || result == nil || !c.Bool("json") {
					return nil, err
				}
				return func() error { return a.io.PrintJSON(result) }, nil
			})
		}),
	}
}

func (a *actions) cronRemoveCommand() *cli.Command {
	cmd := a.cronVerb("remove", "remove schedules", "Tasks that they have already submitted continue.",
		func(ctx context.Context, conn *connect.Connection, name string) (any, error) {
			return nil, conn.RemoveSchedule(ctx, name)
		})
	cmd.Aliases = []string{"rm"}
	return cmd
}

func (a *actions) cronHandOverCommand() *cli.Command {
	return &cli.Command{
		Name: "hand-over", Usage: "give schedules the rights of another token", UsageText: "farm cron hand-over [flags] --to TOKEN NAME...",
		Description: "A schedule stops when its token expires or is revoked, and continues with the new token. This needs the role admin.",
		Flags:       cmdline.ClientFlags(&cli.StringFlag{Name: "to", Usage: "use the token with the public ID or name `TOKEN`"}),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			if c.String("to") == "" {
				return usage.Errorf(`cron hand-over: --to must name a token from "farm token list"`)
			}
			return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, name string) (func() error, error) {
				schedule, err := conn.HandOverSchedule(ctx, name, c.String("to"))
				if err != nil {
					return nil, err
				}
				return func() error {
					defer a.warnTokenExpires(schedule)
					return a.io.PrintObject(c.Bool("json"), view.Schedule(schedule), func() { a.io.Message("schedule %s has the rights of token %s", schedule.Name, schedule.By) })
				}, nil
			})
		}),
	}
}

func (a *actions) warnTokenExpires(schedule *tasks.ScheduleInfo) {
	if !schedule.TokenExpires.IsZero() {
		a.io.Message(`schedule %s stops at %s, when token %s expires; an administrator can prevent that with "farm cron hand-over --to TOKEN %[1]s"`,
			schedule.Name, schedule.TokenExpires.Format(time.RFC3339), schedule.By)
	}
}

// cronOptions are the flags and arguments of "farm cron add".
type cronOptions struct {
	work.TaskOptions
	schedule tasks.Schedule
	addr     string
	json     bool
}

func (a *actions) cronAddCommand() *cli.Command {
	var o cronOptions
	return &cli.Command{
		Name: "add", Usage: "create a schedule", UsageText: "farm cron add [flags] NAME SPEC FILE.go\nfarm cron add [flags] -c CODE NAME SPEC\nfarm cron add [flags] --handler HANDLER NAME SPEC\nfarm cron add [flags] NAME SPEC FOLDER [-- ARG...]\nfarm cron add [flags] --ns NS --call TYPE.METHOD NAME SPEC [FOLDER]\nfarm cron add [flags] NAME SPEC -- COMMAND [ARG...]",
		Description: "SPEC is \"MINUTE HOUR DAY MONTH WEEKDAY\" as in cron, @hourly, @daily, @weekly, @monthly, @yearly, or \"@every 90s\". " +
			"farm submits the task exactly once for each time. Its ID contains NAME and the time in UTC, such as " +
			"nightly.20261127T023000Z. Adding the same schedule again changes nothing.\n\n" +
			"A FOLDER is a program (docs/programs.md): farm compiles it now, and each task runs these bytes until you replace the schedule. " +
			"Without a FOLDER, the words after -- are a command (docs/run.md).\n\n" +
			"When daylight saving time begins or ends, a schedule whose minute or hour begins with * keeps its intervals. Any " +
			"other schedule runs once for each of its times: the first time if clocks show it twice, and at the change if they " +
			"skip it.",
		Flags: cmdline.ClientFlags(append(o.Flags(),
			work.EnvFlag(&o.Task.Env),
			work.ShellFlag(&o.Task.Shell),
			work.BashFlag(&o.Task.Bash),
			&cli.StringFlag{Name: "tz", Usage: "read the times in `ZONE`, such as Europe/Berlin (default: UTC)", Destination: &o.schedule.Zone},
			&cli.StringFlag{Name: "catch-up", Usage: "after an interruption, submit tasks for `WHICH` of the missed times: none, one (the newest) or all. A time counts as missed after a minute (default: one, but an existing schedule keeps its setting)", Destination: (*string)(&o.schedule.CatchUp)},
			&cli.BoolFlag{Name: "replace", Usage: "replace an existing schedule", Destination: &o.schedule.Replace},
			cmdline.DurationFlag("deadline", "let the task fail if it has not finished `TIME` after its submission", &o.Task.Within))...),
		Action: cmdline.Action(2, -1, func(c *cli.Context, args []string) error {
			args, afterDashes := work.SplitArgs(args)
			if err := cmdline.CountArgs(c, args, 2, 3); err != nil {
				return err
			}
			o.schedule.Name, o.schedule.Spec = args[0], args[1]
			// The words after "--" are the arguments of a program, or without one a command.
			if len(args) == 3 {
				o.File = args[2]
				o.Task.Argv = afterDashes
			} else {
				o.Task.Command = afterDashes
			}
			o.addr, o.json = c.String("addr"), c.Bool("json")
			if err := o.validate(); err != nil {
				return err
			}
			return a.runCronAdd(c.Context, &o)
		}),
	}
}

// validate checks the options without a farm.
func (o *cronOptions) validate() error {
	if !slices.Contains([]tasks.CatchUp{"", tasks.CatchUpNone, tasks.CatchUpOne, tasks.CatchUpAll}, o.schedule.CatchUp) {
		return usage.Errorf("cron add: --catch-up must be none, one or all")
	}
	if _, err := cron.Parse(o.schedule.Spec); err != nil {
		return usage.Errorf("cron add: %v", err)
	}
	if _, err := cron.Zone(o.schedule.Zone); err != nil {
		return usage.Errorf("cron add: --tz: %v", err)
	}
	if o.Task.Shell && o.Task.Bash {
		return usage.Errorf("cron add: use either --shell or --bash")
	}
	if len(o.Task.Command) == 0 && (o.Task.Shell || o.Task.Bash || o.Task.Env != nil) {
		return usage.Errorf("cron add: --bash, --shell and --env are for a command: farm cron add NAME SPEC -- COMMAND")
	}
	if err := connect.RefuseGroup(o.Task.Namespace, "a schedule submits one task: add a schedule for each namespace"); err != nil {
		return err
	}
	return o.TaskOptions.Validate("cron add")
}

// runCronAdd creates the schedule. It does not check a cell for a namespace, because the namespace
// can change before the task runs.
func (a *actions) runCronAdd(ctx context.Context, o *cronOptions) error {
	if _, err := work.LoadTask(ctx, a.io, &o.TaskOptions); err != nil {
		return err
	}
	if o.Task.Shell {
		work.WarnOfMissingPrograms(a.io, o.Task.Command, o.Task.Shared, o.Task.Grants)
	}
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := o.Build(ctx, a.io, conn); err != nil {
		return err
	}
	o.schedule.Task = o.Task
	bar := work.ShowSending(a.io, conn)
	schedule, err := conn.Schedule(ctx, o.schedule)
	bar.End()
	if errors.Is(err, tasks.ErrConflict) && !o.schedule.Replace {
		return fmt.Errorf("%w (see --replace)", err)
	}
	if err != nil {
		return err
	}
	defer a.warnTokenExpires(schedule)
	if o.json {
		return a.io.PrintJSON(view.Schedule(schedule))
	}
	a.io.Message("schedule %s: next at %s", schedule.Name, nextText(schedule))
	a.farm.WarnLocalFarmStops(conn)
	return nil
}

func (a *actions) cronListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list schedules", UsageText: "farm cron list [flags]", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			list, err := conn.Schedules(ctx)
			if err != nil {
				return err
			}
			table := a.io.Table("NAME", "SPEC", "ZONE", "NEXT", "LAST", "SUBMITTED", "PROBLEM").KeepReadable("PROBLEM", "ZONE", "SUBMITTED", "LAST")
			for _, schedule := range list {
				if c.Bool("json") {
					if err := a.io.PrintJSON(view.Schedule(schedule)); err != nil {
						return err
					}
					continue
				}
				next := nextText(schedule)
				if schedule.Paused {
					next = "paused"
				}
				table.Row(schedule.Name, schedule.Spec, schedule.Zone, next, a.io.TimeText(schedule.Last), schedule.Submitted, schedule.Problem)
			}
			// Scripts get the heading of an empty table too.
			if !c.Bool("json") && (len(list) > 0 || !a.io.OutTerm) {
				table.Print()
			}
			return nil
		}),
	}
}

func (a *actions) cronShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a schedule", UsageText: "farm cron show [flags] NAME", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			schedule, err := conn.GetSchedule(ctx, args[0])
			if err != nil {
				return err
			}
			return a.io.PrintObject(c.Bool("json"), view.Schedule(schedule), func() { a.showSchedule(schedule) })
		}),
	}
}

// nextText returns the next time of a schedule in its time zone, or "" if there is none.
func nextText(schedule *tasks.ScheduleInfo) string {
	if schedule.Next.IsZero() {
		return ""
	}
	loc, err := cron.Zone(schedule.Zone)
	if err != nil { // this machine does not know the zone
		loc = time.UTC
	}
	return schedule.Next.In(loc).Format(time.RFC3339)
}

func (a *actions) showSchedule(schedule *tasks.ScheduleInfo) {
	const nameWidth = 10
	line := func(name, text string) {
		if text != "" {
			a.io.PrintField(nameWidth, name, text)
		}
	}
	line("name", schedule.Name)
	line("spec", schedule.Spec)
	line("zone", schedule.Zone)
	line("catch-up", string(schedule.CatchUp))
	if schedule.Paused {
		line("paused", "yes")
	}
	line("created", view.Time(schedule.Created))
	line("next", nextText(schedule))
	line("last", view.Time(schedule.Last))
	line("last task", schedule.LastTask)
	if schedule.Submitted > 0 {
		line("submitted", fmt.Sprint(schedule.Submitted))
	}
	if schedule.Skipped > 0 {
		line("skipped", fmt.Sprint(schedule.Skipped))
	}
	line("last skip", schedule.LastSkip)
	line("by", schedule.By)
	line("expires", view.Time(schedule.TokenExpires))
	line("problem", schedule.Problem)
	a.showScheduledTask(schedule, line)
}

// showScheduledTask shows the task that a schedule submits.
func (a *actions) showScheduledTask(schedule *tasks.ScheduleInfo, line func(name, text string)) {
	task := &schedule.Task
	line("namespace", task.Namespace)
	line("engine", namespace.EngineText(task.Engine))
	line("handler", task.Handler)
	view.ScheduledProcess(schedule).Lines(line)
	line("uses", strings.Join(task.Grants, ", "))
	for _, arg := range kinds.FormatLabels(task.Args) {
		line("arg", arg)
	}
	for _, name := range slices.Sorted(maps.Keys(task.Files)) {
		line("file", name)
	}
	for _, l := range taskopts.Of(task).Lines() {
		line(l.Name, l.Text)
	}
	if task.Source != "" {
		console.Prefixed(a.io.Out, "source     ", present.Visible(task.Source))
	}
}

func (a *actions) cronRunCommand() *cli.Command {
	return &cli.Command{
		Name: "run-now", Usage: "submit the task of a schedule now", UsageText: "farm cron run-now [flags] NAME", Flags: cmdline.ClientFlags(),
		Description: "Print the ID of the task, and do not wait for it. The times of the schedule stay unchanged.",
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			task, err := conn.RunSchedule(ctx, args[0])
			if err != nil {
				return err
			}
			return a.io.PrintObject(c.Bool("json"), view.Task(task), func() { fmt.Fprintln(a.io.Out, task.ID) })
		}),
	}
}
