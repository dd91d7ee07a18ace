package tablefile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// readAt returns the records of a Parquet file at a path as JSON Lines, followed by the notes or
// the error.
func readAt(path string, file []byte, o records.ReaderOptions) string {
	o.MaxRecord, o.Sources = 2000, map[records.Format]records.OpenSource{records.Parquet: OpenParquet}
	r, err := records.NewReader(bytes.NewReader(file), path, o)
	if err != nil {
		return err.Error()
	}
	defer r.Close()
	var lines []string
	for {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			return strings.Join(append(lines, r.Notes()...), "\n")
		}
		if err != nil {
			return err.Error()
		}
		lines = append(lines, string(record.JSON))
	}
}

// structWith returns a struct whose fields have one type.
func structWith(t records.Type, names ...string) *records.Type {
	s := &records.Type{Kind: records.Struct}
	for _, name := range names {
		own := t
		s.Fields = append(s.Fields, records.Field{Name: name, Type: &own})
	}
	return s
}

// commandWith returns the options for a command that names some columns, or takes the whole row.
func commandWith(names ...string) records.ReaderOptions {
	return records.ReaderOptions{Arguments: func(all []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return names != nil && !slices.Contains(names, name) })
	}}
}

// unitsSchema is what pyarrow writes for the columns Gone: int64, S: duration[s], List:
// list<duration[ms]>, Inner: struct<N: int64, US: duration[us], At: timestamp[us, +05:30]> and Map:
// map<string, duration[ns]>.
const unitsSchema = "/////5ACAAAQAAAAAAAKAAwABgAFAAgACgAAAAABBAAMAAAACAAIAAAABAAIAAAABAAAAAUAAAAoAgAA6AEAAIwBAADAAAAABAAAAPz9//8AAAERFAAAABgA" +
	"AAAEAAAAAQAAABAAAAADAAAATWFwAFT+//+k////AAAADRgAAAAgAAAABAAAAAIAAABUAAAAFAAAAAcAAABlbnRyaWVzAIT+//9U/v//AAABEhAAAAAYAAAA" +
	"BAAAAAAAAAAFAAAAdmFsdWUAAACG/v//AAADABAAFAAIAAAABwAMAAAAEAAQAAAAAAAABRAAAAAUAAAABAAAAAAAAAADAAAAa2V5AOT+//+0/v//AAABDRwA" +
	"AAAkAAAABAAAAAMAAACEAAAAWAAAABQAAAAFAAAASW5uZXIAAAAY////6P7//wAAAQoQAAAAHAAAAAQAAAAAAAAAAgAAAEF0AAAIAAwABgAIAAgAAAAAAAIA" +
	"BAAAAAYAAAArMDU6MzAAACj///8AAAESEAAAABQAAAAEAAAAAAAAAAIAAABVUwAAVv///wAAAgBQ////AAABAhAAAAAUAAAABAAAAAAAAAABAAAATgAAADz/" +
	"//8AAAABQAAAAHz///8AAAEMFAAAABwAAAAEAAAAAQAAABQAAAAEAAAATGlzdAAAAADY////qP///wAAARIQAAAAHAAAAAQAAAAAAAAABAAAAGl0ZW0AAAAA" +
	"BAAEAAQAAADU////AAABEhAAAAAYAAAABAAAAAAAAAABAAAAUwAGAAgABgAGAAAAAAAAABAAFAAIAAYABwAMAAAAEAAQAAAAAAABAhAAAAAgAAAABAAAAAAA" +
	"AAAEAAAAR29uZQAAAAAIAAwACAAHAAgAAAAAAAABQAAAAA=="

// Durations and times mean what the schema of Arrow says, at any depth.
func TestUnitsAndZonesOfArrow(t *testing.T) {
	type inner struct {
		N, US int64
		At    time.Time `parquet:",timestamp(microsecond)"`
	}
	type row struct {
		S     int64
		List  []int64 `parquet:",list"`
		Inner inner
		Map   map[string]int64
	}
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.Int64Range(-9e9, 9e9).Draw(t, "n")
		at := time.Unix(n, 0)
		file := parquetOf(t, []row{{n, []int64{n, 1}, inner{n, n, at}, map[string]int64{"k": n}}}, parquet.KeyValueMetadata("ARROW:schema", unitsSchema))
		want, err := json.Marshal(row{n * 1e9, []int64{n * 1e6, 1e6}, inner{n, n * 1e3, at.In(time.FixedZone("", 330*60))}, map[string]int64{"k": n}})
		must(t, err)
		if got := readAt("t.parquet", file, records.ReaderOptions{}); !strings.HasPrefix(got, string(want)+"\n"+`column "S" holds durations`) {
			t.Fatalf("%s\nwant %s", got, want)
		}
	})
	file := parquetOf(t, []struct{ S int64 }{{90}}, parquet.KeyValueMetadata("ARROW:schema", unitsSchema))
	duration := records.Type{Kind: records.Integer, Bits: 64, Name: "time.Duration"}
	if got := readAt("t.parquet", file, records.ReaderOptions{Type: structWith(duration, "S")}); got != `{"S":90000000000}` {
		t.Error(got)
	}
	file = parquetOf(t, []struct{ S int64 }{{90}}, parquet.KeyValueMetadata("ARROW:schema", unitsSchema[:40]))
	if got := readAt("t.parquet", file, records.ReaderOptions{Type: structWith(duration, "S")}); !strings.Contains(got, "has no unit") {
		t.Error(got)
	}
}

// The expected texts are those that pandas prints.
func TestPeriodsAndIntervals(t *testing.T) {
	for _, c := range []struct {
		frequency string
		n         int64
		want      string
	}{
		{"Y-DEC", 54, "2024"}, {"Q-MAR", 219, "2024Q4"}, {"Q-DEC", -1, "1969Q4"}, {"M", 650, "2024-03"}, {"W-SUN", 2828, "2024-03-04/2024-03-10"},
		{"W-WED", 2827, "2024-02-29/2024-03-06"}, {"2D", 19787, "2024-03-05"}, {"h", 474898, "2024-03-05T10:00:00"},
		{"ms", 1709633472001, "2024-03-05T10:11:12.001"}, {"B", 1, ""},
	} {
		var f field
		f.readAsPeriod(c.frequency)
		if got, err := f.convert(parquet.Int64Value(c.n)); got.Text != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: %s, %v; want %s", c.frequency, got.Text, err, c.want)
		}
	}
	if got, err := intervalOf(parquet.FixedLenByteArrayValue([]byte{4: 1, 8: 2, 11: 0})); got.Text != "86400002000000" {
		t.Errorf("a day and 2 ms: %s, %v", got.Text, err)
	}
	if got, err := intervalOf(parquet.FixedLenByteArrayValue([]byte{0: 1, 11: 0})); err == nil {
		t.Errorf("a month is %s", got.Text)
	}
}

func TestMetadataOfPandas(t *testing.T) {
	type plain struct{ X int64 }
	type filtered struct {
		X     int64
		Index int64 `parquet:"__index_level_0__"`
	}
	type times struct {
		Took int64 `parquet:",time(microsecond)"`
		At   int64 `parquet:",timestamp(millisecond)"`
	}
	ranged := parquet.KeyValueMetadata("pandas", `{"index_columns":[{"kind":"range","name":"id","start":7,"stop":4,"step":-2}]}`)
	numbered := parquetOf(t, []filtered{{1, 5}}, parquet.KeyValueMetadata("pandas",
		`{"index_columns":["__index_level_0__"],"columns":[{"field_name":"__index_level_0__","numpy_type":"int64"}]}`))
	for _, c := range []struct {
		file []byte
		o    records.ReaderOptions
		want string
	}{
		{parquetOf(t, []plain{{1}, {2}}, ranged), records.ReaderOptions{}, `{"X":1,"id":7}` + "\n" + `{"X":2,"id":5}`},
		{parquetOf(t, []plain{{1}}, ranged), records.ReaderOptions{}, `{"X":1}` + "\nlacks the values of its index"},
		{numbered, commandWith(), `{"X":1}` + "\nfarm leaves out the column"},
		{numbered, commandWith("X", "__index_level_0__"), `{"X":1,"__index_level_0__":5}`},
		{parquetOf(t, []times{{9e10, 0}}, parquet.KeyValueMetadata("pandas", `{"columns":[{"field_name":"Took","numpy_type":"timedelta64[ns]"},`+
			`{"field_name":"At","metadata":{"timezone":"-02:00"}}]}`)), records.ReaderOptions{}, `{"Took":90000000000000,"At":"1969-12-31T22:00:00-02:00"}`},
	} {
		if got := readAt("t.parquet", c.file, c.o); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\nwant %s", got, c.want)
		}
	}
}

// A column gives the same records in the name of a folder as in the file.
func TestPartitionsAreColumns(t *testing.T) {
	type part struct{ X int64 }
	type whole struct {
		X     int64
		Year  int64
		Place *string
	}
	places := rapid.StringOfN(rapid.SampledFrom([]rune("aé/=%+:")), 1, 5, -1)
	rapid.Check(t, func(t *rapid.T) {
		row := whole{1, rapid.Int64().Draw(t, "year"), rapid.Ptr(places, true).Draw(t, "place")}
		place := nullPartition
		if row.Place != nil {
			place = url.PathEscape(*row.Place)
		}
		path := fmt.Sprintf("x=2/Year=0/sales/Year=%d/Place=%s/a=b.parquet", row.Year, place)
		o := rapid.SampledFrom([]records.ReaderOptions{{}, commandWith("Place"), {Type: structWith(records.Type{Kind: records.String, Pointer: true}, "X", "Year")}}).Draw(t, "work")
		if got, want := readAt(path, parquetOf(t, []part{{1}}), o), readAt("t.parquet", parquetOf(t, []whole{row}), o); got != want || got[0] != '{' {
			t.Fatalf("%s\nwant %s", got, want)
		}
	})
	file := parquetOf(t, []part{{1}})
	typed := parquetOf(t, []part{{1}}, parquet.KeyValueMetadata("pandas", `{"columns":[{"field_name":"a","numpy_type":"str"},{"field_name":"b","numpy_type":"float64"}]}`))
	const path = "a=12/b=1.125/c=007/t.parquet"
	for want, got := range map[string]string{
		`{"X":1,"a":12,"b":"1.125","c":"007"}`: readAt(path, file, records.ReaderOptions{}),
		`{"X":1,"a":"12","b":1.125,"c":"007"}`: readAt(path, typed, records.ReaderOptions{}),
		`{"X":1,"B":1.125}`:                    readAt(path, file, records.ReaderOptions{Type: structWith(records.Type{Kind: records.Float}, "X", "B"), Strict: true}),
		`1`:                                    readAt(path, file, records.ReaderOptions{Type: &records.Type{Kind: records.Integer}}),
		`{"n":1,"a":12,"b":"1.125","c":"007"}` + "\nnull": readAt(path, mustWrite(t, records.Parquet, `{"n":1}`+"\nnull\n"), records.ReaderOptions{}),
	} {
		if got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

// Values that the work does not need change nothing, whatever their size and content.
func TestUnusedColumnsAreNotRead(t *testing.T) {
	type picture struct{ Data, Path string }
	type row struct {
		Before   []string
		Label    string
		Pictures []picture `parquet:",list"`
	}
	text := records.Type{Kind: records.String}
	typ := structWith(text, "Label")
	typ.Fields = append(typ.Fields, records.Field{Name: "Pictures", Type: &records.Type{Kind: records.List, Elem: structWith(text, "Path")}})
	large := strings.Repeat("x", 3000)
	ballast := rapid.SampledFrom([]string{large, "\xff"})
	rapid.Check(t, func(t *rapid.T) {
		var rows []row
		var forFunction, forCommand []string
		for i := range rapid.IntRange(1, 5).Draw(t, "rows") {
			n := rapid.IntRange(0, 3).Draw(t, "pictures")
			rows = append(rows, row{[]string{large, ballast.Draw(t, "before")}, fmt.Sprint("row", i), slices.Repeat([]picture{{ballast.Draw(t, "data"), "p"}}, n)})
			forFunction = append(forFunction, fmt.Sprintf(`{"Label":"row%d","Pictures":[%s]}`, i, strings.Join(slices.Repeat([]string{`{"Path":"p"}`}, n), ",")))
			forCommand = append(forCommand, fmt.Sprintf(`{"Label":"row%d"}`, i))
		}
		file := parquetOf(t, rows, parquet.MaxRowsPerRowGroup(rapid.Int64Range(1, 5).Draw(t, "group")))
		if got, want := readAt("t.parquet", file, records.ReaderOptions{Type: typ}), strings.Join(forFunction, "\n"); got != want {
			t.Fatalf("%s\nwant %s", got, want)
		}
		const note = "\nthe inputs have only the columns that the command names, because with the others the file has more than 2000 bytes"
		if got, want := readAt("t.parquet", file, commandWith("Label")), strings.Join(forCommand, "\n")+note; !strings.HasPrefix(got, want) {
			t.Fatalf("%s\nwant %s", got, want)
		}
		if got := readAt("t.parquet", file, records.ReaderOptions{Type: typ, KeepAll: true}); got[0] == '{' {
			t.Fatalf("with all columns: %.100s", got)
		}
	})
}

func TestCommandKeepsWholeRows(t *testing.T) {
	type row struct{ Label, Remark string }
	got := readAt("t.parquet", parquetOf(t, []row{{"a", "first"}}), commandWith("Label"))
	if want := `{"Label":"a","Remark":"first"}`; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestUnmarkedText(t *testing.T) {
	type row struct {
		Name []byte
		Tags [][]byte `parquet:",list"`
	}
	file := parquetOf(t, []row{{[]byte("cat"), [][]byte{[]byte("dog")}}})
	listOf := func(kind records.Kind) records.ReaderOptions {
		return records.ReaderOptions{Type: structWith(records.Type{Kind: records.List, Elem: &records.Type{Kind: kind}}, "Tags")}
	}
	for want, got := range map[string]string{
		`{"Name":"cat","Tags":["dog"]}`: readAt("t.parquet", file, commandWith()),
		`{"Tags":["dog"]}`:              readAt("t.parquet", file, listOf(records.String)),
		`{"Tags":["ZG9n"]}`:             readAt("t.parquet", file, listOf(records.Bytes)),
		`{"Name":"/w==","Tags":[]}` + "\n" + `column "Name" holds bytes that are not text, and farm reads these values as base64`: readAt("t.parquet",
			parquetOf(t, []row{{Name: []byte{0xff}}}), commandWith("Name")),
	} {
		if got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

// withFooter returns a file in which change has altered the footer. pages replaces the rest unless
// it is nil.
func withFooter(t *testing.T, file, pages []byte, change func(*format.FileMetaData)) []byte {
	t.Helper()
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	change(f.Metadata())
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), f.Metadata())
	must(t, err)
	if pages == nil {
		pages = file[4 : len(file)-8-int(binary.LittleEndian.Uint32(file[len(file)-8:]))]
	}
	footer = bytes.ReplaceAll(footer, []byte("lonely\x18\x00"), []byte("lonely")) // removes the value of this key
	return slices.Concat([]byte("PAR1"), pages, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
}

func TestUnusualValidFiles(t *testing.T) {
	type row struct{ N []int64 } // a repeated field without an annotation
	file := parquetOf(t, []row{{[]int64{1, 2}}, {}})
	lonely := []format.KeyValue{{Key: "lonely"}}
	for name, change := range map[string]func(*format.FileMetaData){
		"no total of rows":         func(m *format.FileMetaData) { m.NumRows = 0 },
		"a key of the file":        func(m *format.FileMetaData) { m.KeyValueMetadata = lonely },
		"a key of a column's data": func(m *format.FileMetaData) { m.RowGroups[0].Columns[0].MetaData.KeyValueMetadata = lonely },
	} {
		if got := readAt("t.parquet", withFooter(t, file, nil, change), records.ReaderOptions{}); got != `{"N":[1,2]}`+"\n"+`{"N":[]}` {
			t.Errorf("%s: %s", name, got)
		}
	}

	// Each page has one null, and so no bytes to compress.
	header, err := thrift.Marshal(new(thrift.CompactProtocol), &format.PageHeader{Type: format.DataPageV2, UncompressedPageSize: 2, CompressedPageSize: 2,
		DataPageHeaderV2: thrift.New(format.DataPageHeaderV2{NumValues: 1, NumNulls: 1, NumRows: 1, DefinitionLevelsByteLength: 2})})
	must(t, err)
	pages := bytes.Repeat(append(header, 2, 0), 3)
	for _, codec := range []format.CompressionCodec{format.Snappy, format.Gzip, format.Zstd, format.Brotli, format.Lz4Raw} {
		file := withFooter(t, parquetOf(t, make([]struct{ N *float64 }, 3)), pages, func(m *format.FileMetaData) {
			c := &m.RowGroups[0].Columns[0].MetaData
			c.Codec, c.TotalCompressedSize = codec, int64(len(pages))
		})
		if got := readAt("t.parquet", file, records.ReaderOptions{}); got+"\n" != strings.Repeat(`{"N":null}`+"\n", 3) {
			t.Errorf("empty pages with %s: %s", codec, got)
		}
	}
}
