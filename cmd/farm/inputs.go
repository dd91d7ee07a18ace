package main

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

	"farm/internal/glob"
	"farm/internal/records"
	"farm/internal/tablefile"
	"farm/namespace"
	"farm/tasks"
)

// previewRecords is the number of records that --preview prints.
const previewRecords = 10

// dataSources are the readers of the formats that are not text.
var dataSources = map[records.Format]records.OpenSource{records.XLSX: tablefile.OpenXLSX, records.Parquet: tablefile.OpenParquet}

// dataOptions are the data files that a command reads, and their format.
type dataOptions struct {
	records.ReaderOptions
	paths   []string // "-" is standard input
	preview bool

	expanded bool // paths has no patterns
	sawTable bool // a file had rows or lines of text, not JSON
}

// dataFlags returns the flags that describe the format of data files.
func dataFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "format", Usage: "read the data as `FORMAT`: " + strings.Join(records.Formats(), ", ") + " (default: detected from the name and content of the file)"},
		&cli.StringFlag{Name: "sheet", Usage: "read the sheet `NAME` of a workbook (default: the first visible one)"},
		&cli.StringFlag{Name: "encoding", Usage: "read the data in `ENCODING`, such as windows-1252 (default: UTF-8 or UTF-16)"},
		&cli.StringFlag{Name: "separator", Usage: "split the columns of a table at `SIGN`; the word tab means a tab (default: detected from the first rows)"},
		&cli.StringFlag{Name: "decimal", Usage: "read `SIGN`, . or , as the decimal sign in tables and text (default: detected from the first numbers)"},
		&cli.StringFlag{Name: "header", Usage: "read the names of a table's columns from line `N`; the word none means that there are no names (default: the first suitable line)"},
		&cli.StringSliceFlag{Name: "missing", Usage: "read `TEXT` in a table as an empty cell, for example NA; may be repeated", KeepSpace: true},
		&cli.BoolFlag{Name: "no-quotes", Usage: "treat quotation marks in a table as text"},
		&cli.BoolFlag{Name: "preview", Usage: fmt.Sprintf("print the first %d records as farm reads them, and do nothing else", previewRecords)},
	}
}

// read fills o from the flags of dataFlags, and from --strict if the verb has it.
func (o *dataOptions) read(verb string, c *cli.Context) error {
	o.Format, o.Encoding, o.NoQuotes = records.Format(c.String("format")), c.String("encoding"), c.Bool("no-quotes")
	o.Sheet, o.Sources = c.String("sheet"), dataSources
	o.Missing, o.preview, o.Strict = c.StringSlice("missing"), c.Bool("preview"), c.Bool("strict")
	if o.Format != records.Auto && !strings.Contains(" "+strings.Join(records.Formats(), " ")+" ", " "+string(o.Format)+" ") {
		return usageErrorf("%s: --format %q is not one of %s", verb, o.Format, strings.Join(records.Formats(), ", "))
	}
	if err := records.CheckEncoding(o.Encoding); err != nil {
		return usageErrorf("%s: %v", verb, err)
	}
	if s := c.String("separator"); s != "" {
		if s == "tab" || s == `\t` {
			s = "\t"
		}
		r, n := utf8.DecodeRuneInString(s)
		if n != len(s) || strings.ContainsRune("\"\r\n", r) {
			return usageErrorf("%s: --separator %q is neither a single character nor tab", verb, s)
		}
		o.Separator = r
	}
	switch s := c.String("decimal"); s {
	case "":
	case ".", ",":
		o.Decimal = rune(s[0])
	default:
		return usageErrorf("%s: --decimal %q is neither . nor ,", verb, s)
	}
	switch s := c.String("header"); s {
	case "":
	case "none":
		o.Header = records.NoHeader
	default:
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return usageErrorf("%s: --header %q is neither the number of a line nor none", verb, s)
		}
		o.Header = n
	}
	return nil
}

// expandPatterns replaces each pattern in o.paths with the files that it selects. A file with the
// exact name of a pattern stands for itself.
func (a *app) expandPatterns(o *dataOptions) error {
	if o.expanded {
		return nil
	}
	var out []string
	for _, path := range o.paths {
		if _, err := os.Lstat(path); err == nil || !glob.IsPattern(path) {
			out = append(out, path)
			continue
		}
		found, err := glob.Expand(path, func(err error) { a.io.message("%s: skipped: %v", path, err) })
		if err != nil {
			return usageErrorf("%s is not a usable pattern: %v", quoteStart(path), err)
		}
		before, folder := len(out), ""
		for _, name := range found {
			if st, err := os.Stat(name); err == nil && st.IsDir() {
				folder = cmp.Or(folder, name)
			} else if name == records.Stdin {
				out = append(out, "./"+name)
			} else {
				out = append(out, name)
			}
		}
		if len(out) == before {
			return usageErrorf("no file matches %q", path)
		}
		if folder != "" && !strings.Contains(path, "**") {
			a.io.message("%s: farm skips folders such as %s; ** in a pattern selects the files in them", path, folder)
		}
	}
	o.paths, o.expanded = out, true
	return nil
}

// checkInputs expands the patterns and checks that all files can be read. It reports whether all
// of them can be read twice.
func (a *app) checkInputs(o *dataOptions) (regular bool, err error) {
	if err := a.expandPatterns(o); err != nil {
		return false, err
	}
	regular = true
	for _, path := range o.paths {
		twice, err := a.checkInput(path)
		if err != nil {
			return false, err
		}
		regular = regular && twice
	}
	return regular, nil
}

// inputs contains the records of data files.
type inputs struct {
	lines iter.Seq2[json.RawMessage, error]
	total int64 // number of records, 0 if unknown
}

// openInputs prepares the reading of data files. If all of them can be read twice, it first
// reads them to the end, to find errors before anything is submitted.
func (a *app) openInputs(ctx context.Context, o *dataOptions) (in inputs, err error) {
	regular, err := a.checkInputs(o)
	if err != nil {
		return in, err
	}
	if !regular {
		return inputs{lines: untilDone(ctx, a.records(o, true))}, nil
	}
	for _, err := range a.records(o, true) {
		if err == nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			return in, err
		}
		in.total++
	}
	in.lines = a.records(o, false)
	return in, nil
}

// checkInput checks that a path can be read, and reports whether it can be read twice.
func (a *app) checkInput(path string) (regular bool, err error) {
	if path == records.Stdin {
		return false, nil
	}
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return false, missingFile(err)
	case st.IsDir():
		return false, usageErrorf("%s is a folder; '%s' selects the files in it", path, filepath.Join(glob.Escape(path), "*"))
	}
	if out, ok := a.io.out.(*reportingWriter); ok && st.Mode().IsRegular() {
		if f, ok := out.w.(*os.File); ok {
			if own, err := f.Stat(); err == nil && os.SameFile(st, own) {
				return false, usageErrorf("%s is both the input and standard output: use --out %s instead", path, path)
			}
		}
	}
	return st.Mode().IsRegular(), nil
}

// records yields the records of all files. With tell it also prints the notes of the
// reader, for example about a skipped title.
func (a *app) records(o *dataOptions, tell bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, path := range o.paths {
			if !a.fileRecords(path, o, tell, yield) {
				return
			}
		}
	}
}

// fileRecords yields the records of one file, and reports whether the caller wants more.
func (a *app) fileRecords(path string, o *dataOptions, tell bool, yield func(json.RawMessage, error) bool) bool {
	in := a.io.in
	if path == records.Stdin && a.io.inTerm {
		a.io.message("reading data from the terminal; Ctrl-D ends it")
	}
	if path != records.Stdin {
		f, err := os.Open(path)
		if err != nil {
			yield(nil, missingFile(err))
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
		o.sawTable = true
	}
	name := path
	if path == records.Stdin {
		name = "standard input"
	}
	if o.preview {
		a.io.message("%s: %s", name, r.Layout())
	}
	told, read := 0, 0
	tellNotes := func() {
		for ; tell && told < len(r.Notes()); told++ {
			a.io.message("%s: %s", name, r.Notes()[told])
		}
	}
	tellNotes()
	for {
		rec, err := r.Next()
		tellNotes()
		if errors.Is(err, io.EOF) {
			if tell && read == 0 && path != records.Stdin {
				a.io.message("%s has no records", path)
			}
			return true
		}
		if err != nil {
			yield(nil, dataError(err))
			return false
		}
		read++
		if !yield(rec.JSON, nil) {
			return false
		}
	}
}

// locate returns the file and line of the record at a position, counted from 0 over all files. It
// reads the files again, and returns "" if that is not possible.
func (o *dataOptions) locate(position int64) string {
	for _, path := range o.paths {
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
func (o *dataOptions) lineOf(path string, position int64) (line int, skipped int64, err error) {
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
	return usageErrorf("%v", err)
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

// runPreview prints the first records of the files.
func (a *app) runPreview(ctx context.Context, o *dataOptions) error {
	if _, err := a.checkInputs(o); err != nil {
		return err
	}
	n := 0
	for record, err := range untilDone(ctx, a.records(o, true)) {
		if err != nil {
			return err
		}
		fmt.Fprintf(a.io.jsonOut(), "%s\n", record)
		if n++; n == previewRecords {
			break
		}
	}
	return nil
}

// withVariable calls do with a connection and the type of a variable, which decides how the files
// are read. The type is nil if the variable does not exist. With --preview the connection is nil.
func (a *app) withVariable(c *cli.Context, o *dataOptions, selection, key string, do func(*connection, *records.Type) error) error {
	regular, err := a.checkInputs(o)
	if err != nil {
		return err
	}
	if regular && !o.preview && o.isJSON() { // its mistakes do not depend on the type, so find them before connecting
		for _, err := range a.records(o, false) {
			if err = cmp.Or(err, context.Cause(c.Context)); err != nil {
				return err
			}
		}
	}
	a.onlyReads = o.preview
	var typ *records.Type
	err = a.withFarm(c, func(ctx context.Context, conn *connection) (err error) {
		if typ, err = variableType(ctx, conn, selection, key); o.preview {
			return err
		}
		if errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrLimit) { // writing may still be possible
			a.io.message("the data is read without the type of %s: %v", key, err)
		} else if err != nil {
			return err
		}
		return do(conn, typ)
	})
	if !o.preview || c.Context.Err() != nil {
		return err
	}
	if err != nil && !errors.Is(err, errNoFarm) {
		a.io.message("the preview does not use the type of %s: %v", key, err)
	}
	return do(nil, typ)
}

// variableType returns the type of a variable in the first namespace of a selection, or nil if
// there is no such variable.
func variableType(ctx context.Context, conn *connection, selection, key string) (*records.Type, error) {
	names, _, err := selectNamespaces(ctx, conn, selection)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	items, err := conn.Namespace(names[0]).Items(ctx)
	if errors.Is(err, tasks.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	typ, err := namespace.VariableType(items, key)
	if err != nil {
		return nil, nil //nolint:nilerr // the farm decides whether the value fits
	}
	return records.TypeOf(typ), nil
}

// elementType returns the type of the elements of a list, and nil for other types.
func elementType(t *records.Type) *records.Type {
	if t == nil || t.Kind != records.List {
		return nil
	}
	return t.Elem
}

// isJSON reports whether all files are JSON, by a flag or by their names.
func (o *dataOptions) isJSON() bool {
	return !o.DescribesTable() && !slices.ContainsFunc(o.paths, func(path string) bool {
		format := cmp.Or(o.Format, records.FormatOf(path))
		return format != records.JSON && format != records.Lines
	})
}

// holdsList reports whether the format of the files makes their content a list, even if it
// has only one record.
func (o *dataOptions) holdsList() bool {
	format := o.Format
	if format == records.Auto {
		format = records.FormatOf(o.paths[0])
	}
	return len(o.paths) > 1 || format != records.Auto && format != records.JSON
}

// sequence returns all records of data files. It returns an error if they have more than
// limit bytes together.
func (a *app) sequence(ctx context.Context, o *dataOptions, limit int) ([]json.RawMessage, error) {
	in, err := a.openInputs(ctx, o)
	if err != nil {
		return nil, err
	}
	list := make([]json.RawMessage, 0, in.total)
	total := 0
	for record, err := range in.lines {
		if err != nil {
			return nil, err
		}
		if total += len(record); total > limit {
			return nil, fmt.Errorf("%w: the data has more than %d bytes", tasks.ErrLimit, limit)
		}
		list = append(list, record)
	}
	return list, nil
}

func rawBytes(list []json.RawMessage) [][]byte {
	out := make([][]byte, len(list))
	for i, j := range list {
		out[i] = j
	}
	return out
}
