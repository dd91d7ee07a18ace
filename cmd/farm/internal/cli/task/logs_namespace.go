package task

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

// logsPoll is the interval at which "farm logs -f --ns" asks for further tasks.
const logsPoll = time.Second

func (a *actions) namespaceLogs(c *cli.Context, args []string) error {
	switch {
	case len(args) > 0 || c.IsSet("attempt"):
		return usage.Errorf("logs: --ns excludes an ID and --attempt")
	case c.String("ns") == "":
		return usage.Errorf("logs: --ns is empty")
	case c.Int("limit") < 1:
		return usage.Errorf("logs: --limit must be positive")
	}
	return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
		ends := &endedTasks{conn: conn, namespace: c.String("ns"), newest: map[tasks.State][]*tasks.Info{}}
		err := a.printLatestLogs(ctx, ends, c.Int("limit"), c.Bool("json"))
		if err != nil || !c.Bool("f") {
			return err
		}
		return a.followLogs(ctx, ends, c.Bool("json"))
	})
}

func (a *actions) printLatestLogs(ctx context.Context, ends *endedTasks, limit int, asJSON bool) error {
	// One task beyond the limit shows whether there are earlier ones.
	list, err := ends.next(ctx, min(limit, math.MaxInt-1)+1)
	switch {
	case err != nil:
		return err
	case len(list) == 0:
		a.io.Message("farm keeps no finished task of %s", ends.namespace)
	case len(list) > limit:
		a.io.Message("there are earlier tasks, which a higher --limit adds")
		list = list[len(list)-limit:]
	}
	return a.printLogs(list, asJSON)
}

func (a *actions) followLogs(ctx context.Context, ends *endedTasks, asJSON bool) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(logsPoll):
		}
		list, err := ends.next(ctx, math.MaxInt)
		if err != nil {
			return err
		}
		if err := a.printLogs(list, asJSON); err != nil {
			return err
		}
	}
}

func (a *actions) printLogs(list []*tasks.Info, asJSON bool) error {
	for _, i := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Task(i)); err != nil {
				return err
			}
			continue
		}
		a.io.Message("%s task %s, %s in %s, %s", i.Finished.Format(time.RFC3339), i.ID, view.WorkText(i), i.Namespace, outcomeText(i))
		printOutput(a.io, i)
	}
	return nil
}

// outcomeText returns the state of a finished task, with the error if it has failed.
func outcomeText(i *tasks.Info) string {
	if i.State == tasks.Failed {
		return fmt.Sprintf("failed: %v", i.Err())
	}
	return string(i.State)
}

// printOutput prints the output of a finished task in complete lines.
func printOutput(streams *console.Streams, i *tasks.Info) {
	out := console.NewOutput(streams)
	out.Finish(i)
	out.EndLines()
}

// endedTasks reads the finished tasks of a namespace. It asks for each state by itself, because a
// list of all states begins with the unfinished tasks, which can be any number.
type endedTasks struct {
	conn      *connect.Connection
	namespace string
	newest    map[tasks.State][]*tasks.Info // for each state, the tasks with the latest end time so far
}

// next returns the tasks that have ended since its last call, the oldest first. The limit applies
// to each state.
func (e *endedTasks) next(ctx context.Context, limit int) (all []*tasks.Info, err error) {
	for _, state := range []tasks.State{tasks.Succeeded, tasks.Failed, tasks.Cancelled} {
		f := tasks.Filter{Namespace: e.namespace, State: state, Limit: limit}
		// The keys are Info.Order, which identifies a task.
		known := map[uint64]bool{}
		for _, i := range e.newest[state] {
			f.Since, known[i.Order] = i.Finished, true // further tasks can end at the same time
		}
		list, err := e.conn.List(ctx, f)
		if err != nil {
			return nil, err
		}
		if len(list) == 0 {
			continue
		}
		last := slices.MaxFunc(list, byEnd).Finished
		e.newest[state] = slices.DeleteFunc(slices.Clone(list), func(i *tasks.Info) bool { return i.Finished.Before(last) })
		all = append(all, slices.DeleteFunc(list, func(i *tasks.Info) bool { return known[i.Order] })...)
	}
	slices.SortFunc(all, byEnd)
	return all, nil
}

func byEnd(a, b *tasks.Info) int {
	return cmp.Or(a.Finished.Compare(b.Finished), cmp.Compare(a.Order, b.Order))
}
