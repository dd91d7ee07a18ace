package cmdline

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/datafile"
)

// DataFlags returns the flags that describe the format of data files. formats has the names
// that the verb can read.
func DataFlags(formats []string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "format", Usage: "read the data as `FORMAT`: " + strings.Join(formats, ", ") + " (default: detected from the name and content of the file)"},
		&cli.StringFlag{Name: "sheet", Usage: "read the sheet `NAME` of a workbook (default: the only one that fits)"},
		&cli.StringFlag{Name: "encoding", Usage: "read the data in `ENCODING`, such as windows-1252 (default: UTF-8 or UTF-16)"},
		&cli.StringFlag{Name: "separator", Usage: "split the columns of a table at `SIGN`; the word tab means a tab (default: detected from the first rows)"},
		&cli.StringFlag{Name: "decimal", Usage: "read `SIGN`, . or , as the decimal sign in tables and text (default: detected from the first numbers)"},
		&cli.StringFlag{Name: "dates", Usage: "read dates such as 2/4/2012 in `ORDER`: day-first or month-first (default: the order that other dates of the column show)"},
		&cli.StringFlag{Name: "duration-unit", Usage: "read a plain number for a time.Duration in `UNIT`: ns, us, ms, s, m, h or d (default: nanoseconds in JSON and Parquet, and an error elsewhere)"},
		&cli.StringFlag{Name: "header", Usage: "read the names of a table's columns from line `N`; the word none means that there are no names (default: the first suitable line)"},
		&cli.StringSliceFlag{Name: "missing", Usage: "read `TEXT` in a table as an empty cell, for example NA; may be repeated", KeepSpace: true},
		&cli.StringSliceFlag{Name: "zero", Usage: "accept zeros for the fields `NAMES`, such as VX,VY, where the data has no value for them", KeepSpace: true},
		&cli.StringSliceFlag{Name: "rows", Usage: "skip or keep the rows at which farm would stop, by a `RULE` such as totals=skip or short=keep; the error names the rule; may be repeated"},
		&cli.BoolFlag{Name: "no-quotes", Usage: "treat quotation marks in a table as text"},
		&cli.BoolFlag{Name: "keep-spaces", Usage: "keep the spaces around the texts of a workbook or Parquet file"},
		&cli.BoolFlag{Name: "preview", Usage: fmt.Sprintf("print the first %d records as farm reads them, and do nothing else", datafile.PreviewRecords)},
	}
}

// DataSettings returns the values of DataFlags, and of --strict if the verb has it.
func DataSettings(c *cli.Context) datafile.Settings {
	return datafile.Settings{
		Format:       c.String("format"),
		Sheet:        c.String("sheet"),
		Encoding:     c.String("encoding"),
		Separator:    c.String("separator"),
		Decimal:      c.String("decimal"),
		Dates:        c.String("dates"),
		DurationUnit: c.String("duration-unit"),
		Header:       c.String("header"),
		Missing:      c.StringSlice("missing"),
		Zero:         c.StringSlice("zero"),
		Rows:         c.StringSlice("rows"),
		NoQuotes:     c.Bool("no-quotes"),
		KeepSpaces:   c.Bool("keep-spaces"),
		Preview:      c.Bool("preview"),
		Strict:       c.Bool("strict"),
	}
}
