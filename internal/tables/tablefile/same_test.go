package tablefile

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// parameter returns the description of a type in Go syntax, in which Time stands for time.Time.
func parameter(t rapid.TB, goType string) *records.Type {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", "package time\ntype Time struct{}\ntype T = "+goType, 0)
	must(t, err)
	pkg, err := (&types.Config{}).Check("time", fset, []*ast.File{file}, nil)
	must(t, err)
	return records.TypeOf(pkg.Scope().Lookup("T").Type())
}

// trial is a row of a generated table.
type trial struct {
	ID      int64      `json:"id" parquet:"id"`
	Name    string     `json:"name" parquet:"name"`
	Minutes *float64   `json:"duration_min" parquet:"duration_min,optional"`
	Day     time.Time  `json:"day" parquet:"day,timestamp(millisecond)"`
	Probes  []trialLog `json:"probes" parquet:"probes,list"`
}

type trialLog struct {
	Level *float64 `json:"top_level" parquet:"top_level,optional"`
	On    string   `json:"on" parquet:"on"`
}

// savedTrials returns a table as other programs and as farm save it, by the names of the files. The
// other programs get spaces around the texts.
func savedTrials(t *rapid.T, rows []trial) map[string][]byte {
	space := rapid.SampledFrom([]string{"", " ", "\u00a0 "})
	header := []string{"id", "name" + space.Draw(t, "space"), space.Draw(t, "space") + "duration_min", "day", "probes"}
	var text, columns bytes.Buffer
	var lines strings.Builder
	table, book := csv.NewWriter(&text), excelize.NewFile()
	must(t, table.Write(header), book.SetSheetRow("Sheet1", "A1", &header))
	var spaced []trial
	for i, r := range rows {
		must(t, json.NewEncoder(&lines).Encode(r))
		probes, err := json.Marshal(r.Probes)
		r.Name += space.Draw(t, "space")
		cells := []any{r.ID, r.Name, nil, r.Day, string(probes)}
		texts := []string{fmt.Sprint(r.ID), r.Name, "", r.Day.Format(time.DateTime), string(probes)}
		if r.Minutes != nil {
			cells[2], texts[2] = *r.Minutes, fmt.Sprintf("%.2f", *r.Minutes)
		}
		if strings.TrimSpace(r.Name) == "" { // the writer of CSV would put it in quotation marks
			texts[1] = ""
		}
		must(t, err, table.Write(texts), book.SetSheetRow("Sheet1", fmt.Sprint("A", i+2), &cells))
		spaced = append(spaced, r)
	}
	table.Flush()
	sheet, err := book.WriteToBuffer()
	must(t, err, parquet.Write(&columns, spaced))
	return map[string][]byte{
		"other.csv": bytes.Replace(text.Bytes(), []byte(`"`+header[2]+`"`), []byte(header[2]), 1), "other.xlsx": sheet.Bytes(), "other.parquet": columns.Bytes(),
		"own.xlsx": mustWrite(t, records.XLSX, lines.String()), "own.parquet": mustWrite(t, records.Parquet, lines.String()),
	}
}

// A table gives the same records in each format, whoever wrote it, and a missing number never
// becomes 0.
func TestEveryFormatGivesTheSameRecords(t *testing.T) {
	type probe struct {
		TopLevel *float64
		On       time.Time
	}
	type record struct {
		ID, Name    string
		DurationMin *float64
		Day         time.Time
		Probes      []probe
	}
	number := rapid.SampledFrom([]*float64{nil, new(-999.0), new(0.0), new(0.25), new(-7.5), new(1200.0), new(3.0), new(41.75)})
	moment := rapid.Map(rapid.Int64Range(0, 4e9), func(n int64) time.Time { return time.Unix(n, 0).UTC() })
	present := func(f *float64) *float64 {
		if f == nil || *f == -999 {
			return nil
		}
		return f
	}
	rapid.Check(t, func(t *rapid.T) {
		outer, inner := rapid.SampledFrom([]string{"*", "*", ""}).Draw(t, "outer"), rapid.SampledFrom([]string{"*", "*", ""}).Draw(t, "inner")
		var rows []trial
		var want []record
		refused := false
		for range rapid.IntRange(1, 3).Draw(t, "rows") {
			r := trial{rapid.Int64Range(0, 1e12).Draw(t, "id"), rapid.SampledFrom([]string{"ann", "007", "x y", "NA", ""}).Draw(t, "name"), number.Draw(t, "minutes"), moment.Draw(t, "day"), []trialLog{}}
			w := record{fmt.Sprint(r.ID), strings.TrimPrefix(r.Name, "NA"), present(r.Minutes), r.Day, []probe{}}
			refused = refused || outer == "" && w.DurationMin == nil
			for range rapid.IntRange(0, 2).Draw(t, "probes") {
				level, on := number.Draw(t, "level"), moment.Draw(t, "on").Truncate(24*time.Hour)
				r.Probes, w.Probes = append(r.Probes, trialLog{level, on.Format(time.DateOnly)}), append(w.Probes, probe{present(level), on})
				refused = refused || inner == "" && present(level) == nil
			}
			rows, want = append(rows, r), append(want, w)
		}
		o := records.ReaderOptions{Missing: []string{"NA", "-999"}}
		o.Type = parameter(t, "struct{ ID, Name string; DurationMin "+outer+"float64; Day Time; Probes []struct{ TopLevel "+inner+"float64; On Time } }")
		files := savedTrials(t, rows)
		for _, name := range []string{"other.csv", "other.xlsx", "other.parquet", "own.xlsx", "own.parquet"} {
			_, format, _ := strings.Cut(name, ".")
			lines, _, err := read(records.Format(format), files[name], o)
			if refused {
				if err == nil || !strings.Contains(err.Error(), "use *float64") {
					t.Fatalf("%s has a missing number: %s%v", name, lines, err)
				}
				continue
			}
			var got []record
			must(t, err, json.Unmarshal([]byte("["+strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",")+"]"), &got))
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("%s gives\n%swant %+v", name, lines, want)
			}
		}
	})
}

// outcomeOf returns the records of a file, separated by spaces, and then its notes or its error.
func outcomeOf(f records.Format, file []byte, o records.ReaderOptions) string {
	lines, notes, err := read(f, file, o)
	if err != nil {
		notes = err.Error()
	}
	return strings.ReplaceAll(lines, "\n", " ") + "| " + notes
}

func wantOutcome(t *testing.T, got, lines, message string) {
	t.Helper()
	said, ok := strings.CutPrefix(got, strings.TrimLeft(lines+" | ", " "))
	if !ok || !strings.Contains(said, message) || message == "" && said != "" {
		t.Errorf("%s\nwant %s and the message %q", got, lines, message)
	}
}

// wholeRow is a command that takes all values of a row.
type wholeRow struct{ records.Command }

func (wholeRow) Mentions(string) bool { return false }

func TestOwnFilesFollowTheRulesOfCells(t *testing.T) {
	for _, f := range formats {
		for _, c := range []struct{ lines, goType, want, message string }{
			{`{"a":1,"b":2}` + "\n" + `{"a":3}`, "struct{ A, B int }", `{"A":1,"B":2}`, "use *int"},
			{`{"a":1,"b":2}` + "\n" + `{"a":3}`, "struct{ A, B int `json:\",omitempty\"` }", `{"A":1,"B":2} {"A":3}`, ""},
			{`{"a":1}` + "\nnull", "struct{ A int }", `{"A":1}`, "has no values"},
			{"1\nnull", "int", "1", "has no values"},
			{"[1,null,2]", "[]int", "", "use *int"},
			{`{" a":" x ","b":"aGk=","c":""}`, "struct{ A string; B []byte; C *string }", `{"A":" x ","B":"aGk=","C":""}`, ""},
			{`{"a":1,"b":2}` + "\n" + `{"b":3}`, "", `{"a":1,"b":2} {"a":null,"b":3}`, ""},
		} {
			o := records.ReaderOptions{Command: wholeRow{}}
			if c.goType != "" {
				o = records.ReaderOptions{Type: parameter(t, c.goType)}
			}
			wantOutcome(t, outcomeOf(f, mustWrite(t, f, c.lines), o), c.want, c.message)
		}
	}
}

func TestFormattedRowsBelowOwnTable(t *testing.T) {
	book, err := excelize.OpenReader(bytes.NewReader(mustWrite(t, records.XLSX, `{"a":[1]}`+"\nnull\n{}\n")))
	must(t, err)
	bold, err := book.NewStyle(&excelize.Style{Font: &excelize.Font{Bold: true}})
	must(t, err, book.SetRowHeight("Sheet1", 5, 30), book.SetCellStyle("Sheet1", "A6", "A6", bold), book.SetCellValue("Sheet1", "C2", "check"))
	wantOutcome(t, outcomeOf(records.XLSX, bytesOf(t, book), records.ReaderOptions{}), `{"a":[1]} null {}`, "")
}

func TestRemarkFarDownInASheet(t *testing.T) {
	book, long := excelize.NewFile(), strings.Repeat("x", 30_000)
	for i, row := range [][]any{{"name", "n"}, {long, 1}, {long, 2}, {long, 3}, {"a", 4, nil, "check"}, {nil, nil, "again"}} {
		must(t, book.SetSheetRow("Sheet1", fmt.Sprint("A", i+1), &row))
	}
	file := bytesOf(t, book)
	wantOutcome(t, outcomeOf(records.XLSX, file, records.ReaderOptions{Type: parameter(t, "struct{ N int }")}), `{"N":1} {"N":2} {"N":3} {"N":4}`, "")
	if _, _, err := read(records.XLSX, file, records.ReaderOptions{Type: parameter(t, "[]string")}); err == nil || !strings.Contains(err.Error(), "row 5 has 4 columns") {
		t.Errorf("for a list: %v", err)
	}
}

func TestSpacesAroundTexts(t *testing.T) {
	type row struct {
		A string `parquet:"a "`
	}
	var file bytes.Buffer
	must(t, parquet.Write(&file, []row{{" x"}, {" y\n"}}))
	wantOutcome(t, outcomeOf(records.Parquet, file.Bytes(), records.ReaderOptions{}), `{"a":"x"} {"a":" y\n"}`, "--keep-spaces")
	wantOutcome(t, outcomeOf(records.Parquet, file.Bytes(), records.ReaderOptions{KeepSpaces: true}), `{"a ":" x"} {"a ":" y\n"}`, "")
}

func TestNumberFormatsCount(t *testing.T) {
	const moment = 45322 + (18*3600+1.5)/86400
	for _, c := range []struct {
		code         string
		value        float64
		goType, want string
	}{
		{"00000", 2134, "string", `"02134"`}, {"00000", 2134, "any", `"02134"`}, {"00000", 12345, "any", `"12345"`}, {"00000", 2134, "int", "2134"},
		{"000", 1234, "string", `"1234"`}, {"000", -7, "string", `"-007"`}, {"00.00", 1.5, "string", `"01.50"`}, {"00.0", 1.25, "string", `"01.25"`},
		{`000\-0000`, 12345, "string", `"001-2345"`}, {`[Red]"S"000;@`, 7, "string", `"S007"`}, {"#00", 7, "string", `"07"`},
		{"0.00", 1.5, "any", "1.5"}, {"00%", 0.05, "any", "0.05"}, {`00.0" kg"`, 2, "any", "2"}, {"#,000", 7, "any", "7"},
		{"h:mm", moment, "string", `"18:00:01.5"`}, {"mm:ss.0", moment, "any", `"18:00:01.5"`}, {"h:mm", moment, "Time", `"2024-01-31T18:00:01.5Z"`},
		{"h:mm AM/PM", 0.25, "string", `"06:00:00"`}, {"[h]:mm", 1.5, "string", `"36:00:00"`}, {"[h]:mm", -0.5, "string", `"-12:00:00"`},
	} {
		book := excelize.NewFile()
		style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &c.code})
		must(t, err, book.SetCellValue("Sheet1", "A1", "v"), book.SetCellValue("Sheet1", "A2", c.value), book.SetCellStyle("Sheet1", "A2", "A2", style))
		says := ""
		gainsZeros := c.goType == "any" && c.want == `"02134"`
		if gainsZeros || c.want == `"18:00:01.5"` {
			says = "that the sheet shows"
		}
		wantOutcome(t, outcomeOf(records.XLSX, bytesOf(t, book), records.ReaderOptions{Type: parameter(t, "struct{ V "+c.goType+" }")}), `{"V":`+c.want+"}", says)
	}
}
