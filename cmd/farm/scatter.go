package main

import (
	"context"
	"encoding/json"

	"github.com/urfave/cli/v2"

	"farm/internal/records"
)

// maxScatter is the largest number of bytes that "farm scatter" reads.
const maxScatter = 256 << 20

func (a *app) scatterCommand() *cli.Command {
	return &cli.Command{
		Name: "scatter", Usage: "split a list among namespaces, in order", UsageText: "farm scatter [flags] NS KEY FILE...",
		Description: "FILE has a JSON array, JSON Lines, a table or lines of text (docs/files.md); - is standard input. Each " +
			"namespace gets an equal part of the list in the variable KEY. An existing variable keeps its type; a new one " +
			"gets a type that fits the whole list. " + nsHelp + " After an interruption, some namespaces can have their part and others not; run the command again.",
		Flags: a.clientFlags(dataFlags()...),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 3, -1)
			if err != nil {
				return err
			}
			o := dataOptions{paths: args[2:]}
			if err := o.read("scatter", c); err != nil {
				return err
			}
			o.MaxRecord, o.Arrays = maxScatter, records.ArraysSplit
			return a.withVariable(c, &o, args[0], args[1], func(conn *connection, typ *records.Type) error {
				if o.Type = elementType(typ); o.preview {
					return a.runPreview(c.Context, &o)
				}
				values, err := a.sequence(c.Context, &o, maxScatter)
				if err != nil {
					return err
				}
				return a.runScatter(c.Context, conn, args[0], args[1], values, c.Bool("json"))
			})
		},
	}
}

func (a *app) runScatter(ctx context.Context, conn *connection, selection, key string, values []json.RawMessage, asJSON bool) error {
	v, err := conn.Select(ctx, selection)
	if err != nil {
		return err
	}
	if err := v.ScatterJSON(ctx, key, values); err != nil {
		return a.reportViewError(err)
	}
	if asJSON {
		return a.printJSON(scatterJSON{key, len(values), v.Names()})
	}
	a.io.message("%d elements in %d namespaces", len(values), len(v.Names()))
	return nil
}
