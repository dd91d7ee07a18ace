package records

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

func TestInferredTypes(t *testing.T) {
	for _, c := range []struct {
		table      bool
		data, want string
	}{
		{true, `["1", " -2 ", "1 000"]`, "[]int"},
		{true, `["1", "2,05", "NaN", "1e3"]`, "[]float64"},
		{true, `["1", "2,5"]`, "[]string"},
		{true, `["1", "", null, 2]`, "[]*int"},
		{true, `["TRUE", false]`, "[]bool"},
		{true, `["2024-01-31T18:00:00Z", ""]`, "[]*time.Time"},
		{true, `["1", "007"]`, "[]string"},
		{true, `["+4930123456"]`, "[]string"},
		{true, `["192.168.100.200"]`, "[]string"},
		{true, `["12e345"]`, "[]string"},
		{true, `["12345678901234567890"]`, "[]string"},
		{true, `["1234567890123456789", "0.5"]`, "[]string"},
		{true, `["", ""]`, "[]string"},
		{true, `[{"a b": "1", "a_b": [1.5], "AB": {"c": "2"}, "2024": "x", "-": "y"}]`,
			"struct { AB2 int `json:\"a b\"` AB3 []float64 `json:\"a_b\"` AB struct { C string `json:\"c\"` } X2024 string `json:\"2024\"` X string `json:\"-,\"` }"},
		{false, `["1", "2024-01-31"]`, "[]string"},
		{false, `[1, "a"]`, "[]any"},
		{false, `[]`, "[]any"},
		{false, `[12345678901234567890, 1]`, "[]json.Number"},
		{false, `[1e400, 1.5]`, "[]json.Number"},
		{false, `[[1, 2], null, [2.5]]`, "[][]float64"},
		{false, `[{"A": 1, "B": "x"}, {"A": 2}]`, "struct { A int B *string }"},
		{false, `{"2023": [1], "2024": [2]}`, "map[string][]int"},
		{false, `{"a": 1, "b": 2}`, "map[string]int"},
		{false, ` 1.5 `, "float64"},
	} {
		in := Inference{Qualify: path.Base}
		if c.table {
			in.Table = new(Survey)
			for _, record := range members([]byte(c.data)) {
				in.Table.file("a").addRecord(record, 0)
			}
		}
		if got, _ := in.Infer([]byte(c.data)); strings.Join(strings.Fields(got), " ") != c.want {
			t.Errorf("%s has the type %s, want %s", c.data, got, c.want)
		}
	}
}

// A table that is read with its inferred type has the values from which it was written.
func TestInferredTypeKeepsATable(t *testing.T) {
	headers := []string{"name", "Name", "unit price", "unit_price", "UnitPrice", "größe", "日付", "2024", "Pay (£)", "a`b", `say "x"`, "%",
		"name, first", "Size, total", "Size, female", "Pay,string", "-"}
	for seed := range seeds.Range(50, 500) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		makers := []func() any{
			func() any { return float64(rnd.IntN(2000) - 1000) },
			func() any { return float64(rnd.IntN(2000)) / 4 },
			func() any { return rnd.IntN(2) == 0 },
			func() any { return fmt.Sprintf("%05d", rnd.IntN(1000)) },
			func() any { return fmt.Sprint("word ", rnd.IntN(3)) },
		}
		rows, want := make([][]string, 3+rnd.IntN(5)), [][]any{}
		for range rows[1:] {
			want = append(want, nil)
		}
		for column, h := range rnd.Perm(len(headers))[:2+rnd.IntN(5)] {
			rows[0] = append(rows[0], headers[h])
			next := makers[rnd.IntN(len(makers))]
			for i := range want {
				value := next()
				text := fmt.Sprint(value)
				if _, isText := value.(string); !isText && column > 0 && i > 0 && rnd.IntN(4) == 0 {
					value, text = nil, ""
				}
				rows[i+1], want[i] = append(rows[i+1], text), append(want[i], value)
			}
		}
		var file strings.Builder
		if err := csv.NewWriter(&file).WriteAll(rows); err != nil {
			t.Fatal(err)
		}
		source, list, _ := load(t, file.String(), ReaderOptions{})
		var got [][]any
		for _, record := range list {
			var values []any
			for _, member := range members(record) {
				var value any
				json.Unmarshal(member, &value)
				values = append(values, value)
			}
			got = append(got, values)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d:\n%s\n%s\nhas %v, want %v", seed, file.String(), source, got, want)
		}
	}
}

func compileInferred(t *testing.T, source string) *Type {
	t.Helper()
	return TypeOf(checkInferred(t, source))
}

func checkInferred(t *testing.T, source string) types.Type {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", "package main\nimport \"time\"\nvar _ time.Time\ntype row "+source, 0)
	if err != nil {
		t.Fatal(source, err)
	}
	pkg, err := (&types.Config{Importer: timeImporter{}}).Check("main", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(source, err)
	}
	return pkg.Scope().Lookup("row").Type()
}

func readInferred(t *testing.T, file string, o ReaderOptions) (list []json.RawMessage) {
	t.Helper()
	o.MaxRecord = 1 << 20
	r, err := NewReader(strings.NewReader(file), "a.csv", o)
	for err == nil {
		var record Record
		if record, err = r.Next(); err == nil {
			list = append(list, record.JSON)
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatalf("%.500s\n%v", file, err)
	}
	return list
}

// timeImporter imports a package time that has only the name Time.
type timeImporter struct{}

func (timeImporter) Import(string) (*types.Package, error) {
	pkg := types.NewPackage("time", "time")
	name := types.NewTypeName(token.NoPos, pkg, "Time", nil)
	types.NewNamed(name, types.NewStruct(nil, nil), nil)
	pkg.Scope().Insert(name)
	pkg.MarkComplete()
	return pkg, nil
}

// load reads a table twice, as a notebook does.
func load(t *testing.T, file string, o ReaderOptions) (source string, list []json.RawMessage, notes string) {
	t.Helper()
	return reload(t, nil, file, o)
}

// reload is load for a variable that has an inferred type.
func reload(t *testing.T, earlier types.Type, file string, o ReaderOptions) (source string, list []json.RawMessage, notes string) {
	t.Helper()
	o.Survey = new(Survey)
	untyped, _ := json.Marshal(append([]json.RawMessage{}, readInferred(t, file, o)...))
	in := Inference{Table: o.Survey, Earlier: earlier, Qualify: path.Base}
	source, _ = in.Infer(untyped)
	o.Type = compileInferred(t, strings.TrimPrefix(source, "[]"))
	return source, readInferred(t, file, o), strings.Join(in.Notes, "\n")
}

func TestReloadKeepsTypesThatFit(t *testing.T) {
	for _, c := range []struct {
		earlier, cells, want string
		missing              []string
	}{
		{earlier: "float64", cells: "5 3", want: "float64"},
		{earlier: "*float64", cells: "5 3", want: "*float64"},
		{earlier: "float64", cells: "5 ", want: "*float64"},
		{earlier: "int", cells: " ", want: "*int"},
		{earlier: "time.Time", cells: " ", want: "*time.Time"},
		{earlier: "string", cells: "10115 80331", want: "string"},
		{earlier: "string", cells: "2024-01-31 ", want: "string"},
		{earlier: "int", cells: "5 2.5", want: "float64"},
		{earlier: "int", cells: "5 007", want: "string"},
		{earlier: "float64", cells: "5 9007199254740993", want: "int"},
		{earlier: "string", cells: "5 NA", missing: []string{"NA"}, want: "*int"},
		{earlier: "string", cells: "5 6", missing: []string{"NA"}, want: "string"},
	} {
		earlier := types.NewSlice(checkInferred(t, "struct{ N int; V "+c.earlier+" }"))
		source, _, _ := reload(t, earlier, "N,V\n1,"+strings.ReplaceAll(c.cells, " ", "\n1,")+"\n", ReaderOptions{Missing: c.missing})
		if !strings.Contains(source, "\nV "+c.want+"\n") {
			t.Errorf("%s and then %q: %s, want %s", c.earlier, c.cells, source, c.want)
		}
	}
	for _, c := range []struct{ earlier, data string }{
		{"[]float64", "[1, 2]"},
		{"[]float64", "[]"},
		{"float64", "3"},
		{"map[string]float64", `{"a": 1}`},
		{"[][]*float64", "[[1], null]"},
		{"[]string", `["2024-01-31T18:00:00Z"]`},
	} {
		in := Inference{Earlier: checkInferred(t, c.earlier).Underlying(), Qualify: path.Base}
		if got, _ := in.Infer([]byte(c.data)); got != c.earlier {
			t.Errorf("%s and then %s: %s", c.earlier, c.data, got)
		}
	}
}

func TestWholeColumnsDecide(t *testing.T) {
	far := func(row string) string { return strings.Repeat(row, 2*sampleBytes/len(row)) }
	for _, c := range []struct {
		file        string
		decimal     rune
		first, note string
	}{
		{"A,B\n\"2,3\",3.459\n1,2.125\n", 0, `{"A":"2,3","B":3.459}`, `column "A", "2,3" can be a list`},
		{"A,B\n\"2,3\",0.82\n", 0, `{"A":"2,3","B":0.82}`, "can be a list"},
		{"A,B\n\"2,3\",0.82\n", '.', `{"A":"2,3","B":0.82}`, `column "A"`},
		{"A,B\n\"2,3\",3.459\n", ',', `{"A":2.3,"B":3459}`, ""},
		{"A,B\n\"2,05\",0.82\n", 0, `{"A":2.05,"B":0.82}`, ""},
		{"A,B\n\"2,05\",\"2,3\"\n", 0, `{"A":2.05,"B":2.3}`, ""},
		{"A,B\n\"2,05\",3.459\n", 0, `{"A":2.05,"B":"3.459"}`, `column "B", "3.459" can be a fraction or have thousands`},
		{"A;B\n2,3;0.82\n", 0, `{"A":"2,3","B":0.82}`, "can be a list"},
		{"A;B\n2,05;3.459\n", 0, `{"A":2.05,"B":3459}`, ""},
		{"A;B\n2,3;x\n", 0, `{"A":2.3,"B":"x"}`, ""},
		{"A;B\n1.234;x\n", 0, `{"A":"1.234","B":"x"}`, "--decimal"},
		{"A,B\n\"1,234,567\",\"101,102,103\"\n", 0, `{"A":1234567,"B":"101,102,103"}`, `column "B"`},
		{"A;B\n101,102;2,05\n", 0, `{"A":101.102,"B":2.05}`, ""},
		{"A,B\n\"1,234.5\",x\n", 0, `{"A":1234.5,"B":"x"}`, ""},
		{"A;B\n1.5;x\n1,5;y\n", 0, `{"A":"1.5","B":"x"}`, "do not fit one decimal sign"},
		{"A;B\n" + far("2,05;3.459\n") + "2,05;3.5\n", 0, `{"A":2.05,"B":3.459}`, ""},
		{"A,B\n" + far("2/4/2012,x\n") + "13/4/2012,x\n", 0, `{"A":"2012-04-02T00:00:00Z","B":"x"}`, ""},
		{"A,B\n14/4/2012,x\n4/4/2012,x\n", 0, `{"A":"2012-04-14T00:00:00Z","B":"x"}`, ""},
		{"A,B\n2/4/2012,2/4/2012\n4/13/2012,3/4/2012\n", 0, `{"A":"2012-02-04T00:00:00Z","B":"2/4/2012"}`, `column "B", the rows do not show`},
		{"A,B\n1.1,1.5\n1.2,2.25\n1.10,3.50\n", 0, `{"A":"1.1","B":1.5}`, `column "A", "1.10" can be a code`},
		{"A;B\n250;x\n2,05;x\n250,0;x\n", 0, `{"A":"250","B":"x"}`, `column "A", "250,0" can be a code`},
		{"A,B\n1.50,0\n2.25,0.00\n1.50,10\n15,100\n", 0, `{"A":1.50,"B":0}`, ""},
		{"A,B\n\"1,000\",x\n1.0,x\n", 0, `{"A":1000,"B":"x"}`, ""},
		{"A,B\n1234,1e3\n7E2,1.5E3\n1,1E+05\n", 0, `{"A":"1234","B":1e3}`, `column "A", "7E2" can be a code`},
		{"A,B\n101 102,101 102\n7,1 234\n", 0, `{"A":"101 102","B":101102}`, `column "A", "101 102" can be a code`},
		{"A;B\n101 234,5;100 000\n", 0, `{"A":101234.5,"B":100000}`, ""},
		{"A,B\n2/4/2012,x\n4/13/2012,x\n13/4/2012,x\n", 0, `{"A":"2/4/2012","B":"x"}`, "the rows do not show"},
	} {
		_, list, notes := load(t, c.file, ReaderOptions{Decimal: c.decimal})
		if string(list[0]) != c.first || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%.60q begins with %s, want %s; the notes are %q, want %q", c.file, list[0], c.first, notes, c.note)
		}
	}
}

// No mixture of spellings gives a type that cannot be read.
func TestInferredTypeCanBeRead(t *testing.T) {
	cells := []string{"", " ", "1", "-0", "2,3", "2,05", "1.5", "3.459", "1,234", "1.234,5", "1,234.5", "1,234,567", "1.234.567", "1 000", "1e3", "1,5e3", "5.", ".5",
		"NaN", "-inf", "NA", "-999", "-999.000", "true", "9223372036854775808", "2/4/2012", "13/4/2012", "4/13/2012", "4-4-2012 10:00", "2024-01-31", "31.01.2024"}
	for seed := range seeds.Range(300, 3000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		rows := [][]string{{"id", "a", "b", "c"}}
		starts := []int{rnd.IntN(len(cells)), rnd.IntN(len(cells)), rnd.IntN(len(cells))}
		for range 1 + rnd.IntN(3) {
			row := []string{"7"} // a first row of only words could be units, which is refused
			for _, start := range starts {
				row = append(row, cells[(start+rnd.IntN(4))%len(cells)])
			}
			rows = append(rows, row)
		}
		var file strings.Builder
		w := csv.NewWriter(&file)
		w.Comma = []rune(",;\t")[rnd.IntN(3)]
		if err := w.WriteAll(rows); err != nil {
			t.Fatal(err)
		}
		o := ReaderOptions{Separator: w.Comma, Decimal: []rune{0, 0, '.', ','}[rnd.IntN(4)], Missing: []string{"NA", "-999"}[:rnd.IntN(3)]}
		o.Dates = []DateOrder{0, 0, dayFirst, monthFirst}[rnd.IntN(4)]
		if _, list, _ := load(t, file.String(), o); len(list) != len(rows)-1 {
			t.Fatalf("seed %d: %q has %d records", seed, file.String(), len(list))
		}
	}
}

// Two different texts of a column never become one number.
func TestCodesStayDifferent(t *testing.T) {
	for seed := range seeds.Range(100, 1000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		file, texts := "name,code\n", map[string]bool{}
		for range 2 + rnd.IntN(5) {
			text := fmt.Sprint([]int{1, 10, 2024}[rnd.IntN(3)], []string{"", ".0", ".00", ".1", ".10", ".01", ".11", ".2"}[rnd.IntN(8)])
			file += "x," + text + "\n"
			texts[text] = true
		}
		_, list, notes := load(t, file, ReaderOptions{})
		values := map[any]bool{}
		for _, record := range list {
			var row struct{ Code any }
			if err := json.Unmarshal(record, &row); err != nil {
				t.Fatal(err)
			}
			values[row.Code] = true
		}
		if len(values) != len(texts) {
			t.Fatalf("seed %d: %q has the values %v and the notes %q", seed, file, values, notes)
		}
	}
}

func TestWideTableGetsARemark(t *testing.T) {
	for columns, want := range map[int]string{maxInferredFields: "", maxInferredFields + 1: "each row is a map[string]string"} {
		header := "name"
		for i := range columns - 1 {
			header += fmt.Sprint(",g", i)
		}
		_, _, notes := load(t, header+"\nx"+strings.Repeat(",1", columns-1)+"\n", ReaderOptions{})
		if !strings.Contains(notes, want) || (notes == "") != (want == "") {
			t.Errorf("%d columns have the notes %q, want %q", columns, notes, want)
		}
	}
}

// In a series of files, a field keeps its column, or a remark names the field.
func TestFieldsKeepTheirColumns(t *testing.T) {
	keys := []string{"Change ($)", "Change (%)", "Change (€)", "change, total", "change total", "Change", "Change2", "-", "%"}
	for seed := range seeds.Range(50, 500) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var earlier types.Type
		columns := map[string]string{} // by field
		for range 4 {
			var chosen, parts []string
			for _, i := range rnd.Perm(len(keys))[:1+rnd.IntN(4)] {
				chosen, parts = append(chosen, keys[i]), append(parts, fmt.Sprintf("%q:1", keys[i]))
			}
			var in Inference
			if earlier != nil {
				in.Earlier = types.NewSlice(earlier)
			}
			source, _ := in.Infer([]byte("[{" + strings.Join(parts, ",") + "}]"))
			row, remarks := checkInferred(t, source), ""
			if earlier != nil {
				remarks = strings.Join(Changes("rows", earlier, row), "\n")
			}
			now := map[string]string{}
			for i, key := range chosen {
				field := row.Underlying().(*types.Struct).Field(i).Name()
				now[field] = key
				hasMoved := columns[field] != "" && columns[field] != key
				mustMove := field == key || !slices.Contains(chosen, columns[field])
				if hasMoved != strings.Contains(remarks, "the field "+field+" ") || (hasMoved && !mustMove) {
					t.Fatalf("seed %d: %s follows %v, with the remarks %q", seed, source, columns, remarks)
				}
			}
			earlier, columns = row, now
		}
	}
}
