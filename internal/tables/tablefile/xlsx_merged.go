package tablefile

import (
	"archive/zip"
	"bufio"
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"farm/internal/tables/records"
)

// MaxMergedRanges is the largest number of ranges of merged cells in a sheet that farm reads.
const MaxMergedRanges = 2 << 20

// mergedRange is a rectangle of cells that a sheet shows as one. Only its first cell stores the
// value.
type mergedRange struct {
	top, bottom, left, right int // from 1
}

// openRange is a mergedRange whose first row has been read.
type openRange struct {
	mergedRange
	value records.Cell
}

// mergedCells gives the cells of a sheet the values that it shows for them, row by row.
type mergedCells struct {
	waiting        []mergedRange // not yet reached, sorted by their first rows
	open           []openRange
	columnHasValue []bool // for each column: an earlier row stores a value in it
}

// readMergedRanges returns the ranges of a sheet by their first rows. A sheet lists them after its
// rows.
func readMergedRanges(part *zip.File) ([]mergedRange, error) {
	r, err := openPart(part, MaxSheetBytes)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	rest := bufio.NewReaderSize(r, 64<<10)
	if err := skipTo(rest, []byte("mergeCells")); err != nil {
		return nil, damaged(err)
	}
	var ranges []mergedRange
	p := partReaderOf(io.NopCloser(rest))
	for {
		p.bytesLeft = maxRowBytes
		token, err := p.decoder.RawToken() // p.token would miss the start tags that were skipped
		if errors.Is(err, io.EOF) {
			slices.SortFunc(ranges, func(a, b mergedRange) int { return cmp.Compare(a.top, b.top) })
			return ranges, nil
		}
		if err != nil {
			return nil, damaged(err)
		}
		start, ok := token.(xml.StartElement)
		if !ok || start.Name.Local != "mergeCell" {
			continue
		}
		m, err := parseRange(attribute(start, "ref"))
		if err != nil {
			return nil, damaged(err)
		}
		if len(ranges) == MaxMergedRanges {
			return nil, fmt.Errorf("has more than %d ranges of merged cells; save the sheet as CSV: %w", MaxMergedRanges, records.ErrLimit)
		}
		ranges = append(ranges, m)
	}
}

// skipTo discards the text before a word, or all of it. That is much faster than parsing its XML.
func skipTo(r *bufio.Reader, word []byte) error {
	for {
		text, err := r.Peek(r.Size())
		if i := bytes.Index(text, word); i >= 0 {
			_, err = r.Discard(i)
			return err
		}
		if errors.Is(err, io.EOF) {
			_, err = r.Discard(len(text))
			return err
		}
		if err != nil {
			return err
		}
		_, _ = r.Discard(len(text) - len(word)) // the word can begin in the last bytes
	}
}

// parseRange reads the name of a range, such as A2:B7.
func parseRange(name string) (m mergedRange, err error) {
	first, last, _ := strings.Cut(name, ":")
	if m.left, m.top, err = positionOf(first); err != nil {
		return m, err
	}
	m.right, m.bottom, err = positionOf(cmp.Or(last, first))
	if err == nil && (m.right < m.left || m.bottom < m.top) {
		err = fmt.Errorf("%.20q is not the name of a range", name)
	}
	return m, err
}

// fill copies the value of each merged range into the other cells of the range in one row. That row
// is at least as wide as all earlier rows. fill skips merges that are only layout: a range that has
// the row for itself is a title, and a column without any value above is part of a wide column to
// its left.
func (m *mergedCells) fill(row *sheetRow, number int) error {
	if len(m.waiting)+len(m.open) == 0 {
		return nil
	}
	if err := m.advance(row, number); err != nil {
		return err
	}
	m.columnHasValue = append(m.columnHasValue, make([]bool, len(row.cells)-len(m.columnHasValue))...)
	var stored []int // the columns with values, from 0
	for i, c := range row.cells {
		if c.Text != "" {
			stored = append(stored, i)
		}
	}
	for _, open := range m.open {
		first, end := open.left-1, open.right // as indexes of row.cells
		isTitle := len(stored) == 0 || (stored[0] >= first && stored[len(stored)-1] < end)
		if isTitle {
			continue
		}
		for i := first; i < min(end, len(m.columnHasValue)); i++ {
			if i == first || m.columnHasValue[i] {
				row.cells[i] = open.value
			}
		}
	}
	for _, i := range stored {
		m.columnHasValue[i] = true
	}
	return nil
}

// advance closes the ranges above a row, and opens those that begin in it. It drops a range whose
// first cell has no value.
func (m *mergedCells) advance(row *sheetRow, number int) error {
	m.open = slices.DeleteFunc(m.open, func(o openRange) bool { return o.bottom < number })
	for ; len(m.waiting) > 0 && m.waiting[0].top <= number; m.waiting = m.waiting[1:] {
		next := m.waiting[0]
		if next.top == number && next.left <= len(row.cells) && row.cells[next.left-1].Text != "" {
			m.open = append(m.open, openRange{mergedRange: next, value: row.cells[next.left-1]})
		}
	}
	// Only ranges that overlap can be wider than a sheet. They would make fill slow.
	width := 0
	for _, o := range m.open {
		width += o.right - o.left + 1
	}
	if width > records.MaxColumns {
		return damaged(fmt.Errorf("merged cells overlap in row %d", number))
	}
	return nil
}
