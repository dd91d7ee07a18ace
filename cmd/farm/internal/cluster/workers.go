package cluster

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// WorkerCommands returns the verbs of "farm worker" that work on a running farm.
func WorkerCommands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.workerListCommand(), a.drainCommand("worker", "NAME is a name from \"farm worker list\". Running attempts finish, and "+
		"namespaces move to other workers. The worker keeps running. The drain ends with --undo, or when the worker starts again or was lost.")}
}

func (a *actions) workerListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list the workers", UsageText: "farm worker list [flags]", Flags: cmdline.ClientFlags(),
		Description: "The list has the workers of nodes, worker machines, and programs that serve handlers. A worker leaves it when it ends or is lost.",
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			s, err := conn.Status(ctx)
			if err != nil {
				return err
			}
			table := a.io.Table("WORKER", "NODE", "SLOTS", "BUSY", "STATE", "ISOLATION", "TOKEN", "HAS")
			for _, w := range s.Workers {
				if err := a.io.PrintObject(c, view.Worker(w), func() {
					table.Row(w.ID, w.Node, w.Slots, w.Busy, w.State, w.Isolation, w.By, view.LabelsAndHandlers(w.Labels, w.Handlers))
				}); err != nil {
					return err
				}
			}
			if !c.Bool("json") {
				table.Print()
			}
			return nil
		}),
	}
}

// maxStatusMachines is the largest number of worker machines that "farm status" prints as text.
const maxStatusMachines = 20

// statusWorkers returns the workers that "farm status" prints, and the number of the others.
func statusWorkers(all []tasks.WorkerStatus) (shown []tasks.WorkerStatus, omitted int) {
	machines := 0
	shown = slices.DeleteFunc(slices.Clone(all), func(w tasks.WorkerStatus) bool {
		if w.Node != "" || len(w.Handlers) > 0 {
			return false
		}
		machines++
		return machines > maxStatusMachines
	})
	return shown, len(all) - len(shown)
}
