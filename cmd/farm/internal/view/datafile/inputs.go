// Package datafile reads the records of the data files that a user names. It never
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
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/codecs"
	"farm/internal/tables/glob"
	"farm/internal/tables/records"
	"farm/internal/tables/scan"
	"farm/internal/tables/tablefile"
	"farm/tasks"
)

// PreviewRecords is the number of records that --preview prints.
const PreviewRecords = 10

// dataSources are the readers of the formats that are not text.
var dataSources = map[records.Format]records.OpenSource{records.XLSX: tablefile.OpenXLSX, records.Parquet: tablefile.OpenParquet}

// Reader reads the data files of a command.
type Reader struct {
	records.ReaderOptions
	Streams *console.Streams
	Paths   []string // "-" is standard input
	Preview bool

	isArgument bool // the input is one JSON value from the command line

	expanded bool // the patterns in Paths have been replaced by files
	SawTable bool // a file had rows or lines of text, not JSON

	// toldRules has the printed rules. A rule is a remark of the reader that all files of one kind
	// share, so it is printed only once.
	toldRules map[string]bool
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
	if kept.tooMany { // they do not fit into memory, so read the files again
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
		return false, usage.MissingFile(err)
	case st.IsDir():
		return false, usage.Errorf("%s is a folder; '%s' selects the files in it", path, filepath.Join(glob.Escape(path), "**"))
	case st.Mode().IsRegular() && o.Streams.WritesTo(st):
		return false, usage.Errorf("%s is both the input and standard output: use --out %s instead", path, path)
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
			yield(nil, usage.MissingFile(err))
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
		if !yield(rec.JSON, nil) {
			return false
		}
	}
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
	return usage.Errorf("%v", err)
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
	regular, err := o.CheckInputs()
	if err != nil {
		return nil, err
	}
	all := o.Records(true)
	if !regular {
		all = untilDone(ctx, all)
	}
	var list []json.RawMessage
	total := 0
	for record, err := range all {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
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
		return usage.Errorf("%s is not JSON (text needs double quotes: '\"text\"')", console.QuoteStart(text))
	}
	if json.Valid(scan.WithoutPythonWords([]byte(text))) {
		return usage.Errorf(`%s is not JSON: write "NaN", "+Inf" or "-Inf" in double quotes`, console.QuoteStart(text))
	}
	o := records.ReaderOptions{Format: records.Lines, Codecs: codecs.All{}, MaxRecord: 2 * len(text), Partial: true}
	r, err := records.NewReader(strings.NewReader(text), records.Stdin, o)
	for err == nil {
		_, err = r.Next()
	}
	if wrong, ok := errors.AsType[*records.FileError](err); ok {
		return usage.Errorf("the value %v", wrong.Err)
	}
	return usage.Errorf("%s has more than one JSON value", console.QuoteStart(text))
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
			if !yield(record, err) || n == PreviewRecords {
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
