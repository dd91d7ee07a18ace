package cluster

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
)

func (a *actions) workerStopCommand() *cli.Command {
	return &cli.Command{
		Name: "stop", Usage: "end workers at once, and move their work", UsageText: "farm worker stop [flags] NAME...",
		Description: "NAME is a name from \"farm worker list\". The tasks of the worker start again elsewhere, which uses no retry. To let them finish, " +
			"run \"farm worker drain\" first. Loops get up to ten seconds to store their rounds. The worker exits with code 0; one that is silent does so when it connects again. " +
			"The worker of a node cannot be stopped.",
		Flags: cmdline.AddrFlags(),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, names []string) error {
			return a.stopWorkers(ctx, conn, names)
		}),
	}
}

// stopWorkers stops each of the workers, also after an error.
func (a *actions) stopWorkers(ctx context.Context, conn *connect.Connection, names []string) error {
	var errs []error
	for _, name := range names {
		if err := conn.StopWorker(ctx, name); err != nil {
			errs = append(errs, err)
			continue
		}
		a.io.Message("worker %s is stopped", name)
	}
	return errors.Join(errs...)
}
