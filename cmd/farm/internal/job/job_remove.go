package job

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/view"
	"farm/tasks"
)

func (a *actions) jobRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Aliases: []string{"rm"}, Usage: "remove jobs with their results and files", UsageText: "farm job remove [flags] ID...",
		Description: "Remove each job with its tasks, results, checkpoints, files and program, and the tasks that these have submitted. " +
			"The namespace of a fold stays. The command also works while the disks are full, and a new job can then have the same ID. " +
			"If you interrupt it, the farm completes a removal that has begun.",
		Flags: cmdline.ClientFlags(&cli.BoolFlag{Name: "cancel", Usage: "first cancel a job that has not ended, and wait until its tasks have stopped"}),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, id string) (func() error, error) {
				if err := removeJob(ctx, conn, id, c.Bool("cancel")); err != nil {
					return nil, err
				}
				return func() error { return a.io.PrintObject(c.Bool("json"), view.RemovedJobJSON{ID: id}, func() {}) }, nil
			})
		}),
	}
}

func removeJob(ctx context.Context, conn *connect.Connection, id string, cancel bool) error {
	err := conn.RemoveJob(ctx, id)
	if !errors.Is(err, tasks.ErrConflict) {
		return err
	}
	j, jobErr := conn.JobHandle(id).Get(ctx)
	switch {
	case jobErr != nil || !j.Finished.IsZero():
		return conn.RemoveJob(ctx, id) // it may have ended meanwhile
	case !cancel:
		return fmt.Errorf("%w; --cancel does that", err)
	}
	if _, err := conn.JobHandle(id).Cancel(ctx); err != nil {
		return err
	}
	if _, err := conn.JobHandle(id).Wait(ctx); err != nil {
		return err
	}
	return conn.RemoveJob(ctx, id)
}
