package tablefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// A function gets the results of another one unchanged from each kind of table. The oracle is
// encoding/json.
func TestResultsReturnAsInputs(t *testing.T) {
	pieces := []string{"a", "é", " ", ",", ";", "\t", "|", `"`, "'", "\n", "\r\n", "#", "# ", "=1+1", "-O2", "@", "007", "1.125", "NA", "null", "[1]", "Total", "V"}
	text := rapid.Map(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 3), func(p []string) string { return strings.Join(p, "") })
	duration := rapid.Map(rapid.Int64(), func(n int64) time.Duration { return time.Duration(n) })
	number := rapid.OneOf(rapid.Float64(), rapid.Map(rapid.IntRange(-9999, 9999), func(n int) float64 { return float64(n) / 1000 }))
	moment := rapid.Map(rapid.Int64Range(-6e13, 25e13), func(n int64) time.Time { return time.UnixMilli(n).UTC() })
	returns(t, text)
	returns(t, rapid.Ptr(text, true))
	returns(t, duration)
	returns(t, rapid.Ptr(duration, true))
	returns(t, number)
	returns(t, rapid.Int64())
	returns(t, rapid.Bool())
	returns(t, moment)
	returns(t, rapid.SliceOfN(rapid.Byte(), 1, 2)) // without padding, base64 cannot be told from a word
	returns(t, rapid.SliceOfN(text, 0, 2))
	returns(t, rapid.SliceOfN(duration, 0, 2))
	returns(t, rapid.MapOfN(text, number, 0, 2))
}

// returns checks rows that have a generated value beside a name.
func returns[T any](t *testing.T, value *rapid.Generator[T]) {
	type row struct {
		Name string
		V    T
	}
	name := reflect.TypeFor[T]().String()
	sig := declaredFunction(t, "func() struct{ Name string; V "+name+" }")
	t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
		var results []string
		for i, v := range rapid.SliceOfN(value, 1, 4).Draw(t, "values") {
			j, err := json.Marshal(row{fmt.Sprint("row", i), v})
			must(t, err)
			results = append(results, string(j))
		}
		f := rapid.SampledFrom([]records.Format{records.CSV, records.TSV, records.XLSX, records.Parquet}).Draw(t, "format")
		file, _ := writeResults(t, f, sig, results...)
		got, _, err := read(f, file, records.ReaderOptions{Type: records.TypeOf(sig.Results().At(0).Type())})
		if err != nil || !slices.Equal(asGoReads(t, reflect.TypeFor[row](), got), results) {
			t.Fatalf("%.200q gives\n%s%v\nwant %s", file, got, err, results)
		}
	}))
}

func TestDurationsAreWrittenWithTheirUnit(t *testing.T) {
	sig := declaredFunction(t, "func() struct{ Took time.Duration }")
	const result = `{"Took":90500000000}`
	if file, _ := writeResults(t, records.CSV, sig, result); string(file) != "Took\n1m30.5s\n" {
		t.Errorf("the CSV file is %q", file)
	}
	file, _ := writeResults(t, records.XLSX, sig, result)
	if got, _, err := read(records.XLSX, file, records.ReaderOptions{}); got != result+"\n" {
		t.Errorf("without a type: %s%v", got, err)
	}
	book, err := excelize.OpenReader(bytes.NewReader(file))
	must(t, err)
	if got, err := book.GetCellValue("Sheet1", "A2"); got != "1m30.5s" {
		t.Errorf("the cell is %q: %v", got, err)
	}
	o := records.ReaderOptions{Type: records.TypeOf(sig.Results().At(0).Type())}
	must(t, book.SetCellValue("Sheet1", "A2", 30))
	if got, _, err := read(records.XLSX, bytesOf(t, book), o); err == nil || !strings.Contains(err.Error(), "has no unit") {
		t.Errorf("a number that the user has typed: %s%v", got, err)
	}
	// Earlier releases stored the nanoseconds like any other integer.
	old, _ := writeResults(t, records.XLSX, declaredFunction(t, "func() struct{ Took int64 }"), result)
	if got, _, err := read(records.XLSX, old, o); got != result+"\n" {
		t.Errorf("a workbook with nanoseconds: %s%v", got, err)
	}
}
