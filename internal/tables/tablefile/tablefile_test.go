package tablefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/tables/codecs"
	"farm/internal/tables/records"
	"farm/internal/testutil/tier"
)

var formats = []records.Format{records.XLSX, records.Parquet}

const testMaxRecord = 1 << 20

// write returns JSON Lines as a file.
func write(t rapid.TB, f records.Format, lines string) ([]byte, error) {
	t.Helper()
	table, err := records.NewTable()
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	for line := range strings.Lines(lines) {
		if _, err := table.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	var file bytes.Buffer
	if f == records.XLSX {
		_, err = WriteXLSX(&file, table)
	} else {
		_, err = WriteParquet(&file, table)
	}
	return file.Bytes(), err
}

func mustWrite(t rapid.TB, f records.Format, lines string) []byte {
	t.Helper()
	file, err := write(t, f, lines)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// read returns the records of a file as JSON Lines, and the notes of the reader.
func read(f records.Format, file []byte, o records.ReaderOptions) (lines, notes string, err error) {
	o.MaxRecord, o.Sources = testMaxRecord, map[records.Format]records.OpenSource{records.XLSX: OpenXLSX, records.Parquet: OpenParquet}
	o.Codecs = codecs.All{}
	r, err := records.NewReader(bytes.NewReader(file), "t."+string(f), o)
	if err != nil {
		return "", "", err
	}
	defer r.Close()
	var out strings.Builder
	for {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out.String(), strings.Join(r.Notes(), "\n"), nil
		}
		if err != nil {
			return out.String(), "", err
		}
		fmt.Fprintf(&out, "%s\n", record.JSON)
	}
}

// values returns JSON Lines in a form in which equal values are deeply equal.
func values(t rapid.TB, lines string) (all []any) {
	var exact func(v any) any
	exact = func(v any) any {
		switch v := v.(type) {
		case json.Number:
			r, _ := new(big.Rat).SetString(string(v))
			return json.Number(r.RatString())
		case []any:
			for i := range v {
				v[i] = exact(v[i])
			}
		case map[string]any:
			for key := range v {
				v[key] = exact(v[key])
			}
		}
		return v
	}
	d := json.NewDecoder(strings.NewReader(lines))
	d.UseNumber()
	for d.More() {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatalf("%s: %v", lines, err)
		}
		all = append(all, exact(v))
	}
	return all
}

var someText = rapid.Custom(func(t *rapid.T) string {
	pieces := []string{"a", "é", "😀", " ", "\n", "\r", "\t", "\x00", "\x01", "\ufffe", "<", "&", "]]>", `"`, "=1+1", "-", "@", "007", "1.125", "_x0041", "_x005F", "_",
		"NaN", "-Inf", "null", "true", "[1]", "Total", "value", "column1", "column2", "farm_record", ".", ","}
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 3).Draw(t, "pieces"), "")
})

// valueKinds generate the values of the kinds of columns.
var valueKinds = []*rapid.Generator[any]{
	someText.AsAny(), rapid.Bool().AsAny(), rapid.Int64().AsAny(), rapid.Uint64().AsAny(), rapid.Float64().AsAny(),
	rapid.OneOf(rapid.Float64().AsAny(), rapid.Int64().AsAny(), rapid.SampledFrom([]any{"NaN", "+Inf"})),
	rapid.SampledFrom([]any{json.Number("123456789012345678901234567890"), json.Number("0.12345678901234567890123"), json.Number("1e400"), json.Number("1e-400"), json.Number("1.50")}),
	rapid.SliceOfN(someText, 0, 2).AsAny(), rapid.MapOfN(someText, rapid.Float64(), 0, 2).AsAny(),
}

// someResults generates JSON Lines: regular tables, and those whose keys, types and shapes vary.
var someResults = rapid.Custom(func(t *rapid.T) string {
	names := rapid.SliceOfNDistinct(someText, 0, 4, rapid.ID).Draw(t, "names")
	kinds := rapid.SliceOfN(rapid.SampledFrom(append(valueKinds, rapid.OneOf(valueKinds...))), 4, 4).Draw(t, "kinds")
	shapes := rapid.SliceOfN(rapid.SampledFrom([]string{"object", "object", "list", "value", "null"}), 1, 3).Draw(t, "shapes")
	gaps := rapid.SliceOfN(rapid.SampledFrom([]string{"", "", "null", "absent"}), 1, 3).Draw(t, "gaps")
	var lines strings.Builder
	for range rapid.IntRange(0, 6).Draw(t, "rows") {
		object, list := map[string]any{}, []any{}
		for i, name := range names {
			switch rapid.SampledFrom(gaps).Draw(t, "gap") {
			case "":
				object[name] = kinds[i].Draw(t, "value")
			case "null":
				object[name] = nil
			default:
				continue
			}
			list = append(list, object[name])
		}
		record := map[string]any{"object": object, "list": list, "value": kinds[0].Draw(t, "value")}[rapid.SampledFrom(shapes).Draw(t, "shape")]
		if err := json.NewEncoder(&lines).Encode(record); err != nil {
			t.Fatal(err)
		}
	}
	return lines.String()
})

// farm gets the same records from each file that it wrote, without options and without remarks.
func TestWrittenFilesAreRead(t *testing.T) {
	for _, f := range formats {
		t.Run(string(f), rapid.MakeCheck(func(t *rapid.T) {
			want := someResults.Draw(t, "results")
			got, notes, err := read(f, mustWrite(t, f, want), records.ReaderOptions{})
			if err != nil || notes != "" || !reflect.DeepEqual(values(t, got), values(t, want)) {
				t.Fatalf("read\n%s%v %s", got, err, notes)
			}
		}))
	}
}

// The file of a job without inputs has no records for any function.
func TestFilesWithoutRows(t *testing.T) {
	row := &records.Type{Kind: records.Struct, Fields: []records.Field{{Name: "N", Type: &records.Type{Kind: records.Integer}}}}
	for _, f := range formats {
		if got, _, err := read(f, mustWrite(t, f, ""), records.ReaderOptions{Type: row}); got != "" || err != nil {
			t.Errorf("%s: %s%v", f, got, err)
		}
	}
}

// A file that is cut or has a wrong byte gives an error or its records, and never other ones.
func TestDamagedFiles(t *testing.T) {
	var want strings.Builder
	for i := range 50 {
		fmt.Fprintf(&want, `{"n":%d,"s":"text %d"}`+"\n", i, i)
	}
	for _, f := range formats {
		sound := mustWrite(t, f, want.String())
		t.Run(string(f), rapid.MakeCheck(func(t *rapid.T) {
			file, at := bytes.Clone(sound), rapid.IntRange(0, len(sound)-1).Draw(t, "at")
			cut := rapid.Bool().Draw(t, "cut")
			file[at] ^= byte(rapid.IntRange(1, 255).Draw(t, "bits"))
			if cut {
				file = file[:at]
			}
			got, _, err := read(f, file, records.ReaderOptions{})
			if f == records.Parquet && !cut && strings.Count(got, "\n") == 50 { // the format has no checksum for its footer
				return
			}
			if err == nil && (cut || got != want.String()) {
				t.Fatalf("no error, and the records\n%s", got)
			}
		}))
	}
}

// A table can have as many columns as the limit allows.
func TestWidestTable(t *testing.T) {
	tier.Gate(t)
	want := "[" + strings.Repeat(`1,"a",`, records.MaxColumns/2-1) + "1,2]\nnull\n"
	for _, f := range formats {
		if got, _, err := read(f, mustWrite(t, f, want), records.ReaderOptions{}); got != want || err != nil {
			t.Errorf("%s: %.80s, %v", f, got, err)
		}
	}
}

func BenchmarkFiles(b *testing.B) {
	var lines strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&lines, `{"ID":%d,"Name":"customer %d","Amount":%v,"Paid":true,"Note":null}`+"\n", i, i, float64(i)/7)
	}
	for _, f := range formats {
		file := mustWrite(b, f, lines.String())
		b.Run("write/"+string(f), func(b *testing.B) {
			for b.Loop() {
				mustWrite(b, f, lines.String())
			}
		})
		b.Run("read/"+string(f), func(b *testing.B) {
			for b.Loop() {
				if _, _, err := read(f, file, records.ReaderOptions{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
