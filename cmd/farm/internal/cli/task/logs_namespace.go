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

// logsPollInterval is the interval at which "farm logs -f" asks for further tasks of a namespace or
// job.
const logsPollInterval = time.Second

// namespaceLogs implements "farm logs --ns". It prints the output of the latest finished tasks, and
// with -f polls for further ones.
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
		reader := &endedTaskReader{conn: conn, namespace: c.String("ns"), newest: map[tasks.State][]*tasks.Info{}}
		err := a.printLatestLogs(ctx, reader, c.Int("limit"), c.Bool("json"))
		if err != nil || !c.Bool("f") {
			return err
		}
		return a.followLogs(ctx, reader, c.Bool("json"))
	})
}

func (a *actions) printLatestLogs(ctx context.Context, reader *endedTaskReader, limit int, asJSON bool) error {
	// One task beyond the limit shows whether there are earlier ones.
	list, err := reader.next(ctx, min(limit, math.MaxInt-1)+1) // min prevents an overflow
	switch {
	case err != nil:
		return err
	case len(list) == 0:
		a.io.Message("farm keeps no finished task of %s", reader.namespace)
	case len(list) > limit:
		a.io.Message("there are earlier tasks, which a higher --limit adds")
		list = list[len(list)-limit:]
	}
	return a.printLogs(list, asJSON)
}

func (a *actions) followLogs(ctx context.Context, reader *endedTaskReader, asJSON bool) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(logsPollInterval):
		}
		list, err := reader.next(ctx, math.MaxInt)
		if err != nil {
			return err
		}
		if err := a.printLogs(list, asJSON); err != nil {
			return err
		}
	}
}

func (a *actions) printLogs(list []*tasks.Info, asJSON bool) error {
	for _, info := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Task(info)); err != nil {
				return err
			}
			continue
		}
		a.io.Message("%s task %s, %s in %s, %s", info.Finished.Format(time.RFC3339), info.ID, view.WorkText(info), info.Namespace, outcomeText(info))
		printOutput(a.io, info)
	}
	return nil
}

// outcomeText returns the state of a finished task, with the error if it has failed.
func outcomeText(info *tasks.Info) string {
	if info.State == tasks.Failed {
		return fmt.Sprintf("failed: %v", info.Err())
	}
	return string(info.State)
}

// printOutput prints the output of a finished task in complete lines.
func printOutput(streams *console.Streams, info *tasks.Info) {
	out := console.NewOutput(streams)
	out.Finish(info)
	out.EndLines()
}

// endedTaskReader reads the finished tasks of a namespace. It asks for each state by itself,
// because a list of all states begins with the unfinished tasks, which can be any number.
type endedTaskReader struct {
	conn      *connect.Connection
	namespace string
	newest    map[tasks.State][]*tasks.Info // for each state, the tasks with the latest end time so far
}

// next returns the tasks that have ended since its last call, the oldest first. The limit applies
// to each state.
func (r *endedTaskReader) next(ctx context.Context, limit int) (ended []*tasks.Info, err error) {
	for _, state := range []tasks.State{tasks.Succeeded, tasks.Failed, tasks.Cancelled} {
		filter := tasks.Filter{Namespace: r.namespace, State: state, Limit: limit}
		// Further tasks can end at the same time as the newest ones. So the search includes that
		// time, and the tasks that were already returned are dropped.
		returned := map[uint64]bool{} // by Info.Order, which identifies a task
		for _, info := range r.newest[state] {
			filter.Since = info.Finished
			returned[info.Order] = true
		}
		list, err := r.conn.List(ctx, filter)
		if err != nil {
			return nil, err
		}
		if len(list) == 0 {
			continue
		}
		last := slices.MaxFunc(list, byEnd).Finished
		r.newest[state] = slices.DeleteFunc(slices.Clone(list), func(info *tasks.Info) bool { return info.Finished.Before(last) })
		ended = append(ended, slices.DeleteFunc(list, func(info *tasks.Info) bool { return returned[info.Order] })...)
	}
	slices.SortFunc(ended, byEnd)
	return ended, nil
}

func byEnd(a, b *tasks.Info) int {
	return cmp.Or(a.Finished.Compare(b.Finished), cmp.Compare(a.Order, b.Order))
}
