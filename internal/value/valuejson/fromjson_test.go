package valuejson_test

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

type tagged struct {
	Name  string `json:"name"`
	Count int    `json:"n,omitempty"`
	Sub   *tagged
	At    time.Time
}

func TestFromJSON(t *testing.T) {
	for _, c := range []struct {
		sample any
		json   string
		want   any // nil if the JSON must be refused
	}{
		{0, `20`, 20}, {0, `1e3`, 1000}, {0, `2.5`, nil}, {0, `"x"`, nil}, {0, `99999999999999999999`, nil}, {0, `1 2`, nil}, {0, `1e1000000000`, nil},
		{int8(0), `-128`, int8(-128)}, {int8(0), `128`, nil}, {uint8(0), `-1`, nil}, {uint64(0), `18446744073709551615`, uint64(math.MaxUint64)},
		{int64(0), `9007199254740993`, int64(9007199254740993)}, {1.5, `1`, 1.0}, {1.5, `"+Inf"`, math.Inf(1)}, {1.5, `1e999`, nil}, {float32(0), `0.1`, float32(0.1)},
		{"", `"x"`, "x"}, {true, `false`, false}, {[]int{9}, `[1,2]`, []int{1, 2}}, {[]int{9}, `[]`, []int{}}, {[]int{9}, `null`, []int(nil)},
		{[]int{}, `[1,"x"]`, nil}, {[]byte{}, `"aGk="`, []byte("hi")}, {[]byte{}, `[1,2]`, []byte{1, 2}}, {[]byte{}, `"?"`, nil},
		{[2]int{}, `[1,2]`, [2]int{1, 2}}, {[2]int{}, `[1]`, [2]int{1, 0}}, {[2]int{}, `[1,2,3]`, [2]int{1, 2}}, {map[string]int{}, `{"b":1,"a":2,"ccc":3}`, map[string]int{"b": 1, "a": 2, "ccc": 3}},
		{map[int]string{}, `{"1":"a","-2":"b"}`, map[int]string{1: "a", -2: "b"}}, {map[string]int{}, `{"a":1,"a":2}`, map[string]int{"a": 2}},
		{map[point]int{}, `[[{"X":1},2]]`, map[point]int{{X: 1}: 2}}, {point{}, `{"X":1,"note":"n"}`, point{X: 1}}, {point{}, `{"Z":1}`, point{}},
		{&point{}, `{"X":1}`, &point{X: 1}}, {(*point)(nil), `null`, (*point)(nil)}, {complex(0, 0), `"(1-2i)"`, complex(1, -2)},
		{tagged{}, `{"name":"x","n":3,"Sub":{"Name":"y"},"At":"2024-01-02T03:04:05.000000006Z"}`,
			tagged{"x", 3, &tagged{Name: "y"}, time.Date(2024, 1, 2, 3, 4, 5, 6, time.UTC)}},
		{tagged{}, `{"name":"x","Name":"y"}`, tagged{Name: "y"}},
		{[]any{}, `[1,2.5,"s",null,true,{"a":[1,2]},[],{}]`, []any{1.0, 2.5, "s", nil, true, map[string]any{"a": []any{1.0, 2.0}}, []any{}, map[string]any{}}},
		{[]any{}, `[9007199254740992,9007199254740993,123456789012345678901,1e999]`, []any{9007199254740992.0, json.Number("9007199254740993"), json.Number("123456789012345678901"), json.Number("1e999")}},
		{map[string]any{"k": 1}, `{"z":{"y":{"x":1}},"a":[[1],[2]]}`, map[string]any{"z": map[string]any{"y": map[string]any{"x": 1.0}}, "a": []any{[]any{1.0}, []any{2.0}}}},
		{big.NewInt(1), `123456789012345678901234567890`, bigInt("123456789012345678901234567890")}, {(func())(nil), `null`, (func())(nil)},
		{(func())(nil), `1`, nil}, {[]error{}, `["x"]`, nil}, {time.Second, `5`, 5 * time.Nanosecond}, {[][]point{}, `[[{"X":1},{}],null]`, [][]point{{{X: 1}, {}}, nil}},
	} {
		sample := valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo(c.sample)))[0].Data
		data, err := valuejson.FromJSON(sample, 0, []byte(c.json))
		live := reflect.New(reflect.TypeOf(c.sample)).Elem()
		liveErr := valuejson.DecodeJSON(valuetest.StaticType(live.Type()), live, []byte(c.json))
		if c.want == nil {
			var je *codec.JSONError
			if !errors.As(err, &je) || !errors.As(liveErr, &je) || !live.IsZero() {
				t.Errorf("%s for a %T: got %v and %v, want a JSONError", c.json, c.sample, err, liveErr)
			}
			continue
		}
		if err != nil || liveErr != nil {
			t.Errorf("%s for a %T: %v, %v", c.json, c.sample, err, liveErr)
			continue
		}
		if !reflect.DeepEqual(live.Interface(), c.want) {
			t.Errorf("%s for a %T: live %#v", c.json, c.sample, live.Interface())
		}
		roots := []codec.Root{{Name: "v", Type: valuetest.StaticType(live.Type()), Value: live}}
		got := valuetest.Restore(t, []codec.Unit{{Names: []string{"v"}, Data: data}}, roots) // FromJSON must produce the same bytes as Encode
		if !reflect.DeepEqual(got[0].Value.Interface(), c.want) {
			t.Errorf("%s for a %T: got %#v", c.json, c.sample, got[0].Value.Interface())
		}
	}
}

func bigInt(s string) *big.Int {
	n, _ := new(big.Int).SetString(s, 10)
	return n
}

func TestInferJSON(t *testing.T) {
	for _, c := range []struct {
		json string
		typ  string
		want any
	}{
		{`20`, "int", 20}, {`-1`, "int", -1}, {`2.5`, "float64", 2.5}, {`1e2`, "float64", 100.0}, {`"x"`, "string", "x"}, {`true`, "bool", true},
		{`[1,2]`, "[]int", []int{1, 2}}, {`[1.5,2]`, "[]float64", []float64{1.5, 2}}, {`["a"]`, "[]string", []string{"a"}}, {`[true]`, "[]bool", []bool{true}},
		{`[]`, "[]any", []any{}}, {`[1,"a"]`, "[]any", []any{1.0, "a"}}, {`[1,null]`, "[]any", []any{1.0, nil}}, {`[0.5,9007199254740993]`, "[]any", []any{0.5, json.Number("9007199254740993")}},
		{`{"a":1}`, "map[string]int", map[string]int{"a": 1}}, {`{"a":"x"}`, "map[string]string", map[string]string{"a": "x"}},
		{`{"a":1.5}`, "map[string]float64", map[string]float64{"a": 1.5}}, {`{"a":true}`, "map[string]bool", map[string]bool{"a": true}},
		{`{}`, "map[string]any", map[string]any{}}, {`{"a":[1],"b":{}}`, "map[string]any", map[string]any{"a": []any{1.0}, "b": map[string]any{}}},
		{`null`, "", nil}, {`99999999999999999999`, "", nil}, {`[99999999999999999999]`, "", nil}, {`{"a":`, "", nil}, {``, "", nil}, {`1 1`, "", nil},
		{strings.Repeat("[", 10000), "", nil},
	} {
		data, typ, err := valuejson.InferJSON([]byte(c.json))
		if c.want == nil {
			var je *codec.JSONError
			if !errors.As(err, &je) {
				t.Errorf("%s: got %v, want a JSONError", c.json, err)
			}
			continue
		}
		if err != nil || typ != c.typ {
			t.Errorf("%s: type %q, %v", c.json, typ, err)
			continue
		}
		live := reflect.New(reflect.TypeOf(c.want)).Elem()
		roots := []codec.Root{{Name: "v", Type: valuetest.StaticType(live.Type()), Value: live}}
		if got := valuetest.Restore(t, []codec.Unit{{Names: []string{"v"}, Data: data}}, roots)[0].Value.Interface(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %#v", c.json, got)
		}
		if ts, err := codec.TypeString(data, 0); err != nil || ts != typ {
			t.Errorf("%s: TypeString %q, %v", c.json, ts, err)
		}
	}
}

var longNumber = regexp.MustCompile(`\d{16}`)

// readAsCompiled compares FromJSON with encoding/json.
func readAsCompiled(t testing.TB, rt reflect.Type, text string) {
	t.Helper()
	want, got := reflect.New(rt), reflect.New(rt).Elem()
	if json.Unmarshal([]byte(text), want.Interface()) != nil || longNumber.MatchString(text) {
		return // farm reads more JSON than encoding/json, and keeps digits that encoding/json loses
	}
	if err := valuejson.DecodeJSON(valuetest.StaticType(rt), got, []byte(text)); err != nil {
		t.Errorf("%s for a %v: %v", text, rt, err)
		return
	}
	a, _ := valuetest.StdJSON(want.Interface())
	b, _ := valuetest.StdJSON(got.Addr().Interface())
	if !reflect.DeepEqual(got.Interface(), want.Elem().Interface()) && a != b {
		t.Errorf("%s for a %v:\n got %+v\nwant %+v", text, rt, got.Interface(), want.Elem().Interface())
	}
}

func TestReadAsCompiled(t *testing.T) {
	for _, c := range []struct {
		v    any
		text string
	}{
		{Tags{}, `{"NAME":"n","Secret":"s","-":1,"raw": {"a" : [1]} ,"RawP":null,"Number":1.50,"text":"5","TextF":"1e2","TextB":"true","TextS":"\"q\"","TextP":"7","NumberS":"8","t":null}`},
		{Tags{}, `{"raw":null,"RawP":"x","TextP":null,"p":3,"e":null,"m":{"a":null},"größe":3,"GRÖSSE":4,"a b<&>":2,"unknown":{"deep":[1,{"x":2}]}}`},
		{Embeds{}, `{"id":1,"Note":"n","More":true,"Shown":2,"hidden":3,"Level":4,"tagged":6,"any":[{"a":1}]}`}, {Twin{}, `{"Level":1,"Own":2}`},
		{Twice{}, `{"A":{"id":1},"B":{"ID":2,"other":{"More":true}},"inner":{"Level":3}}`}, {Left{}, `{"level":1}`}, {struct{ *Deep }{}, `{"Level":1}`}, {struct{ *Deep }{}, `{}`},
		{Stamp{}, `"2024-01-02T03:04:05Z"`}, {[]Stamp{}, `["2024-01-02T03:04:05Z",null]`}, {map[time.Time]int{}, `{"2024-01-02T03:04:05Z":1}`}, {[]*big.Int{}, `[1,null]`},
		{[]int{}, ` [ 1 , 2 ] `}, {map[string][]int{}, `{"a":null,"b":[]}`}, {map[digits]string{}, `{"1":"a"}`}, {[]byte{}, `[1,2]`}, {[]byte{}, `"aGk="`}, {[3]int{}, `[1]`}, {[1]int{}, `[1,2]`},
		{json.RawMessage{}, ` {"a" : 1}`}, {[]json.RawMessage{}, `[null, 1 ,"x"]`}, {json.Number(""), `12.50`}, {json.Number(""), `"7"`}, {0, `null`}, {"", `null`}, {Deep{}, `null`},
		{point{}, `{"X":1,"y":2,"note":"n"}`}, {struct{ A struct{ X, Y int } }{}, `{"A":{"X":1},"A":null}`}, {[]any{}, `["\ud83d\ude00","\u00e9\n",1E3,-0]`},
		{struct{ E any }{}, `{"e":1,"E":2}`}, {struct{ K map[string]any }{}, `{"\u004b":{"a":{"b":[]}}}`}, {strings.Repeat, `null`},
	} {
		if rt := reflect.TypeOf(c.v); rt.Kind() != reflect.Func {
			readAsCompiled(t, rt, c.text)
		}
	}
}

// changed returns JSON with random changes. encoding/json ignores some of them.
func changed(r *rand.Rand, text string) string {
	for range r.IntN(3) {
		switch r.IntN(5) {
		case 0:
			if !strings.Contains(text, `"a":`) {
				text = strings.Replace(text, `"A":`, `"a":`, 1)
			}
		case 1:
			text = strings.Replace(text, `{`, `{"zz":[{"y":1}],`, 1)
			text = strings.Replace(text, `,}`, `}`, 1)
		case 2:
			text = strings.Replace(text, `:0`, `:null`, 1)
		case 3:
			text = strings.ReplaceAll(text, `,`, " ,\n\t")
		case 4:
			text = strings.Replace(text, `[`, `[null,`, 1)
			text = strings.Replace(text, `,]`, `]`, 1)
		}
	}
	return text
}

func readRandom(t testing.TB, seed uint64) {
	v := valuetest.RandomValue(seed)
	text, err := valuetest.StdJSON(v.Interface())
	if err != nil {
		return
	}
	roots := []codec.Root{{Name: "v", Type: valuetest.StaticType(v.Type()), Value: v}}
	if _, err := codec.Encode(roots, codec.Limits{}); err != nil {
		return
	}
	readAsCompiled(t, v.Type(), changed(rand.New(rand.NewPCG(seed, 2)), text))
}

func TestReadRandom(t *testing.T) {
	for seed := range seeds.Range(300, 3_000) {
		readRandom(t, seed)
		if t.Failed() {
			return
		}
	}
}

func FuzzReadAsCompiled(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { readRandom(t, seed) })
}

// TestReadStrictly checks that Strict refuses JSON which does not fit the type.
func TestReadStrictly(t *testing.T) {
	for _, c := range []struct {
		v    any
		text string
		at   string
	}{{Deep{}, `{"Level":1,"Nivel":2}`, "$: Deep has no field"}, {[]Deep{}, `[{},{"x":{}}]`, "$[1]: "}, {[2]int{}, `[1,2,3]`, "3 elements"}, {Deep{}, `{"level":1}`, ""}} {
		live := reflect.New(reflect.TypeOf(c.v)).Elem()
		err := valuejson.ReadOptions{Strict: true}.DecodeJSON(valuetest.StaticType(live.Type()), live, []byte(c.text))
		if (err == nil) != (c.at == "") || err != nil && !strings.Contains(err.Error(), c.at) {
			t.Errorf("%s: %v", c.text, err)
		}
	}
}

func TestPlacesInJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":[{"b":[1,2,"x"]}]}`: `$.a[0].b[2]: a string does not fit int`, `{"a":[{},{"b":{"c":1}}]}`: `$.a[1].b: an object does not fit a slice`, `{"a":"x"}`: `$.a: a string`,
	} {
		var v struct{ A []struct{ B []int } }
		live := reflect.ValueOf(&v).Elem()
		if err := valuejson.DecodeJSON(valuetest.StaticType(live.Type()), live, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
