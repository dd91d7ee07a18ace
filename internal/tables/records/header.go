package records

import (
	"fmt"
	"slices"
	"strings"
)

// known reports whether the function has a field for a column.
func (b *tableReader) known(name string) bool { return b.typ.assign([]string{name})[0] != nil }

// namesField reports whether a cell of r has the name of a field.
func (b *tableReader) namesField(r *row) bool {
	return slices.ContainsFunc(r.cells, func(c Cell) bool { return b.known(c.Text) })
}

// names reads the header and returns the names of the columns. rows is the sample, and line is
// ReaderOptions.Header.
func (b *tableReader) names(rows []row, line int) ([]Cell, error) {
	if line == NoHeader {
		cells, _ := width(rows)
		if len(rows) == 0 || cells == 0 { // the sample has no complete row with a value
			r, err := b.firstRow(0)
			b.held = []row{r}
			return make([]Cell, len(r.cells)), err
		}
		return make([]Cell, cells), nil
	}
	b.guessed = line == 0
	if b.guessed {
		var err error
		if line, err = b.findHeader(rows); err != nil {
			return nil, err
		}
	}
	r, err := b.firstRow(line)
	b.header = r.line
	return r.cells, err
}

// firstRow reads the row that begins on a line. For line 0 it reads the first row that is not
// empty, or returns a row without cells.
func (b *tableReader) firstRow(line int) (row, error) {
	if text, ok := b.rows.(*textRows); ok { // the lines above a table need not be rows
		text.t.skipTo(line)
	}
	for {
		r, err := b.rows.next()
		switch {
		case err != nil:
			return row{}, err
		case line > 0 && (r.cells == nil || r.line > line):
			return row{}, fmt.Errorf("has no row that begins on line %d (--header)", line)
		case r.cells == nil, r.line == line, line == 0 && !r.empty():
			return r, nil
		}
	}
}

// findHeader returns the line of the header among the first rows of a table, or 0 if the sample
// ends before it.
func (b *tableReader) findHeader(rows []row) (int, error) {
	cells, _ := width(rows)
	if len(rows) > 0 && isQuotedHeader(&rows[0], rows[1:], cells) {
		return rows[0].line, nil
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.cells != nil && r.empty() })
	for i := range rows {
		r, below := &rows[i], rows[i+1:]
		if r.cells == nil { // reading it gives the error
			return r.line, nil
		}
		if b.isComment(r, below, cells) || cells > 1 && b.isTitle(r, below) {
			continue
		}
		if i > 0 {
			b.titled = true
			b.noteSkipped(&rows[0], r.line, cells)
		} else if r.hasHash() && r.cells[0].Text != "#" && !b.namesField(r) && len(below) > 0 && !below[0].hasNumber() {
			b.r.note("line %d begins with #, and farm reads it as the header (--header %d skips it)", r.line, below[0].line)
		}
		if cells == 1 {
			b.noteNameAboveNumbers(r, below)
		}
		return r.line, b.checkHeader(r, below, cells)
	}
	return 0, nil
}

// noteNameAboveNumbers reports a table of one column whose header h may be a title, because a
// later row is a text above numbers.
func (b *tableReader) noteNameAboveNumbers(h *row, below []row) {
	i := slices.IndexFunc(below, func(r row) bool { return r.hasNumber() })
	if i < 1 || b.typ.Kind == Struct || h.cells[0].Text == valueColumn || slices.ContainsFunc(below[i:], func(r row) bool { return !r.hasNumber() }) {
		return
	}
	if b.command != nil && b.command.Mentions(h.cells[0].Text) {
		return
	}
	if name := &below[i-1]; name.line > h.line+1 && name.cells != nil {
		b.r.note("line %d is the header, but it may be a title (--header %d takes the name from line %d)", h.line, name.line, name.line)
	}
}

// noteSkipped reports that the rows from first to the header are not read.
func (b *tableReader) noteSkipped(first *row, header, cells int) {
	what, advice := "a title", ""
	if first.hasHash() {
		what = "a comment"
	}
	if len(first.cells) == cells && (b.typ.Kind != Struct || b.namesField(first)) {
		advice = fmt.Sprintf(" (--header %d takes the first line as the header)", first.line)
	}
	b.r.note("the table begins on line %d, below %s%s", header, what, advice)
}

// isQuotedHeader reports whether quotation marks set r apart from the rows below. A TableWriter
// marks its header in this way if the names look like data.
func isQuotedHeader(r *row, below []row, cells int) bool {
	seen := map[string]bool{}
	for _, c := range r.cells {
		if !c.quoted || seen[c.Text] {
			return false
		}
		seen[c.Text] = true
	}
	return len(r.cells) > 0 && len(r.cells) >= cells && !quotesNeedlessly(below)
}

// quotesNeedlessly reports whether a plain word or number in the rows is in quotation marks.
// In such a table the marks say nothing about a cell.
func quotesNeedlessly(rows []row) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-"
	return slices.ContainsFunc(rows, func(r row) bool {
		return slices.ContainsFunc(r.cells, func(c Cell) bool { return c.quoted && c.Text != "" && strings.Trim(c.Text, plain) == "" })
	})
}

// isComment reports whether r is a comment. A header can begin with # too, as in "#,name" and
// "# x,y".
func (b *tableReader) isComment(r *row, below []row, cells int) bool {
	if !r.hasHash() || len(below) == 0 {
		return false
	}
	const examined = 100 // rows, so that many comments take little time
	below = below[:min(len(below), examined)]
	next := &below[0]
	switch {
	case b.namesField(next):
		return true
	case b.namesField(r):
		return false
	case len(r.cells) != cells:
		return len(r.cells) < cells || r.filled() > cells
	case r.cells[0].Text == "#" && cells > 1 && r.filled() > 1, next.hasNumber() && !next.hasHash():
		return false
	}
	return strings.HasPrefix(r.cells[0].Text+" ", "# ") || strings.HasPrefix(r.cells[0].Text, "##") ||
		slices.ContainsFunc(below[1:], func(r row) bool { return r.hasNumber() })
}

// isTitle reports whether r is a title: it has only a first cell, and a better header is among
// the rows below.
func (b *tableReader) isTitle(r *row, below []row) bool {
	if r.filled() != 1 || r.cells[0].Text == "" {
		return false
	}
	i := slices.IndexFunc(below, func(r row) bool { return r.filled() > 1 })
	return i >= 0 && (!b.known(r.cells[0].Text) || b.namesField(&below[i]))
}

// checkHeader returns an error if h is probably not a header. The flags that the error names
// suit the table and the function.
func (b *tableReader) checkHeader(h *row, data []row, cells int) error {
	if b.namesField(h) || b.typ.Kind == Struct { // matchFields explains what the fields need
		return nil
	}
	var unnamed []string
	for i := 1; i < len(h.cells); i++ {
		if h.cells[i].Text == "" && slices.ContainsFunc(data, func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }) {
			unnamed = append(unnamed, fmt.Sprint(i+1))
		}
	}
	tooWide := len(data) > 0 && len(data[0].cells) == cells && slices.ContainsFunc(data, func(r row) bool {
		return len(r.cells) == cells && cells > len(h.cells) && r.cells[cells-1].Text != ""
	})
	switch {
	case tooWide:
		return at(h.line, "has %d columns, and the rows below have %d: add the missing names; or, if line %d has the names, use --header %d", len(h.cells), cells, data[0].line, data[0].line)
	case len(unnamed) > 0:
		return at(h.line, "has no name for column %s: --header %d uses it as the header anyway, --header %d uses line %d", strings.Join(unnamed, ", "), h.line, data[0].line, data[0].line)
	case h.hasNumber():
		return at(h.line, "has numbers where the names of the columns belong (%s): use --header none if there are no names, --header %d if these are the names", quote(h.text()), h.line)
	}
	return nil
}

// hasHash reports whether the row begins with #.
func (r *row) hasHash() bool {
	return len(r.cells) > 0 && !r.cells[0].quoted && strings.HasPrefix(r.cells[0].Text, "#")
}

// hasNumber reports whether a cell is a number. Years do not count, because they often name
// columns.
func (r *row) hasNumber() bool {
	return slices.ContainsFunc(r.cells, func(c Cell) bool {
		_, ok := parseNumber(c.Text)
		return ok && !isYear(c.Text)
	})
}

func isYear(s string) bool {
	return digits(s) && len(s) == 4 && (s[:2] == "19" || s[:2] == "20" || s[:2] == "18")
}

// text returns the cells of a row for a message.
func (r *row) text() string {
	texts := make([]string, len(r.cells))
	for i, c := range r.cells {
		texts[i] = c.Text
	}
	return strings.Join(texts, ", ")
}
