package console

import (
	"bufio"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/text/present"
)

// Table collects rows and prints them. A terminal receives aligned columns with headings.
// Programs receive lines with tabs, without headings.
type Table struct {
	streams  *Streams
	head     []string
	rows     [][]string
	readable string   // heading of the column that must remain readable
	optional []string // headings of columns that can be omitted on a narrow terminal
}

const (
	columnGap        = 2
	minColumnWidth   = 6  // smallest width to which a column is shortened
	minReadableWidth = 30 // optional columns are omitted before the readable column gets narrower than this
)

// Table returns an empty table with these headings.
func (s *Streams) Table(head ...string) *Table { return &Table{streams: s, head: head} }

// KeepReadable names the column that must remain readable on a narrow terminal, which is usually
// the one with an error or result. The optional columns are omitted to make room for it, in the
// given order. The table need not have each optional column.
func (t *Table) KeepReadable(heading string, optional ...string) *Table {
	t.readable, t.optional = heading, optional
	return t
}

// Row adds a row.
func (t *Table) Row(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = fmt.Sprint(c)
		if t.streams.OutTerm && row[i] == "" {
			row[i] = "-"
		}
		row[i] = present.Visible(strings.NewReplacer("\t", " ", "\n", " ").Replace(row[i]))
	}
	t.rows = append(t.rows, row)
}

// Print writes the table to standard output.
func (t *Table) Print() {
	if !t.streams.OutTerm {
		for _, row := range t.rows {
			fmt.Fprintln(t.streams.Out, strings.Join(row, "\t"))
		}
		return
	}
	widths := t.widths()
	last := len(widths) - 1 // the last column that is not omitted
	for widths[last] == 0 {
		last--
	}
	w := bufio.NewWriter(t.streams.Out)
	for n, row := range append([][]string{t.head}, t.rows...) {
		for i, cell := range row[:last+1] {
			if widths[i] == 0 {
				continue
			}
			shown := present.Truncate(cell, widths[i])
			pad := strings.Repeat(" ", widths[i]-present.Columns(shown)+columnGap)
			if i == last {
				pad = ""
			}
			color := colors[cell]
			if isHeading := n == 0; isHeading {
				color = bold
			}
			fmt.Fprint(w, t.streams.colored(shown, color), pad)
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // the command has already noticed that standard output is gone
}

// widths returns the widths of the columns, or 0 for omitted ones. The first column always
// keeps its full width, because users copy it into other commands.
func (t *Table) widths() []int {
	widths := make([]int, len(t.head))
	for _, row := range append([][]string{t.head}, t.rows...) {
		for i, cell := range row {
			widths[i] = max(widths[i], present.Columns(cell))
		}
	}
	readable := slices.Index(t.head, t.readable)
	if readable > 0 {
		t.omitColumns(widths, readable)
	}
	for t.streams.Width > 0 && tableWidth(widths) > t.streams.Width {
		i, ok := columnToShorten(widths, readable)
		if !ok {
			break
		}
		widths[i]--
	}
	return widths
}

// columnToShorten returns the index of the widest column that can get narrower. That is never the
// first column, and the readable column only if no other is left. readable can be -1.
func columnToShorten(widths []int, readable int) (widest int, ok bool) {
	for i, width := range widths {
		canShorten := i > 0 && i != readable && width > minColumnWidth
		if canShorten && (!ok || width >= widths[widest]) {
			widest, ok = i, true
		}
	}
	if !ok && readable > 0 && widths[readable] > minColumnWidth {
		return readable, true
	}
	return widest, ok
}

// tableWidth returns the width of a table with these columns.
func tableWidth(widths []int) int {
	sum := -columnGap
	for _, w := range widths {
		if w > 0 {
			sum += w + columnGap
		}
	}
	return sum
}

// omitColumns sets the widths of optional columns to 0 until the table leaves minReadableWidth for
// the readable column. It begins with columns that have no values, whose cells Row has set to "-".
// If that makes enough room, it also narrows the readable column until the table fits.
func (t *Table) omitColumns(widths []int, readable int) {
	tooWide := func() bool {
		spare := max(0, widths[readable]-minReadableWidth)
		return t.streams.Width > 0 && tableWidth(widths)-spare > t.streams.Width
	}
	for _, emptyOnly := range []bool{true, false} {
		for _, name := range t.optional {
			i := slices.Index(t.head, name)
			if i < 0 {
				continue
			}
			hasValue := slices.ContainsFunc(t.rows, func(row []string) bool { return row[i] != "-" })
			if tooWide() && (!emptyOnly || !hasValue) {
				widths[i] = 0
			}
		}
	}
	// If the readable column can give up the remaining excess, the other columns stay whole.
	if len(t.optional) > 0 && !tooWide() && t.streams.Width > 0 {
		widths[readable] -= max(0, tableWidth(widths)-t.streams.Width)
	}
}
