package tablefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// writeOutputs returns a file with the outputs of a command.
func writeOutputs(t rapid.TB, f records.Format, outputs ...string) ([]byte, Changes) {
	table, err := records.NewTable()
	must(t, err)
	defer table.Close()
	must(t, table.Declare(&records.Schema{Kind: records.String, Printed: true}, f))
	for _, out := range outputs {
		_, err := fmt.Fprintf(table, "%q\n", out)
		must(t, err)
	}
	return fileOfTable(t, f, table)
}

// A spreadsheet shows each output as it was printed, and can add up those that are numbers.
func TestOutputsInAWorkbook(t *testing.T) {
	numbers, texts := []string{"9", "-10", "0", "0.25", "2.0", "100"}, []string{"3.10", "007", "12e3", "+1", "1234567890123456", "NaN", "1 "}
	outputs := slices.Concat(numbers, texts)
	file, changes := writeOutputs(t, records.XLSX, outputs...)
	book, err := excelize.OpenReader(bytes.NewReader(file))
	must(t, err)
	want := ""
	for i, out := range outputs {
		cell := fmt.Sprint("A", i+2)
		shown, _ := book.GetCellValue("Sheet1", cell)
		kind, _ := book.GetCellType("Sheet1", cell)
		if isNumber := kind == excelize.CellTypeUnset; shown != out || isNumber != (i < len(numbers)) {
			t.Errorf("%q is %q with the type %v", out, shown, kind)
		}
		want += strconv.Quote(out) + "\n"
	}
	got, _, err := read(records.XLSX, file, records.ReaderOptions{Type: &records.Type{Kind: records.String}})
	if got != want || err != nil || changes.LastZeros != 1 || changes.LongNumbers.Values != 1 {
		t.Errorf("%s%v, %+v", got, err, changes)
	}
}

func TestOutputsInAParquetFile(t *testing.T) {
	for outputs, want := range map[string]string{
		"9 -10":                 "INT64 9 -10",
		"9 0.25 1e-05":          "DOUBLE 9 0.25 0.00001",
		"9 3.10":                `STRING "9" "3.10"`,
		"9 NA":                  `STRING "9" "NA"`,
		"0.5 12345678901234567": `STRING "0.5" "12345678901234567"`,
		"a":                     `STRING "a"`,
		"":                      "STRING",
	} {
		file, changes := writeOutputs(t, records.Parquet, strings.Fields(outputs)...)
		lines, _, err := read(records.Parquet, file, records.ReaderOptions{})
		must(t, err)
		got := strings.Join(strings.Fields(storedTypes(t, file)+" "+lines), " ")
		if told := changes.Printed != nil; got != "value "+want || told != strings.Contains(outputs, " ") {
			t.Errorf("%s: %s, %+v", outputs, got, changes)
		}
	}
}

// storedColumns returns the values of the plain columns of a Parquet file, as another program reads
// them.
func storedColumns(t rapid.TB, file []byte) map[string][]string {
	r := parquet.NewReader(bytes.NewReader(file))
	paths, columns := r.Schema().Columns(), map[string][]string{}
	for range r.NumRows() {
		rows := make([]parquet.Row, 1)
		if n, err := r.ReadRows(rows); n != 1 {
			t.Fatal(err)
		}
		for _, v := range rows[0] {
			if path := paths[v.Column()]; len(path) == 1 {
				columns[path[0]] = append(columns[path[0]], v.String())
			}
		}
	}
	return columns
}

// Each key of a map has a column, and farm reads the maps back.
func TestColumnForEachKey(t *testing.T) {
	sig := declaredFunction(t, "func() map[string]int")
	keys := rapid.SampledFrom([]string{"a", "A", "b c", "", "value", "value_"})
	rapid.Check(t, func(t *rapid.T) {
		results := rapid.SliceOfN(rapid.Ptr(rapid.MapOf(keys, rapid.Int()), true), 1, 5).Draw(t, "results")
		var lines []string
		want := map[string][]string{}
		for i, result := range results {
			line, err := json.Marshal(result)
			must(t, err)
			lines = append(lines, string(line))
			if result == nil {
				continue
			}
			for key, n := range *result {
				if want[key] == nil {
					want[key] = slices.Repeat([]string{"<null>"}, len(results))
				}
				want[key][i] = strconv.Itoa(n)
			}
		}
		file, _ := writeResults(t, records.Parquet, sig, lines...)
		if got := storedColumns(t, file); !maps.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%v, want %v", got, want)
		}
		if got, _, err := read(records.Parquet, file, records.ReaderOptions{}); got != strings.Join(lines, "\n")+"\n" {
			t.Fatalf("%s%v, want %s", got, err, lines)
		}
	})
}

// The next job can take the parts of a result by their names, or the whole result by the name
// value.
func TestWorkChoosesPartsOrTheWhole(t *testing.T) {
	number := records.Type{Kind: records.Integer, Bits: 64}
	lists, _ := writeResults(t, records.Parquet, declaredFunction(t, "func() []int"), "[1,2]")
	objects, _ := writeResults(t, records.Parquet, declaredFunction(t, "func() map[string]int"), `{"a":1,"b":2}`)
	if got, want := storedTypes(t, lists), "column1 INT64, column2 INT64, value[] INT64"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	byName := commandWith("value")
	byName.Command, byName.Type = mentionsAll{}, &records.Type{Kind: records.Map, Elem: &records.Type{}}
	for want, got := range map[string]string{
		`{"A":1,"B":2}`:           readAt("t.parquet", objects, records.ReaderOptions{Type: structWith(number, "A", "B")}),
		`{"Value":[1,2]}`:         readAt("t.parquet", lists, records.ReaderOptions{Type: structWith(records.Type{Kind: records.List, Elem: &number}, "Value")}),
		`{"value":{"a":1,"b":2}}`: readAt("t.parquet", objects, byName),
	} {
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	large := `["` + strings.Repeat("x", 1500) + `"]` // readAt allows 2000 bytes
	file, _ := writeResults(t, records.Parquet, declaredFunction(t, "func() []string"), large)
	if got := readAt("t.parquet", file, records.ReaderOptions{}); got != large {
		t.Errorf("a large list: %.100s", got)
	}
}

// mentionsAll is a command that names every column.
type mentionsAll struct{ records.Command }

func (mentionsAll) Mentions(string) bool { return true }

func TestPartsBesideInputs(t *testing.T) {
	sig := declaredFunction(t, "func([]int) map[string]bool")
	b, err := records.NewResultTable()
	must(t, err)
	defer b.Close()
	must(t, b.Declare(records.InputSchema(sig), records.ResultSchema(sig), records.Parquet))
	must(t, b.Add(json.RawMessage("[1]"), json.RawMessage(`{"Error":true,"ok":false}`), ""))
	table, err := b.Table()
	must(t, err)
	defer table.Close()
	file, changes := fileOfTable(t, records.Parquet, table)
	const want = "input1 INT64, input[] INT64, result_Error BOOLEAN, ok BOOLEAN, result:key STRING, result:value BOOLEAN, error STRING"
	if got := storedTypes(t, file); got != want || len(changes.Renamed) != 1 {
		t.Errorf("%s, %+v", got, changes)
	}
	const advice = "as in {result}"
	whole, chosen := readAt("t.parquet", file, commandWith()), readAt("t.parquet", file, commandWith("result"))
	if !strings.Contains(whole, advice) || strings.Contains(chosen, advice) {
		t.Errorf("a command that takes whole rows gets\n%s\nand one that names a column\n%s", whole, chosen)
	}
}

// Maps with too many different keys are still written.
func TestTooManyParts(t *testing.T) {
	for name, rows := range map[string]int{"columns": records.MaxColumns + 1, "empty cells": 7100} {
		var results []string
		for i := range rows {
			results = append(results, fmt.Sprintf(`{"k%d":1}`, i))
		}
		file, changes := writeResults(t, records.Parquet, declaredFunction(t, "func() map[string]int"), results...)
		if got := storedTypes(t, file); got != "value:key STRING, value:value INT64" || !slices.Equal(changes.OnlyWhole, []string{"value"}) {
			t.Errorf("too many %s: %.100s, %+v", name, got, changes)
		}
	}
}

// The user hears of a zone, and of a further column that the work has not asked for.
func TestRulesOfAParquetFile(t *testing.T) {
	type row struct {
		At int64 `parquet:",timestamp(millisecond)"`
	}
	inZone := func(zone string) []byte {
		return parquetOf(t, []row{{0}}, parquet.KeyValueMetadata("pandas", `{"columns":[{"field_name":"At","metadata":{"timezone":"`+zone+`"}}]}`))
	}
	for _, c := range []struct {
		path, zone string
		o          records.ReaderOptions
		want       string
	}{
		{"t.parquet", "UTC", commandWith(), `{"At":"1970-01-01T00:00:00Z"} []`},
		{"t.parquet", "+01:00", commandWith(), `{"At":"1970-01-01T01:00:00+01:00"} [farm reads times in their zone "+01:00", and not in UTC]`},
		{"y=1/t.parquet", "UTC", commandWith(), `{"At":"1970-01-01T00:00:00Z","y":1} [each row gets the further column "y" from the name of a folder]`},
		{"y=1/t.parquet", "UTC", commandWith("At", "y"), `{"At":"1970-01-01T00:00:00Z","y":1} []`},
	} {
		c.o.MaxRecord, c.o.Sources = testMaxRecord, map[records.Format]records.OpenSource{records.Parquet: OpenParquet}
		r, err := records.NewReader(bytes.NewReader(inZone(c.zone)), c.path, c.o)
		must(t, err)
		record, err := r.Next()
		must(t, err)
		if got := fmt.Sprintf("%s %s", record.JSON, r.Rules()); got != c.want {
			t.Errorf("%s\nwant %s", got, c.want)
		}
		must(t, r.Close())
	}
}
