package records

import (
	"bytes"
	"slices"
	"unicode/utf8"
)

// rowEnd is the result of parsing a row.
type rowEnd int

const (
	rowComplete rowEnd = iota
	rowUnfinished
	rowWrong
	rowTooWide
)

// row is a parsed row.
type row struct {
	cells      []Cell
	line       int
	size       int      // bytes, with the end of the line
	lines      int      // the number of lines, if a quoted cell joins lines that could each be a row
	exact      []byte   // the record that farm wrote into this row, if a Source knows it
	values     [][]byte // for each column, its member of that record if this is an object
	unended    bool     // the text ends in this row, without a line end
	afterQuote string   // the text after a closing quotation mark, if it is a mistake
}

// empty reports whether no cell has a value.
func (r *row) empty() bool { return r.filled() == 0 }

// filled returns the number of cells with a value.
func (r *row) filled() int {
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

// splitter splits rows into cells. White space around a cell is removed unless it is in
// quotation marks.
type splitter struct {
	separator rune
	noQuotes  bool
}

// split parses the row at the beginning of b. last means that nothing follows b.
func (s splitter) split(b []byte, last bool) (r row, end rowEnd) {
	var sep [utf8.UTFMax]byte
	mark := sep[:utf8.EncodeRune(sep[:], s.separator)]
	lineEnd := -1
	for i := 0; len(r.cells) <= MaxColumns; {
		var c Cell
		start := i
		for i < len(b) && (b[i] == ' ' || b[i] == '\t' && mark[0] != '\t') {
			i++
		}
		if !s.noQuotes && i < len(b) && b[i] == '"' {
			text, n := quotation(b[i+1:], last)
			if n < 0 {
				return r, rowUnfinished
			}
			i += 1 + n
			c, start = Cell{Text: text, quoted: true}, i
		}
		// The cell ends at the next separator or line end.
		if lineEnd < i {
			lineEnd = bytes.IndexByte(b[i:], '\n')
			if lineEnd >= 0 {
				lineEnd += i
			} else if !last {
				return r, rowUnfinished
			} else {
				lineEnd = len(b)
			}
		}
		cellEnd, more := lineEnd, false
		if n := bytes.Index(b[i:lineEnd], mark); n >= 0 {
			cellEnd, more = i+n, true
		}
		text := string(bytes.TrimSpace(b[start:cellEnd]))
		if c.quoted && text != "" {
			r.afterQuote = text
			return r, rowWrong
		}
		if !c.quoted {
			c.Text = text
		}
		r.cells = append(r.cells, c)
		if !more {
			r.size, r.unended = min(lineEnd+1, len(b)), lineEnd == len(b)
			return r, rowComplete
		}
		i = cellEnd + len(mark)
	}
	return r, rowTooWide
}

// quotation returns the text before the closing quotation mark in b, and the length up to
// and including the mark. The length is -1 if the mark is missing.
func quotation(b []byte, last bool) (string, int) {
	var text []byte
	for i := 0; ; {
		n := bytes.IndexByte(b[i:], '"')
		end := i + n
		if n < 0 || end+1 == len(b) && !last { // the next byte may be a second mark
			return "", -1
		}
		text = append(text, b[i:end]...)
		if end+1 == len(b) || b[end+1] != '"' {
			return string(text), end + 1
		}
		text = append(text, '"')
		i = end + 2
	}
}

// textRows reads the rows of a CSV or TSV file.
type textRows struct {
	splitter
	t *textBuffer
}

func (s *textRows) next() (row, error) {
	t := s.t
	if len(t.unread()) == 0 && !t.readMore() {
		return row{}, t.failure()
	}
	for {
		b := t.unread()
		r, end := s.split(b, t.ended())
		r.line = t.line
		switch {
		case end == rowWrong:
			return row{}, at(t.line, "has %s after a closing quotation mark: put the whole field in marks and double those inside it; or, if no field is in marks, use --no-quotes", quote(r.afterQuote))
		case end == rowTooWide:
			return row{}, at(t.line, "has more than %d columns: %w", MaxColumns, ErrLimit)
		case end == rowComplete && r.size > t.max:
			return row{}, t.tooLong(t.line)
		case end == rowComplete:
			r.lines = s.joinedLines(b[:r.size], len(r.cells))
			t.skip(r.size)
			return r, nil
		case len(b) > t.max && bytes.IndexByte(b[:t.max], '"') >= 0:
			return row{}, at(t.line, "begins a record of more than %d bytes, or has a quotation mark that is not closed: %w", t.max, ErrLimit)
		case t.ended():
			return row{}, at(t.line, "has a quotation mark that is never closed (--no-quotes reads the marks as text)")
		}
		t.fill(2 * len(b)) // reads much text at once, so that a long row is not parsed many times
		if len(t.unread()) == len(b) && !t.ended() {
			return row{}, t.failure()
		}
	}
}

// joinedLines returns the number of lines in the text of a row, if there are several and each has
// enough separators to be a row itself. Otherwise it returns 0.
func (s splitter) joinedLines(text []byte, cells int) (n int) {
	if i := bytes.IndexByte(text, '\n'); i < 0 || i == len(text)-1 {
		return 0
	}
	for line := range bytes.Lines(text) {
		n++
		if len(trimBlank(line)) > 0 && bytes.Count(line, []byte(string(s.separator))) < cells-1 {
			return 0
		}
	}
	return n
}
