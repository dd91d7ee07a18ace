package task

import (
	"context"
	"errors"
	"regexp"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/work"
	"farm/internal/front/assist"
	"farm/internal/front/console"
	"farm/tasks"
)

// execOptions are the flags and arguments of "farm exec".
type execOptions struct {
	selection string // selection of namespaces, as for Client.Select
	code      string // cell, or "-" for standard input
	engine    string
	needs     struct{ Memory int64 }
	addr      string
	json      bool
}

func (a *actions) execCommand() *cli.Command {
	var o execOptions
	return &cli.Command{
		Name:      "exec",
		Usage:     "run Go code in a namespace, which keeps its variables",
		UsageText: "farm exec [flags] NS CODE",
		Description: "The namespace NS keeps the variables and functions of the code for later cells. " + connect.SelectionHelp + " The code then runs in all of them in parallel, " +
			"and each line of output begins with the namespace. CODE may be - for standard input. Ctrl-C cancels the task.",
		Flags: cmdline.ClientFlags(append(cmdline.OptionFlags(&o.needs), work.EngineFlag(&o.engine))...),
		Action: cmdline.Action(2, 2, func(c *cli.Context, args []string) error {
			o.selection, o.code = args[0], args[1]
			o.addr, o.json = c.String("addr"), c.Bool("json")
			return a.runExec(c.Context, &o)
		}),
	}
}

// goFileName matches the path of a Go file. No valid cell matches, because go is a keyword.
var goFileName = regexp.MustCompile(`^(/?[\w.-]+)+\.go$`)

// runExec runs the cell in each selected namespace. Only the farm can check its options.
func (a *actions) runExec(ctx context.Context, o *execOptions) error {
	if goFileName.MatchString(o.code) {
		return cmdline.UsageErrorf("exec: %s is a file name, not code: use \"farm exec %s - < %s\"", o.code, o.selection, o.code)
	}
	src := work.Source{Name: "cell", Text: o.code}
	if o.code == "-" {
		var err error
		if src, err = work.ReadSource(a.io, "-"); err != nil {
			return err
		}
	}
	src.Engine = o.engine
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	names, many, err := connect.SelectNamespaces(ctx, conn, o.selection)
	if err != nil {
		return err
	}
	if !many {
		return a.execOne(ctx, conn, src, names[0], o)
	}
	return cmdline.ForEach(ctx, a.io, names, func(ctx context.Context, ns string) (func() error, error) {
		id := tasks.NewID()
		info, err := conn.Run(ctx, tasks.Task{ID: id, Namespace: ns, Source: src.Text, Engine: src.Engine, Memory: o.needs.Memory})
		if info == nil {
			return a.showUnfinished(ctx, conn, id, err), nil
		}
		assist.RemoveTypo(ctx, a.io, conn.Client, id, info.Err())
		return func() error { return a.showExec(src, ns, info, o.json) }, nil
	})
}

// showUnfinished cancels a task after Ctrl-C. It returns the function that reports this and the error of the wait.
func (a *actions) showUnfinished(ctx context.Context, conn *connect.Connection, id string, err error) func() error {
	cancelled := work.CancelInterrupted(ctx, conn, id)
	return func() error {
		if cancelled {
			a.io.Message("cancelled task %s", id)
		}
		return err
	}
}

func (a *actions) execOne(ctx context.Context, conn *connect.Connection, src work.Source, ns string, o *execOptions) error {
	if err := src.CheckIn(ctx, conn, ns); err != nil {
		if _, missing := conn.Namespace(ns).Show(ctx); errors.Is(missing, tasks.ErrNotFound) {
			a.io.Message("namespace %s is new, so it has no variables yet", ns)
		}
		return work.TaskEnd(a.io, src, nil, err, "")
	}
	id := tasks.NewID()
	err := a.runTask(ctx, conn, src, tasks.Task{ID: id, Namespace: ns, Source: src.Text, Engine: src.Engine, Memory: o.needs.Memory}, "", o.json)
	assist.RemoveTypo(ctx, a.io, conn.Client, id, err)
	return err
}

// showExec shows the finished task of one namespace of a selection.
func (a *actions) showExec(src work.Source, ns string, info *tasks.Info, json bool) error {
	if !json {
		console.Prefixed(a.io.Out, ns+": ", info.Stdout)
		console.Prefixed(a.io.Err, ns+": ", info.Stderr)
	}
	return work.ShowOutcome(a.io, src, info, json, ns+": ")
}
