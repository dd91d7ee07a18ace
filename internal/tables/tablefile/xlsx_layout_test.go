package tablefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"farm/internal/tables/records"
)

// bookWith returns a workbook whose rows are separated by spaces, and whose cells by commas.
func bookWith(t *testing.T, rows string) *excelize.File {
	book := excelize.NewFile()
	for i, row := range strings.Fields(rows) {
		for j, text := range strings.Split(row, ",") {
			if text != "" {
				must(t, book.SetCellValue("Sheet1", fmt.Sprint(columnLetters(j+1), i+1), text))
			}
		}
	}
	return book
}

// rowsOf returns the rows of a workbook in the notation of bookWith, and their marks.
func rowsOf(t *testing.T, file []byte) (rows string, marks []records.RowMarks) {
	source, err := OpenXLSX(bytes.NewReader(file), int64(len(file)), records.SourceOptions{MaxRecord: testMaxRecord})
	must(t, err)
	defer source.Close()
	for {
		cells, _, err := source.Next()
		if errors.Is(err, io.EOF) {
			return strings.TrimSpace(rows), marks
		}
		must(t, err)
		var texts []string
		for _, c := range cells {
			texts = append(texts, c.Text)
		}
		rows, marks = rows+" "+strings.Join(texts, ","), append(marks, source.(records.MarkingSource).Marks())
	}
}

func TestMergedCellsHaveTheirValue(t *testing.T) {
	for _, c := range []struct{ rows, ranges, want string }{
		{"r,s north,a ,b south,c ,d x,e", "A4:A5 A2:A3", "r,s north,a north,b south,c south,d x,e"},
		{"a,b,c 1,x, 2,, 3,y,z", "B2:C3", "a,b,c 1,x,x 2,x,x 3,y,z"},
		{"Title a,b 1,2 Part 3,4", "A1:B1 A4:B4", "Title a,b 1,2 Part, 3,4"},
		{"wide,,n x,,1", "A1:B1 A2:B2", "wide,,n x,,1"},
	} {
		book := bookWith(t, c.rows)
		for _, name := range strings.Fields(c.ranges) {
			first, last, _ := strings.Cut(name, ":")
			must(t, book.MergeCell("Sheet1", first, last))
		}
		if got, _ := rowsOf(t, bytesOf(t, book)); got != c.want {
			t.Errorf("%s with %s: %s, want %s", c.rows, c.ranges, got, c.want)
		}
	}
}

func TestSkipToFindsAWordAtEachOffset(t *testing.T) {
	for n := range 50 {
		r := bufio.NewReaderSize(strings.NewReader(strings.Repeat("x", n)+"word!"), 16)
		must(t, skipTo(r, []byte("word")))
		if rest, _ := io.ReadAll(r); string(rest) != "word!" {
			t.Errorf("after %d bytes: %q", n, rest)
		}
	}
}

func TestTotalsAreKnownByTheirFormulas(t *testing.T) {
	for formula, want := range map[string]bool{
		"SUM(B2:B4)": true, "ROUND(AVERAGE($B$2:B4),2)": true, "B2+B3+B4": true, "SUBTOTAL(109,Sales[Amount])": true, "SUM([Amount])": true,
		"B4+1": false, "B4+A5": false, "SUM(A$2:A5)": false, "SUM(Q1!B2:B4)": false, "LOG10(B4)": false, "": false,
		"ABS([@Amount])": false, "ABS(Sales[[#This Row],[Amount]])": false, "A5/SUM(Sales[Amount])": false,
	} {
		if got := isTotal(formula, 2, 5); got != want {
			t.Errorf("%s in B5: %t", formula, got)
		}
	}
}

func TestMarksOfRows(t *testing.T) {
	const rows = `<worksheet><sheetData><row><c><v>1</v></c></row><row hidden="1"><c><v>2</v></c></row>` +
		`<row hidden="1" outlineLevel="1"><c><v>3</v></c></row><row><c><f>SUM(A1:A3)</f><v>6</v></c></row></sheetData></worksheet>`
	_, got := rowsOf(t, withPart(t, bytesOf(t, excelize.NewFile()), sheetPart, rows, 0))
	if want := []records.RowMarks{{}, {IsHidden: true}, {}, {IsTotal: true}}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
