package records

import (
	"bytes"
	"cmp"
	"encoding/json"
	"path/filepath"
	"strings"
)

// unpacked returns a path in lower case, without the extension of a compression.
func unpacked(path string) string {
	path = strings.ToLower(path)
	for _, packed := range []string{".gz", ".gzip", ".zst", ".zstd", ".bz2"} {
		path = strings.TrimSuffix(path, packed)
	}
	return path
}

// IsTextName reports whether a path has the extension .txt. Such a file can still hold JSON.
func IsTextName(path string) bool { return filepath.Ext(unpacked(path)) == ".txt" }

// FormatOf returns the format that matches the extension of a path. It ignores the
// extension of a compression. For unknown extensions it returns Auto.
func FormatOf(path string) Format {
	switch filepath.Ext(unpacked(path)) {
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
	}
	return Auto
}

// detect chooses the format of a file by the flags, its extension and its first line. Files that
// are detected as JSON Lines must always remain so, because existing scripts rely on it.
func (r *Reader) detect(t *textBuffer, o *ReaderOptions) (Format, error) {
	if o.Format != Auto {
		return o.Format, nil
	}
	if err := t.skipBlankLines(); err != nil {
		return "", err
	}
	if err := refuseMarkup(t); err != nil && o.Header == 0 {
		return "", err
	}
	format := FormatOf(r.name)
	if format == XLSX || format == Parquet {
		r.note("does not have the format %s, so farm reads it as JSON Lines", format)
		return Lines, nil
	}
	isJSON := format == Lines || format == JSON
	if isJSON && !o.DescribesTable() {
		return format, nil
	}
	if len(t.unread()) == 0 {
		return Lines, nil
	}
	line, _, err := t.peekLine()
	if err != nil && !isJSON && !bytes.HasPrefix(trimBlank(t.unread()), []byte{'['}) { // an array can be one long line
		return "", err
	}
	line = trimBlank(line)
	nested := err != nil || (line[0] == '{' || line[0] == '[') && beginsJSON(withoutPythonWords(line))
	switch {
	case format == CSV || format == TSV:
		return r.tableOrLines(t, line, format, o), nil
	case isJSON && (nested || beginsJSON(line) && o.Header <= 0), nested && o.DescribesTable() && o.Header <= 0:
		r.note("is JSON, so the flags for tables do not apply to it")
		return cmp.Or(format, Lines), nil
	case err != nil:
		return Lines, nil //nolint:nilerr // a long array: its elements are read one by one
	}
	return r.guessFormat(line, t.line, o)
}

// tableOrLines returns the format of a file that is named like a table and begins with line.
// Such a file holds JSON Lines if release 0.1 wrote it.
func (r *Reader) tableOrLines(t *textBuffer, line []byte, format Format, o *ReaderOptions) Format {
	if !json.Valid(line) || line[0] == '"' || o.Header != 0 {
		return format
	}
	if line[0] != '{' && line[0] != '[' {
		if o.DescribesTable() || o.Type.field(string(line)) != nil || o.Type.wantsText(line) {
			return format
		}
		if o.describesText() {
			return Text
		}
		for next := range bytes.Lines(t.sample()) {
			if len(trimBlank(next)) > 0 && !beginsJSON(next) {
				return format
			}
		}
	}
	r.note("begins with JSON instead of the names of columns, so line %d is a record too (--header %d reads it as the names)", t.line, t.line)
	return Lines
}

// guessFormat returns the format of a file from its first line, which has the given number.
func (r *Reader) guessFormat(line []byte, number int, o *ReaderOptions) (Format, error) {
	isText := IsTextName(r.name)
	switch {
	case o.needsTable(line):
		return CSV, nil
	case o.NoQuotes && o.Type.isText():
		return Text, nil
	case o.Arrays != ArraysByType && line[0] == '[' && (!isText || beginsJSON(line)): // it is meant as the whole list
		return Lines, nil
	case isText && o.Type.Kind == String && line[0] == '"' && !beginsJSON(line): // such as a quotation
		return Text, nil
	case o.Type.wantsText(line), o.describesText() && line[0] != '"':
		return Text, nil
	case json.Valid(line) || line[0] == '{' || line[0] == '[':
		return Lines, nil
	case o.Type.Kind.scalar():
		return Text, nil
	case o.Type.Kind != Any:
		return CSV, nil
	case !bytes.ContainsAny(line, string(separators)):
		return Text, nil
	}
	return "", at(number, "is not JSON: %s; %s", quote(line), formatAdvice(line, o.Type))
}

// wantsText reports whether the type takes a line as text, and could not take it as JSON.
func (t *Type) wantsText(line []byte) bool {
	if line[0] == '"' || string(line) == "null" {
		return false
	}
	return t.Kind == String && !t.takesJSON() || t.Kind == Bytes && (line[0] != '[' || !beginsJSON(line))
}

// DescribesTable reports whether an option is set that only tables have.
func (o *ReaderOptions) DescribesTable() bool { return o.Header != 0 || o.Separator != 0 || o.NoQuotes }

// needsTable reports whether the options make a table of a file that begins with line. Lines of
// text have no header and no quotation marks either.
func (o *ReaderOptions) needsTable(line []byte) bool {
	oneValue := o.Type.Kind.scalar() || o.Type.Kind == Any && !bytes.ContainsAny(line, string(separators))
	return o.Header > 0 || o.Separator != 0 || o.DescribesTable() && !oneValue
}

// describesText reports whether an option is set that JSON does not have, and lines of text
// would fit the type.
func (o *ReaderOptions) describesText() bool {
	return o.Type.Kind.scalar() && !o.Type.takesJSON() && (o.Decimal == ',' || len(o.Missing) > 0)
}

// refuseMarkup refuses web pages and text that was copied with its Markdown code fence.
func refuseMarkup(t *textBuffer) error {
	head := strings.ToLower(string(t.unread()[:min(len(t.unread()), 16)]))
	switch {
	case strings.HasPrefix(head, "```"):
		return at(t.line, "is a Markdown code fence: remove the lines that begin with ```")
	case strings.HasPrefix(head, "<!doctype"), strings.HasPrefix(head, "<html"), strings.HasPrefix(head, "<?xml"):
		return at(t.line, "begins a web page or an XML file; save the data as CSV or JSON (--format reads it anyway)")
	}
	return nil
}
