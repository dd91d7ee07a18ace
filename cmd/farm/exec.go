package main

import (
	"context"
	"errors"
	"regexp"

	"github.com/urfave/cli/v2"

	"farm/tasks"
)

// execOptions are the flags and arguments of "farm exec".
type execOptions struct {
	selection string // selection of namespaces, as for Client.Select
	code      string // cell, or "-" for standard input
	engine    string
	addr      string
	json      bool
}

func (a *app) execCommand() *cli.Command {
	var o execOptions
	return &cli.Command{
		Name:      "exec",
		Usage:     "run Go code in a namespace, and print its result",
		UsageText: "farm exec [flags] NS CODE",
		Description: "The namespace NS keeps the variables and functions of the code for later cells. " + nsHelp + " The code then runs in all of them in parallel, " +
			"and each line of output begins with the namespace. CODE may be - for standard input. Ctrl-C cancels the task.",
		Flags: a.clientFlags(engineFlag(&o.engine)),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 2, 2)
			if err != nil {
				return err
			}
			o.selection, o.code = args[0], args[1]
			o.addr, o.json = c.String("addr"), c.Bool("json")
			return a.runExec(c.Context, &o)
		},
	}
}

// goFileName matches the path of a Go file. No valid cell matches, because go is a keyword.
var goFileName = regexp.MustCompile(`^(/?[\w.-]+)+\.go$`)

// runExec runs the cell in each selected namespace. Only the farm can check its options.
func (a *app) runExec(ctx context.Context, o *execOptions) error {
	if goFileName.MatchString(o.code) {
		return usageErrorf("exec: %s is a file name, not code: use \"farm exec %s - < %s\"", o.code, o.selection, o.code)
	}
	src := source{name: "cell", text: o.code}
	if o.code == "-" {
		var err error
		if src, err = a.readSource("-"); err != nil {
			return err
		}
	}
	src.engine = o.engine
	conn, err := a.connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.close()
	names, many, err := selectNamespaces(ctx, conn, o.selection)
	if err != nil {
		return err
	}
	if !many {
		return a.execOne(ctx, conn, src, names[0], o.json)
	}
	return a.forEach(ctx, names, func(ctx context.Context, ns string) (func() error, error) {
		id := tasks.NewID()
		info, err := conn.Run(ctx, tasks.Task{ID: id, Namespace: ns, Source: src.text, Engine: src.engine})
		if info == nil {
			cancelled := cancelInterrupted(ctx, conn, id)
			return func() error {
				if cancelled {
					a.io.message("cancelled task %s", id)
				}
				return err
			}, nil
		}
		a.removeTypo(ctx, conn, id, info.Err())
		return func() error { return a.showExec(src, ns, info, o.json) }, nil
	})
}

func (a *app) execOne(ctx context.Context, conn *connection, src source, ns string, json bool) error {
	if err := src.checkIn(ctx, conn, ns); err != nil {
		if _, missing := conn.Namespace(ns).Show(ctx); errors.Is(missing, tasks.ErrNotFound) {
			a.io.message("namespace %s is new, so it has no variables yet", ns)
		}
		return a.taskEnd(src, nil, err, "")
	}
	id := tasks.NewID()
	err := a.runTask(ctx, conn, src, tasks.Task{ID: id, Namespace: ns, Source: src.text, Engine: src.engine}, json)
	a.removeTypo(ctx, conn, id, err)
	return err
}

// showExec shows the finished task of one namespace of a selection.
func (a *app) showExec(src source, ns string, info *tasks.Info, json bool) error {
	if !json {
		prefixed(a.io.out, ns+": ", info.Stdout)
		prefixed(a.io.err, ns+": ", info.Stderr)
	}
	return a.showOutcome(src, info, json, ns+": ")
}
