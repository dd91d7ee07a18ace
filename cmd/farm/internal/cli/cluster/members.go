package cluster

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

func (a *actions) nodeListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list the nodes of the cluster", UsageText: "farm node list [flags]", Flags: cmdline.ClientFlags(),
		Description: "Reachable nodes with the same applied index have the same hash. \"farm status\" also shows the workers.",
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			printJSON := func(nodes []view.NodeJSON) error {
				for _, n := range nodes {
					if err := a.io.PrintJSON(n); err != nil {
						return err
					}
				}
				return nil
			}
			showConfirmed := func(status *tasks.Status) error {
				if c.Bool("json") {
					return printJSON(view.Status(status).Nodes)
				}
				a.nodeTable(status).Print()
				return nil
			}
			// Without a majority, each node reports only its own view of the cluster.
			showUnconfirmed := func(views []tasks.NodeView) error {
				if c.Bool("json") {
					return printJSON(viewsJSON(views))
				}
				a.showViews(views)
				return nil
			}
			return a.showHealth(c, (*connect.Connection).Status, showConfirmed, showUnconfirmed)
		}),
	}
}

func (a *actions) nodeRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove a node from the cluster", UsageText: "farm node remove [--force] [flags] ID",
		Description: "The node no longer counts for a majority, and does not start again. Stop it first, or use --force. To replace it, " +
			"start a new node with an empty folder and --join.",
		Flags: cmdline.ClientFlags(&cli.BoolFlag{Name: "force", Usage: "remove the node even if it answers"}),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runNodeRemove(ctx, conn, args[0], c.Bool("force"))
		}),
	}
}

func (a *actions) runNodeRemove(ctx context.Context, conn *connect.Connection, id string, force bool) error {
	status, err := conn.Status(ctx)
	if err != nil {
		return err
	}
	for _, n := range status.Nodes {
		if n.ID == id && n.Reachable && !force {
			return fmt.Errorf("node %s: %w: the node still answers; stop it first, or use --force", id, tasks.ErrConflict)
		}
	}
	if err := conn.RemoveNode(ctx, id); err != nil {
		return err
	}
	a.io.Message("node %s is no longer a member", id)
	return nil
}
