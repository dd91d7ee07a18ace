package ns

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
	"farm/tasks/export"
)

// outFlag returns the flag --out of get or gather. row names what becomes a row.
func outFlag(row string) cli.Flag {
	usage := "write one row for each " + row + " to `FILE`: a table if it ends in .csv, .tsv, .xlsx or .parquet, an array of NumPy for .npy, and else JSON"
	return &cli.StringFlag{Name: "out", Usage: usage}
}

func rawCSVFlag() cli.Flag {
	return &cli.BoolFlag{Name: "raw-csv", Usage: "write texts to a .csv or .tsv file unchanged, even if a spreadsheet would evaluate them as formulas"}
}

// writesFile reports whether --out names a file. As for jobs, "-" means the usual output.
func writesFile(c *cli.Context) bool { return c.String("out") != "" && c.String("out") != "-" }

// exportToFile runs get or gather with --out. requestFor returns the export of the verb for a group
// of namespaces.
func (a *actions) exportToFile(ctx context.Context, conn *connect.Connection, c *cli.Context, selection string, requestFor func(*tasks.View) *export.Request) error {
	path := c.String("out")
	if c.Bool("json") || c.Bool("type") || c.Bool("lines") {
		return usage.Errorf("the name of the file chooses what --out writes, so remove --json, -o, --type and --lines")
	}
	if err := requestFor(nil).Check(path); err != nil { // the check needs no namespaces
		return usage.Errorf("--out %s: %v", path, err)
	}
	group, err := a.groupToRead(ctx, conn, selection, c.Bool("stale"))
	if err != nil {
		return err
	}
	request := requestFor(group)
	request.Options = export.Options{Pages: c.Bool("pages"), RawCSV: c.Bool("raw-csv"), Single: !tasks.IsSelection(selection)}
	notes, err := request.Save(ctx, path)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	for _, note := range notes {
		a.io.Message("%s: %s", path, note)
	}
	return nil
}
