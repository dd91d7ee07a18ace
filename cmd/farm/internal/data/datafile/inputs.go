// Package datafile reads the records of the data files that a command line names. It never
// connects to a farm.
package datafile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/data/glob"
	"farm/cmd/farm/internal/data/records"
	"farm/cmd/farm/internal/data/tablefile"
	"farm/tasks"
)

// previewRecords is the number of records that --preview prints.
const previewRecords = 10

// dataSources are the readers of the formats that are not text.
var dataSources = map[records.Format]records.OpenSource{records.XLSX: tablefile.OpenXLSX, records.Parquet: tablefile.OpenParquet}

// Reader reads the data files of a command.
type Reader struct {
	records.ReaderOptions
	Streams *console.Streams
	Paths   []string // "-" is standard input
	Preview bool

	// Converted, if set, gets the position of each JSON record that the reader converts in data that can be read only once,
	// and the record without this conversion. The call precedes the record, and comes from another goroutine.
	Converted func(position int64, original json.RawMessage)

	isArgument bool // the input is one JSON value from the command line

	streaming bool  // the data can be read only once
	position  int64 // of its next record

	expanded bool // paths has no patterns
	SawTable bool // a file had rows or lines of text, not JSON

	toldRules map[string]bool // a table can consist of thousands of files, which have the same ones
}

// DataFlags returns the flags that describe the format of data files.
func DataFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "format", Usage: "read the data as `FORMAT`: " + strings.Join(records.Formats(), ", ") + " (default: detected from the name and content of the file)"},
		&cli.StringFlag{Name: "sheet", Usage: "read the sheet `NAME` of a workbook (default: the first visible one)"},
		&cli.StringFlag{Name: "encoding", Usage: "read the data in `ENCODING`, such as windows-1252 (default: UTF-8 or UTF-16)"},
		&cli.StringFlag{Name: "separator", Usage: "split the columns of a table at `SIGN`; the word tab means a tab (default: detected from the first rows)"},
		&cli.StringFlag{Name: "decimal", Usage: "read `SIGN`, . or , as the decimal sign in tables and text (default: detected from the first numbers)"},
		&cli.StringFlag{Name: "dates", Usage: "read dates such as 2/4/2012 in `ORDER`: day-first or month-first (default: the order that other dates of the column show)"},
		&cli.StringFlag{Name: "header", Usage: "read the names of a table's columns from line `N`; the word none means that there are no names (default: the first suitable line)"},
		&cli.StringSliceFlag{Name: "missing", Usage: "read `TEXT` in a table as an empty cell, for example NA; may be repeated", KeepSpace: true},
		&cli.BoolFlag{Name: "no-quotes", Usage: "treat quotation marks in a table as text"},
		&cli.BoolFlag{Name: "keep-spaces", Usage: "keep the spaces around the texts of a workbook or Parquet file"},
		&cli.BoolFlag{Name: "preview", Usage: fmt.Sprintf("print the first %d records as farm reads them, and do nothing else", previewRecords)},
	}
}

// Read fills o from the flags of DataFlags, and from --strict if the verb has it.
func (o *Reader) Read(verb string, c *cli.Context) error {
	o.Format, o.Encoding, o.NoQuotes = records.Format(c.String("format")), c.String("encoding"), c.Bool("no-quotes")
	o.Sheet, o.KeepSpaces, o.Sources = c.String("sheet"), c.Bool("keep-spaces"), dataSources
	o.Missing, o.Preview, o.Strict = c.StringSlice("missing"), c.Bool("preview"), c.Bool("strict")
	if o.Format != records.Auto && !strings.Contains(" "+strings.Join(records.Formats(), " ")+" ", " "+string(o.Format)+" ") {
		return cmdline.UsageErrorf("%s: --format %q is not one of %s", verb, o.Format, strings.Join(records.Formats(), ", "))
	}
	if err := records.CheckEncoding(o.Encoding); err != nil {
		return cmdline.UsageErrorf("%s: %v", verb, err)
	}
	if s := c.String("separator"); s != "" {
		if s == "tab" || s == `\t` {
			s = "\t"
		}
		r, n := utf8.DecodeRuneInString(s)
		if n != len(s) || strings.ContainsRune("\"\r\n", r) {
			return cmdline.UsageErrorf("%s: --separator %q is neither a single character nor tab", verb, s)
		}
		o.Separator = r
	}
	switch s := c.String("decimal"); s {
	case "":
	case ".", ",":
		o.Decimal = rune(s[0])
	default:
		return cmdline.UsageErrorf("%s: --decimal %q is neither . nor ,", verb, s)
	}
	var err error
	if o.Dates, err = records.ParseDateOrder(c.String("dates")); err != nil {
		return cmdline.UsageErrorf("%s: %v", verb, err)
	}
	switch s := c.String("header"); s {
	case "":
	case "none":
		o.Header = records.NoHeader
	default:
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return cmdline.UsageErrorf("%s: --header %q is neither the number of a line nor none", verb, s)
		}
		o.Header = n
	}
	return nil
}

// CheckInputs expands the patterns and checks that all files can be read. It reports whether all
// of them can be read twice.
func (o *Reader) CheckInputs() (regular bool, err error) {
	if !o.expanded {
		if o.Paths, err = expand(o.Streams, o.Paths); err != nil {
			return false, err
		}
		o.expanded = true
	}
	regular = true
	for _, path := range o.Paths {
		twice, err := o.checkInput(path)
		if err != nil {
			return false, err
		}
		regular = regular && twice
	}
	return regular, nil
}

// Inputs contains the records of data files.
type Inputs struct {
	Lines iter.Seq2[json.RawMessage, error]
	Total int64 // number of records, 0 if unknown
}

// OpenInputs prepares the reading of data files. If all of them can be read twice, it first
// reads them to the end, to find errors before anything is submitted.
func (o *Reader) OpenInputs(ctx context.Context) (in Inputs, err error) {
	regular, err := o.CheckInputs()
	if err != nil {
		return in, err
	}
	if !regular {
		o.streaming = true
		return Inputs{Lines: untilDone(ctx, o.Records(true))}, nil
	}
	var kept keptRecords
	for record, err := range o.Records(true) {
		if err == nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			return in, err
		}
		in.Total++
		kept.add(record)
	}
	in.Lines = kept.all
	if kept.tooMany {
		in.Lines = o.Records(false)
	}
	return in, nil
}

// checkInput checks that a path can be read, and reports whether it can be read twice.
func (o *Reader) checkInput(path string) (regular bool, err error) {
	if path == records.Stdin {
		return false, nil
	}
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return false, cmdline.MissingFile(err)
	case st.IsDir():
		return false, cmdline.UsageErrorf("%s is a folder; '%s' selects the files in it", path, filepath.Join(glob.Escape(path), "**"))
	case st.Mode().IsRegular() && o.Streams.WritesTo(st):
		return false, cmdline.UsageErrorf("%s is both the input and standard output: use --out %s instead", path, path)
	}
	return st.Mode().IsRegular(), nil
}

// Records yields the records of all files. With tell it also prints the notes of the
// reader, for example about a skipped title.
func (o *Reader) Records(tell bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, path := range o.Paths {
			if !o.fileRecords(path, tell, yield) {
				return
			}
		}
	}
}

// fileRecords yields the records of one file, and reports whether the caller wants more.
func (o *Reader) fileRecords(path string, tell bool, yield func(json.RawMessage, error) bool) bool {
	in := o.Streams.In
	if path == records.Stdin && o.Streams.InTerm {
		o.Streams.Message("reading data from the terminal; Ctrl-D ends it")
	}
	if path != records.Stdin {
		f, err := os.Open(path)
		if err != nil {
			yield(nil, cmdline.MissingFile(err))
			return false
		}
		defer f.Close()
		in = f
	}
	r, err := records.NewReader(in, path, o.ReaderOptions)
	if err != nil {
		yield(nil, dataError(err))
		return false
	}
	defer r.Close()
	if !r.IsJSON() {
		o.SawTable = true
	}
	name := path
	if o.isArgument {
		name = "the argument"
	} else if path == records.Stdin {
		name = "standard input"
	}
	if o.Preview {
		o.Streams.Message("%s: %s", name, r.Layout())
	}
	told, rules, read := 0, 0, 0
	tellNotes := func() {
		for ; tell && rules < len(r.Rules()); rules++ {
			o.tellRule(name, r.Rules()[rules])
		}
		for ; tell && told < len(r.Notes()); told++ {
			o.Streams.Message("%s: %s", name, r.Notes()[told])
		}
	}
	tellNotes()
	for {
		rec, err := r.Next()
		tellNotes()
		if errors.Is(err, io.EOF) {
			if tell && read == 0 && path != records.Stdin {
				o.Streams.Message("%s has no records", path)
			}
			return true
		}
		if err != nil {
			yield(nil, dataError(err))
			return false
		}
		read++
		if o.streaming {
			o.passOriginal(r)
		}
		if !yield(rec.JSON, nil) {
			return false
		}
	}
}

// passOriginal counts the last record of a file, and calls Converted for it if necessary.
func (o *Reader) passOriginal(r *records.Reader) {
	if original := r.Original(); original != nil && o.Converted != nil {
		o.Converted(o.position, original)
	}
	o.position++
}

// tellRule prints a rule for the first file that has it.
func (o *Reader) tellRule(file, rule string) {
	if o.toldRules == nil {
		o.toldRules = map[string]bool{}
	}
	if !o.toldRules[rule] {
		o.toldRules[rule] = true
		o.Streams.Message("%s: %s", file, rule)
	}
}

// Locate returns the file and line of the record at a position, counted from 0 over all files. It
// reads the files again, and returns "" if that is not possible.
func (o *Reader) Locate(position int64) string {
	for _, path := range o.Paths {
		line, skipped, err := o.lineOf(path, position)
		if err == nil {
			return fmt.Sprintf("line %d of %s", line, path)
		}
		if !errors.Is(err, io.EOF) {
			break
		}
		position -= skipped
	}
	return ""
}

// lineOf returns the line of the record at a position in one file. If the file has too few
// records, it returns their number and io.EOF.
func (o *Reader) lineOf(path string, position int64) (line int, skipped int64, err error) {
	if st, err := os.Stat(path); path == records.Stdin || err != nil || !st.Mode().IsRegular() {
		return 0, 0, errors.ErrUnsupported
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	r, err := records.NewReader(f, path, o.ReaderOptions)
	if err != nil {
		return 0, 0, err
	}
	defer r.Close()
	for ; ; skipped++ {
		if rec, err := r.Next(); err != nil || skipped == position {
			return rec.Line, skipped, err
		}
	}
}

// dataError returns an error of a data file as an error with the right exit code.
func dataError(err error) error {
	var path *fs.PathError
	switch {
	case errors.Is(err, records.ErrLimit):
		return fmt.Errorf("%w: %w", tasks.ErrLimit, err)
	case errors.As(err, &path):
		return err
	}
	return cmdline.UsageErrorf("%v", err)
}

// untilDone yields the elements of seq until ctx ends, even if seq blocks in a read. Such a
// read remains until the process ends.
func untilDone(ctx context.Context, seq iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		type item struct {
			record json.RawMessage
			err    error
		}
		items := make(chan item)
		over := make(chan struct{})
		defer close(over)
		go func() {
			defer close(items)
			for record, err := range seq {
				select {
				case items <- item{record, err}:
				case <-over:
					return
				}
			}
		}()
		for {
			select {
			case it, ok := <-items:
				if !ok || !yield(it.record, it.err) {
					return
				}
			case <-ctx.Done():
				yield(nil, context.Cause(ctx))
				return
			}
		}
	}
}

// IsJSON reports whether all files are JSON, by a flag or by their names.
func (o *Reader) IsJSON() bool {
	return !o.DescribesTable() && !slices.ContainsFunc(o.Paths, func(path string) bool {
		format := cmp.Or(o.Format, records.FormatOf(path))
		return format != records.JSON && format != records.Lines
	})
}

// HoldsList reports whether the format of the files makes their content a list, even if it
// has only one record.
func (o *Reader) HoldsList() bool {
	format := o.Format
	if format == records.Auto {
		format = records.FormatOf(o.Paths[0])
	}
	return len(o.Paths) > 1 || format != records.Auto && format != records.JSON
}

// Sequence returns all records of data files. It returns an error if they have more than
// limit bytes together.
func (o *Reader) Sequence(ctx context.Context, limit int) ([]json.RawMessage, error) {
	in, err := o.OpenInputs(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]json.RawMessage, 0, in.Total)
	total := 0
	for record, err := range in.Lines {
		if err != nil {
			return nil, err
		}
		total += len(record)
		if total > limit {
			return nil, fmt.Errorf("%w: the data has more than %d bytes as JSON, and only its first %d records fit; "+
				"read fewer columns or rows, or give the file to \"farm map\"", tasks.ErrLimit, limit, len(list))
		}
		list = append(list, record)
	}
	return list, nil
}

// CheckJSON returns an error that describes the first mistake in a JSON argument.
func CheckJSON(text string) error {
	if json.Valid([]byte(text)) {
		return nil
	}
	if !strings.ContainsAny(text[:min(1, len(text))], `{["`) {
		return cmdline.UsageErrorf("%s is not JSON (text needs double quotes: '\"text\"')", console.QuoteStart(text))
	}
	r, err := records.NewReader(strings.NewReader(text), records.Stdin, records.ReaderOptions{Format: records.Lines, MaxRecord: len(text)})
	for err == nil {
		_, err = r.Next()
	}
	var wrong *records.FileError
	if errors.As(err, &wrong) {
		return cmdline.UsageErrorf("the value %v", wrong.Err)
	}
	if len(r.Notes()) > 0 {
		return cmdline.UsageErrorf(`%s is not JSON: write "NaN", "+Inf" or "-Inf" in double quotes`, console.QuoteStart(text))
	}
	return cmdline.UsageErrorf("%s has more than one JSON value", console.QuoteStart(text))
}

// First yields the first records of the files, which --preview shows.
func (o *Reader) First(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		if _, err := o.CheckInputs(); err != nil {
			yield(nil, err)
			return
		}
		Head(untilDone(ctx, o.Records(true)))(yield)
	}
}

// Head yields as many of the first records as --preview shows.
func Head(all iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		n := 0
		for record, err := range all {
			n++
			if !yield(record, err) || n == previewRecords {
				return
			}
		}
	}
}

// RunPreview prints the first records of the files.
func (o *Reader) RunPreview(ctx context.Context) error { return Print(o.Streams, o.First(ctx)) }

// Print prints each record on a line.
func Print(streams *console.Streams, all iter.Seq2[json.RawMessage, error]) error {
	for record, err := range all {
		if err != nil {
			return err
		}
		fmt.Fprintf(streams.JSONOut(), "%s\n", record)
	}
	return nil
}
