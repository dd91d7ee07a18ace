package scan

import (
	"bytes"
	"encoding/csv"
	"errors"
	"strings"
	"unicode"
)

// Row is a row of a CSV or TSV file. Its slices are valid until the next row is read.
type Row struct {
	Cells  []string // without the white space around them, unless they are in quotation marks
	Quoted []bool   // for each cell, whether it is in quotation marks; empty if the row has no marks
	Line   int
	Size   int // in bytes
	// Lines is the text of the row if it has a line end or a carriage return inside, and otherwise
	// empty.
	Lines string
}

// Rows reads the rows of a CSV or TSV file.
type Rows struct {
	text      *Text
	separator string
	parser    *csv.Reader // nil if quotation marks are ordinary characters
	quoted    []bool      // the reused memory of Row.Quoted
}

// Rows returns a reader for the rest of the text.
func (t *Text) Rows(separator rune, noQuotes bool) *Rows {
	r := &Rows{text: t, separator: string(separator)}
	if !noQuotes {
		r.parser = csv.NewReader(t)
		r.parser.Comma = separator
		r.parser.FieldsPerRecord = -1 // rows can have different lengths
		r.parser.ReuseRecord = true
		// TrimLeadingSpace would also remove a tab that is the separator.
		r.parser.TrimLeadingSpace = !unicode.IsSpace(separator)
		r.parser.LazyQuotes = true // for cells such as 5" pipe; findQuoted refuses the other cases
	}
	return r
}

// Next returns the next row, or io.EOF. It skips empty lines, unless quotation marks are ordinary
// characters.
func (r *Rows) Next() (Row, error) {
	row, text, err := r.read()
	if err != nil {
		return Row{}, err
	}
	if len(text) > r.text.limit {
		return Row{}, TooLong(row.Line, r.text.limit)
	}
	row.Size = len(text)
	if inner := bytes.TrimRight(text, "\r\n"); bytes.IndexByte(inner, '\n') >= 0 || bytes.IndexByte(inner, '\r') >= 0 {
		row.Lines = string(inner)
	}
	if r.parser != nil && bytes.IndexByte(text, '"') >= 0 {
		if err := r.findQuoted(&row, text); err != nil {
			return Row{}, err
		}
	}
	for i, cell := range row.Cells {
		if len(row.Quoted) == 0 || !row.Quoted[i] {
			row.Cells[i] = strings.TrimSpace(cell)
		}
	}
	r.text.consume(len(text))
	return row, nil
}

// read parses a row. It leaves the text of the row at the beginning of the Text's window.
func (r *Rows) read() (row Row, text []byte, err error) {
	if r.parser == nil {
		line, n, err := r.text.PeekLine()
		return Row{Cells: strings.Split(string(line), r.separator), Line: r.text.line}, r.text.window()[:n], err
	}
	row.Cells, err = r.parser.Read()
	if errors.Is(err, ErrLimit) && bytes.IndexByte(r.text.window()[:min(r.text.limit, len(r.text.window()))], '"') >= 0 {
		return row, nil, Errorf(r.text.line, "begins a record of more than %d bytes, or has a quotation mark that is not closed (--no-quotes reads the marks as text): %w", r.text.limit, ErrLimit)
	}
	if err != nil {
		return row, nil, err
	}
	text = r.text.upTo(r.parser.InputOffset())
	for bytes.HasPrefix(text, newline) || bytes.HasPrefix(text, []byte("\r\n")) { // the parser has skipped these lines
		n := bytes.IndexByte(text, '\n') + 1
		r.text.consume(n)
		text = text[n:]
	}
	row.Line = r.text.line
	return row, text, nil
}

// findQuoted sets row.Quoted from the text of the row. It returns an error for a cell that begins
// with a quotation mark and does not end with its closing mark, because the parser then joins
// cells.
func (r *Rows) findQuoted(row *Row, text []byte) error {
	// startOf turns the parser's line and column of a cell into a position in text. It moves line
	// and lineStart forward, so it must get the cells in order.
	line, _ := r.parser.FieldPos(0)
	lineStart := 0
	startOf := func(cell int) int {
		if cell == len(row.Cells) {
			return len(text)
		}
		cellLine, column := r.parser.FieldPos(cell)
		for ; line < cellLine; line++ {
			lineStart += bytes.IndexByte(text[lineStart:], '\n') + 1
		}
		return min(lineStart+column-1, len(text))
	}
	r.quoted = r.quoted[:0]
	for i, start := 0, startOf(0); i < len(row.Cells); i++ {
		end := startOf(i + 1)
		raw := text[start:end]
		start = end
		isQuoted := len(raw) > 0 && raw[0] == '"'
		r.quoted = append(r.quoted, isQuoted)
		if !isQuoted {
			continue
		}
		// A well-formed cell has each of its own quotation marks twice, and two more around it.
		if bytes.Count(raw, []byte{'"'}) != 2*strings.Count(row.Cells[i], `"`)+len(`""`) {
			first, _, _ := bytes.Cut(raw, newline)
			return Errorf(row.Line, "has a cell that begins with a quotation mark and does not end with one, %.40q: --no-quotes reads the marks as text", bytes.TrimSpace(first))
		}
		// The parser has dropped each \r before a \n, so take the raw text.
		if bytes.IndexByte(raw, '\r') >= 0 {
			row.Cells[i] = strings.ReplaceAll(string(raw[1:bytes.LastIndexByte(raw, '"')]), `""`, `"`)
		}
	}
	row.Quoted = r.quoted
	return nil
}
