package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/npy"
	"farm/internal/work/warning"
	"farm/tasks"
)

// setArray runs "farm set" for the array of .npy files.
func (a *actions) setArray(c *cli.Context, files *datafile.Reader, array *npy.Array, selection, key string) error {
	if files.Preview {
		return files.PreviewArray(array)
	}
	return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
		group, err := conn.Select(ctx, selection)
		if err != nil {
			return err
		}
		// With --id, a namespace skips a repeated change, and refuses another value. SetArray
		// reports these namespaces to sets, which it finds in the context that Gather returns.
		sets := &warning.NamedSets{ID: c.String("id"), Variable: key}
		err = group.WithID(sets.ID).SetArray(sets.Gather(ctx), key, array.Value)
		return a.reportGroupSets(sets, err)
	})
}

// scatterArray runs "farm scatter" for the array of .npy files.
func (a *actions) scatterArray(c *cli.Context, files *datafile.Reader, array *npy.Array, selection, key string) error {
	switch {
	case len(array.Shape) == 0:
		return usage.Errorf("scatter: %s has a single value, and no rows to split; farm set --in gives it to each namespace", files.Paths[0])
	case files.Preview:
		return files.PreviewArray(array)
	}
	return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
		rows := array.Shape[0]
		return a.runScatter(ctx, c, conn, selection, key, rows, func(ctx context.Context, group *tasks.View) error {
			return group.ScatterArray(ctx, key, array.Value)
		})
	})
}

// reportGroupSets reports the outcome of setting a variable in a group: the error of each
// namespace, and then the namespaces in which --id has skipped or refused the change.
func (a *actions) reportGroupSets(sets *warning.NamedSets, err error) error {
	return a.reportSets(sets, cmdline.ReportViewError(a.io, withoutRefused(err, sets)))
}
