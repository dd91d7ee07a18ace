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

	"github.com/xuri/excelize/v2"

	"farm/internal/records"
)

// Limits of a sheet. Excel sets the first two.
const (
	// MaxSheetRows is the largest number of records in a sheet, below its header.
	MaxSheetRows = 1<<20 - 1
	// MaxCellChars is the largest length of a cell's text, in UTF-16 units.
	MaxCellChars = 32_767
	// MaxSheetBytes is the largest size of the XML of a sheet.
	MaxSheetBytes = 4000 << 20
	// maxRowBytes is the largest size of the XML of a row.
	maxRowBytes = 16 << 20
	// excelDigits is the number of digits that Excel shows and keeps of a whole number.
	excelDigits = 15
)

const xmlHeader = `<?xml version="1.0" encoding="UTF-8" standalone="yes"?>` + "\n"

// Parts of a new workbook.
const (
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
	book := excelize.NewFile()
	defer book.Close()
	book.Styles = nil
	book.Pkg.Store(stylesPart, styleSheet())
	w := &sheetWriter{Writer: zip.NewWriter(to), table: t}
	book.SetZipWriter(func(io.Writer) excelize.ZipWriter { return w })
	if _, err = book.WriteToBuffer(); err != nil { // the buffer stays empty
		return 0, err
	}
	return w.longNumbers, nil
}

// sheetWriter is the archive into which excelize writes a workbook. It replaces the empty sheet
// with the table. The stream writer of excelize is no alternative: it cuts floats to 15 digits,
// and replaces control characters.
type sheetWriter struct {
	*zip.Writer
	table       *records.Table
	letters     []string     // names of the columns: A, B, …
	number      int          // of the current row
	row         bytes.Buffer // its XML
	size        int64        // of all rows
	longNumbers int
}

// Create begins a part of the workbook.
func (w *sheetWriter) Create(name string) (io.Writer, error) {
	part, err := w.Writer.Create(name)
	if err != nil || name != sheetPart {
		return part, err
	}
	return io.Discard, w.sheet(bufio.NewWriter(part))
}

func (w *sheetWriter) sheet(out *bufio.Writer) error {
	names := w.table.Columns()
	for i := range names {
		letters, err := excelize.ColumnNumberToName(i + 1)
		if err != nil {
			return err
		}
		w.letters = append(w.letters, letters)
	}
	fmt.Fprintf(out, `%s<worksheet xmlns="%s"><dimension ref="A1:%s%d"/><sheetData>`,
		xmlHeader, excelize.NameSpaceSpreadSheet.Value, w.letters[len(names)-1], w.table.Len()+1)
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
