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
	data, cut := v.forPeople()
	total := memberCount(data)
	// Only the name of the type distinguishes a map from a struct. An object with too many members
	// for the columns of a table counts as a map too.
	isMap := isObject(data) && (strings.HasPrefix(strings.TrimLeft(v.Type, "*"), "map[") || total > MaxColumns)
	if total == 0 || v.isTuple() || (!isList(data) && !isMap) {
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
	table, matrixWidth := tableOf(rows, isMap)
	if table == nil {
		return nil
	}
	e := newExcerpt(table, labels)
	if cut || head < total { // a row of marks stands for the omitted rows
		e.lines = slices.Insert(e.lines, 1+head, slices.Repeat([]string{cutMark}, len(e.lines[0])))
	}
	switch {
	// The form for people is cut, but the JSON tells the true number of rows.
	case cut && memberCount(v.JSON) > total && isList(v.JSON) == isList(data):
		e.caption = Plural(memberCount(v.JSON), "row")
	case cut:
		e.caption = "at least " + Plural(total, "row")
	case head < total || table.Narrow:
		e.caption = Plural(total, "row")
	default: // nothing is omitted
		return e
	}
	if matrixWidth > 0 {
		e.caption += " × " + Plural(matrixWidth, "column")
	} else if table.Narrow {
		e.caption += "; only the first " + Count(MaxColumns) + " fields have a column"
	}
	return e
}

// tableOf returns the table for the rows of a matrix, a list of structs or a map, and nil for other
// rows. matrixWidth is the full number of columns of a matrix, and otherwise 0.
func tableOf(rows []json.RawMessage, isMap bool) (table *Table, matrixWidth int) {
	if matrix := NewMatrix(rows, MaxColumns); matrix != nil {
		return matrix, memberCount(rows[0])
	}
	if !isMap && !slices.ContainsFunc(rows, func(row json.RawMessage) bool { return isObject(row) }) {
		return nil, 0
	}
	table = NewTable(rows)
	if len(table.Columns) == 0 {
		return nil, 0
	}
	return table, 0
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
			labels = append(labels, label)
			rows = append(rows, row)
		}
		i++
	}
	return labels, rows
}

func newExcerpt(t *Table, labels []string) *excerpt {
	var end []string // a last column that marks the omitted columns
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
