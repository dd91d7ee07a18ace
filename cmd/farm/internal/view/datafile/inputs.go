// Package datafile reads the records of the data files that a user names. It never
// connects to a farm.
package datafile

import (
	"bytes"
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

// A record is one row, line or JSON value of a file, converted to JSON. Package records parses the
// formats. A Reader adds what a command needs: patterns, standard input, and notes for the user
// about how a file was understood. OpenInputs streams the records for a job, Sequence collects them
// for a variable, and First yields those for --preview.

// PreviewRecords is the number of records that --preview prints.
const PreviewRecords = 10

// The arguments of Reader.Records.
const withNotes, withoutNotes = true, false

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

	// printedRules has the printed rules. A rule is a remark of the reader that all files of one
	// kind share, so it is printed only once.
	printedRules map[string]bool
}

// CheckInputs expands the patterns and checks that all files can be read. It reports whether all
// of them can be read twice.
func (r *Reader) CheckInputs() (regular bool, err error) {
	if !r.expanded {
		if r.Paths, err = expand(r.Streams, r.Paths); err != nil {
			return false, err
		}
		r.expanded = true
	}
	regular = true
	for _, path := range r.Paths {
		isRegular, err := r.checkInput(path)
		if err != nil {
			return false, err
		}
		regular = regular && isRegular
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
func (r *Reader) OpenInputs(ctx context.Context) (in Inputs, err error) {
	regular, err := r.CheckInputs()
	if err != nil {
		return in, err
	}
	if !regular {
		return Inputs{Lines: r.Records(ctx, withNotes)}, nil
	}
	var kept keptRecords
	for record, err := range r.Records(ctx, withNotes) {
		if err != nil {
			return in, err
		}
		in.Total++
		kept.add(record)
	}
	in.Lines = kept.all
	if kept.tooMany { // they do not fit into memory, so read the files again
		in.Lines = r.Records(ctx, withoutNotes)
	}
	return in, nil
}

// checkInput checks that a path can be read, and reports whether it can be read twice.
func (r *Reader) checkInput(path string) (regular bool, err error) {
	if path == records.Stdin {
		return false, nil
	}
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return false, usage.MissingFile(err)
	case st.IsDir():
		return false, usage.Errorf("%s is a folder; '%s' selects the files in it", path, filepath.Join(glob.Escape(path), "**"))
	case st.Mode().IsRegular() && r.Streams.WritesTo(st):
		return false, usage.Errorf("%s is both the input and standard output: use --out %s instead", path, path)
	}
	return st.Mode().IsRegular(), nil
}

// Records yields the records of all files. With printNotes, it also prints the notes of the
// reader, for example about a skipped title. It ends with ctx, even if a pipe blocks.
func (r *Reader) Records(ctx context.Context, printNotes bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, path := range r.Paths {
			if !r.fileRecords(ctx, path, printNotes, yield) {
				return
			}
		}
	}
}

// fileRecords yields the records of one file, and reports whether the caller wants more.
func (r *Reader) fileRecords(ctx context.Context, path string, printNotes bool, yield func(json.RawMessage, error) bool) bool {
	in := r.Streams.In
	if path == records.Stdin && r.Streams.InTerm {
		r.Streams.Message("reading data from the terminal; Ctrl-D ends it")
	}
	if path != records.Stdin {
		f, err := untilDone(ctx.Done(), func() (*os.File, error) { return os.Open(path) }) // a named pipe waits for its writer
		if err != nil {
			yield(nil, cmp.Or(context.Cause(ctx), usage.MissingFile(err)))
			return false
		}
		defer f.Close()
		in = f
	}
	if !isRegularFile(in) {
		in = &pipeReader{done: ctx.Done(), in: in}
	}
	file, err := records.NewReader(in, path, r.ReaderOptions)
	if err != nil {
		yield(nil, cmp.Or(context.Cause(ctx), dataError(err)))
		return false
	}
	defer file.Close()
	if !file.IsJSON() {
		r.SawTable = true
	}
	name := r.displayName(path)
	if r.Preview {
		r.Streams.Message("%s: %s", name, file.Layout())
	}
	// Reading any record can add rules and notes.
	var notesPrinted, rulesPrinted int
	printNewNotes := func() {
		for ; printNotes && rulesPrinted < len(file.Rules()); rulesPrinted++ {
			r.printRuleOnce(name, file.Rules()[rulesPrinted])
		}
		for ; printNotes && notesPrinted < len(file.Notes()); notesPrinted++ {
			r.Streams.Message("%s: %s", name, file.Notes()[notesPrinted])
		}
	}
	printNewNotes()
	for count := 0; ; count++ {
		rec, err := file.Next()
		printNewNotes()
		if errors.Is(err, io.EOF) {
			if printNotes && count == 0 && path != records.Stdin {
				r.Streams.Message("%s has no records", path)
			}
			return true
		}
		if err != nil || ctx.Err() != nil {
			yield(nil, cmp.Or(context.Cause(ctx), dataError(err)))
			return false
		}
		if !yield(rec.JSON, nil) {
			return false
		}
		for line := range bytes.Lines(file.NextNumbers()) {
			if !yield(slices.Clip(line[:len(line)-1]), nil) {
				return false
			}
		}
	}
}

// displayName returns the name of an input in messages.
func (r *Reader) displayName(path string) string {
	switch {
	case r.isArgument:
		return "the argument"
	case path == records.Stdin:
		return "standard input"
	}
	return path
}

// printRuleOnce prints a rule for the first file that has it.
func (r *Reader) printRuleOnce(file, rule string) {
	if r.printedRules == nil {
		r.printedRules = map[string]bool{}
	}
	if !r.printedRules[rule] {
		r.printedRules[rule] = true
		r.Streams.Message("%s: %s", file, rule)
	}
}

// Locate returns the file and line of the record at a position, counted from 0 over all files. It
// reads the files again, and returns "" if that is not possible.
func (r *Reader) Locate(position int64) string {
	for _, path := range r.Paths {
		line, skipped, err := r.lineOf(path, position)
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
func (r *Reader) lineOf(path string, position int64) (line int, skipped int64, err error) {
	if st, err := os.Stat(path); path == records.Stdin || err != nil || !st.Mode().IsRegular() {
		return 0, 0, errors.ErrUnsupported
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	file, err := records.NewReader(f, path, r.ReaderOptions)
	if err != nil {
		return 0, 0, err
	}
	defer file.Close()
	for ; ; skipped++ {
		if rec, err := file.Next(); err != nil || skipped == position {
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

// IsJSON reports whether all files are JSON, by a flag or by their names.
func (r *Reader) IsJSON() bool {
	return !r.DescribesTable() && !slices.ContainsFunc(r.Paths, func(path string) bool {
		format := cmp.Or(r.Format, records.FormatOf(path))
		return format != records.JSON && format != records.Lines
	})
}

// HoldsList reports whether the format of the files makes their content a list, even if it
// has only one record.
func (r *Reader) HoldsList() bool {
	format := r.Format
	if format == records.Auto {
		format = records.FormatOf(r.Paths[0])
	}
	isListFormat := format != records.Auto && format != records.JSON
	return len(r.Paths) > 1 || isListFormat
}

// Sequence returns all records of data files. It returns an error if they have more than
// limit bytes together.
func (r *Reader) Sequence(ctx context.Context, limit int) ([]json.RawMessage, error) {
	if _, err := r.CheckInputs(); err != nil {
		return nil, err
	}
	var list []json.RawMessage
	total := 0
	for record, err := range r.Records(ctx, withNotes) {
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
	firstByte := text[:min(1, len(text))]
	if !strings.ContainsAny(firstByte, `{["`) {
		return usage.Errorf("%s is not JSON (text needs double quotes: '\"text\"')", console.QuoteStart(text))
	}
	if json.Valid(scan.WithoutPythonWords([]byte(text))) { // such as a bare NaN
		return usage.Errorf(`%s is not JSON: write "NaN", "+Inf" or "-Inf" in double quotes`, console.QuoteStart(text))
	}
	// The reader of JSON Lines describes mistakes better than package json.
	options := records.ReaderOptions{Format: records.Lines, Codecs: codecs.All{}, MaxRecord: 2 * len(text), Partial: true}
	r, err := records.NewReader(strings.NewReader(text), records.Stdin, options)
	for err == nil {
		_, err = r.Next()
	}
	if fileErr, ok := errors.AsType[*records.FileError](err); ok {
		return usage.Errorf("the value %v", fileErr.Err)
	}
	return usage.Errorf("%s has more than one JSON value", console.QuoteStart(text))
}

// First yields the first records of the files, which --preview shows.
func (r *Reader) First(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		if _, err := r.CheckInputs(); err != nil {
			yield(nil, err)
			return
		}
		Head(r.Records(ctx, withNotes))(yield)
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
func (r *Reader) RunPreview(ctx context.Context) error { return Print(r.Streams, r.First(ctx)) }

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
