package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/tasks"
	"farm/tasks/export"
)

func (a *actions) gatherCommand() *cli.Command {
	return &cli.Command{
		Name: "gather", Usage: "collect a list from namespaces, in order", UsageText: "farm gather [flags] NS KEY",
		Description: "Print one JSON array with the elements of the variable KEY of each namespace, or with its values if it is no list. " + connect.SelectionHelp + " The namespaces of a glob are in the order of their numbers: c2 comes before c10.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "lines", Usage: "print one element per line"},
			&cli.BoolFlag{Name: "stale", Usage: "allow old values: any node answers from its own copy"},
			pagesFlag(), outFlag("element"), rawCSVFlag()),
		Action: a.farm.Action(2, 2, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			selection, key := args[0], args[1]
			if writesFile(c) {
				return a.exportToFile(ctx, conn, c, selection, func(group *tasks.View) *export.Request { return export.Gather(group, key) })
			}
			opts := gatherOptions{selection: selection, key: key, lines: c.Bool("lines"), stale: c.Bool("stale"), pages: c.Bool("pages"), json: c.Bool("json")}
			return a.runGather(ctx, conn, &opts)
		}),
	}
}

// gatherOptions are the arguments and flags of "farm gather", which print_group.go carries out.
type gatherOptions struct {
	selection string // selection of namespaces, as for Client.Select
	key       string
	lines     bool
	stale     bool
	pages     bool
	json      bool
}
