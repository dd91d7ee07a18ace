// Package records reads common data files: JSON Lines, JSON arrays, formatted JSON, CSV, TSV and
// plain text. It supports several encodings and compressions. A Reader returns one JSON value for
// each record and holds only one record in memory. A Table writes JSON values as CSV. Values
// converts records that come from no file in the way in which a Reader converts JSON.
//
// Package scan parses the text. This package finds the header by the names that the work needs, and
// converts the cells. It invents no value and lets no guess decide a record: in doubt it returns an
// error with the file, the line, the cause, and the command-line flag that settles the doubt. A
// note for the user tells only certain facts.
//
// NewReader detects the format (detect.go) and opens a scanner for it: a tableReader (table.go), a
// lineReader (lines.go) or a jsonReader (json.go), which a fitter (fit.go) wraps if the work has a
// type. All of them convert single values with a converter (cell.go).
//
// The comments use these terms:
//
//   - The work is the consumer of the records: a Go function, a variable or a command line. A Type
//     describes the JSON that it accepts, and a Schema the JSON that a Go type produces.
//   - A record fits if the work can read it. To fit a value is to convert it for a Type, such as
//     the text "12" for an int. Such a conversion of JSON is the job of a fitter.
//   - A member is an element of a JSON array, or a key of an object with its value.
//   - A key and a field have the same words if they differ only in case and in the signs between
//     words, as created_at and CreatedAt do.
//   - A failed input stands for a record that does not fit: its task fails, and the job goes on.
//   - A note, or remark, is a message for the user that does not stop the reading.
//
// The text of an error continues a sentence about a file or a line, as in "is not JSON".
package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"farm/internal/tables/scan"
)

// Limits of a data file.
const (
	// MaxColumns is the largest number of columns of a table, as in spreadsheets.
	MaxColumns = 16_384
	// sampleBytes is the size of the sample from which the layout of a table is detected.
	sampleBytes = scan.SampleBytes
)

// ErrLimit is returned for a record that exceeds a limit.
var ErrLimit = scan.ErrLimit

// Format is the notation of a file.
type Format string

// The formats. Auto means that the format is detected.
const (
	Auto  Format = ""
	JSON  Format = "json"  // JSON values; the elements of an array are records
	Lines Format = "jsonl" // JSON values, usually one on each line; an array is one record
	CSV   Format = "csv"
	TSV   Format = "tsv"
	Text  Format = "text" // each line is a record

	// These formats are read through ReaderOptions.Sources.
	XLSX    Format = "xlsx"
	Parquet Format = "parquet"

	// NPY is an array of NumPy. It has no records, so only package npy reads it.
	NPY Format = "npy"
)

// Formats lists the names of the formats that a user can choose.
func Formats() []string { return append(RecordFormats(), string(NPY)) }

// RecordFormats lists the names of the formats that have records. Jobs read only these.
func RecordFormats() []string {
	return []string{string(Lines), string(JSON), string(CSV), string(TSV), string(Text), string(XLSX), string(Parquet)}
}

// ReaderOptions describe a file. With the zero value, everything is detected.
type ReaderOptions struct {
	Format       Format
	Encoding     string        // such as "windows-1252"; empty: Unicode
	Separator    rune          // character between the fields of a table
	Decimal      rune          // decimal sign of the numbers in tables and text: '.' or ','
	Dates        DateOrder     // order of day and month in dates that end with the year; 0: each column shows its own
	DurationUnit time.Duration // the unit of a plain number that becomes a time.Duration; 0: the format decides
	Header       int           // line of the column names; NoHeader: there is none
	NoQuotes     bool          // quotation marks in tables are ordinary characters
	Strict       bool          // a named column without a field in Type is an error
	// KeepAll gives the record for a struct all columns, with their own names. A note names any
	// column that must be left out.
	KeepAll     bool
	Missing     []string // cells that mean "no value", besides empty ones
	Type        *Type    // the type of record that the caller needs; nil: any
	JSONType    *Type    // the type of a record of a JSON file, if it is not Type
	Command     Command  // nil unless the records become the arguments of a command
	KeepSpaces  bool     // the texts of a workbook or Parquet file keep the spaces around them
	SetsPrivate bool     // the records are for a variable, in which the keys of JSON can fill unexported fields
	GoValues    bool     // the records become Go values even without a Type, so a number in them becomes a float64
	Arrays      Arrays
	MaxRecord   int                   // maximum size of a record and of its JSON, in bytes
	Survey      *Survey               // nil unless the type is inferred from these files
	Sheet       string                // the sheet of a workbook
	Sources     map[Format]OpenSource // readers of the formats that are not text
	Codecs      scan.Codecs           // needed for JSON, zstd and Encoding
	Zero        []string              // the fields that are zero where the file has no value for them
	Rows        RowRules              // the value of --rows
	Partial     bool                  // the JSON is an argument, in which null and missing keys leave zeros
	FailsUnfit  bool                  // a record that does not fit Type becomes an input that fails, instead of an error

	// Arguments is nil unless the work is a command. It returns those columns of a table that the
	// command needs.
	Arguments func(columns []string) []string
}

// Command is a command line with placeholders.
type Command interface {
	// Mentions reports whether a placeholder has the name of a column.
	Mentions(column string) bool
	// Check returns an error if a record gives no command line.
	Check(record json.RawMessage) error
	// FailingInput returns an input that fails with a cause, and does not start the command.
	FailingInput(cause string) json.RawMessage
	// IsFailing reports whether a record comes from FailingInput.
	IsFailing(record json.RawMessage) bool
}

// Arrays determines the meaning of a JSON array at the top level of a file.
type Arrays int

const (
	// ArraysByType treats an array as one record if it is on one line, as in JSON Lines, or
	// if ReaderOptions.Type is a list. Otherwise the elements are records.
	ArraysByType Arrays = iota
	// ArraysSplit treats the elements as records if the file consists of one array.
	ArraysSplit
	// ArraysWhole treats each array as one record.
	ArraysWhole
	// ArraysWholeIfFitting is ArraysSplit if ReaderOptions.Type cannot take the array, and
	// otherwise ArraysWhole.
	ArraysWholeIfFitting
)

// NoHeader is the value of ReaderOptions.Header for a table without column names.
const NoHeader = -1

// Record is one record of a file.
type Record struct {
	JSON json.RawMessage
	Line int // number of its first line, from 1
}

// Stdin is the name of standard input.
const Stdin = "-"

// FileError is an error in a file.
type FileError struct {
	File  string
	Line  int  // 0: the whole file
	IsRow bool // Line is the number of a row in a file that is not text
	Err   error
}

func (e *FileError) Error() string {
	unit := "input line"
	if e.IsRow {
		unit = "row"
	}
	switch {
	case e.File == Stdin && e.Line == 0:
		return fmt.Sprintf("standard input: %v", e.Err)
	case e.File == Stdin:
		return fmt.Sprintf("%s %d %v", unit, e.Line, e.Err)
	case e.Line == 0:
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s: %s %d %v", e.File, unit, e.Line, e.Err)
}

func (e *FileError) Unwrap() error { return e.Err }

// Reader reads the records of one file.
type Reader struct {
	name        string
	scanner     scanner
	layout      string // the detected format, for Layout
	notes       []string
	formatNotes []string // for Rules

	command    Command
	rowRules   RowRules // the value of --rows
	skipped    int      // number of the rows that rowRules have left out
	failsUnfit bool
	hasFailed  bool // a record has become a failed input

	survey  *fileSurvey // nil unless the type is inferred
	dates   DateOrder   // as in ReaderOptions
	isJSON  bool
	hasRows bool        // the file has rows instead of lines
	closers []io.Closer // the Sources and the temporary copy of the file
}

// scanner reads the records of one format. It returns io.EOF after the last one.
type scanner interface {
	next() (Record, error)
}

// NewReader detects the format of in and returns a reader of its records. name is the path
// of the file. It appears in messages, and its extension can determine the format.
func NewReader(in io.Reader, name string, o ReaderOptions) (*Reader, error) {
	r := &Reader{name: name, survey: o.Survey.file(name), dates: o.Dates, rowRules: o.Rows, command: o.Command}
	o.Type, o.JSONType = o.Type.withZeros(o.Zero), o.JSONType.withZeros(o.Zero)
	if o.Type == nil {
		o.Type = &Type{Kind: Any}
	} else if o.Command == nil {
		o.GoValues = true
	}
	// A record can become a failed input only if there is some JSON that the work refuses.
	canRefuse := o.Command != nil || (o.Type.Kind != Any && !o.Type.readsOwnJSON())
	r.failsUnfit = o.FailsUnfit && canRefuse
	var err error
	if r.scanner, err = r.open(in, &o); err != nil {
		return nil, r.fileError(errors.Join(err, r.Close()))
	}
	if _, skipsUnfit := o.Rows[unfitRow]; o.Command != nil && (skipsUnfit || r.failsUnfit) {
		r.scanner = &commandChecker{lookahead: lookahead{scanner: r.scanner}, r: r}
	}
	return r, nil
}

// open decompresses a file, and reads it as text or through a Source.
func (r *Reader) open(in io.Reader, o *ReaderOptions) (scanner, error) {
	file := regularFile(in)
	raw, compression, err := scan.Decompress(in, o.Codecs)
	if err != nil {
		return nil, err
	}
	if compression != "" {
		file = nil // the unpacked content has no random access
		defer func() { r.layout += ", " + compression }()
	}
	format := sourceFormat(raw, r.name, o)
	if o.Sheet != "" && format != XLSX {
		return nil, errors.New("is not a workbook, so it has no sheets: remove --sheet")
	}
	if format == NPY {
		return nil, errArray
	}
	if format != Auto { // sourceFormat returns Auto for all formats of text
		return r.openSource(raw, file, format, o)
	}
	if err := refuseBinary(raw); err != nil {
		return nil, err
	}
	text, err := scan.Decode(raw, o.Encoding, o.Codecs, o.MaxRecord)
	if err != nil {
		return nil, err
	}
	return r.openFormat(text, o)
}

// openFormat detects the format of a text, and returns its scanner.
func (r *Reader) openFormat(text *scan.Text, o *ReaderOptions) (scanner, error) {
	format, err := r.detect(text, o)
	if err != nil {
		return nil, err
	}
	r.isJSON = format == JSON || format == Lines
	switch format {
	case CSV, TSV:
		return r.openTable(text, format, o)
	case Text:
		r.layout = "lines of text"
		return r.openLines(text, o)
	}
	r.layout = "JSON"
	return r.openJSON(text, format, o)
}

// Next returns the next record, or io.EOF after the last one. Other errors are *FileError.
func (r *Reader) Next() (Record, error) {
	rec, err := r.scanner.next()
	if err != nil && !errors.Is(err, io.EOF) {
		return Record{}, r.fileError(err)
	}
	// At the end of the file, report the skipped rows once.
	if err != nil && r.skipped > 0 {
		r.note("--rows has left out %d of its rows", r.skipped)
		r.skipped = 0
	}
	// The readers of tables and of text fill the survey themselves.
	if err == nil && r.isJSON && r.survey.collects() && rec.JSON[0] != '[' {
		r.survey.addRecord(rec.JSON, r.dates)
	}
	return rec, err
}

// Layout describes the detected format in a few words.
func (r *Reader) Layout() string { return r.layout }

// Notes returns remarks about the detected format for the user. They are complete after the
// last record.
func (r *Reader) Notes() []string { return r.notes }

// Rules returns the remarks so far that are the same for all files of one format, so that the
// caller can show each only once. They have nothing to do with RowRules. The list only grows.
func (r *Reader) Rules() []string { return r.formatNotes }

// IsJSON reports whether the file holds JSON values, not rows or lines of text.
func (r *Reader) IsJSON() bool { return r.isJSON }

// note adds a remark for the user.
func (r *Reader) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// Close releases temporary files. It does not close the file that NewReader got.
func (r *Reader) Close() (err error) {
	for _, c := range slices.Backward(r.closers) {
		err = errors.Join(err, c.Close())
	}
	r.closers = nil
	return err
}

// fileError returns err as a *FileError, with its line if it has one.
func (r *Reader) fileError(err error) error {
	e := &FileError{File: r.name, Err: err}
	if line, ok := errors.AsType[*scan.LineError](err); ok {
		e.Line, e.IsRow, e.Err = line.Line, r.hasRows, line.Err
	}
	return e
}

// errorAt returns an error whose message continues a sentence that begins with a line.
func errorAt(line int, format string, args ...any) error { return scan.Errorf(line, format, args...) }
