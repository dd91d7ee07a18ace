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
		Flags: cmdline.ClientFlags(append(cmdline.DataFlags(), setIDFlag())...),
		Action: cmdline.Action(3, -1, func(c *cli.Context, args []string) error {
			o := datafile.Reader{Streams: a.io, Paths: args[2:]}
			if err := o.Configure("scatter", cmdline.DataSettings(c)); err != nil {
				return err
			}
			switch array, err := o.ReadArray(c.Context, tasks.MaxArrayBytes); {
			case err != nil:
				return err
			case array != nil: // a .npy file
				return a.scatterArray(c, &o, array, args[0], args[1])
			}
			o.MaxRecord, o.Arrays = maxScatter, records.ArraysSplit
			return a.withVariable(c, &o, args[0], args[1], func(conn *connect.Connection, typ *records.Type) error {
				o.Type, o.GoValues = datafile.ElementType(typ), true
				o.SetsPrivate = true
				if o.Preview {
					return o.RunPreview(c.Context)
				}
				values, err := o.Sequence(c.Context, maxScatter)
				if err != nil {
					return err
				}
				return a.runScatter(c.Context, c, conn, args[0], args[1], len(values), func(ctx context.Context, v *tasks.View) error {
					return v.ScatterJSON(ctx, args[1], values)
				})
			})
		}),
	}
}

// runScatter calls scatter for the namespaces of a selection, and reports the outcome.
func (a *actions) runScatter(ctx context.Context, c *cli.Context, conn *connect.Connection, selection, key string, elements int,
	scatter func(context.Context, *tasks.View) error,
) error {
	v, err := conn.Select(ctx, selection)
	if err != nil {
		return err
	}
	// With the context of Gather, sets collects the skips and conflicts that --id causes.
	sets := &warning.NamedSets{ID: c.String("id"), Variable: key}
	if err := a.endViewSets(sets, scatter(sets.Gather(ctx), v.WithID(sets.ID))); err != nil {
		return err
	}
	if c.Bool("json") {
		return a.io.PrintJSON(view.ScatterJSON{Key: key, Elements: elements, Namespaces: v.Names()})
	}
	a.io.Message("%d elements in %d namespaces", elements, len(v.Names()))
	return nil
}

// withoutRefused removes the refused sets from the error of a view, because endSets reports them
// together. It returns nil if no other namespace has failed.
func withoutRefused(err error, sets *warning.NamedSets) error {
	all, isOfView := errors.AsType[*tasks.ViewError](err)
	if !isOfView {
		return err
	}
	all.Failed = slices.DeleteFunc(all.Failed, func(e *tasks.NamespaceError) bool { return sets.Refuses(e.Namespace) })
	if len(all.Failed) == 0 {
		return nil
	}
	return all
}
