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
	waiting []mergedRange // by their first rows
	open    []openRange
	used    []bool // for each column: an earlier row stores a value in it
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
	for p := partReaderOf(io.NopCloser(rest)); ; {
		p.left = maxRowBytes
		token, err := p.decoder.RawToken()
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
func (m *mergedCells) fill(r *sheetRow, number int) error {
	if len(m.waiting)+len(m.open) == 0 {
		return nil
	}
	if err := m.advance(r, number); err != nil {
		return err
	}
	m.used = append(m.used, make([]bool, len(r.cells)-len(m.used))...)
	var stored []int // the columns with values, from 0
	for i, c := range r.cells {
		if c.Text != "" {
			stored = append(stored, i)
		}
	}
	for _, o := range m.open {
		isAlone := len(stored) == 0 || (stored[0] >= o.left-1 && stored[len(stored)-1] < o.right)
		for i := o.left - 1; !isAlone && i < min(o.right, len(m.used)); i++ {
			if i == o.left-1 || m.used[i] {
				r.cells[i] = o.value
			}
		}
	}
	for _, i := range stored {
		m.used[i] = true
	}
	return nil
}

// advance closes the ranges above a row, and opens those that begin in it.
func (m *mergedCells) advance(r *sheetRow, number int) error {
	m.open = slices.DeleteFunc(m.open, func(o openRange) bool { return o.bottom < number })
	for ; len(m.waiting) > 0 && m.waiting[0].top <= number; m.waiting = m.waiting[1:] {
		next := m.waiting[0]
		if next.top == number && next.left <= len(r.cells) && r.cells[next.left-1].Text != "" {
			m.open = append(m.open, openRange{next, r.cells[next.left-1]})
		}
	}
	width := 0
	for _, o := range m.open {
		width += o.right - o.left + 1
	}
	if width > records.MaxColumns {
		return damaged(fmt.Errorf("merged cells overlap in row %d", number))
	}
	return nil
}
