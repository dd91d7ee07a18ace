package records

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// separators are the characters that may separate the columns of a table.
var separators = []rune{',', ';', '\t', '|'}

// sampleRows parses the complete rows of a sample. A line that cannot be parsed is a row
// without cells.
func (s splitter) sampleRows(b []byte, line int) (rows []row) {
	for len(b) > 0 {
		r, end := s.split(b, true)
		if end == rowWrong {
			first, _, _ := bytes.Cut(b, newline)
			r = row{size: min(len(first)+1, len(b))}
		} else if end != rowComplete { // an unfinished row is the last one
			break
		}
		r.line = line
		line += bytes.Count(b[:r.size], newline)
		rows = append(rows, r)
		b = b[r.size:]
	}
	return rows
}

// body returns the rows that show the shape of a table: those that are neither empty nor
// comments at its beginning.
func body(rows []row) []row {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.cells != nil && r.empty() })
	if i := slices.IndexFunc(rows, func(r row) bool { return !r.hasHash() }); i > 0 {
		return rows[i:]
	}
	return rows
}

// width returns the most frequent number of cells in the body of a table, and the share of
// rows with this number.
func width(rows []row) (cells int, share float64) {
	count := map[int]int{}
	rows = body(rows)
	for _, r := range rows {
		n := len(r.cells)
		if n > 0 {
			count[n]++
		}
		if count[n] > count[cells] || count[n] == count[cells] && n > cells {
			cells = n
		}
	}
	return cells, float64(count[cells]) / float64(max(len(rows), 1))
}

// chooseSeparator returns the separator of a table for which no flag or line names one. The
// sample begins on the given line.
func (b *tableReader) chooseSeparator(sample []byte, line int, f Format, o *ReaderOptions) (rune, error) {
	if f == TSV && (o.Format == TSV || bytes.IndexByte(sample, '\t') >= 0) {
		return '\t', nil
	}
	if f == CSV && isNumberColumn(sample, o) {
		return ';', nil
	}
	sep, err := findSeparator(sample, line, o.NoQuotes)
	rows := body(splitter{sep, o.NoQuotes}.sampleRows(sample, line))
	hasField := slices.ContainsFunc(rows, func(r row) bool { return len(r.cells) > 1 && b.namesField(&r) })
	splitsFirst := len(rows) > 0 && len(rows[0].cells) > 1
	switch {
	case f == TSV && err == nil && hasField:
		b.r.note("has no tabs, so its columns are split at %s", quote(string(sep)))
	case f == TSV:
		if splitsFirst && !b.typ.Kind.scalar() {
			b.r.note("has no tabs, so it is a table of one column (--separator %s splits it)", quote(string(sep)))
		}
		return '\t', nil
	case !hasField && len(rows) > 0 && len(rows[0].cells) == 1 && b.isOnlyName(rows[0].cells[0].Text):
		return ',', nil // other signs belong to the texts
	}
	if cells, _ := width(rows); cells < 2 && err == nil {
		b.noteOtherSeparator(sample, line, o.NoQuotes)
	}
	return sep, err
}

// noteOtherSeparator reports a table of one column if a separator splits most of its rows, although
// into different numbers of cells.
func (b *tableReader) noteOtherSeparator(sample []byte, line int, noQuotes bool) {
	for _, sep := range separators {
		rows := body(splitter{sep, noQuotes}.sampleRows(sample, line))
		all := len(rows)
		if split := len(slices.DeleteFunc(rows, func(r row) bool { return len(r.cells) < 2 })); split > 1 && 2*split >= all {
			b.r.note("is read as a table of one column (--separator %s splits it)", quote(string(sep)))
			return
		}
	}
}

// isOnlyName reports whether a line with a single name is the header of one column, not a title.
func (b *tableReader) isOnlyName(name string) bool {
	return name == valueColumn || b.typ.Kind.scalar() || b.known(name)
}

// findSeparator returns the separator that gives the most rows of a sample the same number
// of columns. After an error it returns one of the candidates.
func findSeparator(sample []byte, line int, noQuotes bool) (rune, error) {
	best, found := 0.5, []rune{}
	ofFirst, firstCells := ',', 1
	for _, sep := range separators {
		rows := body(splitter{sep, noQuotes}.sampleRows(sample, line))
		if len(rows) > 0 && len(rows[0].cells) > firstCells {
			ofFirst, firstCells = sep, len(rows[0].cells)
		}
		cells, share := width(rows)
		switch {
		case cells < 2 || share < best:
		case share > best:
			best, found = share, []rune{sep}
		default:
			found = append(found, sep)
		}
	}
	switch {
	case len(found) == 0: // the table has one column, or rows that cause an error when they are read
		return ofFirst, nil
	case len(found) == 1:
		return found[0], nil
	case best < 1 && firstCells > 1 && slices.Contains(found, ofFirst):
		return ofFirst, nil
	}
	return found[0], at(line, "begins a table whose separator can be %s or %s: choose one with --separator", quote(string(found[0])), quote(string(found[1])))
}

// separatorLine returns the separator in a line such as "sep=;", which Excel writes at the
// beginning of a file.
func separatorLine(line []byte) (rune, bool) {
	if bytes.Count(line, []byte(`"`))%2 != 0 { // a cell continues in the next line
		return 0, false
	}
	value, ok := strings.CutPrefix(strings.ToLower(strings.Trim(string(line), `" `)), "sep=")
	if r := []rune(value); ok && len(r) == 1 && r[0] != '"' && r[0] != '\r' {
		return r[0], true
	}
	return 0, false
}

// isQuotedAboveNumber reports whether a sample begins with a quotation mark and has a single number in its
// second line. The first line is then the name of a column, even if it looks like "sep=;".
func isQuotedAboveNumber(sample []byte) bool {
	_, rest, _ := bytes.Cut(sample, []byte("\n"))
	second, _, _ := bytes.Cut(rest, []byte("\n"))
	_, err := strconv.ParseFloat(string(bytes.TrimSpace(second)), 64)
	return err == nil && sample[0] == '"'
}

// isNumberColumn reports whether a sample is a single column of numbers below a name, and whether
// the options expect such a column. Commas are then parts of the numbers, not separators.
func isNumberColumn(sample []byte, o *ReaderOptions) bool {
	rows := body(splitter{';', o.NoQuotes}.sampleRows(sample, 1))
	if len(rows) == 0 || slices.ContainsFunc(rows, func(r row) bool { return len(r.cells) != 1 }) {
		return false
	}
	expected := o.Type.Kind.scalar()
	if o.Header != NoHeader {
		name := rows[0].cells[0].Text
		expected = (expected || o.Decimal == ',' || o.Type.field(name) != nil) && !strings.ContainsAny(name, string(separators))
		rows = rows[1:]
	}
	return expected && len(rows) > 0 && !slices.ContainsFunc(rows, func(r row) bool {
		_, isNumber := parseNumber(r.cells[0].Text)
		return !isNumber && !slices.Contains(o.Missing, r.cells[0].Text)
	})
}
