package ns

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/view"
	"farm/tasks"
)

func (a *actions) gatherCommand() *cli.Command {
	return &cli.Command{
		Name: "gather", Usage: "collect a list from namespaces, in order", UsageText: "farm gather [flags] NS KEY",
		Description: "Print one JSON array with the elements of the variable KEY of each namespace. " + connect.SelectionHelp + " The namespaces of a glob are in the order of their numbers: c2 comes before c10.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "lines", Usage: "print one element per line"},
			&cli.BoolFlag{Name: "stale", Usage: "allow old values: any node answers from its own copy"}),
		Action: a.farm.Action(2, 2, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runGather(ctx, conn, &gatherOptions{args[0], args[1], c.Bool("lines"), c.Bool("stale"), c.Bool("json")})
		}),
	}
}

type gatherOptions struct {
	selection string // selection of namespaces, as for Client.Select
	key       string
	lines     bool
	stale     bool
	json      bool
}

func (a *actions) runGather(ctx context.Context, conn *connect.Connection, o *gatherOptions) error {
	v, err := conn.Select(ctx, o.selection)
	if err != nil {
		return err
	}
	if o.stale {
		v = v.Stale()
	}
	if err := a.warnOfMessages(ctx, v); err != nil {
		return err
	}
	list, err := a.gatherElements(withoutRemarks(ctx), v, o.key)
	if err != nil {
		var failed *tasks.ViewError
		if errors.As(err, &failed) {
			for _, f := range failed.Failed {
				f.Err = missingNamespace(ctx, conn.Namespace(f.Namespace), f.Err)
			}
		}
		return cmdline.ReportViewError(a.io, err)
	}
	if o.json {
		return a.io.PrintJSON(view.GatherJSON{Key: o.key, Elements: len(list), Namespaces: v.Names(), Values: list})
	}
	w := bufio.NewWriter(a.io.Out)
	if o.lines {
		for _, j := range list {
			fmt.Fprintf(w, "%s\n", j)
		}
		return w.Flush()
	}
	fmt.Fprint(w, "[")
	for i, j := range list {
		if i > 0 {
			fmt.Fprint(w, ",")
		}
		fmt.Fprintf(w, "%s", j)
	}
	fmt.Fprint(w, "]\n")
	return w.Flush()
}
