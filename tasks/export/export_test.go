package export_test

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"farm/tasks"
	"farm/tasks/export"
	"farm/tasks/taskstest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// setter stores a variable with its Go type.
type setter func(t *testing.T, in *tasks.Namespace, name string)

func of[T any](value T) setter {
	return func(t *testing.T, in *tasks.Namespace, name string) {
		check(t, tasks.DeclareVar[T](name).Set(t.Context(), in, value))
	}
}

// absent creates a namespace without the variable.
func absent(t *testing.T, in *tasks.Namespace, _ string) { of(0)(t, in, "other") }

// group returns the namespaces n0, n1, … of a new farm, which have the values as the variable x.
func group(t *testing.T, values ...setter) *tasks.View {
	t.Helper()
	c := taskstest.New(t).Client()
	for i, set := range values {
		set(t, c.Namespace(fmt.Sprint("n", i)), "x")
	}
	v, err := c.Select(t.Context(), "n*")
	check(t, err)
	return v
}

func contentOf(t *testing.T, r *export.Request, name string) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	for range 2 { // the second run must replace the file of the first
		_, err := r.Save(t.Context(), path)
		check(t, err)
	}
	content, err := os.ReadFile(path)
	check(t, err)
	return content
}

func get(v *tasks.View) *export.Request    { return export.Get(v, "x") }
func gather(v *tasks.View) *export.Request { return export.Gather(v, "x") }

var (
	negativeZero = math.Copysign(0, -1)
	noon         = time.Date(2024, 1, 31, 12, 0, 0, 123456789, time.FixedZone("", 3600))
)

type (
	point struct {
		X     float64 `json:"x,omitempty"`
		ID    int64   `json:",string"`
		label string
	}
	oldPoint struct {
		X    float32 `json:"x"`
		Note *string
	}
	tree struct {
		N    int
		Kids []tree
	}
)

func TestTextFiles(t *testing.T) {
	deep := tree{}
	for range 150 { // so deep that the writer starts again to look for a cycle
		deep = tree{Kids: []tree{deep}}
	}
	deepKids := strings.Repeat(`[{"N":0,"Kids":`, 150) + "null" + strings.Repeat("}]", 150)
	for _, c := range []struct {
		name    string
		request func(*tasks.View) *export.Request
		values  []setter
		want    string
	}{
		{"missing.csv", get, []setter{of(""), absent, of("=a")}, "namespace,x\nn0,\"\"\nn1,\nn2,'=a\n"},
		{"missing.jsonl", get, []setter{of(1), absent, of("a")}, `{"namespace":"n0","x":1}` + "\n" + `{"namespace":"n1"}` + "\n" + `{"namespace":"n2","x":"a"}` + "\n"},
		{"whole.tsv", get, []setter{of([]int{1, 2}), of([]string{})}, "namespace\tx\nn0\t[1,2]\nn1\t[]\n"},
		{"bytes.csv", get, []setter{of([]byte{255, 0})}, "namespace,x\nn0,/wA=\n"},
		{"floats.csv", gather, []setter{of([]float64{math.NaN(), negativeZero}), of([]float64{math.Inf(-1), 1e-7})}, "value\nNaN\n-0.0\n-Inf\n1e-7\n"},
		{"narrow.csv", gather, []setter{of([]float32{0.1})}, "value\n0.1\n"},
		{"widened.csv", gather, []setter{of([]float32{0.1}), of([]float64{0.1})}, "value\n0.10000000149011612\n0.1\n"},
		{"integers.csv", gather, []setter{of(float64(1 << 60)), of(int64(1<<60 + 1))}, "value\n1152921504606846976\n1152921504606846977\n"},
		{"unsigned.csv", gather, []setter{of(uint64(math.MaxUint64)), of(int8(1))}, "value\n18446744073709551615\n1\n"},
		{"picture.csv", gather, []setter{of([]uint8{1, 2}), of([]uint8(nil)), of([1]uint8{3})}, "value\n1\n2\n3\n"},
		{"matrix.csv", gather, []setter{of([][]int{{1, 2}}), of(&[][2]int{{3, 4}}), of((*[][]int)(nil))}, "column1,column2\n1,2\n3,4\n"},
		{"structs.csv", gather, []setter{of([]point{{0, 1 << 60, "a"}}), of([]oldPoint{{X: 1.5}})}, "x,ID,label,Note\n0,1152921504606846976,a,\n1.5,,,\n"},
		{"maps.csv", gather, []setter{of([]map[string]any{{"b": 1}, {"a": "s"}}), of([]map[string]float64{{"b": 0.5}})}, "b,a\n1,\n,s\n0.5,\n"},
		{"keys.csv", gather, []setter{of(map[string][]int{"a": {1}}), of(map[int]time.Duration{7: time.Minute})}, `"a","7"` + "\n[1],\n,1m0s\n"},
		{"single.csv", gather, []setter{of(point{X: 1}), of(&point{X: 2})}, "x,ID,label\n1,0,\n2,0,\n"},
		{"none.csv", gather, []setter{of([]point(nil))}, "x,ID,label\n"},
		{"times.csv", gather, []setter{of(noon), of(&time.Time{})}, "value\n2024-01-31T12:00:00.123456789+01:00\n0001-01-01T00:00:00Z\n"},
		{"big.csv", get, []setter{of(new(big.Int).Lsh(big.NewInt(1), 70))}, "namespace,x\nn0,1180591620717411303424\n"},
		{"none.json", gather, []setter{of([]int{})}, "[]\n"},
		{"list.json", gather, []setter{of([]int{1}), of([]any{"a", nil})}, "[1,\"a\",null]\n"},
		{"deep.json", gather, []setter{of([]tree{{N: 1}, deep, {N: 2}})}, `[{"N":1,"Kids":null},{"N":0,"Kids":` + deepKids + `},{"N":2,"Kids":null}]` + "\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := contentOf(t, c.request(group(t, c.values...)), c.name); string(got) != c.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, c.want)
			}
		})
	}
}

// leaves returns the type and the values of the last leaf of a Parquet file.
func leaves(t *testing.T, content []byte) (typ string, values []string) {
	t.Helper()
	r := parquet.NewReader(bytes.NewReader(content))
	paths := r.Schema().Columns()
	leaf, _ := r.Schema().Lookup(paths[len(paths)-1]...)
	rows := make([]parquet.Row, r.NumRows())
	if _, err := r.ReadRows(rows); err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	for _, row := range rows {
		for _, v := range row {
			switch {
			case v.Column() != leaf.ColumnIndex:
			case v.Kind() == parquet.Double && !v.IsNull():
				values = append(values, fmt.Sprint(v.Double()))
			default:
				values = append(values, v.String())
			}
		}
	}
	return leaf.Node.Type().String(), values
}

func TestParquetTypes(t *testing.T) {
	for i, c := range []struct {
		values    []setter
		typ, want string
	}{
		{[]setter{of(int16(-3)), absent}, "INT(16,true)", "-3 <null>"},
		{[]setter{of((*float32)(nil))}, "FLOAT", "<null>"},
		{[]setter{of(math.NaN()), of(negativeZero), of(2), of(float32(0.1))}, "DOUBLE", "NaN -0 2 0.10000000149011612"},
		{[]setter{of(2.0), of(int64(math.MinInt64 + 1))}, "INT(64,true)", "2 -9223372036854775807"},
		{[]setter{of(uint64(1 << 63)), of(1)}, "INT(64,false)", "-9223372036854775808 1"}, // the library prints the bits with a sign
		{[]setter{of[any]([]byte("\xff")), of[any](nil)}, "BYTE_ARRAY", "\xff <null>"},
		{[]setter{of(noon)}, "TIMESTAMP(isAdjustedToUTC=true,unit=NANOS)", "1706698800123456789"},
		{[]setter{of(noon.Truncate(time.Second)), of(time.Time{})}, "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", "1706698800000000 -62135596800000000"},
		{[]setter{of(noon), of(time.Time{})}, "STRING", "2024-01-31T12:00:00.123456789+01:00 0001-01-01T00:00:00Z"},
		{[]setter{of([]any{}), of([]int{1}), of([]float32{0.1})}, "DOUBLE", "<null> 1 0.10000000149011612"},
		{[]setter{of([]int{1}), of([]string{"a"})}, "JSON", `1 "a"`},
		{[]setter{of(map[int]any{7: math.Inf(1)})}, "DOUBLE", "+Inf"},
	} {
		typ, values := leaves(t, contentOf(t, get(group(t, c.values...)), "a.parquet"))
		if got := strings.Join(values, " "); typ != c.typ || got != c.want {
			t.Errorf("case %d: got %s %q, want %s %q", i, typ, got, c.typ, c.want)
		}
	}
}

func TestArrays(t *testing.T) {
	type kelvin float32
	v := group(t, of([][]kelvin{{1, 2}}), of([][]kelvin{{3, kelvin(negativeZero)}}))
	want, _ := binary.Append(nil, binary.NativeEndian, []float32{1, 2, 3, float32(negativeZero)})
	unpacked, err := gzip.NewReader(bytes.NewReader(contentOf(t, get(v), "a.npy.gz")))
	check(t, err)
	stacked, err := io.ReadAll(unpacked)
	check(t, err)
	for shape, got := range map[string][]byte{"(2, 2)": contentOf(t, gather(v), "a.npy"), "(2, 1, 2)": stacked} {
		if !bytes.Contains(got, []byte(shape)) || !bytes.HasSuffix(got, append([]byte("\n"), want...)) {
			t.Errorf("the array of the shape %s is %q", shape, got)
		}
	}
}

// The JSON of such lists is a text, but gather has the same elements with and without a file.
func TestGatherOfNamedBytes(t *testing.T) {
	type cell uint8
	type row []byte
	v := group(t, of([]cell{0, 1}), of(row{2}), of(&[]byte{3}), of[any]([]byte{4}), of([]byte(nil)))
	list, err := v.GatherJSON(t.Context(), "x")
	check(t, err)
	if printed, file := fmt.Sprintf("%s", list), contentOf(t, gather(v), "x.json"); printed != "[0 1 2 3 4]" || string(file) != "[0,1,2,3,4]\n" {
		t.Errorf("the list is %s, and the file has %s", printed, file)
	}
	list, err = group(t, of[any]("AAE="), of(noon)).GatherJSON(t.Context(), "x")
	if err != nil || len(list) != 2 || string(list[0]) != `"AAE="` {
		t.Errorf("texts give %s and %v", list, err)
	}
}

func TestErrorsLeaveTheOldFile(t *testing.T) {
	type random struct{ Source *rand.PCG }
	type ring struct{ Next *ring }
	cycle := &ring{}
	cycle.Next = cycle
	withVariables := func(names ...string) func(*tasks.View) *export.Request {
		return func(v *tasks.View) *export.Request { return export.Get(v, names...) }
	}
	limited := func(v *tasks.View) *export.Request {
		r := gather(v)
		r.MaxBytes = 200
		return r
	}
	for _, c := range []struct {
		name    string
		request func(*tasks.View) *export.Request
		values  []setter
		kind    error
		text    string
	}{
		{"kinds.csv", get, []setter{of(1), of("a")}, tasks.ErrInvalid, "x in n1: the type string shares no column with the type int in n0"},
		{"fields.xlsx", gather, []setter{of([]map[string]any{{"a": true}, {"a": 1}})}, tasks.ErrInvalid, `column "a"`},
		{"single.csv", gather, []setter{of([]int{1}), of(2)}, tasks.ErrInvalid, "shares no column"},
		{"inexact.parquet", get, []setter{of(1<<53 + 1), of(0.5)}, tasks.ErrInvalid, "no type holds all numbers exactly"},
		{"signs.parquet", gather, []setter{of([]uint64{math.MaxUint64}), of([]int{-1})}, tasks.ErrInvalid, "no type holds all numbers exactly"},
		{"zero.parquet", get, []setter{of(negativeZero), of(1<<53 + 1)}, tasks.ErrInvalid, "no type holds all numbers exactly"},
		{"text.jsonl", get, []setter{of("a"), of("\xff")}, tasks.ErrInvalid, "not valid UTF-8"},
		{"random.csv", gather, []setter{of([]random{{rand.NewPCG(1, 2)}})}, tasks.ErrInvalid, "Source"},
		{"cycle.csv", get, []setter{of(cycle)}, tasks.ErrInvalid, "leads back"},
		{"typo.csv", withVariables("x", "y"), []setter{of(1)}, tasks.ErrNotFound, "none of the namespaces has a variable y"},
		{"twice.csv", withVariables("x", "x"), []setter{of(1)}, tasks.ErrInvalid, "twice"},
		{"missing.csv", gather, []setter{of(1), absent}, tasks.ErrNotFound, "n1"},
		{"missing.npy", get, []setter{of(1), absent}, tasks.ErrNotFound, "n1"},
		{"two.npy", withVariables("x", "y"), []setter{of(1)}, tasks.ErrInvalid, "one variable"},
		{"texts.npy", gather, []setter{of([]string{"a"})}, tasks.ErrInvalid, "[]string"},
		{"ragged.npy", get, []setter{of([]int{1}), of([]int{1, 2})}, tasks.ErrInvalid, "ragged"},
		{"single.npy", gather, []setter{of([]int{1}), of(2)}, tasks.ErrInvalid, "x in n1: only some of the values are lists"},
		{"wide.npy", limited, []setter{of(make([]int64, 30))}, tasks.ErrLimit, "200 bytes"},
		{"large.npy", limited, []setter{of(make([]bool, 300))}, tasks.ErrLimit, "200 bytes"},
		{"large.csv", limited, []setter{of(make([]bool, 100))}, tasks.ErrLimit, "200 bytes"},
		{"a.xls", get, []setter{of(1)}, tasks.ErrInvalid, "does not write .xls"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, c.name)
			check(t, os.WriteFile(path, []byte("old"), 0o666))
			_, err := c.request(group(t, c.values...)).Save(t.Context(), path)
			if !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("the error is %v, and not %v with %q", err, c.kind, c.text)
			}
			content, _ := os.ReadFile(path)
			if files, _ := os.ReadDir(dir); string(content) != "old" || len(files) != 1 {
				t.Errorf("the file has %q, and the folder %v", content, files)
			}
		})
	}
}

func TestNamesOfColumnsAndNamespaces(t *testing.T) {
	c := taskstest.New(t).Client()
	of("mine")(t, c.Namespace("a"), "Namespace")
	const want = "namespace_,Namespace\na,mine\n"
	if got := contentOf(t, export.Get(c.View("a"), "Namespace"), "a.csv"); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, _, err := export.Get(c.View("a", "typo"), "Namespace").Open(t.Context(), "a.csv"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("a namespace that does not exist gives %v", err)
	}
}
