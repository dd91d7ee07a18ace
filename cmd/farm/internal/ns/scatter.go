package ns

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/datafile"
	"farm/cmd/farm/internal/front/view"
	"farm/internal/tables/records"
	"farm/internal/work/rerun"
	"farm/tasks"
)

// maxScatter is the largest number of bytes that "farm scatter" reads.
const maxScatter = 256 << 20

func (a *actions) scatterCommand() *cli.Command {
	return &cli.Command{
		Name: "scatter", Usage: "split a list among namespaces, in order", UsageText: "farm scatter [flags] NS KEY FILE...",
		Description: "FILE has a JSON array, JSON Lines, a table or lines of text (docs/files.md); - is standard input. Each " +
			"namespace gets an equal part of the list in the variable KEY. An existing variable keeps its type; a new one " +
			"gets a type that fits the whole list. " + connect.SelectionHelp + " A running loop gets all parts between the same two rounds. In other namespaces, after an interruption, some can have their part and others not; run the command again.",
		Flags: cmdline.ClientFlags(append(cmdline.DataFlags(), setIDFlag())...),
		Action: cmdline.Action(3, -1, func(c *cli.Context, args []string) error {
			o := datafile.Reader{Streams: a.io, Paths: args[2:]}
			if err := o.Configure("scatter", cmdline.DataSettings(c)); err != nil {
				return err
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
				return a.runScatter(c.Context, conn, args[0], args[1], c.String("id"), values, c.Bool("json"))
			})
		}),
	}
}

func (a *actions) runScatter(ctx context.Context, conn *connect.Connection, selection, key, id string, values []json.RawMessage, asJSON bool) error {
	v, err := conn.Select(ctx, selection)
	if err != nil {
		return err
	}
	sets := &rerun.Sets{ID: id, Variable: key}
	err = v.WithID(id).ScatterJSON(sets.Gather(ctx), key, values)
	if err := a.endSets(sets, cmdline.ReportViewError(a.io, withoutRefused(err, sets))); err != nil {
		return err
	}
	if asJSON {
		return a.io.PrintJSON(view.ScatterJSON{Key: key, Elements: len(values), Namespaces: v.Names()})
	}
	a.io.Message("%d elements in %d namespaces", len(values), len(v.Names()))
	return nil
}

// withoutRefused removes the refused sets from the error of a view, because endSets reports them
// together. It returns nil if no other namespace has failed.
func withoutRefused(err error, sets *rerun.Sets) error {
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
