package valuejson_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"regexp"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

var replacementEscape = regexp.MustCompile(`\\+ufffd`)

// asCompiled reports whether farm's JSON equals that of compiled. Go 1.27 replaces invalid UTF-8 by
// a character, for which Go 1.26 and farm write an escape.
func asCompiled(got, want string) bool {
	return got == want || replacementEscape.ReplaceAllString(got, "\ufffd") == want
}

// marshal1 encodes a value as a variable and writes it as JSON.
func marshal1(t testing.TB, v any, opt valuejson.MarshalOptions) (string, error) {
	t.Helper()
	data, err := gotypes.FromGo(v)
	if err != nil { // the value needs its static type
		units, err := codec.Encode([]codec.Root{valuetest.Root("v", valuetest.PointerTo(v))}, codec.Limits{MaxBytes: 64 << 20})
		if err != nil {
			t.Fatalf("%T: %v", v, err)
		}
		data = units[0].Data
	}
	j, err := valuejson.Marshal(data, 0, opt)
	return string(j), err
}

type (
	Inner struct {
		ID   int `json:"id"`
		Note string
		Deep
	}
	Deep  struct{ Level, Note int }
	Other struct {
		ID   string `json:"Note"`
		More bool
	}
	lower  struct{ Shown, hidden int }
	digits int
	letter byte
	Stamp  struct {
		time.Time
		Zone string
	}
	Both struct {
		time.Time
		*big.Int
		N int
	}
	Tags struct {
		Name    string          `json:"name"`
		Secret  string          `json:"-"`
		Dash    int             `json:"-,"`
		Empty   int             `json:"e,omitempty"`
		EmptyS  []int           `json:",omitempty"`
		EmptyM  map[string]int  `json:"m,omitempty"`
		EmptyP  *int            `json:"p,omitempty"`
		EmptyA  [0]int          `json:"a,omitempty"`
		EmptyT  time.Time       `json:"t,omitempty"`
		ZeroT   time.Time       `json:"z,omitzero"`
		ZeroPT  *time.Time      `json:"zp,omitzero"`
		ZeroS   Deep            `json:"s,omitzero"`
		ZeroA   [2]float64      `json:",omitzero"`
		Text    int             `json:"text,string"`
		TextF   float64         `json:",string"`
		TextB   bool            `json:",string"`
		TextS   string          `json:",string"`
		TextP   *int            `json:",string"`
		TextL   []int           `json:",string"`
		Bad     int             `json:"\"invalid"`
		Uni     int             `json:"größe"`
		Spaces  int             `json:"a b<&>"`
		Raw     json.RawMessage `json:"raw"`
		RawP    *json.RawMessage
		Number  json.Number
		NumberS json.Number `json:",string"`
		secret  int
	}
	Embeds struct {
		Inner
		Other
		lower
		*Deep
		digits
		letter `json:"tagged"`
		ID     int
		Pet    any `json:"any"`
	}
	Twice struct {
		A Inner
		B struct {
			Inner
			Other `json:"other"`
		}
		Inner `json:"inner"`
	}
	Left  struct{ Deep }
	Right struct{ Deep }
	Twin  struct {
		Left
		Right
		Own int
	}
)

func valuesForJSON() []any {
	n, when := 7, time.Date(2024, 2, 29, 1, 2, 3, 4500, time.FixedZone("x", 3600))
	raw := json.RawMessage(" {\"a\" : [1, \"<&>\"]}\n")
	shared := &Deep{1, 2}
	rows := []map[string]any{{"n": 1.0}}
	var nested any = 1
	for range 900 {
		nested = []any{nested}
	}
	return []any{
		1, -1, uint8(200), int8(-7), uint64(math.MaxUint64), int64(math.MinInt64), true, "", "a<b>&\"\\\n\t\b\f\r\x01\u2028\u2029é\xff😀", "\x7f",
		0.0, math.Copysign(0, -1), 1.5, 1e21, 1e20, 1e-6, 1e-7, 1.7976931348623157e308, 5e-324, 2.0, float32(0.1), float32(1e21), float32(1e-7), float32(3.4e38),
		[]byte(nil), []byte{}, []byte("hi"), [3]byte{1, 2, 3}, []letter{1, 2}, []int8{1, 2}, []int(nil), []int{}, [0]int{}, []float64{1, 2.5}, [][]string{{"a"}, nil, {}},
		map[string]int(nil), map[string]int{}, map[string]int{"b": 1, "a": 2, "<&>": 3}, map[int]string{10: "x", 9: "y", -1: "z"}, map[uint8]bool{200: true, 30: false},
		map[digits]int{3: 1, 20: 2}, map[time.Time]int{when: 1, time.Unix(0, 0).UTC(): 2},
		any(nil), []any{1, int8(2), "s", nil, 2.5, []int{1}, map[string]any{"k": nil}, Deep{1, 2}, &Deep{3, 4}, when, json.Number("1.50"), raw},
		when, &when, time.Time{}, time.Second, time.March, []time.Time{when}, struct{ T *time.Time }{}, struct{ T *time.Time }{&when},
		big.NewInt(123), []*big.Int{nil, big.NewInt(-1)}, []big.Int{*big.NewInt(5)}, *big.NewInt(6), struct{ N big.Int }{*big.NewInt(7)}, &struct{ N big.Int }{*big.NewInt(7)},
		big.NewRat(1, 3), big.NewFloat(1.25), regexp.MustCompile("a<b"), []regexp.Regexp{*regexp.MustCompile("x")},
		raw, &raw, json.RawMessage(nil), []json.RawMessage{raw, nil, json.RawMessage(`"x"`)}, map[string]json.RawMessage{"a": raw}, json.RawMessage("x[1,2]y")[1:6],
		json.Number(""), json.Number("12e3"), []json.Number{"1", "-0.5"},
		Tags{}, &Tags{}, Tags{Name: "n", Secret: "s", Dash: 1, Empty: 2, EmptyS: []int{1}, EmptyM: map[string]int{"a": 1}, EmptyP: &n, EmptyT: when, ZeroT: when, ZeroPT: &when,
			ZeroS: Deep{1, 0}, ZeroA: [2]float64{0, 1}, Text: 5, TextF: 2.5, TextB: true, TextS: `q"<`, TextP: &n, TextL: []int{1}, Bad: 1, Uni: 2, Spaces: 3, Raw: raw, RawP: &raw, Number: "3.10", NumberS: "4", secret: 1},
		Tags{ZeroPT: &time.Time{}, EmptyS: []int{}, EmptyM: map[string]int{}, ZeroA: [2]float64{0, math.Copysign(0, -1)}, RawP: new(json.RawMessage)},
		Inner{1, "n", Deep{2, 3}}, Embeds{}, Embeds{Inner: Inner{ID: 1}, Other: Other{"x", true}, lower: lower{1, 2}, Deep: shared, digits: 3, letter: 4, ID: 5, Pet: shared},
		&Embeds{Deep: &Deep{1, 2}}, Twice{}, Twin{Left{Deep{1, 2}}, Right{Deep{3, 4}}, 5}, Stamp{when, "z"}, &Stamp{when, "z"}, Both{when, big.NewInt(2), 3}, &Both{when, big.NewInt(2), 3},
		[]*Deep{shared, shared, nil}, [][]map[string]any{rows, rows}, struct{ A, B any }{rows, rows}, nested,
		struct{ E struct{} }{}, []struct{}{{}, {}}, &[2]int{1, 2}, (*[2]int)([]int{1, 2, 3}), []error{nil, io.EOF, errors.New("x")}, struct{ Err error }{fmt.Errorf("w: %w", io.EOF)},
		strings.Builder{}, &node{Val: 1, Kids: []*node{{Val: 2}, {Val: 3}}}, new(any), [2][]byte{[]byte("a"), nil}, map[string][]byte{"a": []byte("<>")}, []bool{true, false}, []string{"a", "b"},
	}
}

// TestMarshalAsCompiled compares the JSON of variables with that of encoding/json.
func TestMarshalAsCompiled(t *testing.T) {
	for _, v := range valuesForJSON() {
		if v == nil {
			continue
		}
		want, err := valuetest.StdJSON(v)
		if n, ok := v.(*node); ok { // node has a func field, which encoding/json refuses
			_ = n
			continue
		}
		if err != nil {
			t.Errorf("%T: encoding/json: %v", v, err)
			continue
		}
		if got, err := marshal1(t, v, valuejson.MarshalOptions{}); err != nil || !asCompiled(got, want) {
			t.Errorf("%T:\n got %.600s %v\nwant %.600s", v, got, err, want)
		}
		if got, err := valuejson.MarshalWithMethods(v, 1<<20); err != nil || !asCompiled(string(got), want) {
			t.Errorf("%T with methods:\n got %.600s %v\nwant %.600s", v, got, err, want)
		}
	}
}

func checkAsCompiled(t testing.TB, seed uint64) {
	v := valuetest.RandomValue(seed)
	want, err := valuetest.StdJSON(v.Interface())
	if err != nil {
		return
	}
	if got, err := valuejson.MarshalWithMethods(v.Interface(), 1<<20); err != nil || !asCompiled(string(got), want) {
		t.Errorf("seed %d, %v with methods:\n got %.600s %v\nwant %.600s", seed, v.Type(), got, err, want)
	}
	units, err := codec.Encode([]codec.Root{{Name: "v", Type: valuetest.StaticType(v.Type()), Value: v}}, codec.Limits{})
	if err != nil {
		return // some types cannot be stored, such as a struct with an exported field of a local type
	}
	if got, err := valuejson.Marshal(units[0].Data, 0, valuejson.MarshalOptions{}); err != nil || !asCompiled(string(got), want) {
		t.Errorf("seed %d, %v:\n got %.600s %v\nwant %.600s", seed, v.Type(), got, err, want)
	}
}

func TestMarshalRandom(t *testing.T) {
	for seed := range seeds.Range(300, 3_000) {
		checkAsCompiled(t, seed)
		if t.Failed() {
			return
		}
	}
}

func FuzzMarshalAsCompiled(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { checkAsCompiled(t, seed) })
}

// TestMarshalOwnNotation checks values that encoding/json refuses or writes incompletely.
func TestMarshalOwnNotation(t *testing.T) {
	for _, c := range []struct {
		v    any
		want string
	}{
		{[]float64{math.NaN(), math.Inf(1), math.Inf(-1), 1}, `["NaN","+Inf","-Inf",1]`}, {complex(1, -2), `"(1-2i)"`}, {[]complex64{1i}, `["(0+1i)"]`},
		{map[Deep]int{{1, 2}: 5}, `[[{"Level":1,"Note":2},5]]`}, {map[float64]int{10: 1, 9.5: 2}, `{"9.5":2,"10":1}`}, {map[bool]int{true: 1, false: 0}, `{"false":0,"true":1}`},
		{map[any]int{1: 2}, `[[1,2]]`}, {struct{ F func() }{}, `{"F":null}`}, {json.Number("x"), `"x"`}, {json.RawMessage("{"), `"ew=="`},
		{struct {
			N float64 `json:",string"`
		}{math.NaN()}, `{"N":"NaN"}`},
	} {
		if got, err := marshal1(t, c.v, valuejson.MarshalOptions{}); err != nil || got != c.want {
			t.Errorf("%T: got %s %v, want %s", c.v, got, err, c.want)
		}
	}
	for err, want := range map[error]string{io.EOF: `"EOF"`, fmt.Errorf("w: %w", io.EOF): `"w: EOF"`, errors.New("<x>"): `"<x>"`} {
		if j, bad := valuejson.Marshal(valuetest.MustEncode(t, valuetest.Root("v", &err))[0].Data, 0, valuejson.MarshalOptions{}); bad != nil || string(j) != want {
			t.Errorf("%v: got %s %v, want %s", err, j, bad, want)
		}
	}
}

func TestMarshalErrors(t *testing.T) {
	loop := &node{Val: 1}
	loop.Kids = []*node{{Val: 2}, {Val: 3, Left: loop}}
	m := map[string]any{}
	m["self"] = []any{1, m}
	var s []any
	s = append(s, nil)
	s[0] = s
	var deep any
	for range codec.MaxJSONDepth + 10 {
		deep = []any{deep}
	}
	var bomb any = "0123456789"
	for range 60 {
		bomb = []any{bomb, bomb}
	}
	hollow := map[string]any{}
	for range 250 { // an empty map has the same offset as the next object
		hollow = map[string]any{"a": map[string]any{}, "b": hollow}
	}
	if want, _ := valuetest.StdJSON(hollow); want == "" {
		t.Fatal("no JSON")
	} else if got, err := marshal1(t, hollow, valuejson.MarshalOptions{}); err != nil || got != want {
		t.Errorf("deep, with empty maps: %v", err)
	}
	for _, c := range []struct {
		v    any
		want string
	}{
		{loop, "$.Kids[1].Left leads back to $"}, {m, `$["self"][1] leads back to $`}, {s, "$[0] leads back to $"},
		{struct{ A, B any }{1, m}, `$.B["self"][1] leads back to $.B`}, {deep, "more than 10000 levels"}, {bomb, "MaxBytes"},
		{strings.Repeat("x", 2<<20), "MaxBytes"}, {make([]int, 1<<20), "MaxBytes"},
	} {
		got, err := marshal1(t, c.v, valuejson.MarshalOptions{MaxBytes: 1 << 20})
		if err == nil || !strings.Contains(err.Error(), c.want) || got != "" {
			t.Errorf("%T: %v and %d bytes, want an error that has %q", c.v, err, len(got), c.want)
		}
	}
}

// TestMarshalMethods checks that Marshal returns an error for a value whose type writes its own
// JSON.
func TestMarshalMethods(t *testing.T) {
	opt := valuejson.MarshalOptions{Methods: func(name, method string) bool { return name == "Deep" && method != "MarshalText" }}
	for _, c := range []struct {
		v      any
		refuse bool
	}{
		{Deep{}, true}, {[]*Deep{nil}, false}, {[]Deep{}, false}, {map[string]any{"a": Deep{}}, true}, {Left{}, true}, {struct{ D Left }{}, true}, {Other{}, false},
		{struct {
			D Deep `json:"d,omitzero"`
		}{}, true},
		{struct {
			D Deep `json:"-"`
		}{}, false},
	} {
		_, err := marshal1(t, c.v, opt)
		var m *codec.MethodError
		if errors.As(err, &m) != c.refuse || !c.refuse && err != nil {
			t.Errorf("%T: %v", c.v, err)
		}
	}
}
