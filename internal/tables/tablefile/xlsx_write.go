package tablefile

import (
	"archive/zip"
	"bufio"
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"farm/internal/tables/records"
)

// This file writes a table as a workbook, which is a zip archive of XML files, called parts. All
// parts but the sheet are always the same (fixedParts). sheetWriter streams the sheet, and gives
// each cell a style whose mark lets farm restore the records; see xlsx_styles.go.

// Limits of a sheet. Excel sets the first two.
const (
	// MaxSheetRows is the largest number of records in a sheet, below its header.
	MaxSheetRows = lastRow - 1
	// MaxCellChars is the largest length of a cell's text, in UTF-16 units.
	MaxCellChars = 32_767
	// MaxSheetBytes is the largest size of the XML of a sheet.
	MaxSheetBytes = 4000 << 20
	// lastRow is the number of the last row of a sheet.
	lastRow = 1 << 20
	// maxRowBytes is the largest size of the XML of a row.
	maxRowBytes = 16 << 20
	// excelDigits is the number of digits that Excel shows and keeps of a whole number.
	excelDigits = 15
)

const xmlHeader = `<?xml version="1.0" encoding="UTF-8" standalone="yes"?>` + "\n"

// Names of XML schemas.
const (
	schemas     = "http://schemas.openxmlformats.org/"
	sheetSchema = schemas + "spreadsheetml/2006/main"
)

// Parts of a new workbook.
const (
	mainPart   = "xl/workbook.xml"
	sheetPart  = "xl/worksheets/sheet1.xml"
	stylesPart = "xl/styles.xml"
)

// CheckSheetRows returns an error if a sheet cannot hold so many records.
func CheckSheetRows(rows int64) error {
	if rows > MaxSheetRows {
		return fmt.Errorf("%w: a sheet holds %d rows below its header, not %d; .parquet and .csv have no such limit", records.ErrLimit, MaxSheetRows, rows)
	}
	return nil
}

// WriteXLSX writes a table as a workbook with one sheet, which has no formulas.
func WriteXLSX(to io.Writer, t *records.Table) (Changes, error) {
	if err := CheckSheetRows(int64(t.Len())); err != nil {
		return Changes{}, err
	}
	archive := zip.NewWriter(to)
	for _, p := range fixedParts() {
		if _, err := p.create(archive); err != nil {
			return Changes{}, err
		}
	}
	out, err := part{name: sheetPart}.create(archive)
	if err != nil {
		return Changes{}, err
	}
	w := &sheetWriter{table: t}
	if err := w.writeSheet(bufio.NewWriter(out)); err != nil {
		return Changes{}, err
	}
	return w.changes, archive.Close()
}

// part is a file in the archive of a workbook.
type part struct{ name, content string }

// create adds the part to an archive, and returns a writer for further content.
func (p part) create(archive *zip.Writer) (io.Writer, error) {
	out, err := archive.Create(p.name)
	if err == nil {
		_, err = io.WriteString(out, xmlHeader+p.content)
	}
	return out, err
}

// fixedParts returns the parts of a new workbook, except its sheet.
func fixedParts() []part {
	const (
		types     = "application/vnd.openxmlformats-officedocument.spreadsheetml."
		relations = schemas + "officeDocument/2006/relationships"
		list      = `<Relationships xmlns="` + schemas + `package/2006/relationships">`
	)
	return []part{
		{"[Content_Types].xml", `<Types xmlns="` + schemas + `package/2006/content-types">` +
			`<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>` +
			`<Default Extension="xml" ContentType="application/xml"/>` +
			`<Override PartName="/` + mainPart + `" ContentType="` + types + `sheet.main+xml"/>` +
			`<Override PartName="/` + sheetPart + `" ContentType="` + types + `worksheet+xml"/>` +
			`<Override PartName="/` + stylesPart + `" ContentType="` + types + `styles+xml"/></Types>`},
		{"_rels/.rels", list + `<Relationship Id="rId1" Type="` + relations + `/officeDocument" Target="` + mainPart + `"/></Relationships>`},
		{mainPart, `<workbook xmlns="` + sheetSchema + `" xmlns:r="` + relations + `"><bookViews><workbookView/></bookViews>` +
			`<sheets><sheet name="Sheet1" sheetId="1" r:id="rId1"/></sheets></workbook>`},
		{"xl/_rels/workbook.xml.rels", list + `<Relationship Id="rId1" Type="` + relations + `/worksheet" Target="worksheets/sheet1.xml"/>` +
			`<Relationship Id="rId2" Type="` + relations + `/styles" Target="styles.xml"/></Relationships>`},
		{stylesPart, stylesContent()},
	}
}

// The IDs of the number formats that farm's workbooks define. The lower ones are predefined.
const (
	timeFormat = 164 + iota
	wholeFloatFormat
)

// styleIn returns the number of the style for a mark, with one of these formats. The workbook lists
// namedStyles once without a format, and then once for each format.
func (m mark) styleIn(format int) int { return (1+format-timeFormat)*len(namedStyles) + m.style() }

// stylesContent returns the part of a workbook that defines namedStyles, and after them each one
// again for each format. The header is bold.
func stylesContent() string {
	var bases, formats, timeFormats, floatFormats, names strings.Builder
	for i, s := range namedStyles {
		const regular, bold = 0, 1 // positions in the list of fonts below
		font, builtIn := regular, ""
		if s.mark.isHeader {
			font = bold
		}
		if i == 0 { // the style Normal
			builtIn = ` builtinId="0"`
		}
		fmt.Fprintf(&bases, `<xf numFmtId="0" fontId="%d" fillId="0" borderId="0"/>`, font)
		fmt.Fprintf(&formats, `<xf numFmtId="0" fontId="%d" fillId="0" borderId="0" xfId="%d"/>`, font, i)
		const formatted = `<xf numFmtId="%d" fontId="%d" fillId="0" borderId="0" xfId="%d" applyNumberFormat="1"/>`
		fmt.Fprintf(&timeFormats, formatted, timeFormat, font, i)
		fmt.Fprintf(&floatFormats, formatted, wholeFloatFormat, font, i)
		fmt.Fprintf(&names, `<cellStyle name="%s" xfId="%d"%s/>`, s.name, i, builtIn)
	}
	n := len(namedStyles)
	return fmt.Sprintf(`<styleSheet xmlns="%s"><numFmts count="2"><numFmt numFmtId="%d" formatCode="yyyy\-mm\-dd\ hh:mm:ss"/>`+
		`<numFmt numFmtId="%d" formatCode="0.0"/></numFmts>`+
		`<fonts count="2"><font><sz val="11"/><name val="Calibri"/></font><font><b/><sz val="11"/><name val="Calibri"/></font></fonts>`+
		`<fills count="2"><fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>`+
		`<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>`+
		`<cellStyleXfs count="%d">%s</cellStyleXfs><cellXfs count="%d">%s%s%s</cellXfs><cellStyles count="%d">%s</cellStyles></styleSheet>`,
		sheetSchema, timeFormat, wholeFloatFormat, n, &bases, 3*n, &formats, &timeFormats, &floatFormats, n, &names)
}

// sheetWriter writes a table as the XML of a sheet.
type sheetWriter struct {
	table     *records.Table
	names     []string     // of the columns
	letters   []string     // their names in the sheet: A, B, …
	rowNumber int          // of the current row
	row       bytes.Buffer // its XML
	size      int64        // of all rows
	changes   Changes
}

func (w *sheetWriter) writeSheet(out *bufio.Writer) error {
	names := w.table.Columns()
	if len(names) > records.MaxColumns {
		return fmt.Errorf("%w: a sheet holds %d columns, not %d", records.ErrLimit, records.MaxColumns, len(names))
	}
	w.names = names
	for i := range names {
		w.letters = append(w.letters, columnLetters(i+1))
	}
	fmt.Fprintf(out, `<worksheet xmlns="%s"><dimension ref="A1:%s%d"/>%s<sheetData>`, sheetSchema, w.letters[len(names)-1], w.table.Len()+1, w.widths())
	if !w.table.IsBlank() {
		err := w.writeRow(out, func(i int) (records.Cell, int) { return records.Cell{Text: names[i]}, mark{isHeader: true}.style() })
		if err != nil {
			return err
		}
	}
	err := w.table.Each(func(r records.TableRow) error {
		return w.writeRow(out, func(i int) (records.Cell, int) { return w.cellOf(r, i) })
	})
	if err != nil {
		return err
	}
	fmt.Fprint(out, `</sheetData></worksheet>`)
	return out.Flush()
}

// declares reports whether the declared type of a column has a kind.
func (w *sheetWriter) declares(column int, kind records.Kind) bool {
	s := w.table.Schema(column)
	return s != nil && s.Kind == kind
}

// widths returns the XML that widens the columns of times. A spreadsheet shows ### for a time that
// does not fit.
func (w *sheetWriter) widths() string {
	var list strings.Builder
	for i := range w.letters {
		if w.declares(i, records.Time) {
			fmt.Fprintf(&list, `<col min="%d" max="%[1]d" width="20" customWidth="1"/>`, i+1)
		}
	}
	if list.Len() == 0 {
		return ""
	}
	return "<cols>" + list.String() + "</cols>"
}

// cellOf returns a cell of a row as the sheet stores it, and the number of its style.
func (w *sheetWriter) cellOf(r records.TableRow, column int) (records.Cell, int) {
	c := records.CellOf(r.Values[column])
	if s := w.table.Schema(column); s != nil && s.Printed && isPrintedNumber(c) {
		return w.printedCell(column, c, mark{shape: r.Shape})
	}
	if text, ok := w.table.Schema(column).WithUnit(c); ok {
		return text, mark{shape: r.Shape, isDuration: true}.style()
	}
	if c.Kind == records.TextCell && w.declares(column, records.Time) {
		if days, ok := w.daysOf(column, c.Text); ok {
			return numberCell(days), mark{shape: r.Shape}.styleIn(timeFormat)
		}
		w.changes.TextTimes.add(w.names[column])
	}
	if c.Kind == records.NumberCell && !fitsSheet(c.Text, w.declares(column, records.Float)) {
		// Store the number as text. The JSON style lets farm read it back as a number.
		c.Kind = records.JSONCell
		w.changes.LongNumbers.add(w.names[column])
	}
	// An empty cell with a JSON style means that the record lacks the key, and not that it is null.
	isAbsent := r.Values[column] == nil
	return c, mark{shape: r.Shape, isJSON: c.Kind == records.JSONCell || isAbsent}.style()
}

// printedCell is cellOf for a number that a command has printed. c holds the number as text, and
// stays text if a spreadsheet would change it.
func (w *sheetWriter) printedCell(column int, c records.Cell, m mark) (records.Cell, int) {
	const isFloat = false // an output has no declared type
	isWholeFloat := strings.HasSuffix(c.Text, wholeFloatEnd)
	switch {
	case needsLastZero(c.Text):
		w.changes.LastZeros++
	case !fitsSheet(c.Text, isFloat):
		w.changes.LongNumbers.add(w.names[column])
	case isWholeFloat:
		return numberCell(c.Text), m.styleIn(wholeFloatFormat)
	default:
		c.Kind = records.NumberCell
	}
	return c, m.style()
}

// daysOf returns a time as the number that a sheet stores. ok is false if the text is no time that
// all spreadsheets can show. They disagree about the days before March 1900.
func (w *sheetWriter) daysOf(column int, text string) (days string, ok bool) {
	const (
		firstCommonDay = 61 // 1 March 1900
		day            = 24 * time.Hour
		from1904       = false
	)
	t, err := time.Parse(time.RFC3339, text)
	n := float64(t.UnixMilli()-dateOf(0, from1904).UnixMilli()) / float64(day.Milliseconds())
	if err != nil || n < firstCommonDay || n >= lastDay+1 {
		return "", false
	}
	w.changes.countTime(w.names[column], t, time.Millisecond)
	return strconv.FormatFloat(n, 'f', -1, 64), true
}

// fitsSheet reports whether a spreadsheet keeps a number. A whole number that is no float may be an
// ID, so all its digits must be visible.
func fitsSheet(number string, isFloat bool) bool {
	_, exact := exactFloat(number)
	return exact && (isFloat || strings.ContainsAny(number, ".eE") || len(significantDigits(number)) <= excelDigits)
}

// writeRow writes the next row. The function cell gives the value and the style of each column.
func (w *sheetWriter) writeRow(out io.Writer, cell func(column int) (c records.Cell, style int)) error {
	w.rowNumber++
	w.row.Reset()
	fmt.Fprintf(&w.row, `<row r="%d">`, w.rowNumber)
	for i, letters := range w.letters {
		c, style := cell(i)
		fmt.Fprintf(&w.row, `<c r="%s%d" s="%d"`, letters, w.rowNumber, style)
		switch {
		case c.Kind == records.NullCell:
			w.row.WriteString(`/>`)
		case c.Kind == records.NumberCell:
			fmt.Fprintf(&w.row, `><v>%s</v></c>`, c.Text)
		case c.Kind == records.BoolCell && c.Text == "true":
			w.row.WriteString(` t="b"><v>1</v></c>`)
		case c.Kind == records.BoolCell:
			w.row.WriteString(` t="b"><v>0</v></c>`)
		case len(c.Text) > MaxCellChars && len(utf16.Encode([]rune(c.Text))) > MaxCellChars:
			return fmt.Errorf("%w: the text in row %d, column %.40q, has more than the %d characters that a cell holds; .parquet and .csv have no such limit",
				records.ErrLimit, w.rowNumber, w.names[i], MaxCellChars)
		default:
			w.row.WriteString(` t="inlineStr"><is><t xml:space="preserve">`)
			escapeText(&w.row, c.Text)
			w.row.WriteString(`</t></is></c>`)
		}
	}
	w.row.WriteString(`</row>`)
	w.size += int64(w.row.Len())
	const margin = 8 << 10 // for the XML around the rows, and for what the reader buffers
	if w.row.Len() > maxRowBytes-margin || w.size > MaxSheetBytes-margin {
		return fmt.Errorf("%w: row %d makes its XML larger than %d bytes, or that of the sheet larger than %d; .parquet and .csv have no such limit",
			records.ErrLimit, w.rowNumber, maxRowBytes, int64(MaxSheetBytes))
	}
	_, err := w.row.WriteTo(out)
	return err
}

// escapedUnit matches a UTF-16 unit in the notation that workbooks have for characters that XML
// forbids.
var escapedUnit = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

// escapeStart matches a text that a reader would take for an escaped unit: it ends with the
// underscore, or with a character whose own escape begins with one.
var escapeStart = regexp.MustCompile(`^_x[0-9A-Fa-f]{4}[_\x00-\x1f\x{fffe}\x{ffff}]`)

// escapeText writes a text as the content of an XML element.
func escapeText(out *bytes.Buffer, text string) {
	for i, r := range text {
		switch {
		case r == '<', r == '>', r == '&', r == '\r':
			fmt.Fprintf(out, "&#%d;", r)
		case isForbiddenInXML(r), r == '_' && escapeStart.MatchString(text[i:]):
			fmt.Fprintf(out, "_x%04X_", r)
		default:
			out.WriteRune(r)
		}
	}
}

func isForbiddenInXML(r rune) bool {
	return (r < ' ' && r != '\t' && r != '\n' && r != '\r') || r == 0xfffe || r == 0xffff
}
