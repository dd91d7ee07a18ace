package task

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// execOptions are the flags and arguments of "farm exec".
type execOptions struct {
	stepOptions
	task tasks.Task // its Namespace is a selection, as for Client.Select
	code string     // cell, or "-" for standard input
}

// flags returns the flags that fill o. Here --timeout limits the whole command.
func (o *execOptions) flags() []cli.Flag {
	options := slices.DeleteFunc(cmdline.OptionFlags(&o.task), func(f cli.Flag) bool { return f.Names()[0] == "timeout" })
	return slices.Concat(o.stepFlags(), options, []cli.Flag{
		work.EngineFlag(&o.task.Engine),
		&cli.StringFlag{Name: "id", Usage: "choose `ID` as the ID of the task, or ID-0, ID-1 and so on for a step. The same command again waits for the existing tasks, or is skipped if they have succeeded", Destination: &o.task.ID},
		&cli.BoolFlag{Name: "detach", Usage: "print the ID of each task at once, instead of waiting for the results", Destination: &o.detach},
	})
}

// maxCellTimeout is the greatest timeout that --timeout gives a cell. The farm refuses much more.
const maxCellTimeout = 365 * 24 * time.Hour

func (a *actions) execCommand() *cli.Command {
	var o execOptions
	return &cli.Command{
		Name:      "exec",
		Usage:     "run Go code in a namespace, which keeps its variables",
		UsageText: "farm exec [flags] NS CODE",
		Description: "The namespace NS keeps the variables and functions of the code for later cells. " + connect.SelectionHelp + " The code then runs in all of them in parallel, " +
			"and each line of output begins with the namespace. CODE may be - for standard input. Ctrl-C cancels the task. " +
			"A cell can run for 10 minutes, or for a longer --timeout.",
		Flags: cmdline.ClientFlags(o.flags()...),
		Action: cmdline.Action(2, 2, func(c *cli.Context, args []string) error {
			o.task.Namespace, o.code = args[0], args[1]
			if err := o.read(c); err != nil {
				return err
			}
			// --timeout limits the whole command. It also becomes the time limit of the cell if the
			// default limit would end the cell earlier, or if the command does not stay to cancel
			// it.
			limit := cmp.Or(c.Duration("timeout"), c.Lineage()[1].Duration("timeout")) // after or before the verb
			limitsDetached := o.detach && c.IsSet("timeout")
			if limit > taskopts.DefaultTimeout || limitsDetached {
				o.task.Timeout = min(limit, maxCellTimeout)
			}
			return a.runExec(c.Context, &o)
		}),
	}
}

// goFileName matches the path of a Go file. No valid cell matches, because go is a keyword.
var goFileName = regexp.MustCompile(`^(/?[\w.-]+)+\.go$`)

// runExec runs the cell as a step in several namespaces, or as one task. It leaves the check of the
// options to the farm.
func (a *actions) runExec(ctx context.Context, o *execOptions) error {
	if goFileName.MatchString(o.code) {
		return usage.Errorf("exec: %s is a file name, not code: use \"farm exec %s - < %s\"", o.code, o.task.Namespace, o.code)
	}
	src := work.Source{Name: "cell", Text: o.code}
	if o.code == "-" {
		var err error
		if src, err = work.ReadSource(a.io, "-"); err != nil {
			return err
		}
	}
	src.Engine, o.task.Source = o.task.Engine, src.Text
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if o.isStep(o.task.Namespace) {
		return a.runStep(ctx, conn, src, o.task, &o.stepOptions)
	}
	if _, err := conn.Select(ctx, o.task.Namespace); err != nil { // an empty name would mean a private namespace
		return err
	}
	return a.execOne(ctx, conn, src, o)
}

// execOne checks the cell against its only namespace, and then runs it as a single task.
func (a *actions) execOne(ctx context.Context, conn *connect.Connection, src work.Source, o *execOptions) error {
	t := o.task
	if t.Delay == 0 { // otherwise the namespace can change before the start
		// A cell whose ID has already run is skipped, so it need not compile any more.
		if err := src.CheckIn(ctx, conn, t.Namespace); err != nil && !assist.IsSkipped(ctx, conn.Client, t.Namespace, t.ID) {
			if _, showErr := conn.Namespace(t.Namespace).Show(ctx); errors.Is(showErr, tasks.ErrNotFound) {
				a.io.Message("namespace %s is new, so it has no variables yet", t.Namespace)
			}
			return work.ShowValueOrFailure(a.io, src, nil, err, "")
		}
		if err := a.warnOfLoop(ctx, conn, t.ID, t.Namespace); err != nil {
			return err
		}
	}
	if o.detach {
		return a.runDetached(ctx, conn, t, o.json)
	}
	t.ID = cmp.Or(t.ID, tasks.NewID())
	err := a.runTask(ctx, conn, src, t, "", o.json)
	// Remove a task that has not compiled, so that no later retry runs it.
	assist.RemoveTypo(ctx, a.io, conn.Client, t.ID, err)
	return err
}
