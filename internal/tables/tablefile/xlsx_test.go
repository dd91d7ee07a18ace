package tablefile

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

func must(t rapid.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func bytesOf(t *testing.T, book *excelize.File) []byte {
	t.Helper()
	file, err := book.WriteToBuffer()
	must(t, err)
	return file.Bytes()
}

// withPart returns a workbook in which a part has other content. If claimed is not 0, the part
// claims this unpacked size.
func withPart(t *testing.T, file []byte, name, content string, claimed uint64) []byte {
	t.Helper()
	r, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for _, f := range r.File {
		if f.Name != name {
			must(t, w.Copy(f))
		}
	}
	create, h := w.CreateHeader, &zip.FileHeader{Name: name}
	if claimed != 0 {
		create, h.UncompressedSize64, h.CompressedSize64 = w.CreateRaw, claimed, uint64(len(content))
	}
	part, err := create(h)
	must(t, err)
	_, err = io.WriteString(part, content)
	must(t, err, w.Close())
	return out.Bytes()
}

// A workbook of farm has no formulas: texts are text cells, and negative numbers are numbers.
func TestWorkbooksHaveNoFormulas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name, text := "="+someText.Draw(t, "name"), someText.Draw(t, "text")
		line, err := json.Marshal(map[string]any{name: text, "n": -5})
		must(t, err)
		book, err := excelize.OpenReader(bytes.NewReader(mustWrite(t, records.XLSX, string(line))))
		must(t, err)
		for cell, want := range map[string]string{"A1": name, "A2": text, "B2": "-5"} {
			got, valueErr := book.GetCellValue("Sheet1", cell)
			formula, formulaErr := book.GetCellFormula("Sheet1", cell)
			kind, err := book.GetCellType("Sheet1", cell)
			must(t, valueErr, formulaErr, err)
			if got != want || formula != "" || (kind == excelize.CellTypeInlineString) == (cell == "B2") {
				t.Fatalf("%s is %q of type %v with the formula %q, want %q", cell, got, kind, formula, want)
			}
		}
	})
}

// The numbers are those that openpyxl stores for these dates.
func TestDatesBefore1900(t *testing.T) {
	book := excelize.NewFile()
	must(t, book.SetSheetRow("Sheet1", "A1", &[]any{"day", "at", "clock", "far"}), book.SetSheetRow("Sheet1", "A2", &[]any{-5417, -5416.75, -0.0625, -700_000}))
	for cell, code := range map[string]string{"A2": "yyyy-mm-dd", "B2": "yyyy-mm-dd hh:mm", "C2": "h:mm", "D2": "yyyy-mm-dd"} {
		style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &code})
		must(t, err, book.SetCellStyle("Sheet1", cell, cell, style))
	}
	got, notes, err := read(records.XLSX, bytesOf(t, book), records.ReaderOptions{})
	const want = `{"day":"1885-03-01","at":"1885-03-01T06:00:00","clock":"-01:30:00","far":-700000}` + "\n"
	if got != want || err != nil || !strings.Contains(notes, "outside the years") {
		t.Errorf("%s%s %v", got, notes, err)
	}
}

func TestWorkbookOfAnotherProgram(t *testing.T) {
	book := excelize.NewFile()
	_, err := book.NewSheet("Q2")
	must(t, err, book.SetSheetRow("Q2", "A1", &[]any{"n"}), book.SetSheetRow("Q2", "A2", &[]any{2}))
	must(t, book.SetSheetRow("Sheet1", "A1", &[]any{"Report"}), book.MergeCell("Sheet1", "A1", "C1"),
		book.SetSheetRow("Sheet1", "A3", &[]any{"id", "share", "paid", "day", "at", "took"}),
		book.SetSheetRow("Sheet1", "A4", &[]any{"007", 0.125, true, 45322, time.Date(2024, 1, 31, 18, 0, 1, 0, time.UTC), 1.5}),
		book.SetSheetRow("Sheet1", "A6", &[]any{7, nil, false, 1}), book.SetRowVisible("Sheet1", 6, false))
	for cell, code := range map[string]string{"B4": `0% "days";[Red]General`, "D4": "dd.mm.yyyy", "D6": "mmm", "F4": "[h]:mm"} {
		style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &code})
		must(t, err, book.SetCellStyle("Sheet1", cell, cell, style))
	}
	file := bytesOf(t, book)
	if _, _, err := read(records.XLSX, file, records.ReaderOptions{Sheet: "Sheet1"}); err == nil || !strings.Contains(err.Error(), "hidden=keep") {
		t.Errorf("a hidden row: %v", err)
	}
	rules, err := records.ParseRowRules([]string{"hidden=keep"})
	must(t, err)
	first := records.ReaderOptions{Sheet: "Sheet1", Rows: rules}
	got, _, err := read(records.XLSX, file, first)
	const want = `{"id":"007","share":0.125,"paid":true,"day":"2024-01-31","at":"2024-01-31T18:00:01","took":"36:00:00"}` + "\n" +
		`{"id":7,"share":null,"paid":false,"day":"1900-01-01","at":null,"took":null}` + "\n"
	if got != want || err != nil {
		t.Errorf("%s%v", got, err)
	}
	day := &records.Type{Kind: records.Struct, Fields: []records.Field{{Name: "day", Type: &records.Type{Kind: records.Time}}}}
	if got, _, err := read(records.XLSX, file, records.ReaderOptions{Type: day, Rows: rules}); !strings.HasPrefix(got, `{"day":"2024-01-31T00:00:00Z"}`) {
		t.Errorf("as time.Time: %s%v", got, err)
	}
	if got, notes, err := read(records.XLSX, file, records.ReaderOptions{Sheet: "q2"}); got != `{"n":2}`+"\n" || notes != "" || err != nil {
		t.Errorf("the second sheet: %s%s %v", got, notes, err)
	}
	if _, _, err := read(records.XLSX, file, records.ReaderOptions{Sheet: "Q3"}); err == nil || !strings.Contains(err.Error(), `["Sheet1" "Q2"]`) {
		t.Errorf("a missing sheet: %v", err)
	}
	old := true
	must(t, book.SetWorkbookProps(&excelize.WorkbookPropsOptions{Date1904: &old}))
	if got, _, err := read(records.XLSX, bytesOf(t, book), first); !strings.Contains(got, `"day":"2028-02-01"`) {
		t.Errorf("with the epoch 1904: %s%v", got, err)
	}
}

func TestUncalculatedFormulas(t *testing.T) {
	book, yes := excelize.NewFile(), true
	must(t, book.SetCalcProps(&excelize.CalcPropsOptions{FullCalcOnLoad: &yes}))
	for value, want := range map[string]string{"0": "formula without a value", "2": "may be wrong"} {
		content := `<worksheet><sheetData><row><c t="str"><v>a</v></c></row><row><c><f>1+1</f><v>` + value + `</v></c></row></sheetData></worksheet>`
		if _, notes, err := read(records.XLSX, withPart(t, bytesOf(t, book), sheetPart, content, 0), records.ReaderOptions{}); !strings.Contains(fmt.Sprint(notes, err), want) {
			t.Errorf("%s: %s %v", value, notes, err)
		}
	}
}

// A user can edit a workbook of farm.
func TestEditedWorkbook(t *testing.T) {
	book, err := excelize.OpenReader(bytes.NewReader(mustWrite(t, records.XLSX, `{"a":[1],"b":1}`+"\nnull\n"+`{"a":[3]}`+"\n")))
	must(t, err, book.SetCellValue("Sheet1", "A2", "no JSON"), book.SetCellValue("Sheet1", "B3", 2), book.SetCellValue("Sheet1", "B5", 4))
	const want = `{"a":"no JSON","b":1}` + "\n" + `{"a":null,"b":2}` + "\n" + `{"a":[3]}` + "\n" + `{"a":null,"b":4}` + "\n"
	if got, _, err := read(records.XLSX, bytesOf(t, book), records.ReaderOptions{}); got != want || err != nil {
		t.Errorf("%s%v", got, err)
	}
}

func TestCellsOfASheet(t *testing.T) {
	empty := bytesOf(t, excelize.NewFile())
	const head = `<worksheet><sheetData><row><c t="str"><v>a</v></c></row>`
	for rows, want := range map[string]string{
		`<row><c><f>1+1</f><v>2</v></c></row>`:                                                                    `{"a":2}`,
		`<row><c><f>1+1</f><v/></c></row>`:                                                                        "formula without a value in cell A2",
		`<row><c t="str"><f>1+1</f></c></row>`:                                                                    "formula without a value in cell A2",
		`<row><c t="str"><f>""</f><v/></c></row><row><c><v>2</v></c></row>`:                                       `{"a":2}`,
		`<row><c t="e"><f>1/0</f><v>#DIV/0!</v></c></row>`:                                                        `{"a":"#DIV/0!"}`,
		`<row><c><v>0.10000000000000001</v></c></row>`:                                                            `{"a":0.1}`,
		`<row><c><v>12345678901234567891</v></c></row>`:                                                           `{"a":12345678901234567891}`,
		`<row><c t="inlineStr"><is><r><t>x</t></r><r><t>_xD83D__xDE00_</t></r><rPh><t>y</t></rPh></is></c></row>`: `{"a":"x😀"}`,
		`<row><c t="s"><v>5</v></c></row>`:                                                                        "no shared text",
		`<row r="1"/>`:                                                                                            "row 1 follows row 1",
		`<row r="1048577"/>`:                                                                                      "damaged",
		`<row><c r="B2"/><c r="A2"/></row>`:                                                                       "column 1 follows column 2",
		`<row><c><v>1</v></c></row><row><c><v`:                                                                    "damaged",
		`<row><c t="str"><v>` + strings.Repeat("x", testMaxRecord+1) + `</v></c></row>`:                           "limit exceeded",
		`<row>` + strings.Repeat(" ", maxRowBytes+1<<20) + `</row>`:                                               "limit exceeded",
	} {
		got, _, err := read(records.XLSX, withPart(t, empty, sheetPart, head+rows+`</sheetData></worksheet>`, 0), records.ReaderOptions{})
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.80s: %.200s, want %s", rows, got, want)
		}
	}
}

// The reader refuses large parts before it unpacks them, and does not unpack parts that it does not
// need.
func TestLargeParts(t *testing.T) {
	book := excelize.NewFile()
	must(t, book.SetCellValue("Sheet1", "A1", "a"), book.SetCellValue("Sheet1", "A2", "b"))
	file := bytesOf(t, book)
	for name, size := range map[string]uint64{sheetPart: MaxSheetBytes, "xl/sharedStrings.xml": MaxSharedText, stylesPart: maxOutlineBytes, "xl/workbook.xml": maxOutlineBytes} {
		if _, _, err := read(records.XLSX, withPart(t, file, name, "x", size+1), records.ReaderOptions{}); !errors.Is(err, records.ErrLimit) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got, _, err := read(records.XLSX, withPart(t, file, "xl/media/image1.png", "x", 1<<40), records.ReaderOptions{}); got != `{"a":"b"}`+"\n" {
		t.Errorf("with a large picture: %s%v", got, err)
	}
	if _, _, err := read(records.XLSX, withPart(t, file, "_rels/.rels", "<a/>", 0), records.ReaderOptions{}); err == nil || !strings.Contains(err.Error(), "no .xlsx workbook") {
		t.Errorf("another archive: %v", err)
	}
}

func TestLimitsOfASheet(t *testing.T) {
	longest := strings.Repeat("😀", MaxCellChars/2) + "x"
	if got, _, err := read(records.XLSX, mustWrite(t, records.XLSX, `"`+longest+`"`), records.ReaderOptions{}); got != `"`+longest+"\"\n" {
		t.Errorf("the longest text has %d bytes: %v", len(got), err)
	}
	for _, lines := range []string{`"` + longest + `y"`, strings.Repeat("null\n", MaxSheetRows+1)} {
		if _, err := write(t, records.XLSX, lines); !errors.Is(err, records.ErrLimit) {
			t.Errorf("%.20s: %v", lines, err)
		}
	}
}

func TestColumnsAndDatesAgreeWithAnotherLibrary(t *testing.T) {
	for column := 1; column <= records.MaxColumns; column++ {
		want, err := excelize.ColumnNumberToName(column)
		must(t, err)
		if back, _, err := positionOf(want + "7"); columnLetters(column) != want || back != column {
			t.Fatalf("column %d is %s, want %s, which is column %d: %v", column, columnLetters(column), want, back, err)
		}
	}
	for _, name := range []string{"$b$7", "b1048576", "", "B", "7", "B0", "B-1", "B7x", "B1048577", "XFE1", "Ä1", "[1", strings.Repeat("Z", 40) + "1"} {
		want, _, wantErr := excelize.CellNameToCoordinates(name)
		if got, _, err := positionOf(name); (err == nil) != (wantErr == nil) || (err == nil && got != want) {
			t.Errorf("%q is in column %d (%v), want %d (%v)", name, got, err, want, wantErr)
		}
	}
	for _, day := range []int{0, 1, 59, 60, 61, 62, 45_322, lastDay} {
		for _, from1904 := range []bool{false, true} {
			want, err := excelize.ExcelDateToTime(float64(day), from1904)
			if got := dateOf(day, from1904); !got.Equal(want) || err != nil {
				t.Errorf("day %d, from 1904 %t: %v, want %v: %v", day, from1904, got, want, err)
			}
		}
	}
}

// Excel's strict format has other names for its schemas.
func TestStrictWorkbook(t *testing.T) {
	const main = `<workbook xmlns="http://purl.oclc.org/ooxml/spreadsheetml/main" xmlns:r="http://purl.oclc.org/ooxml/officeDocument/relationships">` +
		`<sheets><sheet name="S" sheetId="4" r:id="rId1"/></sheets></workbook>`
	if got, _, err := read(records.XLSX, withPart(t, mustWrite(t, records.XLSX, `{"a":1}`), mainPart, main, 0), records.ReaderOptions{}); got != `{"a":1}`+"\n" {
		t.Errorf("%s%v", got, err)
	}
}

func TestRefusalNamesTheOtherSheets(t *testing.T) {
	book := excelize.NewFile()
	_, err := book.NewSheet("Data")
	must(t, err, book.SetSheetRow("Sheet1", "A1", &[]any{"Report", "Author"}), book.SetSheetRow("Sheet1", "A2", &[]any{"May", "Ada"}),
		book.SetCellValue("Data", "A1", "n"), book.SetCellValue("Data", "A2", 7))
	number := &records.Type{Kind: records.Integer, Name: "int"}
	row := &records.Type{Kind: records.Struct, Name: "Row", Fields: []records.Field{{Name: "N", Type: number}}}
	if got, _, err := read(records.XLSX, bytesOf(t, book), records.ReaderOptions{Type: row}); got != `{"N":7}`+"\n" {
		t.Errorf("the sheet with the column: %s%v", got, err)
	}
	_, _, err = read(records.XLSX, bytesOf(t, book), records.ReaderOptions{Type: number})
	if err == nil || !strings.Contains(err.Error(), `--sheet chooses one of "Sheet1", "Data"`) {
		t.Errorf("for a number: %v", err)
	}
}
