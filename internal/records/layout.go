package records

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// separators are the characters that may separate the columns of a table.
var separators = []rune{',', ';', '\t', '|'}

// sampleRows parses the complete rows of a sample. ok is false if a row cannot be parsed.
func (s splitter) sampleRows(b []byte, line int) (rows []row, ok bool) {
	for len(b) > 0 {
		r, end := s.split(b, true)
		if end != rowComplete { // an unfinished row is the last one
			return rows, end != rowWrong
		}
		r.line = line
		line += bytes.Count(b[:r.size], newline)
		rows = append(rows, r)
		b = b[r.size:]
	}
	return rows, true
}

// width returns the most frequent number of cells in the rows, and the share of rows with
// this number. It ignores empty rows.
func width(rows []row) (cells int, share float64) {
	count := map[int]int{}
	all := 0
	for _, r := range rows {
		if r.empty() {
			continue
		}
		all++
		n := len(r.cells)
		count[n]++
		if count[n] > count[cells] || count[n] == count[cells] && n > cells {
			cells = n
		}
	}
	if all == 0 {
		return 0, 0
	}
	return cells, float64(count[cells]) / float64(all)
}

// findSeparator returns the separator that gives the most rows of a sample the same number
// of columns.
func findSeparator(sample []byte, line int, noQuotes bool) (rune, error) {
	best, found := 0.5, []rune{}
	for _, sep := range separators {
		rows, ok := splitter{sep, noQuotes}.sampleRows(sample, line)
		cells, share := width(rows)
		switch {
		case !ok || cells < 2 || share < best:
		case share > best:
			best, found = share, []rune{sep}
		default:
			found = append(found, sep)
		}
	}
	switch len(found) {
	case 0:
		return ',', nil // one column
	case 1:
		return found[0], nil
	}
	return 0, at(line, "begins a table whose separator can be %s or %s: choose one with --separator", quote(string(found[0])), quote(string(found[1])))
}

// separatorLine returns the separator in a line such as "sep=;", which Excel writes at the
// beginning of a file.
func separatorLine(line []byte) (rune, bool) {
	value, ok := strings.CutPrefix(strings.ToLower(strings.Trim(string(line), `" `)), "sep=")
	if r := []rune(value); ok && len(r) == 1 {
		return r[0], true
	}
	return 0, false
}

// header is the row that contains the names of the columns.
type header struct {
	row
	first int // the first line that is not empty
}

// findHeader chooses the header among the first rows of a table. known reports whether the
// function has a field with a given name.
func findHeader(rows []row, known func(string) bool) (header, error) {
	cells, _ := width(rows)
	h := header{}
	for i, r := range rows {
		if r.empty() {
			continue
		}
		if h.first == 0 {
			h.first = r.line
		}
		if cells > 1 && r.isTitle(rows[i+1:], known) {
			continue
		}
		h.row = r
		return h, h.check(rows[i+1:], cells, known)
	}
	return h, nil
}

// isTitle reports whether r is a title: it has only a first cell, and a better header is among
// the rows below.
func (r *row) isTitle(below []row, known func(string) bool) bool {
	if r.filled() != 1 || r.cells[0].Text == "" {
		return false
	}
	i := slices.IndexFunc(below, func(r row) bool { return r.filled() > 1 })
	if i < 0 {
		return false
	}
	return !known(r.cells[0].Text) || slices.ContainsFunc(below[i].cells, func(c Cell) bool { return known(c.Text) })
}

// isNumberColumn reports whether a sample is a single column of numbers below a name, and whether
// the options expect such a column. Commas are then parts of the numbers, not separators.
func isNumberColumn(sample []byte, o *ReaderOptions) bool {
	rows, ok := splitter{';', o.NoQuotes}.sampleRows(sample, 1)
	rows = slices.DeleteFunc(rows, func(r row) bool { return r.empty() })
	if !ok || len(rows) < 2 || len(rows[0].cells) > 1 || o.Header == NoHeader {
		return false
	}
	name := rows[0].cells[0].Text
	expected := o.Decimal == ',' || o.Type.Kind.scalar() || o.Type.field(name) != nil
	return expected && !strings.ContainsAny(name, string(separators)) && !slices.ContainsFunc(rows[1:], func(r row) bool {
		_, isNumber := parseNumber(r.cells[0].Text)
		return len(r.cells) > 1 || !isNumber && !slices.Contains(o.Missing, r.cells[0].Text)
	})
}

// check returns an error if the row is probably not a header.
func (h *header) check(data []row, cells int, known func(string) bool) error {
	var unnamed []string
	numbers, names := 0, 0
	for i := range max(cells, len(h.cells)) {
		name := ""
		if i < len(h.cells) {
			name = h.cells[i].Text
		}
		if name == "" {
			if i > 0 && slices.ContainsFunc(data, func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }) {
				unnamed = append(unnamed, fmt.Sprint(i+1))
			}
			continue
		}
		names++
		if known(name) {
			return nil
		}
		if n, ok := parseNumber(name); ok && !isYear(name, n) {
			numbers++
		}
	}
	next := h.line + 1
	if len(data) > 0 {
		next = data[0].line
	}
	switch {
	case len(unnamed) > 0:
		return at(h.line, "has no name for column %s: --header %d uses it as the header anyway, --header %d uses line %d", strings.Join(unnamed, ", "), h.line, next, next)
	case numbers > 0:
		return at(h.line, "has numbers where the names of the columns belong (%s): use --header none if there are no names, --header %d if these are the names", quote(h.text()), h.line)
	}
	return nil
}

func isYear(s string, n number) bool {
	return digits(s) && len(s) == 4 && !n.negative && (s[:2] == "19" || s[:2] == "20" || s[:2] == "18")
}

// text returns the cells of a row for a message.
func (r *row) text() string {
	texts := make([]string, len(r.cells))
	for i, c := range r.cells {
		texts[i] = c.Text
	}
	return strings.Join(texts, ", ")
}
