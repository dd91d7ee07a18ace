package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

func (a *actions) nsHistoryCommand() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list the versions to which a namespace can be restored", UsageText: "farm ns history [flags] NS",
		Description: "Each change of a namespace makes a new version, and farm keeps the last ten. The newest comes first. " + connect.SelectionHelp + " The last column then names the namespace.",
		Flags:       cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runNsHistory(ctx, conn, args[0], c.Bool("json"))
		}),
	}
}

func (a *actions) runNsHistory(ctx context.Context, conn *connect.Connection, selection string, asJSON bool) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	columns := []string{"VERSION", "MADE", "CHANGED", "RESTORABLE", "TASK"}
	if many {
		columns = append(columns, "NAMESPACE")
	}
	table := a.io.Table(columns...)
	hasTable := false // stays false with --json, and if all namespaces fail
	err = cmdline.ForEach(ctx, a.io, names, func(ctx context.Context, name string) (func() error, error) {
		versions, err := conn.Namespace(name).History(ctx)
		return func() error {
			if asJSON {
				return a.printVersionsAsJSON(name, versions)
			}
			hasTable = true
			for _, v := range versions {
				row := []any{v.Number, a.io.TimeText(v.Made), v.Changed, v.Restorable, v.Task, name}
				table.Row(row[:len(columns)]...) // the last cell is only for the column NAMESPACE
			}
			return nil
		}, err
	})
	if hasTable {
		table.Print()
	}
	return err
}

func (a *actions) printVersionsAsJSON(name string, versions []tasks.NamespaceVersion) error {
	for _, v := range versions {
		object := view.VersionJSON{Version: v.Number, Made: view.Time(v.Made), Task: v.Task, Changed: v.Changed, Restorable: v.Restorable, Namespace: name}
		if err := a.io.PrintJSON(object); err != nil {
			return err
		}
	}
	return nil
}

func (a *actions) nsRestoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore an earlier version of a namespace", UsageText: "farm ns restore --version V [flags] NS",
		Description: "Tasks that you have already submitted to the namespace finish first. The restore makes a new version, so you can undo it in the " +
			"same way. Timers stay as they are, and the command names them. \"farm ns history\" lists the versions.",
		Flags: cmdline.ClientFlags(&cli.Uint64Flag{Name: "version", Usage: "restore `VERSION`"}),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			if c.Uint64("version") == 0 {
				return usage.Errorf("ns restore: --version is needed: \"farm ns history\" lists the versions")
			}
			if err := connect.RefuseGroup(args[0], "each namespace numbers its own versions: restore one at a time"); err != nil {
				return err
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return conn.Namespace(args[0]).Restore(a.io.WithWarnings(ctx), c.Uint64("version"))
			})
		}),
	}
}
