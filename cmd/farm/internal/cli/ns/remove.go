package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/tasks"
)

func (a *actions) removeVariableCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove a variable or declaration of a namespace", UsageText: "farm remove [flags] NS KEY",
		Description: "KEY is the name of the variable or declaration. " + connect.SelectionHelp,
		Flags:       cmdline.ClientFlags(),
		Action: a.farm.Action(2, 2, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			selection, key := args[0], args[1]
			return a.changeTogether(ctx, conn, selection, func(ctx context.Context, n *tasks.Namespace) error {
				return explainNotFound(ctx, n, n.Delete(ctx, key))
			})
		}),
	}
}
