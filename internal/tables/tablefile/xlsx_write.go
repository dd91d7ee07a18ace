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
	w := &sheetWriter{table: t}
	for _, p := range append(frameParts(), part{name: sheetPart}) {
		out, err := archive.Create(p.name)
		if err == nil {
			_, err = io.WriteString(out, xmlHeader+p.content)
		}
		if err == nil && p.name == sheetPart {
			err = w.sheet(bufio.NewWriter(out))
		}
		if err != nil {
			return Changes{}, err
		}
	}
	return w.changes, archive.Close()
}

// part is a file in the archive of a workbook.
type part struct{ name, content string }

// frameParts returns the parts of a new workbook, except its sheet.
func frameParts() []part {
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

// The numbers of the formats that a workbook defines. The lower ones are predefined.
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
		font, builtIn := 0, ""
		if s.mark.header {
			font = 1
		}
		if i == 0 {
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
	table   *records.Table
	names   []string     // of the columns
	letters []string     // their names in the sheet: A, B, …
	number  int          // of the current row
	row     bytes.Buffer // its XML
	size    int64        // of all rows
	changes Changes
}

func (w *sheetWriter) sheet(out *bufio.Writer) error {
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
		err := w.writeRow(out, func(i int) (records.Cell, int) { return records.Cell{Text: names[i]}, mark{header: true}.style() })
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
		return text, mark{shape: r.Shape, duration: true}.style()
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
	return c, mark{shape: r.Shape, json: c.Kind == records.JSONCell || r.Values[column] == nil}.style()
}

// printedCell is cellOf for a number that a command has printed.
func (w *sheetWriter) printedCell(column int, c records.Cell, m mark) (records.Cell, int) {
	isWholeFloat := strings.HasSuffix(c.Text, wholeFloatEnd)
	switch {
	case needsLastZero(c.Text):
		w.changes.LastZeros++
	case !fitsSheet(c.Text, false):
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
		firstDay = 61 // 1 March 1900
		day      = 24 * time.Hour
	)
	t, err := time.Parse(time.RFC3339, text)
	n := float64(t.UnixMilli()-dateOf(0, false).UnixMilli()) / float64(day.Milliseconds())
	if err != nil || n < firstDay || n >= lastDay+1 {
		return "", false
	}
	w.changes.countTime(w.names[column], t, time.Millisecond)
	return strconv.FormatFloat(n, 'f', -1, 64), true
}

// fitsSheet reports whether a spreadsheet keeps a number. A whole number that is no float may be an
// ID, so all its digits must be visible.
func fitsSheet(number string, isFloat bool) bool {
	_, exact := exactFloat(number)
	return exact && (isFloat || strings.ContainsAny(number, ".eE") || len(significant(number)) <= excelDigits)
}

func (w *sheetWriter) writeRow(out io.Writer, cell func(column int) (c records.Cell, style int)) error {
	w.number++
	w.row.Reset()
	fmt.Fprintf(&w.row, `<row r="%d">`, w.number)
	for i, letters := range w.letters {
		c, style := cell(i)
		fmt.Fprintf(&w.row, `<c r="%s%d" s="%d"`, letters, w.number, style)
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
				records.ErrLimit, w.number, w.names[i], MaxCellChars)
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
			records.ErrLimit, w.number, maxRowBytes, int64(MaxSheetBytes))
	}
	_, err := w.row.WriteTo(out)
	return err
}

// escapedUnit matches a UTF-16 unit in the notation that workbooks have for characters that XML
// forbids.
var escapedUnit = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

// escapeStart matches a text that begins like such a unit. The next character may complete it.
var escapeStart = regexp.MustCompile(`^_x[0-9A-Fa-f]{4}[_\x00-\x1f\x{fffe}\x{ffff}]`)

func escapeText(out *bytes.Buffer, text string) {
	for i, r := range text {
		switch {
		case r == '<', r == '>', r == '&', r == '\r':
			fmt.Fprintf(out, "&#%d;", r)
		case r < ' ' && r != '\t' && r != '\n', r == 0xfffe, r == 0xffff, r == '_' && escapeStart.MatchString(text[i:]):
			fmt.Fprintf(out, "_x%04X_", r)
		default:
			out.WriteRune(r)
		}
	}
}
