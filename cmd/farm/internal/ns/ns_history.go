package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/internal/front/view"
)

func (a *actions) nsHistoryCommand() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list the versions to which a namespace can be restored", UsageText: "farm ns history [flags] NS",
		Description: "Each change of a namespace makes a new version, and farm keeps the last ten. The newest comes first.",
		Flags:       cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runNsHistory(ctx, conn, args[0], c.Bool("json"))
		}),
	}
}

func (a *actions) runNsHistory(ctx context.Context, conn *connect.Connection, name string, asJSON bool) error {
	versions, err := conn.Namespace(name).History(ctx)
	if err != nil {
		return err
	}
	t := a.io.Table("VERSION", "MADE", "CHANGED", "RESTORABLE", "TASK")
	for _, v := range versions {
		if asJSON {
			if err := a.io.PrintJSON(view.VersionJSON{Version: v.Number, Made: view.Time(v.Made), Task: v.Task, Changed: v.Changed, Restorable: v.Restorable}); err != nil {
				return err
			}
			continue
		}
		t.Row(v.Number, a.io.TimeText(v.Made), v.Changed, v.Restorable, v.Task)
	}
	if !asJSON {
		t.Print()
	}
	return nil
}

func (a *actions) nsRestoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore an earlier version of a namespace", UsageText: "farm ns restore --version V [flags] NS",
		Description: "Tasks that you have already submitted to the namespace finish first. The restore makes a new version, so you can undo it in the " +
			"same way. \"farm ns history\" lists the versions.",
		Flags: cmdline.ClientFlags(&cli.Uint64Flag{Name: "version", Usage: "restore `VERSION`"}),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			if c.Uint64("version") == 0 {
				return cmdline.UsageErrorf("ns restore: --version is needed: \"farm ns history\" lists the versions")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return conn.Namespace(args[0]).Restore(ctx, c.Uint64("version"))
			})
		}),
	}
}
