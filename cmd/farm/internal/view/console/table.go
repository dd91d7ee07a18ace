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
	s        *Streams
	head     []string
	rows     [][]string
	cause    string   // heading of the column with the error or result
	optional []string // headings of columns that can be omitted on a narrow terminal
}

const (
	columnGap  = 2
	leastCut   = 6  // smallest width to which a column is shortened
	leastCause = 30 // optional columns are omitted before the column cause gets narrower than this
)

// Table returns an empty table with these headings.
func (s *Streams) Table(head ...string) *Table { return &Table{s: s, head: head} }

// KeepReadable names the column that must remain readable on a narrow terminal, which is usually
// the one with an error or result. The optional columns are omitted to make room for it, in the
// given order. The table need not have each optional column.
func (t *Table) KeepReadable(cause string, optional ...string) *Table {
	t.cause, t.optional = cause, optional
	return t
}

// Row adds a row.
func (t *Table) Row(cells ...any) {
	r := make([]string, len(cells))
	for i, c := range cells {
		r[i] = fmt.Sprint(c)
		if t.s.OutTerm && r[i] == "" {
			r[i] = "-"
		}
		r[i] = present.Visible(strings.NewReplacer("\t", " ", "\n", " ").Replace(r[i]))
	}
	t.rows = append(t.rows, r)
}

// Print writes the table to standard output.
func (t *Table) Print() {
	if !t.s.OutTerm {
		for _, r := range t.rows {
			fmt.Fprintln(t.s.Out, strings.Join(r, "\t"))
		}
		return
	}
	widths := t.widths()
	last := len(widths) - 1
	for widths[last] == 0 {
		last--
	}
	w := bufio.NewWriter(t.s.Out)
	for n, r := range append([][]string{t.head}, t.rows...) {
		for i, cell := range r[:last+1] {
			if widths[i] == 0 {
				continue
			}
			shown := present.Truncate(cell, widths[i])
			pad := strings.Repeat(" ", widths[i]-present.Columns(shown)+columnGap)
			if i == last {
				pad = ""
			}
			color := colors[cell]
			if n == 0 {
				color = "1" // bold, for the headings
			}
			fmt.Fprint(w, t.s.colored(shown, color), pad)
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // the command has already noticed that standard output is gone
}

// widths returns the widths of the columns, or 0 for omitted ones. The first column always
// keeps its full width, because users copy it into other commands.
func (t *Table) widths() []int {
	widths := make([]int, len(t.head))
	for _, r := range append([][]string{t.head}, t.rows...) {
		for i, cell := range r {
			widths[i] = max(widths[i], present.Columns(cell))
		}
	}
	cause := slices.Index(t.head, t.cause)
	if cause > 0 {
		t.omitColumns(widths, cause)
	}
	for t.s.Width > 0 && tableWidth(widths) > t.s.Width {
		widest := 0
		for i, w := range widths {
			if i > 0 && i != cause && w > leastCut && (widest == 0 || w >= widths[widest]) {
				widest = i
			}
		}
		if widest == 0 && cause > 0 && widths[cause] > leastCut {
			widest = cause
		}
		if widest == 0 {
			break
		}
		widths[widest]--
	}
	return widths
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

// omitColumns omits optional columns until there is space for the cause. It begins with columns
// that have no values.
func (t *Table) omitColumns(widths []int, cause int) {
	tooWide := func() bool {
		return t.s.Width > 0 && tableWidth(widths)-max(0, widths[cause]-leastCause) > t.s.Width
	}
	for _, emptyOnly := range []bool{true, false} {
		for _, name := range t.optional {
			i := slices.Index(t.head, name)
			if i < 0 {
				continue
			}
			hasValue := slices.ContainsFunc(t.rows, func(r []string) bool { return r[i] != "-" })
			if tooWide() && (!emptyOnly || !hasValue) {
				widths[i] = 0
			}
		}
	}
	if len(t.optional) > 0 && !tooWide() && t.s.Width > 0 {
		widths[cause] -= max(0, tableWidth(widths)-t.s.Width)
	}
}
