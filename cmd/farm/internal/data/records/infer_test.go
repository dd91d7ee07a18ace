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
	"strings"
	"testing"

	"farm/internal/dev/seeds"
)

func TestInferredTypes(t *testing.T) {
	for _, c := range []struct {
		table      bool
		data, want string
	}{
		{true, `["1", " -2 ", "1 000"]`, "[]int"},
		{true, `["1", "2,5", "NaN", "1e3"]`, "[]float64"},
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
		{false, `[[1, 2], null, [2.5]]`, "[][]float64"},
		{false, `[{"A": 1, "B": "x"}, {"A": 2}]`, "struct { A int B *string }"},
		{false, `{"2023": [1], "2024": [2]}`, "map[string][]int"},
		{false, `{"a": 1, "b": 2}`, "map[string]int"},
		{false, ` 1.5 `, "float64"},
	} {
		in := Inference{Table: c.table, Qualify: path.Base}
		if got, _ := in.Infer([]byte(c.data)); strings.Join(strings.Fields(got), " ") != c.want {
			t.Errorf("%s has the type %s, want %s", c.data, got, c.want)
		}
	}
}

// A table that is read with its inferred type has the values from which it was written.
func TestInferredTypeKeepsATable(t *testing.T) {
	headers := []string{"name", "Name", "unit price", "unit_price", "UnitPrice", "größe", "日付", "2024", "Pay (£)", "a`b", `say "x"`, "%"}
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
		untyped, _ := json.Marshal(readInferred(t, file.String(), nil))
		source, _ := (&Inference{Table: true}).Infer(untyped)
		var got [][]any
		for _, record := range readInferred(t, file.String(), compileInferred(t, source)) {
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
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", "package main\ntype row "+source, 0)
	if err != nil {
		t.Fatal(source, err)
	}
	pkg, err := new(types.Config).Check("main", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(source, err)
	}
	return TypeOf(pkg.Scope().Lookup("row").Type())
}

func readInferred(t *testing.T, file string, typ *Type) (list []json.RawMessage) {
	t.Helper()
	r, err := NewReader(strings.NewReader(file), "a.csv", ReaderOptions{Type: typ, MaxRecord: 1 << 20})
	for err == nil {
		var record Record
		if record, err = r.Next(); err == nil {
			list = append(list, record.JSON)
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(file, err)
	}
	return list
}
