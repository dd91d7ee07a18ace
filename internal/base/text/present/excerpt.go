package present

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

const (
	maxRows        = 30 // rows of a value that is shown as a whole
	firstRows      = 15 // rows from the beginning of a longer one
	lastRows       = 5  // rows from its end
	maxCellColumns = 32 // width of a cell in plain text
)

// excerpt is the table of a list or map, or of its first and last members.
type excerpt struct {
	lines   [][]string // the header and the rows; each begins with its label
	caption string     // describes the omitted parts
}

// excerptOf returns the table of a list of structs, a matrix or a map, and nil for other values.
func excerptOf(v Value) *excerpt {
	// cut means that the end of the data is missing.
	data, cut := v.forPeople()
	total := length(data)
	// Only the name of the type distinguishes a map from a struct.
	isMap := isObject(data) && (strings.HasPrefix(strings.TrimLeft(v.Type, "*"), "map[") || total > MaxColumns)
	if total == 0 || v.isTuple() || !isList(data) && !isMap {
		return nil
	}
	// head and tail are the numbers of rows to show from each end. A cut value has no real end.
	head, tail := total, 0
	if cut {
		head = min(total, firstRows+lastRows)
	} else if total > maxRows {
		head, tail = firstRows, lastRows
	}
	labels, rows := pickRows(data, head, total-tail)
	t := NewMatrix(rows, MaxColumns)
	width := length(rows[0])
	if t == nil {
		width = 0
		if !isMap && !slices.ContainsFunc(rows, func(row json.RawMessage) bool { return isObject(row) }) {
			return nil
		}
		t = NewTable(rows)
		if len(t.Columns) == 0 {
			return nil
		}
	}
	e := newExcerpt(t, labels)
	if cut || head < total {
		e.lines = slices.Insert(e.lines, 1+head, slices.Repeat([]string{cutMark}, len(e.lines[0])))
	}
	switch {
	// The form for people is cut, but the JSON tells the true number of rows.
	case cut && length(v.JSON) > total && isList(v.JSON) == isList(data):
		e.caption = Plural(length(v.JSON), "row")
	case cut:
		e.caption = "at least " + Plural(total, "row")
	case head < total || t.Narrow:
		e.caption = Plural(total, "row")
	default:
		return e
	}
	if width > 0 {
		e.caption += " × " + Plural(width, "column")
	} else if t.Narrow {
		e.caption += "; only the first " + Count(MaxColumns) + " fields have a column"
	}
	return e
}

// pickRows returns the members before position head and those from position tail on, with their
// keys or positions.
func pickRows(data []byte, head, tail int) (labels []string, rows []json.RawMessage) {
	i := 0
	for key, row := range shownMembers(data) {
		if i < head || i >= tail {
			label := strconv.Itoa(i)
			if key != nil {
				label = cellText(key)
			}
			labels, rows = append(labels, label), append(rows, row)
		}
		i++
	}
	return labels, rows
}

func newExcerpt(t *Table, labels []string) *excerpt {
	var end []string
	if t.Narrow {
		end = []string{cutMark}
	}
	e := &excerpt{lines: [][]string{slices.Concat([]string{""}, t.Columns, end)}}
	for i, row := range t.Rows {
		e.lines = append(e.lines, slices.Concat(labels[i:i+1], row, end))
	}
	return e
}

// html returns a table without styles, so that it follows the theme of its page.
func (e *excerpt) html() string {
	var b strings.Builder
	b.WriteString(`<div class="` + noMath + `"><table>` + "\n<thead><tr>")
	for _, name := range e.lines[0] {
		b.WriteString("<th>" + EscapeHTML(name) + "</th>")
	}
	b.WriteString("</tr></thead>\n<tbody>\n")
	for _, line := range e.lines[1:] {
		b.WriteString("<tr><th>" + EscapeHTML(line[0]) + "</th>")
		for _, cell := range line[1:] {
			b.WriteString("<td>" + EscapeHTML(cell) + "</td>")
		}
		b.WriteString("</tr>\n")
	}
	b.WriteString("</tbody>\n</table>")
	if e.caption != "" {
		b.WriteString("<p>" + e.caption + "</p>")
	}
	b.WriteString("</div>")
	return b.String()
}

// text returns the table with columns that are aligned at the right.
func (e *excerpt) text() string {
	widths := make([]int, len(e.lines[0]))
	for _, line := range e.lines {
		for i, cell := range line {
			widths[i] = max(widths[i], Columns(Truncate(cell, maxCellColumns)))
		}
	}
	var lines []string
	for _, line := range e.lines {
		cells := make([]string, len(line))
		for i, cell := range line {
			cell = Truncate(cell, maxCellColumns)
			cells[i] = strings.Repeat(" ", widths[i]-Columns(cell)) + cell
		}
		lines = append(lines, strings.TrimRight(strings.Join(cells, "  "), " "))
	}
	if e.caption != "" {
		lines = append(lines, e.caption)
	}
	return strings.Join(lines, "\n")
}
