package tablefile

import (
	"archive/zip"
	"bufio"
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf16"

	"farm/cmd/farm/internal/data/records"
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

// WriteXLSX writes a table as a workbook with one sheet, which has no formulas. It returns the
// number of numbers that it wrote as text, because a spreadsheet would change their digits.
func WriteXLSX(to io.Writer, t *records.Table) (longNumbers int, err error) {
	if err := CheckSheetRows(int64(t.Len())); err != nil {
		return 0, err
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
			return 0, err
		}
	}
	return w.longNumbers, archive.Close()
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
		{stylesPart, styleSheet()},
	}
}

// sheetWriter writes a table as the XML of a sheet.
type sheetWriter struct {
	table       *records.Table
	letters     []string     // names of the columns: A, B, …
	number      int          // of the current row
	row         bytes.Buffer // its XML
	size        int64        // of all rows
	longNumbers int
}

func (w *sheetWriter) sheet(out *bufio.Writer) error {
	names := w.table.Columns()
	if len(names) > records.MaxColumns {
		return fmt.Errorf("%w: a sheet holds %d columns, not %d", records.ErrLimit, records.MaxColumns, len(names))
	}
	for i := range names {
		w.letters = append(w.letters, columnLetters(i+1))
	}
	fmt.Fprintf(out, `<worksheet xmlns="%s"><dimension ref="A1:%s%d"/><sheetData>`, sheetSchema, w.letters[len(names)-1], w.table.Len()+1)
	if w.table.Len() > 0 {
		err := w.writeRow(out, func(i int) (records.Cell, mark) { return records.Cell{Text: names[i]}, mark{header: true} })
		if err != nil {
			return err
		}
	}
	err := w.table.Each(func(r records.TableRow) error {
		return w.writeRow(out, func(i int) (records.Cell, mark) { return w.cellOf(r, i) })
	})
	if err != nil {
		return err
	}
	fmt.Fprint(out, `</sheetData></worksheet>`)
	return out.Flush()
}

// cellOf returns a cell of a row as the sheet stores it.
func (w *sheetWriter) cellOf(r records.TableRow, column int) (records.Cell, mark) {
	c := records.CellOf(r.Values[column])
	if c.Kind == records.NumberCell && !fitsSheet(c.Text) {
		c.Kind = records.JSONCell
		w.longNumbers++
	}
	return c, mark{shape: r.Shape, json: c.Kind == records.JSONCell || r.Values[column] == nil}
}

// fitsSheet reports whether a spreadsheet keeps a number. A whole number may be an ID, so all its
// digits must be visible.
func fitsSheet(number string) bool {
	_, exact := exactFloat(number)
	return exact && (strings.ContainsAny(number, ".eE") || len(significant(number)) <= excelDigits)
}

func (w *sheetWriter) writeRow(out io.Writer, cell func(column int) (records.Cell, mark)) error {
	w.number++
	w.row.Reset()
	fmt.Fprintf(&w.row, `<row r="%d">`, w.number)
	for i, letters := range w.letters {
		c, m := cell(i)
		fmt.Fprintf(&w.row, `<c r="%s%d" s="%d"`, letters, w.number, m.style())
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
				records.ErrLimit, w.number, w.table.Columns()[i], MaxCellChars)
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

// escapedUnit matches a UTF-16 unit in the notation that workbooks have for characters that XML forbids.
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
