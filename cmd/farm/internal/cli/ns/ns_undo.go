package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/group"
)

func (a *actions) nsUndoCommand() *cli.Command {
	return &cli.Command{
		Name: "undo", Usage: "take back a step in all its namespaces", UsageText: "farm ns undo --id ID [flags] NS",
		Description: "NS selects the same namespaces as the step. Each gets back its content from before the step and its messages. " +
			"The command refuses if later work would be lost. Sent messages stay sent: their effects in other namespaces remain, and so do timers. " +
			"It removes the waiting and failed messages of the namespaces that it restores, and keeps those of other senders.",
		Flags: cmdline.AddrFlags(&cli.StringFlag{Name: "id", Usage: "take back the step `ID`. If the step had no --id, name one of its tasks from \"farm ns history\""}),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			if c.String("id") == "" {
				return usage.Errorf("ns undo: --id is needed: if the step had none, name one of its tasks from \"farm ns history\"")
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return a.runNsUndo(ctx, conn, args[0], c.String("id"))
			})
		}),
	}
}

func (a *actions) runNsUndo(ctx context.Context, conn *connect.Connection, selection, step string) error {
	selected, err := conn.Select(ctx, selection)
	if err != nil {
		return err
	}
	restored, err := selected.Undo(a.io.WithWarnings(ctx), step)
	if len(restored) > 0 {
		a.io.Message("restored %s; sent messages stay sent, so their effects in other namespaces remain", group.Selection(restored))
	} else if ctx.Err() == nil {
		a.io.Message("restored no namespace")
	}
	return err
}
