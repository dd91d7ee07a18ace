package valuejson_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

func view1(t *testing.T, ptr any) string {
	t.Helper()
	return viewOf(t, valuetest.MustEncode(t, valuetest.Root("v", ptr))[0].Data, valuejson.ViewLimits{})
}

func viewOf(t *testing.T, data []byte, lim valuejson.ViewLimits) string {
	t.Helper()
	j, err := valuejson.View(data, 0, lim)
	if err != nil {
		t.Fatal(err)
	}
	if !json.Valid(j) {
		t.Fatalf("not JSON: %s", j)
	}
	return string(j)
}

func TestJSON(t *testing.T) {
	shared := &point{X: 1, y: -2, note: "n"}
	loop := &node{Val: 1}
	loop.Left = loop
	loop.Kids = []*node{loop, {Val: 2}}
	backing := []int{1, 2, 3, 4}
	for _, c := range []struct {
		v    any
		want string
		typ  string
	}{
		{20, `20`, "int"}, {"x", `"x"`, "string"}, {[]int{1, 2}, `[1,2]`, "[]int"}, {true, `true`, "bool"},
		{map[string]int{"b": 1, "a": 2, "long": 3}, `{"a":2,"b":1,"long":3}`, "map[string]int"},
		{map[int]bool{10: true, 9: false, -1: true}, `{"-1":true,"9":false,"10":true}`, "map[int]bool"},
		{map[point]int{{X: 1}: 5}, `[[{"X":1,"y":0,"note":""},5]]`, "map[main.point]int"},
		{[]byte("hi"), `"aGk="`, "[]uint8"}, {[]int(nil), `null`, "[]int"}, {[]int{}, `[]`, "[]int"},
		{[]float64{math.NaN(), math.Inf(1), math.Inf(-1), 1, 0.5}, `["NaN","+Inf","-Inf",1,0.5]`, "[]float64"},
		{complex(1, -2), `"(1-2i)"`, "complex128"}, {[]*point{shared, shared, nil}, `[{"X":1,"y":-2,"note":"n"},{"$ref":"$[0]"},null]`, "[]*main.point"},
		{loop, `{"Val":1,"Left":{"$ref":"$"},"Right":null,"Kids":[{"$ref":"$"},{"Val":2,"Left":null,"Right":null,"Kids":null,"Index":null,"Any":null,"Err":null,"F":null}],"Index":null,"Any":null,"Err":null,"F":null}`, "*main.node"},
		{[][]int{backing[1:3], backing, backing[1:3]}, `[[2,3],[1,2,3,4],{"$ref":"$[0]"}]`, "[][]int"},
		{[]any{1, "s", nil, time.Second, map[string]any{"k": []string{"v"}}}, `[1,"s",null,1000000000,{"k":["v"]}]`, "[]any"},
		{time.Unix(1, 5).UTC(), `"1970-01-01T00:00:01.000000005Z"`, "time.Time"}, {big.NewInt(123), `123`, "*big.Int"},
		{[]error{io.EOF, errors.New("x"), fmt.Errorf("w: %w", io.EOF)}, `["EOF","x","w: EOF"]`, "[]error"}, {ident(3), `3`, "main.ident"},
		{struct{ p *int }{&backing[2]}, `{"p":3}`, "struct{p *int}"}, {"\xff", `"` + "\\ufffd" + `"`, "string"},
		{[2]uint8{1, 2}, `"AQI="`, "[2]uint8"}, {[]struct{}{{}, {}}, `[{},{}]`, "[]struct{}"},
	} {
		if got := view1(t, valuetest.PointerTo(c.v)); got != c.want {
			t.Errorf("%T: got %s, want %s", c.v, got, c.want)
		}
		data := valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo(c.v)))[0].Data
		if typ, err := codec.TypeString(data, 0); err != nil || typ != c.typ {
			t.Errorf("%T: type %q, %v, want %q", c.v, typ, err, c.typ)
		}
	}
}

func TestJSONOfSharedVariables(t *testing.T) {
	x := 5
	px := &x
	data := valuetest.MustEncode(t, valuetest.Root("a", &px), valuetest.Root("b", &x))[0].Data
	for i, want := range []string{"5", "5"} {
		if j, err := valuejson.View(data, i, valuejson.ViewLimits{}); err != nil || string(j) != want {
			t.Errorf("root %d: %s, %v", i, j, err)
		}
	}
	if _, err := valuejson.View(data, 2, valuejson.ViewLimits{}); err == nil {
		t.Error("there is no root 2")
	}
}

// An array begins at the same offset as its first row. Pointers to late elements of both must find
// their own values.
func TestJSONOfPointersIntoNestedArrays(t *testing.T) {
	var grid [20][20]string
	var pointers []*string
	var texts []string
	for row := range grid {
		for column := range grid[row] {
			grid[row][column] = fmt.Sprint(row, "/", column)
			pointers, texts = append(pointers, &grid[row][column]), append(texts, grid[row][column])
		}
	}
	want, err := json.Marshal(texts)
	if err != nil {
		t.Fatal(err)
	}
	data := valuetest.MustEncode(t, valuetest.Root("a", &pointers), valuetest.Root("b", &grid))[0].Data
	if got := viewOf(t, data, valuejson.ViewLimits{}); got != string(want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestJSONLimits(t *testing.T) {
	var deep any = "end"
	for range 40 {
		deep = []any{deep}
	}
	huge := make([]int, 100000)
	m := map[string]int{}
	for i := range 10000 {
		m[fmt.Sprint(i)] = i
	}
	keys := map[point]int{}
	for i := range 10000 {
		keys[point{X: i}] = i
	}
	for _, v := range []any{deep, huge, strings.Repeat("é", 100000), make([]byte, 100000), m, keys, []string{strings.Repeat("a", 90000), "b"}, [][]int{huge, huge}} {
		data := valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo(v)))[0].Data
		for _, lim := range []valuejson.ViewLimits{{}, {MaxBytes: 100}, {MaxDepth: 3, MaxBytes: 1000}} {
			got := viewOf(t, data, lim)
			if !strings.Contains(got, `$truncated":true`) {
				t.Errorf("%T: no mark of truncation in %.80s", v, got)
			}
			if max := 2*cmp.Or(lim.MaxBytes, valuejson.DefaultViewBytes) + 1000; len(got) > max {
				t.Errorf("%T: %d bytes for a limit of %d", v, len(got), lim.MaxBytes)
			}
		}
	}
}

func TestFromGo(t *testing.T) {
	for _, c := range []struct {
		v    any
		want string
	}{
		{nil, "null"}, {5, "5"}, {point{1, 2, "n"}, `{"X":1,"y":2,"note":"n"}`}, {any(&point{X: 1}), `{"X":1,"y":0,"note":""}`},
		{[]any{point{X: 2}, map[string]*point{"k": nil}}, `[{"X":2,"y":0,"note":""},{"k":null}]`}, {time.Unix(0, 0).UTC(), `"1970-01-01T00:00:00Z"`},
	} {
		data, err := gotypes.FromGo(c.v)
		if err != nil {
			t.Errorf("%T: %v", c.v, err)
			continue
		}
		if got := viewOf(t, data, valuejson.ViewLimits{}); got != c.want {
			t.Errorf("%T: got %s, want %s", c.v, got, c.want)
		}
	}
	_, err := gotypes.FromGo(map[string]any{"f": func() {}})
	valuetest.Unserializable(t, err)
}
