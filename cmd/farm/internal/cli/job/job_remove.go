package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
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
			remove := jobRemovals(ctx, conn, args, c.Bool("cancel"))
			return cmdline.ForEach(ctx, a.io, args, func(_ context.Context, id string) (func() error, error) {
				if err := remove[id](); err != nil {
					return nil, err
				}
				return func() error { return a.io.PrintObject(c.Bool("json"), view.RemovedJobJSON{ID: id}, func() {}) }, nil
			})
		}),
	}
}

// jobRemovals returns, for each ID, a function that removes the job once. The farm can refuse to
// remove a job that a later stage of its pipeline needs. The function then removes the later stages
// that are among the IDs, and tries again.
func jobRemovals(ctx context.Context, conn *connect.Connection, ids []string, cancel bool) map[string]func() error {
	laterStages := sync.OnceValue(func() map[string][]string { return laterStagesAmong(ctx, conn, ids) })
	remove := map[string]func() error{}
	for _, id := range ids {
		remove[id] = sync.OnceValue(func() error {
			err := removeJob(ctx, conn, id, cancel)
			if !errors.Is(err, tasks.ErrConflict) || len(ids) == 1 {
				return err
			}
			for _, later := range laterStages()[id] {
				_ = remove[later]() // the command's own call for that ID reports the error
			}
			return removeJob(ctx, conn, id, cancel)
		})
	}
	return remove
}

// laterStagesAmong returns, for each of the given jobs, the given jobs that depend on it directly.
// A stage counts only if it is newer than the job, because the ID of a removed job can be used
// again.
func laterStagesAmong(ctx context.Context, conn *connect.Connection, ids []string) map[string][]string {
	jobs := map[string]*tasks.Job{}
	for _, id := range ids {
		if j, err := conn.JobHandle(id).Get(ctx); err == nil { // otherwise it is gone, or its removal has the same error
			jobs[id] = j
		}
	}
	later := map[string][]string{}
	for id, j := range jobs {
		from, fromAll, after := j.Earlier()
		for _, name := range slices.Concat(from, fromAll, after) {
			if earlier := jobs[name]; earlier != nil && earlier.Created.Before(j.Created) {
				later[name] = append(later[name], id)
			}
		}
	}
	return later
}

// removeJob removes a job. The farm refuses to remove an unfinished job, so with cancel, removeJob
// cancels such a job, waits for its end, and tries again.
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
	// A later stage would prevent the removal, and the user may then want the job to go on.
	if j, err = conn.InspectJob(ctx, id); err != nil {
		return err
	}
	for _, later := range j.Stages() {
		if later.State != "succeeded" && slices.Contains(slices.Concat(later.Earlier()), id) {
			return fmt.Errorf(`%w: job %s needs job %s, which goes on; name both to remove them`, tasks.ErrConflict, later.ID, id)
		}
	}
	if _, err := conn.JobHandle(id).Cancel(ctx); err != nil {
		return err
	}
	if _, err := conn.JobHandle(id).Wait(ctx); err != nil {
		return err
	}
	return conn.RemoveJob(ctx, id)
}
