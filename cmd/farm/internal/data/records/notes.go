package records

import (
	"slices"
	"strings"
)

// noteOnce adds a remark, unless the table has one with this format.
func (b *tableReader) noteOnce(format string, args ...any) {
	if !b.noted[format] {
		b.noted[format] = true
		b.r.note(format, args...)
	}
}

// noteUnusedHeader reports a guessed header that could be a record, if the records do not show
// the names of the columns.
func (b *tableReader) noteUnusedHeader(names []Cell) {
	if !b.guessed || len(names) == 0 || b.numbered || b.typ.Kind != List && !b.typ.Kind.scalar() || len(names) == 1 && names[0].Text == valueColumn {
		return
	}
	trial := *b // converting a number can set the decimal sign
	header := row{cells: names}
	if _, err := trial.record(header); err == nil {
		b.r.note("line %d (%s) is the header, not a record (--header none reads it as a record)", b.header, quote(header.text()))
	}
}

// noteRow reports a row that becomes a record, although it may be something else.
func (b *tableReader) noteRow(r *row) {
	b.last = *r
	if b.schema {
		return
	}
	if b.blank > 0 {
		b.noteOnce("line %d is empty, and farm skips empty lines; \"\" is an empty cell", b.blank)
	}
	if r.lines > 0 {
		b.noteOnce("quotation marks join lines %d to %d into one record (--no-quotes reads the marks as text)", r.line, r.line+r.lines-1)
	}
	if r.hasHash() && strings.HasPrefix(r.cells[0].Text, "# ") {
		b.noteOnce("line %d begins with #, and farm reads it as a record: remove the line if it is a comment", r.line)
	}
	repeats := b.header > 0
	for i, c := range r.cells {
		repeats = repeats && c.Text == b.columns[i].name
		if !b.ragged && !c.quoted && strings.IndexByte(c.Text, '\r') >= 0 {
			b.noteOnce("line %d has a carriage return inside a cell, which does not end the row: give all lines the same line end", r.line)
		}
	}
	if repeats {
		b.noteOnce("line %d repeats the header, and farm reads it as a record", r.line)
	}
}

// noteEmpty remembers an empty row that is skipped. An empty line can only be meant as a row if
// the table has one column.
func (b *tableReader) noteEmpty(r *row) {
	switch {
	case b.ragged:
	case len(r.cells) > 1:
		b.skipped.rows++
		if b.skipped.rows == 1 {
			b.skipped.first = r.line
		}
	case len(b.columns) == 1 && b.blank == 0:
		b.blank = r.line
	}
}

// totalLabels are the usual first cells of a spreadsheet's row of sums.
var totalLabels = []string{"total", "totals", "grand total", "sum"}

// isTotal reports whether r begins like a row of sums.
func (r *row) isTotal() bool {
	return len(r.cells) > 1 && slices.Contains(totalLabels, strings.ToLower(strings.TrimSuffix(r.cells[0].Text, ":")))
}

// noteEnd reports the skipped rows. It also warns if the last row seems to hold sums, which a job
// would count a second time.
func (b *tableReader) noteEnd() {
	if b.skipped.rows > 0 {
		b.noteOnce("farm skips rows with only empty cells: %d, the first on line %d", b.skipped.rows, b.skipped.first)
	}
	if r := b.last; !b.schema && r.isTotal() {
		b.noteOnce("line %d begins with %s, and farm reads it as a record: remove the line if it holds sums", r.line, quote(r.cells[0].Text))
	}
}
