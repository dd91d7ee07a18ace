package records

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"strings"
)

// FormatOf returns the format that matches the extension of a path. It ignores the
// extension of a compression. For unknown extensions it returns Auto.
func FormatOf(path string) Format {
	path = strings.ToLower(path)
	for _, packed := range []string{".gz", ".gzip", ".zst", ".bz2"} {
		path = strings.TrimSuffix(path, packed)
	}
	switch filepath.Ext(path) {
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
	case ".parquet":
		return Parquet
	}
	return Auto
}

// detect chooses the format of a file by its extension and its first line. Files that are
// detected as JSON Lines must always remain so, because existing scripts rely on it.
func detect(t *textBuffer, path string, o *ReaderOptions) (Format, error) {
	if o.Format != Auto {
		return o.Format, nil
	}
	if err := refuseMarkup(t); err != nil {
		return "", err
	}
	format := FormatOf(path)
	if format == Lines || format == JSON {
		return format, nil
	}
	if len(t.unread()) == 0 {
		return Lines, nil
	}
	line, _, err := t.peekLine()
	line = trimBlank(line)
	if err != nil && !bytes.HasPrefix(trimBlank(t.unread()), []byte{'['}) { // an array can be one long line
		return "", err
	}
	if format == CSV || format == TSV {
		if json.Valid(line) && line[0] != '"' { // a header does not look like that
			return Lines, nil
		}
		return format, nil
	}
	switch {
	case err != nil:
		return Lines, nil //nolint:nilerr // a long array: its elements are read one by one
	case o.Type.Kind == String && line[0] != '"' && string(line) != "null":
		return Text, nil // other JSON does not fit the function
	case json.Valid(line) || line[0] == '{' || line[0] == '[':
		return Lines, nil
	case o.Type.Kind.scalar():
		return Text, nil
	}
	separator := bytes.IndexAny(line, ",;\t|")
	switch {
	case o.Type.Kind != Any:
		return CSV, nil
	case separator < 0:
		return Text, nil
	}
	return "", at(t.line, "is not JSON: %s; --format csv reads a table, --format text reads lines of text", quote(line))
}

// refuseMarkup skips empty lines, and refuses web pages and text that was copied with its
// Markdown code fence.
func refuseMarkup(t *textBuffer) error {
	if err := t.skipBlankLines(); err != nil {
		return err
	}
	head := strings.ToLower(string(t.unread()[:min(len(t.unread()), 16)]))
	switch {
	case strings.HasPrefix(head, "```"):
		return at(t.line, "is a Markdown code fence: remove the lines that begin with ```")
	case strings.HasPrefix(head, "<!doctype"), strings.HasPrefix(head, "<html"), strings.HasPrefix(head, "<?xml"):
		return at(t.line, "begins a web page or an XML file; save the data as CSV or JSON (--format text reads lines of text)")
	}
	return nil
}
