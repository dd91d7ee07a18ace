package records

import (
	"io"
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

// noteUnusedHeader reports a guessed header that could be a record, unless the work uses its names. If
// farm cannot know that, as for a handler or a map, it reports a header that does not look like one.
func (b *tableReader) noteUnusedHeader(names []Cell, data []row) {
	if !b.guessed || len(names) == 0 || b.numbered || b.typ.Kind == Struct || len(names) == 1 && names[0].Text == valueColumn {
		return
	}
	header := row{cells: names}
	switch {
	case b.command != nil:
		if slices.ContainsFunc(b.columns, func(c column) bool { return !c.unnamed && b.command.Mentions(c.name) }) {
			return
		}
	case b.typ.Kind == Any || b.typ.Kind == Map:
		if header.hasUsualName() || header.standsAboveValues(data) {
			return
		}
	}
	trial := *b // converting a number can set the decimal sign
	trial.columns, trial.survey, trial.held, trial.heldErr = slices.Clone(b.columns), nil, nil, io.EOF
	trial.conv.remark, trial.r, trial.noted = nil, &Reader{}, map[string]bool{}
	if _, err := trial.record(header); err != nil {
		return
	}
	advice := " (--header none reads it as a record)"
	if b.titled { // that flag would read the rows above too
		advice = ""
	}
	b.r.note("line %d (%s) is the header, not a record%s", b.header, quote(header.text()), advice)
}

// noteUnits reports a first row of words above numbers, such as the units of the columns.
func (b *tableReader) noteUnits(data []row) {
	const leastBelow = 2 // rows that show what a column holds
	if b.header == 0 || len(data) <= leastBelow {
		return
	}
	if first := &data[0]; len(first.cells) > 1 && !slices.ContainsFunc(first.cells, isValue) && first.standsAboveValues(data[1:]) {
		b.r.note("line %d has words above numbers, and farm reads it as a record: remove the line if it holds units or names", first.line)
	}
}

// noteTrimmedNames reports a name that has lost the spaces around it, if it becomes a key.
func (b *tableReader) noteTrimmedNames(names []Cell) {
	i := slices.IndexFunc(names, func(c Cell) bool { return c.trimmed })
	hasKeys := b.typ.Kind == Any || b.typ.Kind == Map
	if i >= 0 && hasKeys {
		b.r.note("farm removes the spaces around the name of the column %s (--keep-spaces keeps them)", quote(names[i].Text))
	}
}

// isValue reports whether a cell holds a number, a time or another value that is not a word.
func isValue(c Cell) bool {
	if _, ok := parseNumber(c.Text); ok || c.Kind != TextCell {
		return c.Text != ""
	}
	_, err := timeText(c.Text, 0)
	return err == nil
}

// usualNames are frequent names of columns, and rare as values.
var usualNames = []string{"id", "name", "key", "value", "file", "filename", "path", "url", "date", "title", "label", "text"}

// hasUsualName reports whether a cell is one of usualNames.
func (r *row) hasUsualName() bool {
	return slices.ContainsFunc(r.cells, func(c Cell) bool { return slices.Contains(usualNames, strings.ToLower(c.Text)) })
}

// standsAboveValues reports whether a word of r stands above a column of numbers or times.
func (r *row) standsAboveValues(rows []row) bool {
	for i, name := range r.cells {
		filled := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return i >= len(r.cells) || r.cells[i].Text == "" })
		hasText := slices.ContainsFunc(filled, func(r row) bool { return !isValue(r.cells[i]) })
		if len(filled) > 0 && !hasText && name.Text != "" && !isValue(name) && !isPlaceholder(name.Text) {
			return true
		}
	}
	return false
}

// errorValues are what spreadsheets show in place of a value that they could not calculate.
var errorValues = []string{"#N/A", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#NULL!", "#SPILL!", "#CALC!", "#ERROR!"}

// isPlaceholder reports whether a text often stands for a missing number.
func isPlaceholder(text string) bool {
	return slices.Contains(errorValues, text) || slices.Contains([]string{"na", "n/a", "nan", "null", "none", "-"}, strings.ToLower(text))
}

// noteCell reports a cell that reaches the work, but perhaps not as the user expects.
func (b *tableReader) noteCell(line int, c Cell, col *column) {
	if col.sparse && b.command != nil {
		b.noteOnce("line %d has a value to the right of the table, which gives {} a further argument: name its column in the header", line)
	}
	if !col.typ.isText() {
		return
	}
	if c.trimmed {
		b.noteOnce("farm removes the spaces around texts, first in row %d, column %s (--keep-spaces keeps them)", line, quote(col.name))
	}
	isShown := c.Shown != "" && c.Shown != c.Text && !b.conv.lacks(c, col.typ)
	isWantedCode := c.Kind == NumberCell && col.typ.Kind != Any
	if isShown && !isWantedCode {
		b.noteOnce("farm reads the value %s in row %d, column %s, as the text %s that the sheet shows; a field for a number or a time gets the value",
			c.Text, line, quote(col.name), quote(c.Shown))
	}
	if strings.HasPrefix(c.Text, "#") && slices.Contains(errorValues, c.Text) && !b.conv.isMissing(c.Text) {
		b.noteOnce("line %d has a spreadsheet's error value in column %s, and farm reads it as text (--missing %s reads it as an empty cell)", line, quote(col.name), quote(c.Text))
	}
}

// noteBorrowedSign reports a number whose value follows from the decimal comma of other columns.
func (b *tableReader) noteBorrowedSign(c Cell, col *column) {
	if value := b.conv.numbers.withBorrowedSign(c, col.typ); value != "" {
		b.r.note("farm reads %s in column %s as %s, because another column has a decimal comma (--decimal sets the decimal sign)",
			quote(c.Text), quote(col.name), value)
	}
}

// withBorrowedSign returns the value of a number such as 3.459 or 1,000 that gets a decimal comma only from other
// columns, although the layout of the file speaks for a point. It returns "" for other cells.
func (d *notation) withBorrowedSign(c Cell, t *Type) string {
	isNumber := t.Kind == Integer || t.Kind == Float
	if !isNumber || d.flag != 0 || d.decimal != 0 || d.shown != commaSign || c.Kind != TextCell {
		return ""
	}
	n, ok := parseNumber(strings.TrimSpace(c.Text))
	isPointUsual := d.usual == allFloats || d.assumesPoint(&n, t)
	switch {
	case !ok, !n.ambiguous, !isPointUsual:
		return ""
	case n.decimal == ',':
		return n.text()
	}
	return n.sign() + n.whole + n.fraction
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

// recordEmpty remembers an empty row that is skipped. An empty line can only be meant as a row if
// the table has one column.
func (b *tableReader) recordEmpty(r *row) {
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
