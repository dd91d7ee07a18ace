package tablefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// sourcePackages imports packages from their source.
type sourcePackages map[string]string

func (p sourcePackages) Import(path string) (*types.Package, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path+".go", "package "+path+"\n"+p[path], 0)
	if err != nil {
		return nil, err
	}
	return (&types.Config{Importer: p, IgnoreFuncBodies: true}).Check(path, files, []*ast.File{file}, nil)
}

// declaredFunction returns the type of a function, which can use package time and the types below.
func declaredFunction(t rapid.TB, function string) *types.Signature {
	t.Helper()
	pkg, err := sourcePackages{
		"time": "type Duration int64; type Time struct{ wall uint64 }; func (Time) MarshalJSON() ([]byte, error)",
		"main": `import "time"
			type Tree struct{ N int; Kids []Tree }
			type Level int
			func (Level) MarshalText() ([]byte, error)
			type Own struct{ A int }
			func (*Own) MarshalJSON() ([]byte, error)
			type base struct{ A, B int8 }
			type Moment = time.Time
			var F ` + function,
	}.Import("main")
	must(t, err)
	return pkg.Scope().Lookup("F").Type().(*types.Signature)
}

// writeResults returns a file with results of a function.
func writeResults(t rapid.TB, f records.Format, sig *types.Signature, results ...string) ([]byte, Changes) {
	t.Helper()
	table, err := records.NewTable()
	must(t, err)
	defer table.Close()
	must(t, table.Declare(records.ResultSchema(sig), f))
	for _, r := range results {
		_, err := table.Write([]byte(r + "\n"))
		must(t, err)
	}
	return fileOfTable(t, f, table)
}

func fileOfTable(t rapid.TB, f records.Format, table *records.Table) ([]byte, Changes) {
	t.Helper()
	var file bytes.Buffer
	if f == records.CSV || f == records.TSV {
		_, err := table.WriteText(&file, f, false)
		must(t, err)
		return file.Bytes(), Changes{}
	}
	write := WriteParquet
	if f == records.XLSX {
		write = WriteXLSX
	}
	changes, err := write(&file, table)
	must(t, err)
	return file.Bytes(), changes
}

// storedTypes returns the path and type of each leaf of a Parquet file.
func storedTypes(t rapid.TB, file []byte) string {
	t.Helper()
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	var leaves []string
	for _, path := range f.Schema().Columns() {
		leaf, _ := f.Schema().Lookup(path...)
		leaves = append(leaves, strings.Join(path, ".")+" "+leaf.Node.Type().String())
	}
	return strings.NewReplacer("INT(64,true)", "INT64", "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", "TIME", ".list.element", "[]", ".key_value.", ":").Replace(strings.Join(leaves, ", "))
}

func TestDeclaredTypesOfColumns(t *testing.T) {
	for results, want := range map[string]string{
		"(float64, error)":  "value DOUBLE",
		"(int, string)":     "column1 INT64, column2 STRING",
		"[]float32":         "value[] FLOAT",
		"map[uint16][]bool": "value:key INT(16,false), value:value[] BOOLEAN",
		"*struct{ T *Moment; B []byte; A [2]byte; D time.Duration }":         "T TIME, B BYTE_ARRAY, A[] INT(8,false), D INT64",
		"struct{ In []struct{ Z, A string }; Any any; None struct{} }":       "In[].Z STRING, In[].A STRING, Any JSON, None JSON",
		"struct{ T Tree; L Level; Ls map[Level]int; O Own; E error }":        "T.N INT64, T.Kids[] JSON, L STRING, Ls:key STRING, Ls:value INT64, O JSON, E STRING",
		"struct{ *base; B string; c int; D int `json:\"-\"` }":               "A INT(8,true), B STRING",
		"struct{ A int `json:\"a b,omitempty\"`; Q int `json:\",string\"` }": "a b INT64, Q STRING",
	} {
		sig := declaredFunction(t, "func() "+results)
		for _, rows := range [][]string{nil, {"null"}} {
			if file, _ := writeResults(t, records.Parquet, sig, rows...); storedTypes(t, file) != want {
				t.Errorf("%s with the rows %q: %s, want %s", results, rows, storedTypes(t, file), want)
			}
		}
	}
}

// drawType returns a Go type with at most the given levels below it.
func drawType(t *rapid.T, levels int) reflect.Type {
	leaves := []any{"", false, 0, int8(0), int32(0), uint16(0), uint32(0), uint64(0), float32(0), 0.0, time.Time{}, time.Second, []byte{}}
	kind := "leaf"
	if levels > 0 {
		kind = rapid.SampledFrom([]string{"struct", "list", "map", "pointer", "leaf"}).Draw(t, "kind")
	}
	switch kind {
	case "struct":
		var fields []reflect.StructField
		for i := range rapid.IntRange(1, 3).Draw(t, "fields") {
			tag := rapid.SampledFrom([]reflect.StructTag{"", `json:",omitzero"`}).Draw(t, "tag")
			fields = append(fields, reflect.StructField{Name: string(rune('Z' - i)), Type: drawType(t, levels-1), Tag: tag})
		}
		return reflect.StructOf(fields)
	case "list":
		return reflect.SliceOf(drawType(t, levels-1))
	case "map":
		return reflect.MapOf(reflect.TypeOf(rapid.SampledFrom([]any{"", int32(0)}).Draw(t, "key")), drawType(t, levels-1))
	case "pointer":
		return reflect.PointerTo(drawType(t, levels-1))
	}
	return reflect.TypeOf(rapid.SampledFrom(leaves).Draw(t, "leaf"))
}

// drawValue returns a value of a type from drawType. Its floats are often whole.
func drawValue(t *rapid.T, typ reflect.Type) reflect.Value {
	v := reflect.New(typ).Elem()
	if rapid.IntRange(0, 4).Draw(t, "zero") == 4 {
		return v
	}
	switch {
	case typ == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.UnixMicro(rapid.Int64Range(-6e16, 25e16).Draw(t, "time")).UTC()))
	case v.CanInt():
		v.SetInt(rapid.Int64().Draw(t, "int"))
	case v.CanUint():
		v.SetUint(rapid.Uint64().Draw(t, "uint"))
	case v.CanFloat():
		v.SetFloat(float64(rapid.Int32().Draw(t, "float")) / rapid.SampledFrom([]float64{1, 7}).Draw(t, "divisor"))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(rapid.SampledFrom([]string{"a", "é<", "3.10", "007"}).Draw(t, "text"))
	case v.Kind() == reflect.Pointer:
		v.Set(drawValue(t, typ.Elem()).Addr())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			v.Field(i).Set(drawValue(t, typ.Field(i).Type))
		}
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(typ))
		for range rapid.IntRange(0, 3).Draw(t, "entries") {
			v.SetMapIndex(drawValue(t, typ.Key()), drawValue(t, typ.Elem()))
		}
	default:
		v.Set(reflect.MakeSlice(typ, 0, 0))
		for range rapid.IntRange(0, 3).Draw(t, "elements") {
			v.Set(reflect.Append(v, drawValue(t, typ.Elem())))
		}
	}
	return v
}

// asGoReads returns JSON Lines as values of a type give them after they have been decoded from
// these.
func asGoReads(t rapid.TB, typ reflect.Type, lines string) (all []string) {
	for line := range strings.Lines(lines) {
		v := reflect.New(typ).Interface()
		must(t, json.Unmarshal([]byte(line), v))
		j, err := json.Marshal(v)
		must(t, err)
		all = append(all, string(j))
	}
	return all
}

// The schema of a Parquet file depends on the function alone, and the file keeps the values.
func TestSchemaFollowsTheFunction(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		typ := reflect.StructOf([]reflect.StructField{{Name: "ID", Type: reflect.TypeFor[int]()}, {Name: "V", Type: drawType(t, 4)}})
		if rapid.Bool().Draw(t, "bare") {
			typ = typ.Field(1).Type
		}
		sig := declaredFunction(t, fmt.Sprintf("func() (%s, error)", typ))
		var results []string
		for range rapid.IntRange(1, 5).Draw(t, "rows") {
			j, err := json.Marshal(drawValue(t, typ).Interface())
			must(t, err)
			results = append(results, rapid.SampledFrom([]string{string(j), string(j), "null"}).Draw(t, "result"))
		}
		file, changes := writeResults(t, records.Parquet, sig, results...)
		empty, _ := writeResults(t, records.Parquet, sig)
		got, want := storedTypes(t, file), storedTypes(t, empty)
		if strings.HasPrefix(want, "value") && strings.HasSuffix(got, ", "+want) { // the columns for elements or keys come first
			got = want
		}
		if got != want || strings.Contains(got, "JSON") || !reflect.DeepEqual(changes, Changes{}) {
			t.Fatalf("%s has the types %s, and without rows %s; %+v", typ, got, want, changes)
		}
		if typ.Kind() == reflect.Pointer { // a pointer to a struct without values is read as nil
			return
		}
		failures, err := records.ParseRowRules([]string{"empty=keep"})
		must(t, err)
		got, _, err = read(records.Parquet, file, records.ReaderOptions{Type: records.TypeOf(sig.Results().At(0).Type()), Rows: failures})
		must(t, err)
		if want := strings.Join(results, "\n"); !slices.Equal(asGoReads(t, typ, got), asGoReads(t, typ, want)) {
			t.Fatalf("%s: read\n%swant\n%s", typ, got, want)
		}
	})
}

// The inputs beside the results have the types of the parameters, in whatever way they are spelled.
func TestSchemaWithInputs(t *testing.T) {
	const want = "a DOUBLE, B[] INT64, result_A DOUBLE, At TIME, error STRING"
	for name, rows := range map[string][][3]string{ // input, result and failure
		"none":          nil,
		"only failures": {{`{"a":1}`, ``, "no"}},
		"whole numbers": {{`{"B":[1]}`, `{"A":1,"At":null}`, ""}, {`{"B":null,"a":2}`, ``, "no"}},
	} {
		sig := declaredFunction(t, "func(struct{ A float64 `json:\"a\"`; B []int }) struct{ A float64; At *Moment }")
		b, err := records.NewResultTable()
		must(t, err)
		defer b.Close()
		must(t, b.Declare(records.InputSchema(sig), records.ResultSchema(sig), records.Parquet))
		for _, r := range rows {
			must(t, b.Add(json.RawMessage(r[0]), json.RawMessage(r[1]), r[2]))
		}
		table, err := b.Table()
		must(t, err)
		defer table.Close()
		if file, _ := fileOfTable(t, records.Parquet, table); storedTypes(t, file) != want {
			t.Errorf("%s: %s", name, storedTypes(t, file))
		}
	}
}

// A value that does not fit its declared type is kept and reported.
func TestValuesOutsideTheirType(t *testing.T) {
	for typ, value := range map[string]string{"int8": "300", "float64": `"1"`, "string": "1", "bool": `"true"`, "Moment": `"soon"`, "[]byte": "[1]",
		"[]int": `{"a":1}`, "map[int]int": `{"a":1}`, "base": `{"A":1,"C":2}`, "[]base": "[1]"} {
		want := `{"V":` + value + "}"
		file, changes := writeResults(t, records.Parquet, declaredFunction(t, "func() struct{ V "+typ+" }"), want)
		got, _, err := read(records.Parquet, file, records.ReaderOptions{})
		if got != want+"\n" || err != nil || !slices.Equal(changes.Misfits, []string{"V"}) {
			t.Errorf("%s: %s%v %+v", typ, got, err, changes)
		}
	}
}

func TestChangedTimesAreCounted(t *testing.T) {
	sig := declaredFunction(t, "func() Moment")
	times := []string{`"2024-01-31T18:00:00+01:00"`, `"2024-01-31T18:00:00.000001Z"`, `"2024-01-31T18:00:00.000000001Z"`, `"0001-01-01T00:00:00Z"`}
	one, two := Count{Values: 1, Columns: []string{"value"}}, Count{Values: 2, Columns: []string{"value"}}
	for f, want := range map[records.Format]Changes{records.Parquet: {ZonedTimes: one, CutTimes: one}, records.XLSX: {ZonedTimes: one, CutTimes: two, TextTimes: one}} {
		file, changes := writeResults(t, f, sig, times...)
		got, _, err := read(f, file, records.ReaderOptions{})
		if !reflect.DeepEqual(changes, want) || err != nil || !strings.HasPrefix(got, `"2024-01-31T17:00:00`) || !strings.HasSuffix(got, times[3]+"\n") {
			t.Errorf("%s: %+v, %s%v", f, changes, got, err)
		}
	}
}

func TestChangesNameTheirColumns(t *testing.T) {
	sig := declaredFunction(t, "func() struct{ Same, Zoned, Cut Moment }")
	const result = `{"Same":"2024-01-31T18:00:00Z","Zoned":"2024-01-31T18:00:00+01:00","Cut":"2024-01-31T18:00:00.000000001Z"}`
	want := Changes{ZonedTimes: Count{Values: 2, Columns: []string{"Zoned"}}, CutTimes: Count{Values: 2, Columns: []string{"Cut"}}}
	for _, f := range []records.Format{records.Parquet, records.XLSX} {
		if _, changes := writeResults(t, f, sig, result, result); !reflect.DeepEqual(changes, want) {
			t.Errorf("%s: %+v", f, changes)
		}
	}
}

// In a workbook a time is a date, a float is a number of any size, and a text stays text whatever
// it looks like.
func TestDeclaredCellsOfAWorkbook(t *testing.T) {
	sig := declaredFunction(t, "func() struct{ At Moment; F float64; S string }")
	cells := func(t rapid.TB, results ...string) [][]string {
		file, _ := writeResults(t, records.XLSX, sig, results...)
		book, err := excelize.OpenReader(bytes.NewReader(file))
		must(t, err)
		rows, err := book.GetRows("Sheet1")
		must(t, err)
		for cell, want := range map[string]excelize.CellType{"A2": excelize.CellTypeUnset, "B2": excelize.CellTypeUnset, "C2": excelize.CellTypeInlineString} {
			if got, _ := book.GetCellType("Sheet1", cell); len(results) > 0 && got != want {
				t.Fatalf("%s has the type %v", cell, got)
			}
		}
		return rows
	}
	if got := cells(t); len(got) != 1 || !slices.Equal(got[0], []string{"At", "F", "S"}) {
		t.Errorf("without results: %q", got)
	}
	rapid.Check(t, func(t *rapid.T) {
		at := time.Unix(rapid.Int64Range(-22e8, 9e9).Draw(t, "time"), 0).UTC()
		text := at.Format(time.RFC3339)
		row := cells(t, fmt.Sprintf(`{"At":%q,"F":1234567890123456,"S":%[1]q}`, text))[1]
		if row[0] != at.Format(time.DateTime) || row[2] != text {
			t.Fatalf("%s is %q", text, row)
		}
	})
}
