package ns

import (
	"context"
	"errors"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/datafile"
	"farm/internal/tables/records"
	"farm/internal/work/warning"
	"farm/tasks"
)

// maxScatter is the largest number of bytes that "farm scatter" reads.
const maxScatter = 256 << 20

func (a *actions) scatterCommand() *cli.Command {
	return &cli.Command{
		Name: "scatter", Usage: "split a list among namespaces, in order", UsageText: "farm scatter [flags] NS KEY FILE...",
		Description: "FILE has a JSON array, JSON Lines, a table or lines of text (docs/tables.md), or an array of NumPy (.npy), whose first dimension is the list; - is standard input. Each " +
			"namespace gets an equal part of the list in the variable KEY. An existing variable keeps its type; a new one " +
			"gets a type that fits the whole list. " + connect.SelectionHelp + " A running loop gets all parts between the same two rounds. In other namespaces, after an interruption, some can have their part and others not; run the command again.",
		Flags: cmdline.ClientFlags(append(cmdline.DataFlags(records.Formats()), setIDFlag())...),
		Action: cmdline.Action(3, -1, func(c *cli.Context, args []string) error {
			selection, key, paths := args[0], args[1], args[2:]
			reader := datafile.Reader{Streams: a.io, Paths: paths}
			if err := reader.Configure("scatter", cmdline.DataSettings(c)); err != nil {
				return err
			}
			switch array, err := reader.ReadArray(c.Context, tasks.MaxArrayBytes); {
			case err != nil:
				return err
			case array != nil: // a .npy file
				return a.scatterArray(c, &reader, array, selection, key)
			}
			reader.MaxRecord = maxScatter
			reader.Arrays = records.ArraysSplit // each element of a JSON array is a record
			return a.withVariable(c, &reader, selection, key, func(conn *connect.Connection, typ *records.Type) error {
				reader.Type = datafile.ElementType(typ)
				reader.GoValues = true    // a number without a type becomes a float64
				reader.SetsPrivate = true // keys can fill unexported fields
				if reader.Preview {
					return reader.RunPreview(c.Context)
				}
				values, err := reader.Sequence(c.Context, maxScatter)
				if err != nil {
					return err
				}
				return a.runScatter(c.Context, c, conn, selection, key, len(values), func(ctx context.Context, group *tasks.View) error {
					return group.ScatterJSON(ctx, key, values)
				})
			})
		}),
	}
}

// runScatter calls scatter for the namespaces of a selection, and reports the outcome.
func (a *actions) runScatter(ctx context.Context, c *cli.Context, conn *connect.Connection, selection, key string, elements int,
	scatter func(context.Context, *tasks.View) error,
) error {
	group, err := conn.Select(ctx, selection)
	if err != nil {
		return err
	}
	// With --id, a namespace skips a repeated change, and refuses another value. sets collects
	// these namespaces through the context of its method Gather.
	sets := &warning.NamedSets{ID: c.String("id"), Variable: key}
	err = scatter(sets.Gather(ctx), group.WithID(sets.ID))
	if err := a.reportGroupSets(sets, err); err != nil {
		return err
	}
	if c.Bool("json") {
		return a.io.PrintJSON(view.ScatterJSON{Key: key, Elements: elements, Namespaces: group.Names()})
	}
	a.io.Message("%d elements in %d namespaces", elements, len(group.Names()))
	return nil
}

// withoutRefused removes the refused sets from the error of a view, because reportSets reports them
// together. It returns nil if no other namespace has failed.
func withoutRefused(err error, sets *warning.NamedSets) error {
	viewErr, ok := errors.AsType[*tasks.ViewError](err)
	if !ok {
		return err
	}
	viewErr.Failed = slices.DeleteFunc(viewErr.Failed, func(e *tasks.NamespaceError) bool { return sets.Refuses(e.Namespace) })
	if len(viewErr.Failed) == 0 {
		return nil
	}
	return viewErr
}
