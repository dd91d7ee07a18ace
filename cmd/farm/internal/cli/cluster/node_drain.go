package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// drainPoll is the interval in which a drain asks for the number of remaining attempts.
const drainPoll = 100 * time.Millisecond

func (a *actions) nodeDrainCommand() *cli.Command {
	return a.drainCommand("node", "NAME is a node, or a worker of your own in \"farm status\". Running attempts finish, loops store their rounds, "+
		"and namespaces move to other workers. The node remains a member. The drain ends with --undo, or when the node starts again.")
}

// drainCommand returns the verb drain of "farm node" or "farm worker".
func (a *actions) drainCommand(noun, description string) *cli.Command {
	var undo, detach bool
	return &cli.Command{
		Name: "drain", Usage: "give a " + noun + " no new tasks, and wait until it has finished", UsageText: "farm " + noun + " drain [--undo] [flags] NAME",
		Description: description + " Ctrl-C ends only the waiting.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "undo", Usage: "use the " + noun + " again", Destination: &undo},
			&cli.BoolFlag{Name: "detach", Usage: "do not wait until the running attempts have finished", Destination: &detach}),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return a.runDrain(ctx, conn, noun, args[0], undo, detach, c.Bool("json"))
		}),
	}
}

// runDrain drains the workers that a name stands for, waits until they are idle, and prints their
// state. With undo it ends the drain instead.
func (a *actions) runDrain(ctx context.Context, conn *connect.Connection, noun, name string, undo, detach, asJSON bool) error {
	workers, isNode, err := workersNamed(ctx, conn, name)
	if err != nil {
		return err
	}
	if len(workers) == 0 && undo { // a worker that has left stays drained under its name
		_, err := conn.DrainWorker(ctx, name, undo)
		if err == nil {
			a.io.Message("worker %s receives new tasks again when it returns", name)
		}
		if !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
	}
	if len(workers) == 0 && !isNode {
		return fmt.Errorf("drain: %w: there is no node or worker %s", tasks.ErrNotFound, name)
	}
	for _, w := range workers {
		if _, err := conn.DrainWorker(ctx, w.ID, undo); err != nil {
			return err
		}
	}
	if !undo && !detach {
		if err := a.awaitIdle(ctx, conn, noun, name); err != nil {
			return err
		}
	}
	return a.printDrained(ctx, conn, name, undo, asJSON)
}

// printDrained prints the state of the workers after a drain, or after its end with undo.
func (a *actions) printDrained(ctx context.Context, conn *connect.Connection, name string, undo, asJSON bool) error {
	workers, _, err := workersNamed(ctx, conn, name)
	if err != nil {
		return err
	}
	if len(workers) == 0 {
		a.io.Message("%s runs no tasks", name)
	}
	for _, w := range workers {
		switch {
		case asJSON:
			err = a.io.PrintJSON(view.Worker(w))
		case undo:
			a.io.Message("worker %s receives new tasks again", w.ID)
		default:
			a.io.Message("worker %s receives no new tasks; it has %d attempts left", w.ID, w.Assigned)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// workersNamed returns the workers of the node called name, or the worker with this ID. isNode
// reports whether there is a running node of this name, which need not have a worker.
func workersNamed(ctx context.Context, conn *connect.Connection, name string) (workers []tasks.WorkerStatus, isNode bool, err error) {
	status, err := conn.Status(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, w := range status.Workers {
		if w.Node == name || w.ID == name {
			workers = append(workers, w)
		}
	}
	isNode = slices.ContainsFunc(status.Nodes, func(n tasks.NodeStatus) bool { return n.ID == name && n.Reachable })
	return workers, isNode, nil
}

// awaitIdle waits until the workers have no attempts left, and shows the remaining number.
func (a *actions) awaitIdle(ctx context.Context, conn *connect.Connection, noun, name string) error {
	watch := &drainProgress{}
	bar := a.io.Progress(watch.line)
	defer bar.End()
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for {
		workers, _, err := workersNamed(ctx, conn, name)
		if err != nil {
			return err
		}
		left := 0
		for _, w := range workers {
			left += w.Assigned
		}
		if left == 0 {
			return nil
		}
		watch.left.Store(int64(left))
		select {
		case <-ctx.Done():
			a.io.Message("the drain continues: \"farm %s drain %s\" waits for its end, and --undo stops it", noun, name)
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// drainProgress produces the progress line of a drain.
type drainProgress struct{ left atomic.Int64 }

func (d *drainProgress) line() string { return fmt.Sprintf("%d attempts left", d.left.Load()) }
