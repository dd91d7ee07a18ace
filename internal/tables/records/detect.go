package records

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"farm/internal/tables/scan"
)

// This file chooses the format of a data file. Reader.detect has the order of the rules for text:
// --format, the extension, and then the first line together with the type of the work.

// trimCompression returns a path in lower case, without the extension of a compression.
func trimCompression(path string) string {
	path = strings.ToLower(path)
	for _, packed := range []string{".gz", ".gzip", ".zst", ".zstd", ".bz2"} {
		path = strings.TrimSuffix(path, packed)
	}
	return path
}

// IsTextName reports whether a path has the extension .txt. Such a file can still hold JSON.
func IsTextName(path string) bool { return filepath.Ext(trimCompression(path)) == ".txt" }

// FormatOf returns the format that matches the extension of a path. It ignores the
// extension of a compression. For unknown extensions it returns Auto.
func FormatOf(path string) Format {
	switch filepath.Ext(trimCompression(path)) {
	case ".csv":
		return CSV
	case ".tsv", ".tab":
		return TSV
	case ".jsonl", ".ndjson":
		return Lines
	case ".json", ".geojson":
		return JSON
	case ".xlsx", ".xlsm":
		return XLSX
	case ".parquet", ".parq", ".pq":
		return Parquet
	case ".npy":
		return NPY
	}
	return Auto
}

// detect chooses the format of a file by the flags, its extension and its first line. A change to
// these rules must not take a file away from JSON Lines, because existing scripts rely on them.
func (r *Reader) detect(text *scan.Text, o *ReaderOptions) (Format, error) {
	if o.Format != Auto {
		return o.Format, nil
	}
	text.SkipBlankLines()
	// Header is 0 without --header. With that flag, the user has said where the table begins.
	if err := refuseMarkup(text); err != nil && o.Header == 0 {
		return "", err
	}
	format := FormatOf(r.name)
	// sourceFormat has found that the file begins like JSON, in spite of its name.
	if format == XLSX || format == Parquet {
		r.note("does not have the format %s, so farm reads it as JSON Lines", format)
		return Lines, nil
	}
	isNamedJSON := format == Lines || format == JSON
	if isNamedJSON && !o.DescribesTable() {
		return format, nil
	}
	line, _, err := text.PeekLine()
	_, first := text.PeekPast(0, blank)
	switch {
	case errors.Is(err, io.EOF), err == nil && len(trimBlank(line)) == 0: // the file has no records
		return Lines, nil
	case err != nil && !isNamedJSON && first != '[': // an array can be one long line
		return "", err
	}
	line = trimBlank(line)
	// After the checks above, an error means a line that is too long, as a whole array can be.
	nested := err != nil || (isNested(line) && beginsJSON(scan.WithoutPythonWords(line)))
	namesHeaderLine := o.Header > 0
	switch {
	case format == CSV || format == TSV:
		return tableOrLines(text, line, format, o), nil
	// The options describe a table, but the file is JSON: its name says so and its first line
	// agrees, or that line is a JSON array or object. A header line from the user makes the file a
	// table again, unless both the name and such a line speak for JSON.
	case isNamedJSON && (nested || (beginsJSON(line) && !namesHeaderLine)),
		nested && o.DescribesTable() && !namesHeaderLine:
		r.note("is JSON, so the flags for tables do not apply to it")
		return cmp.Or(format, Lines), nil
	case err != nil:
		return Lines, nil //nolint:nilerr // a long array: its elements are read one by one
	}
	// Neither the name nor the flags decide.
	return r.guessFormat(line, text.Line(), o)
}

// tableOrLines returns the format of a file whose name ends in .csv or .tsv, given its first line.
// Such a file holds JSON Lines if release 0.1 wrote it.
func tableOrLines(text *scan.Text, line []byte, format Format, o *ReaderOptions) Format {
	if !json.Valid(line) || line[0] == '"' || o.Header != 0 {
		return format
	}
	if isNested(line) {
		return Lines
	}
	// The line is a number, true, false or null, which can also be a cell of a table of one column.
	if o.DescribesTable() || o.Type.field(string(line)) != nil || o.Type.wantsText(line) {
		return format
	}
	if o.suggestsText() {
		return Text
	}
	sample, _ := text.Sample() // the reader of either format returns its error
	for next := range bytes.Lines(sample) {
		if len(trimBlank(next)) > 0 && !beginsJSON(next) {
			return format
		}
	}
	return Lines
}

// guessFormat returns the format of a file from its first line, which has the given number.
func (r *Reader) guessFormat(line []byte, lineNumber int, o *ReaderOptions) (Format, error) {
	isNamedText := IsTextName(r.name)
	switch {
	case o.needsTable(line):
		return CSV, nil
	case o.NoQuotes && o.Type.isText():
		return Text, nil
	case o.Arrays != ArraysByType && line[0] == '[' && (!isNamedText || beginsJSON(line)): // it is meant as the whole list
		return Lines, nil
	case isNamedText && o.Type.Kind == String && line[0] == '"' && !beginsJSON(line): // such as a quotation
		return Text, nil
	case o.Type.wantsText(line), o.suggestsText() && line[0] != '"':
		return Text, nil
	case json.Valid(line) || isNested(line):
		return Lines, nil
	case o.Type.Kind.isScalar():
		return Text, nil
	case o.Type.Kind != Any:
		return CSV, nil
	case !bytes.ContainsAny(line, string(separators)):
		return Text, nil
	}
	return "", errorAt(lineNumber, "is not JSON: %s; %s", quote(line), formatAdvice(line, o.Type))
}

// wantsText reports whether the type takes a line as text, and could not take it as JSON.
func (t *Type) wantsText(line []byte) bool {
	if line[0] == '"' || string(line) == "null" {
		return false
	}
	return (t.Kind == String && !t.readsOwnJSON()) || (t.Kind == Bytes && (line[0] != '[' || !beginsJSON(line)))
}

// DescribesTable reports whether an option is set that only tables have.
func (o *ReaderOptions) DescribesTable() bool { return o.Header != 0 || o.Separator != 0 || o.NoQuotes }

// needsTable reports whether the options make a table of a file that begins with line. --header
// none and --no-quotes do not if the line is a single value, because they also describe lines of
// text.
func (o *ReaderOptions) needsTable(line []byte) bool {
	oneValue := o.Type.Kind.isScalar() || (o.Type.Kind == Any && !bytes.ContainsAny(line, string(separators)))
	return o.Header > 0 || o.Separator != 0 || (o.DescribesTable() && !oneValue)
}

// suggestsText reports whether the flags suggest lines of text: the type takes a single value, and
// the user has set "--decimal ," or --missing.
func (o *ReaderOptions) suggestsText() bool {
	return o.Type.Kind.isScalar() && !o.Type.readsOwnJSON() && (o.Decimal == ',' || len(o.Missing) > 0)
}

// refuseMarkup refuses web pages and text that was copied with its Markdown code fence.
func refuseMarkup(text *scan.Text) error {
	line, _, _ := text.PeekLine() // the reader of the format returns its error
	const headBytes = 16          // enough for the prefixes below
	head := strings.ToLower(string(line[:min(len(line), headBytes)]))
	switch {
	case strings.HasPrefix(head, "```"):
		return errorAt(text.Line(), "is a Markdown code fence: --header %d --rows short=skip reads a table inside it, and JSON needs a pipe without these lines", text.Line()+1)
	case strings.HasPrefix(head, "<!doctype"), strings.HasPrefix(head, "<html"), strings.HasPrefix(head, "<?xml"):
		return errorAt(text.Line(), "begins a web page or an XML file; save the data as CSV or JSON (--format reads it anyway)")
	}
	return nil
}

// The signatures of the formats that need a Source.
const (
	zipSignature     = "PK\x03\x04"
	parquetSignature = "PAR1\x15" // the last byte begins a page or the footer
)

// binarySignatures lists the signatures of data files that farm cannot read as text.
var binarySignatures = []struct{ signature, name string }{
	{zipSignature, "a zip archive or a workbook; --format xlsx reads a workbook"},
	{parquetSignature, "a Parquet file; --format parquet reads it"},
	{"\xd0\xcf\x11\xe0", "an old Excel workbook (.xls); save it as .xlsx or CSV"},
	{"SQLite format 3\x00", "an SQLite database; export the table as CSV"},
	{"\xfd7zXZ\x00", "compressed with xz; unpack it with xz -d, or compress it with gzip or zstd"},
	{"\xff\xfe\x00\x00", "text in UTF-32; save it as UTF-8"},
}

// refuseBinary returns an error if the signature of a file shows that it is not text.
func refuseBinary(r *bufio.Reader) error {
	for _, b := range binarySignatures {
		if scan.Begins(r, b.signature) {
			return fmt.Errorf("this is %s", b.name)
		}
	}
	return nil
}
