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

// This file reads the rows of a sheet. partReader streams the XML, in which <row r="7"> contains
// cells such as <c r="B7" s="2" t="s"><v>5</v></c>: r is the position, s the number of the style, t
// the kind of value, and v the value. The type sheet turns them into cells. In a sheet that farm
// wrote, the styles also carry marks (see xlsx_styles.go), from which it restores the records.

// partReader reads the XML of a large part piece by piece.
type partReader struct {
	part      io.ReadCloser
	decoder   *xml.Decoder
	bytesLeft int // bytes that the current row or text may still have
	depth     int // number of open elements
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

// readText reads to the end of the current element, and returns all text inside it.
func (p *partReader) readText() (string, error) {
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

// Read feeds the decoder, and enforces bytesLeft.
func (p *partReader) Read(b []byte) (int, error) {
	if p.bytesLeft < 0 {
		return 0, fmt.Errorf("has a row or text with more than %d bytes of XML: %w", maxRowBytes, records.ErrLimit)
	}
	n, err := p.part.Read(b)
	p.bytesLeft -= n
	return n, err
}

// nextStart returns the next start tag that has one of the names. At the end of the part, whose
// checksum is then verified, it returns io.EOF.
func (p *partReader) nextStart(names ...string) (xml.StartElement, error) {
	p.bytesLeft = maxRowBytes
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

// readContent reads to the end of the current cell or shared text.
func (p *partReader) readContent() (c content, err error) {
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
			name := t.Name.Local
			if name == "rPh" || name == "f" || name == "extLst" {
				text, err := p.readText()
				if err != nil {
					return c, err
				}
				if name == "f" {
					c.hasFormula, c.formula = true, text
				}
				continue
			}
			if name == "is" { // an inline string replaces a value before it
				value = value[:0]
			}
			depth++
			inValue = name == "v" || name == "t"
			c.hasValue = c.hasValue || inValue
		case xml.EndElement:
			depth--
			inValue = false
		case xml.CharData:
			if inValue {
				value = append(value, t...)
			}
		}
	}
	c.text = unescapeText(string(value))
	return c, nil
}

// unescapeText replaces the escapes such as _x000C_ that escapeText writes. Each is a UTF-16 unit.
func unescapeText(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	var units []uint16
	done := 0
	for _, match := range escapedUnit.FindAllStringIndex(text, -1) {
		digits := text[match[0]+len("_x") : match[1]-len("_")]
		unit, _ := strconv.ParseUint(digits, 16, 16) // the pattern has four digits
		units = append(units, utf16.Encode([]rune(text[done:match[0]]))...)
		units = append(units, uint16(unit))
		done = match[1]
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
		if _, err := p.nextStart("si"); errors.Is(err, io.EOF) {
			return sharedTexts{all: all.String(), starts: starts}, nil
		} else if err != nil {
			return sharedTexts{}, err
		}
		c, err := p.readContent()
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
	date1904     bool // days count from 1904 instead of 1900
	uncalculated bool // the program that wrote the workbook has not calculated its formulas
	maxRecord    int

	xml       *partReader
	rowNumber int       // of the latest row
	width     int       // of the widest row so far
	firstRow  *sheetRow // the first row, until Next returns it
	header    *header   // nil unless farm wrote the sheet
	merged    mergedCells
	record    json.RawMessage
	marks     records.RowMarks // of the latest row
	notes     []string
}

// sheetRow is a row of a sheet.
type sheetRow struct {
	cells     []records.Cell
	marks     []mark // for each cell, what the name of its style means to farm
	nullCells int    // number of stored empty cells in the style Normal, as farm writes null
}

// isUnused reports whether a row of a table with n columns has only a height, borders or colours. A
// record that farm wrote has a cell in each column, even if all are empty.
func (r *sheetRow) isUnused(n int) bool {
	isMarked := func(m mark) bool { return m != mark{} }
	isFilled := func(c records.Cell) bool { return c != null }
	return r.nullCells < n && !slices.ContainsFunc(r.marks, isMarked) &&
		!slices.ContainsFunc(r.cells[:min(n, len(r.cells))], isFilled)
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
	if _, err = s.xml.nextStart("sheetData"); err != nil {
		return errors.Join(damaged(err), s.Close())
	}
	first, err := s.readRow()
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return errors.Join(err, s.Close())
	}
	if len(first.marks) == 0 || !first.marks[0].isHeader {
		s.firstRow = &first
		return nil
	}
	var names []string
	for _, c := range first.cells {
		names = append(names, c.Text)
	}
	s.header = newHeader(names)
	if len(s.header.index) < len(names) { // a user has repeated a name, so it counts as an ordinary row
		s.header, s.firstRow = nil, &first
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

func (s *sheet) addNote(text string) {
	if !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

// Next returns the next row.
func (s *sheet) Next() ([]records.Cell, int, error) {
	if first := s.firstRow; first != nil {
		s.firstRow = nil
		return first.cells, s.rowNumber, nil
	}
	row, err := s.readRow()
	for err == nil && s.header != nil && row.isUnused(len(s.header.names)) {
		row, err = s.readRow()
	}
	if err != nil || s.header == nil {
		return row.cells, s.rowNumber, err
	}
	shape := records.ObjectShape
	if len(row.marks) > 0 {
		shape = row.marks[0].shape
	}
	// An empty cell in one of farm's JSON styles means that the record lacks the key.
	isAbsent := func(i int) bool { return row.cells[i].Kind == records.NullCell && row.marks[i].isJSON }
	s.record = s.header.record(shape, row.cells[:len(s.header.names)], isAbsent)
	return row.cells, s.rowNumber, nil
}

// readRow returns the next row, or io.EOF.
func (s *sheet) readRow() (row sheetRow, err error) {
	start, err := s.xml.nextStart("row")
	if err != nil {
		return row, err
	}
	number := s.rowNumber + 1
	if text := attribute(start, "r"); text != "" {
		number, _ = strconv.Atoi(text) // 0 is refused below
	}
	if number <= s.rowNumber || number > lastRow {
		return row, damaged(fmt.Errorf("row %d follows row %d", number, s.rowNumber))
	}
	s.rowNumber = number
	hidden, level := attribute(start, "hidden"), attribute(start, "outlineLevel")
	isInGroup := level != "" && level != "0" // a collapsed group only saves space
	s.marks = records.RowMarks{IsHidden: (hidden == "1" || hidden == "true") && !isInGroup}
	column, size := 0, 0
	for {
		token, err := s.xml.token()
		if err != nil {
			return row, damaged(err)
		}
		switch t := token.(type) {
		case xml.EndElement: // of the row
			s.width = max(s.width, len(row.cells))
			row.pad(s.width)
			return row, s.merged.fill(&row, number)
		case xml.StartElement:
			if t.Name.Local != "c" {
				if _, err := s.xml.readText(); err != nil { // skips the element
					return row, err
				}
				continue
			}
			if column, err = s.readCell(&row, t, column+1); err != nil {
				return row, err
			}
			if wasAdded := len(row.cells) == column; wasAdded {
				size += len(row.cells[column-1].Text)
			}
		}
		if size > s.maxRecord {
			return row, fmt.Errorf("has more than %d bytes in row %d: %w", s.maxRecord, s.rowNumber, records.ErrLimit)
		}
	}
}

// readCell adds a cell to a row, unless it is empty and has no mark. It returns the column of the
// cell, from 1. A cell without a position is in nextColumn.
func (s *sheet) readCell(row *sheetRow, start xml.StartElement, nextColumn int) (column int, err error) {
	column = nextColumn
	if name := attribute(start, "r"); name != "" {
		if column, _, err = positionOf(name); err != nil {
			return 0, damaged(err)
		}
	}
	if column < nextColumn || column > records.MaxColumns {
		return 0, damaged(fmt.Errorf("column %d follows column %d in row %d", column, nextColumn-1, s.rowNumber))
	}
	var style cellStyle
	// The attribute "s" is the number of the style; without it, that is 0.
	if i, _ := strconv.Atoi(attribute(start, "s")); i >= 0 && i < len(s.styles) {
		style = s.styles[i]
	}
	stored, err := s.xml.readContent()
	if err != nil {
		return 0, err
	}
	kind, text := attribute(start, "t"), stored.text
	// Libraries that cannot calculate store no value, or 0 and the request for a calculation.
	isEmpty := !stored.hasValue || (text == "" && kind != "str")
	isPlaceholder := text == "0" && s.uncalculated
	if stored.hasFormula && (isEmpty || isPlaceholder) {
		return 0, fmt.Errorf("has a formula without a value in cell %s%d; farm calculates nothing, so open the workbook in a spreadsheet and save it", columnLetters(column), s.rowNumber)
	}
	if stored.hasFormula {
		s.marks.IsStale = s.uncalculated
		s.marks.IsTotal = s.marks.IsTotal || isTotal(stored.formula, column, s.rowNumber)
	}
	cell, err := s.cellOf(kind, text, style)
	if err != nil {
		return 0, damaged(fmt.Errorf("row %d, column %d: %w", s.rowNumber, column, err))
	}
	if style.mark.isDuration {
		cell = writtenDuration(cell)
	}
	if cell.Kind != records.NullCell || style.mark != (mark{}) {
		row.pad(column - 1)
		row.cells, row.marks = append(row.cells, cell), append(row.marks, style.mark)
	} else if attribute(start, "s") == "0" {
		row.nullCells++
	}
	return column, nil
}

// writtenDuration returns the nanoseconds of a cell into which farm has written a duration. A plain
// number there comes from the user, and must not count as nanoseconds. So it becomes a text, which
// is no valid duration because it lacks a unit.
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
	case kind == "inlineStr", kind == "str", kind == "e": // a text, that of a formula, or an error such as #N/A
		return styledText(text, style), nil
	case text == "":
		return null, nil
	case kind == "s":
		i, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || i < 0 || i >= len(s.shared.starts)-1 {
			return null, fmt.Errorf("there is no shared text %.20q", text)
		}
		return styledText(s.shared.all[s.shared.starts[i]:s.shared.starts[i+1]], style), nil
	case kind == "b":
		v, err := strconv.ParseBool(strings.TrimSpace(text))
		return boolCell(v), err
	case kind == "d":
		return timeCell(strings.TrimSuffix(text, "Z")), nil
	default:
		return s.numberOf(strings.TrimSpace(text), style)
	}
}

// styledText returns the cell for a text. In one of farm's JSON styles, that is the value that the
// text encodes.
func styledText(text string, style cellStyle) records.Cell {
	if style.mark.isJSON {
		if c, ok := jsonCell([]byte(text)); ok {
			return c
		}
	}
	return records.Cell{Text: text}
}

// The numbers of the first and the last day that are dates. Excel shows none before 1900, but other
// programs store them.
const (
	firstDay = -693_593
	lastDay  = 2_958_465
)

// numberOf returns a stored number as a number, date, time or duration, depending on its style.
func (s *sheet) numberOf(text string, style cellStyle) (records.Cell, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return null, fmt.Errorf("%.40q is not a number", text)
	}
	if style.display == asNumber {
		return s.plainNumber(f, text, style), nil
	}
	isInRange := math.Abs(f) < lastDay+1 // false for NaN
	isTooEarly := f < firstDay && style.display != asDuration
	if !isInRange || isTooEarly {
		s.addNote("the sheet has a date outside the years 1 to 9999, and farm reads it as the stored number")
		return s.plainNumber(f, text, style), nil
	}
	return s.timeOfDays(f, style.display), nil
}

// plainNumber returns the cell for the number f, which the sheet stores as text.
func (s *sheet) plainNumber(f float64, text string, style cellStyle) records.Cell {
	c := floatCell(f, 64)
	if !strings.ContainsAny(text, ".eE") && json.Valid([]byte(text)) {
		c = numberCell(text) // a whole number may have more digits than a float
	}
	if s.header != nil && text == c.Text+wholeFloatEnd { // farm wrote it as a command had printed it
		c.Text = text
	}
	if style.digits != nil {
		c.Shown = style.digits.show(c.Text)
	}
	return c
}

// timeOfDays returns the date, time or duration for a number of days. It rounds to milliseconds,
// the precision of a spreadsheet.
func (s *sheet) timeOfDays(f float64, shownAs display) records.Cell {
	const day = 24 * time.Hour
	ms := int64(math.Round(math.Abs(f) * float64(day.Milliseconds())))
	days := ms / day.Milliseconds()
	clock := time.Duration(ms%day.Milliseconds()) * time.Millisecond
	moment := dateOf(int(days), s.date1904).Add(clock)
	if shownAs == asDuration || (shownAs == asClock && days == 0) {
		sign := ""
		if f < 0 {
			sign = "-"
		}
		hours := days*24 + int64(moment.Hour())
		afterHours := moment.Format(clockLayout)[len("15"):]
		return records.Cell{Text: fmt.Sprintf("%s%02d%s", sign, hours, afterHours)}
	}
	if f < 0 {
		moment = dateOf(-int(days), s.date1904).Add(-clock)
	}
	if shownAs == asDate && clock == 0 {
		return timeCell(moment.Format(dateLayout))
	}
	c := timeCell(moment.Format(dateTimeLayout))
	if shownAs == asClock {
		c.Shown = moment.Format(clockLayout)
	}
	return c
}
