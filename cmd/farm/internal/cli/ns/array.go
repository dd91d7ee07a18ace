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
		v, err := conn.Select(ctx, selection)
		if err != nil {
			return err
		}
		// With the context of Gather, sets collects the skips and conflicts that --id causes.
		sets := &warning.NamedSets{ID: c.String("id"), Variable: key}
		return a.endViewSets(sets, v.WithID(sets.ID).SetArray(sets.Gather(ctx), key, array.Value))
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
		return a.runScatter(ctx, c, conn, selection, key, array.Shape[0], func(ctx context.Context, v *tasks.View) error {
			return v.ScatterArray(ctx, key, array.Value)
		})
	})
}

// endViewSets reports the outcome of setting a variable in a group: the error of each namespace,
// and then the namespaces in which --id has skipped or refused the change.
func (a *actions) endViewSets(sets *warning.NamedSets, err error) error {
	return a.endSets(sets, cmdline.ReportViewError(a.io, withoutRefused(err, sets)))
}
