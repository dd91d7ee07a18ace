package task

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/tasks"
)

func (a *actions) taskRemoveCommand() *cli.Command {
	var force bool
	return a.bulkCommand(bulkVerb{name: "remove", usage: "remove finished tasks", participle: "removed", states: append(slices.Clip(unsuccessfulStates), tasks.Unconfirmed, tasks.Succeeded), defaultStates: "failed",
		description: "Without this command, farm removes tasks at the end of their retention period (--keep). A task runs again if its ID is submitted " +
			"after its removal, so succeeded tasks need --force; in a namespace, the receipt of its ID stays with its effect. There are two exceptions. The command removes a succeeded task that has created files, " +
			"after the end of its job, to make room for other files. And while full disks stop the farm, --state succeeded also removes " +
			"the tasks that have no --keep. The ID of a loop ends it for good, and removes its output and files. " +
			"With --force, the ID of its failed message lets it continue without that message. " +
			"A job keeps the inputs and results of its failed and cancelled tasks until \"farm job remove\". " +
			"A new task with the same ID replaces such a task, unless that is a batch or fold. A selection counts its tasks by source.",
		flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "also remove succeeded tasks, with their results and the protection of their IDs", Destination: &force}},
		changeSelected: func(conn *connect.Connection, ctx context.Context, f tasks.Filter) iter.Seq2[string, error] {
			switch {
			case force:
				return conn.PurgeAll(ctx, f)
			case f.State == tasks.Succeeded:
				return a.removeSucceeded(ctx, conn, f)
			}
			return conn.DropAll(ctx, f)
		},
		changeLoop: func(ctx context.Context, conn *connect.Connection, loop *tasks.Loop) (*tasks.Loop, error) {
			return nil, removeLoop(ctx, conn, loop, force)
		},
		changeOne: func(conn *connect.Connection, ctx context.Context, id string) (*tasks.Info, error) {
			if err := notFoundIfOnlyLoop(ctx, conn, id); err != nil {
				return nil, err
			}
			if force {
				return nil, conn.Purge(ctx, id)
			}
			return nil, conn.Drop(ctx, id)
		}})
}

// removeSucceeded removes the succeeded tasks that need no --force: those with files, and while the
// disks are full also those without --keep. Like DropAll, it yields the ID and the error of each
// task. Drop spares other succeeded tasks, whereas Purge removes them too.
func (a *actions) removeSucceeded(ctx context.Context, conn *connect.Connection, f tasks.Filter) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for id, err := range conn.DropAll(ctx, f) {
			if !yield(id, err) || id == "" { // an empty ID means that the whole request has failed
				return
			}
		}
		status, err := conn.Status(ctx)
		switch {
		case err != nil:
			yield("", err)
		case status.Full == "": // the disks have room
			a.io.Message("succeeded tasks without files stay, unless you add --force")
		default:
			a.io.Message("the disks are full, so all succeeded tasks without --keep go; --force is faster, and removes those with --keep too")
			purgeWithoutKeep(ctx, conn, f, yield)
		}
	}
}

// purgeWithoutKeep removes the selected tasks that have neither files nor a retention period of
// their own.
func purgeWithoutKeep(ctx context.Context, conn *connect.Connection, f tasks.Filter, yield func(string, error) bool) {
	removed := source.Counts{}
	defer func() { warning.Tell(ctx, removed.Removal()) }()
	for cursor := ""; ; {
		page, err := conn.Search(ctx, f, cursor)
		if err != nil {
			yield("", err)
			return
		}
		if page.Indexing {
			yield("", errIndexing)
			return
		}
		for _, t := range page.Tasks {
			if t.Keep != 0 || t.CreatedBytes > 0 {
				continue
			}
			err := conn.Purge(ctx, t.ID)
			if err != nil && !errors.Is(err, tasks.ErrConflict) { // a conflict concerns only this task
				yield("", err)
				return
			}
			if err == nil {
				removed[source.Named(t.Source)]++
			}
			if !yield(t.ID, err) {
				return
			}
		}
		if page.Next == "" {
			return
		}
		cursor = page.Next
	}
}

var errIndexing = errors.New("the leader has just started, and is still reading its finished tasks: repeat the command")
