package tablefile

import (
	"archive/zip"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"farm/internal/tables/records"
)

// partReader reads the XML of a large part piece by piece.
type partReader struct {
	part    io.ReadCloser
	decoder *xml.Decoder
	left    int // bytes that the current row or text may still have
	depth   int // number of open elements
}

func newPartReader(part *zip.File, limit uint64) (*partReader, error) {
	r, err := openPart(part, limit)
	if err != nil {
		return nil, err
	}
	return partReaderOf(r), nil
}

func partReaderOf(r io.ReadCloser) *partReader {
	p := &partReader{part: r}
	p.decoder = xml.NewDecoder(p)
	return p
}

// token returns the next token. It saves the time in which Decoder.Token resolves name spaces.
func (p *partReader) token() (xml.Token, error) {
	token, err := p.decoder.RawToken()
	switch token.(type) {
	case xml.StartElement:
		p.depth++
	case xml.EndElement:
		p.depth--
	}
	if p.depth < 0 || (p.depth > 0 && errors.Is(err, io.EOF)) {
		return nil, io.ErrUnexpectedEOF
	}
	return token, err
}

// text reads to the end of the current element, and returns all text inside it.
func (p *partReader) text() (string, error) {
	var text []byte
	for depth := p.depth; p.depth >= depth; {
		token, err := p.token()
		if err != nil {
			return "", damaged(err)
		}
		if data, ok := token.(xml.CharData); ok {
			text = append(text, data...)
		}
	}
	return string(text), nil
}

func (p *partReader) Read(b []byte) (int, error) {
	if p.left < 0 {
		return 0, fmt.Errorf("has a row or text with more than %d bytes of XML: %w", maxRowBytes, records.ErrLimit)
	}
	n, err := p.part.Read(b)
	p.left -= n
	return n, err
}

// next returns the next start tag that has one of the names. At the end of the part, whose
// checksum is then verified, it returns io.EOF.
func (p *partReader) next(names ...string) (xml.StartElement, error) {
	p.left = maxRowBytes
	for {
		token, err := p.token()
		if errors.Is(err, io.EOF) {
			return xml.StartElement{}, io.EOF
		}
		if err != nil {
			return xml.StartElement{}, damaged(err)
		}
		if start, ok := token.(xml.StartElement); ok && slices.Contains(names, start.Name.Local) {
			return start, nil
		}
	}
}

// content is what a cell or a shared text holds.
type content struct {
	text       string // without phonetic hints
	hasValue   bool   // it has a value, which can be empty
	hasFormula bool
	formula    string // empty if the cell shares that of an earlier one
}

// content reads to the end of the current cell or shared text.
func (p *partReader) content() (c content, err error) {
	var value []byte
	inValue := false
	for depth := 1; depth > 0; {
		token, err := p.token()
		if err != nil {
			return c, damaged(err)
		}
		switch t := token.(type) {
		case xml.StartElement:
			// Phonetic hints (rPh), the formula (f) and extensions are no part of the value, which
			// is in v or t.
			if name := t.Name.Local; name == "rPh" || name == "f" || name == "extLst" {
				text, err := p.text()
				if err != nil {
					return c, err
				}
				if name == "f" {
					c.hasFormula, c.formula = true, text
				}
				continue
			}
			if t.Name.Local == "is" { // an inline string replaces a value before it
				value = value[:0]
			}
			depth, inValue = depth+1, t.Name.Local == "v" || t.Name.Local == "t"
			c.hasValue = c.hasValue || inValue
		case xml.EndElement:
			depth, inValue = depth-1, false
		case xml.CharData:
			if inValue {
				value = append(value, t...)
			}
		}
	}
	c.text = unescapeText(string(value))
	return c, nil
}

// unescapeText reverses escapeText.
func unescapeText(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	var units []uint16
	done := 0
	for _, at := range escapedUnit.FindAllStringIndex(text, -1) {
		unit, _ := strconv.ParseUint(text[at[0]+2:at[1]-1], 16, 16) // the pattern has four digits
		units = append(append(units, utf16.Encode([]rune(text[done:at[0]]))...), uint16(unit))
		done = at[1]
	}
	return string(utf16.Decode(units)) + text[done:]
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name && a.Name.Space == "" {
			return a.Value
		}
	}
	return ""
}

// sharedTexts are the texts to which cells refer by number.
type sharedTexts struct {
	all    string
	starts []uint32 // offsets in all, with one more for the end
}

func readSharedTexts(part *zip.File) (sharedTexts, error) {
	p, err := newPartReader(part, MaxSharedText)
	if err != nil {
		return sharedTexts{}, err
	}
	defer p.part.Close()
	var all strings.Builder
	starts := []uint32{0}
	for {
		// Each element "si" is one shared text.
		if _, err := p.next("si"); errors.Is(err, io.EOF) {
			return sharedTexts{all.String(), starts}, nil
		} else if err != nil {
			return sharedTexts{}, err
		}
		c, err := p.content()
		if err != nil {
			return sharedTexts{}, err
		}
		all.WriteString(c.text)
		starts = append(starts, uint32(all.Len()))
	}
}

// sheet is a records.Source of the rows of a sheet.
type sheet struct {
	name         string
	styles       []cellStyle
	shared       sharedTexts
	date1904     bool
	uncalculated bool // the program that wrote the workbook has not calculated its formulas
	maxRecord    int

	xml    *partReader
	number int       // of the latest row
	width  int       // of the widest row so far
	first  *sheetRow // the first row, until Next returns it
	header *header   // nil unless farm wrote the sheet
	merged mergedCells
	record json.RawMessage
	marks  records.RowMarks // of the latest row
	notes  []string
}

// sheetRow is a row of a sheet.
type sheetRow struct {
	cells []records.Cell
	marks []mark // for each cell, what the name of its style means to farm
	plain int    // number of stored empty cells in the style Normal, as farm writes null
}

// isUnused reports whether a row of a table with n columns has only a height, borders or colours. A
// record that farm wrote has a cell in each column, even if all are empty.
func (r *sheetRow) isUnused(n int) bool {
	return r.plain < n && !slices.ContainsFunc(r.marks, func(m mark) bool { return m != mark{} }) &&
		!slices.ContainsFunc(r.cells[:min(n, len(r.cells))], func(c records.Cell) bool { return c != null })
}

// pad appends empty cells until the row has n.
func (r *sheetRow) pad(n int) {
	for len(r.cells) < n {
		r.cells, r.marks = append(r.cells, null), append(r.marks, mark{})
	}
}

// open begins to read the sheet, and recognises a header that farm wrote.
func (s *sheet) open(part *zip.File) (err error) {
	if s.merged.waiting, err = readMergedRanges(part); err != nil {
		return err
	}
	if s.xml, err = newPartReader(part, MaxSheetBytes); err != nil {
		return err
	}
	if _, err = s.xml.next("sheetData"); err != nil {
		return errors.Join(damaged(err), s.Close())
	}
	first, err := s.readRow()
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return errors.Join(err, s.Close())
	}
	if len(first.marks) == 0 || !first.marks[0].header {
		s.first = &first
		return nil
	}
	var names []string
	for _, c := range first.cells {
		names = append(names, c.Text)
	}
	s.header = newHeader(names)
	if len(s.header.index) < len(names) { // a user has repeated a name
		s.header, s.first = nil, &first
	}
	return nil
}

// Columns returns the names in a header that farm wrote.
func (s *sheet) Columns() []string {
	if s.header == nil {
		return nil
	}
	return s.header.names
}

// Layout names the sheet.
func (s *sheet) Layout() string { return fmt.Sprintf("workbook, sheet %q", s.name) }

// Notes returns the remarks for the user.
func (s *sheet) Notes() []string { return s.notes }

// Record returns the record that farm wrote into the latest row, or nil.
func (s *sheet) Record() json.RawMessage { return s.record }

// Marks implements records.MarkingSource.
func (s *sheet) Marks() records.RowMarks { return s.marks }

// Close ends the reading.
func (s *sheet) Close() error { return s.xml.part.Close() }

func (s *sheet) note(text string) {
	if !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

// Next returns the next row.
func (s *sheet) Next() ([]records.Cell, int, error) {
	if first := s.first; first != nil {
		s.first = nil
		return first.cells, s.number, nil
	}
	r, err := s.readRow()
	for err == nil && s.header != nil && r.isUnused(len(s.header.names)) {
		r, err = s.readRow()
	}
	if err != nil || s.header == nil {
		return r.cells, s.number, err
	}
	shape := records.ObjectShape
	if len(r.marks) > 0 {
		shape = r.marks[0].shape
	}
	// An empty cell in one of farm's JSON styles means that the record lacks the key.
	s.record = s.header.record(shape, r.cells[:len(s.header.names)], func(i int) bool { return r.cells[i].Kind == records.NullCell && r.marks[i].json })
	return r.cells, s.number, nil
}

// readRow returns the next row, or io.EOF.
func (s *sheet) readRow() (r sheetRow, err error) {
	start, err := s.xml.next("row")
	if err != nil {
		return r, err
	}
	number := s.number + 1
	if text := attribute(start, "r"); text != "" {
		number, _ = strconv.Atoi(text) // 0 is refused below
	}
	if number <= s.number || number > lastRow {
		return r, damaged(fmt.Errorf("row %d follows row %d", number, s.number))
	}
	s.number = number
	hidden, level := attribute(start, "hidden"), attribute(start, "outlineLevel")
	isInGroup := level != "" && level != "0" // a collapsed group only saves space
	s.marks = records.RowMarks{IsHidden: (hidden == "1" || hidden == "true") && !isInGroup}
	for column, size := 0, 0; ; {
		token, err := s.xml.token()
		if err != nil {
			return r, damaged(err)
		}
		switch t := token.(type) {
		case xml.EndElement:
			s.width = max(s.width, len(r.cells))
			r.pad(s.width)
			return r, s.merged.fill(&r, number)
		case xml.StartElement:
			if t.Name.Local != "c" {
				_, err = s.xml.text()
			} else if column, err = s.readCell(&r, t, column+1); err == nil && len(r.cells) == column {
				size += len(r.cells[column-1].Text)
			}
		}
		if err != nil {
			return r, err
		}
		if size > s.maxRecord {
			return r, fmt.Errorf("has more than %d bytes in row %d: %w", s.maxRecord, s.number, records.ErrLimit)
		}
	}
}

// readCell adds a cell to a row, unless it is empty and has no mark. It returns the column of the
// cell, from 1, which is next if the cell does not name one.
func (s *sheet) readCell(r *sheetRow, start xml.StartElement, next int) (column int, err error) {
	column = next
	if name := attribute(start, "r"); name != "" {
		if column, _, err = positionOf(name); err != nil {
			return 0, damaged(err)
		}
	}
	if column < next || column > records.MaxColumns {
		return 0, damaged(fmt.Errorf("column %d follows column %d in row %d", column, next-1, s.number))
	}
	var style cellStyle
	// The attribute "s" is the number of the style; without it, that is 0.
	if i, _ := strconv.Atoi(attribute(start, "s")); i >= 0 && i < len(s.styles) {
		style = s.styles[i]
	}
	stored, err := s.xml.content()
	if err != nil {
		return 0, err
	}
	kind, text, formula := attribute(start, "t"), stored.text, stored.hasFormula
	// Libraries that cannot calculate store no value, or 0 and the request for a calculation.
	isEmpty := !stored.hasValue || (text == "" && kind != "str")
	isPlaceholder := text == "0" && s.uncalculated
	if formula && (isEmpty || isPlaceholder) {
		return 0, fmt.Errorf("has a formula without a value in cell %s%d; farm calculates nothing, so open the workbook in a spreadsheet and save it", columnLetters(column), s.number)
	}
	if formula {
		s.marks.IsStale = s.uncalculated
		s.marks.IsTotal = s.marks.IsTotal || isTotal(stored.formula, column, s.number)
	}
	c, err := s.cellOf(kind, text, style)
	if err != nil {
		return 0, damaged(fmt.Errorf("row %d, column %d: %w", s.number, column, err))
	}
	if style.mark.duration {
		c = writtenDuration(c)
	}
	if c.Kind != records.NullCell || style.mark != (mark{}) {
		r.pad(column - 1)
		r.cells, r.marks = append(r.cells, c), append(r.marks, style.mark)
	} else if attribute(start, "s") == "0" {
		r.plain++
	}
	return column, nil
}

// writtenDuration returns the nanoseconds of a cell into which farm has written a duration. A plain
// number there comes from the user, so it becomes a text, which lacks a unit.
func writtenDuration(c records.Cell) records.Cell {
	if c.Kind == records.NumberCell && c.Text != "0" {
		return records.Cell{Text: c.Text}
	}
	if d, err := time.ParseDuration(c.Text); err == nil {
		return durationCell(int64(d), time.Nanosecond)
	}
	return c
}

// cellOf returns the cell for a stored value. kind is the attribute t of the cell: "s" for a shared
// text, "b" for a bool, "d" for a date in ISO 8601, and "" or "n" for a number.
func (s *sheet) cellOf(kind, text string, style cellStyle) (records.Cell, error) {
	switch {
	case kind == "inlineStr", kind == "str", kind == "e": // e is an error such as #N/A
	case text == "":
		return null, nil
	case kind == "s":
		i, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || i < 0 || i >= len(s.shared.starts)-1 {
			return null, fmt.Errorf("there is no shared text %.20q", text)
		}
		text = s.shared.all[s.shared.starts[i]:s.shared.starts[i+1]]
	case kind == "b":
		v, err := strconv.ParseBool(strings.TrimSpace(text))
		return boolCell(v), err
	case kind == "d":
		return timeCell(strings.TrimSuffix(text, "Z")), nil
	default:
		return s.numberOf(strings.TrimSpace(text), style)
	}
	if style.mark.json {
		if c, ok := jsonCell([]byte(text)); ok {
			return c, nil
		}
	}
	return records.Cell{Text: text}, nil
}

// The numbers of the first and the last day that are dates. Excel shows none before 1900, but other
// programs store them.
const (
	firstDay = -693_593
	lastDay  = 2_958_465
)

// numberOf returns a stored number as a number, date or time. Times are rounded to milliseconds,
// the precision of a spreadsheet.
func (s *sheet) numberOf(text string, style cellStyle) (records.Cell, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return null, fmt.Errorf("%.40q is not a number", text)
	}
	as := style.display
	isTooEarly := f < firstDay && as != asDuration
	// The negated comparison is also true for NaN.
	if as == asNumber || !(math.Abs(f) < lastDay+1) || isTooEarly {
		if as != asNumber {
			s.note("the sheet has a date outside the years 1 to 9999, and farm reads it as the stored number")
		}
		c := floatCell(f, 64)
		if !strings.ContainsAny(text, ".eE") && json.Valid([]byte(text)) {
			c = numberCell(text) // a whole number may have more digits than a float
		}
		if s.header != nil && text == c.Text+wholeFloatEnd { // as a command has printed it
			c.Text = text
		}
		if style.digits != nil {
			c.Shown = style.digits.show(c.Text)
		}
		return c, nil
	}
	const day = 24 * time.Hour
	ms := int64(math.Round(math.Abs(f) * float64(day.Milliseconds())))
	days, clock := ms/day.Milliseconds(), time.Duration(ms%day.Milliseconds())*time.Millisecond
	moment := dateOf(int(days), s.date1904).Add(clock)
	switch {
	case as == asDuration, as == asClock && days == 0:
		sign := ""
		if f < 0 {
			sign = "-"
		}
		return records.Cell{Text: fmt.Sprintf("%s%02d%s", sign, days*24+int64(moment.Hour()), moment.Format(clockLayout)[2:])}, nil
	case f < 0:
		moment = dateOf(-int(days), s.date1904).Add(-clock)
	}
	if as == asDate && clock == 0 {
		return timeCell(moment.Format(dateLayout)), nil
	}
	c := timeCell(moment.Format(dateTimeLayout))
	if as == asClock {
		c.Shown = moment.Format(clockLayout)
	}
	return c, nil
}
