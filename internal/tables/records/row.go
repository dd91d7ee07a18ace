package records

import (
	"errors"
	"io"
	"slices"
	"strings"

	"farm/internal/tables/scan"
)

// row is a row of a table. Its methods and the functions of this file tell headers, comments and
// data apart. A row without cells marks the end of the table.
type row struct {
	cells         []Cell
	line          int
	size          int      // bytes, with the end of the line
	multilineText string   // the text of the row if it spans several lines, or else ""
	original      []byte   // the record that farm wrote into this row, if a Source knows it
	values        [][]byte // for each column, its member of that record if this is an object
	marks         RowMarks
}

// isEmpty reports whether no cell has a value.
func (r *row) isEmpty() bool { return !slices.ContainsFunc(r.cells, hasText) }

func hasText(c Cell) bool  { return c.Text != "" }
func isQuoted(c Cell) bool { return c.quoted }

// isBare reports whether a cell has a text without quotation marks.
func isBare(c Cell) bool { return c.Text != "" && !c.quoted }

// countFilled returns the number of cells with a value.
func (r *row) countFilled() int {
	n := 0
	for _, c := range r.cells {
		if c.Text != "" {
			n++
		}
	}
	return n
}

// pad appends empty cells until the row has at least n.
func (r *row) pad(n int) {
	if len(r.cells) < n {
		r.cells = append(slices.Clip(r.cells), make([]Cell, n-len(r.cells))...)
	}
}

// texts returns the text of each cell.
func (r *row) texts() []string {
	texts := make([]string, len(r.cells))
	for i, c := range r.cells {
		texts[i] = c.Text
	}
	return texts
}

// describe returns the cells of a row for a message.
func (r *row) describe() string { return quote(strings.TrimRight(strings.Join(r.texts(), ", "), ", ")) }

// hasHash reports whether the row begins with #.
func (r *row) hasHash() bool {
	return len(r.cells) > 0 && !r.cells[0].quoted && strings.HasPrefix(r.cells[0].Text, "#")
}

// hasNumber reports whether a cell is a number that is unlikely to be a name.
func (r *row) hasNumber() bool {
	return slices.ContainsFunc(r.cells, func(c Cell) bool { return isNonYearNumber(c.Text) })
}

// isNonYearNumber reports whether a text is a number. Years do not count, because they often name
// columns.
func isNonYearNumber(s string) bool {
	isYear := isAllDigits(s) && len(s) == 4 && s >= "1800" && s < "2100"
	_, isNumber := parseNumber(s)
	return isNumber && !isYear
}

// isValue reports whether a cell holds a number, a time or another value that is not a word.
func isValue(c Cell) bool {
	if _, ok := parseNumber(c.Text); ok || c.Kind != TextCell {
		return c.Text != ""
	}
	_, err := timeText(c.Text, monthFirst) // the order only has to settle ambiguous dates
	return err == nil
}

// isWordAboveValues reports whether cell i of r is a word, and the rows below have only numbers or
// times in its column.
func (r *row) isWordAboveValues(i int, below []row) bool {
	if word := r.cells[i]; word.Text == "" || isValue(word) || isPlaceholder(word.Text) {
		return false
	}
	values := 0
	for _, other := range below {
		// Missing values and repetitions of the word say nothing about the column.
		cell := cellAt(other.cells, i)
		if cell.Text == "" || isPlaceholder(cell.Text) || cell.Text == r.cells[i].Text {
			continue
		}
		if !isValue(cell) {
			return false
		}
		values++
	}
	return values > 0
}

// standsAboveValues reports whether isWordAboveValues is true for some cell of r.
func (r *row) standsAboveValues(below []row) bool {
	for i := range r.cells {
		if r.isWordAboveValues(i, below) {
			return true
		}
	}
	return false
}

// textRows reads the rows of a CSV or TSV file.
type textRows struct{ rows *scan.Rows }

func (s textRows) next() (row, error) {
	parsed, err := s.rows.Next()
	switch {
	case errors.Is(err, io.EOF):
		return row{}, nil
	case err != nil:
		return row{}, err
	case len(parsed.Cells) > MaxColumns:
		return row{}, tooWide(parsed.Line)
	}
	r := row{cells: make([]Cell, len(parsed.Cells)), line: parsed.Line, size: parsed.Size, multilineText: parsed.Lines}
	for i, text := range parsed.Cells {
		r.cells[i].Text = Unescape(text)
		r.cells[i].quoted = len(parsed.Quoted) > 0 && parsed.Quoted[i]
	}
	return r, nil
}

func tooWide(line int) error {
	return errorAt(line, "has more than %d columns: %w", MaxColumns, ErrLimit)
}
