package live

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// TestMethodsMakeTheJSON checks that the JSON methods of declared types are called for the
// inputs and results of a run, as in compiled Go.
func TestMethodsMakeTheJSON(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, `import ("fmt"; "math"; "strings")
type Day struct{ y, m int }
func (d Day) MarshalText() ([]byte, error) { return []byte(fmt.Sprintf("%d-%02d", d.y, d.m)), nil }
func (d *Day) UnmarshalText(b []byte) error { _, err := fmt.Sscanf(string(b), "%d-%d", &d.y, &d.m); return err }
type Money float64
func (m Money) MarshalJSON() ([]byte, error) { return []byte(fmt.Sprintf("{\"eur\": %.2f}", float64(m))), nil }
type Gone struct{ N int }
func (g Gone) IsZero() bool { return g.N == 7 }
type Bad struct{}
func (Bad) MarshalJSON() ([]byte, error) { return nil, fmt.Errorf("no text") }
type Panics struct{}
func (Panics) MarshalText() ([]byte, error) { panic("boom") }
type Entry struct { Day; At Day; M *Money `+"`json:\"m,omitempty\"`"+`; G Gone `+"`json:\",omitzero\"`"+` }
func next(d Day) Day { return Day{d.y, d.m + 1} }
func upper(v struct{ D []Day; A any }) string { return strings.ToUpper(fmt.Sprint(v.D[0].m, " ", v.A)) }
m := Money(2)
_ = math.Pi`)
	for src, want := range map[string]string{
		"Day{2024, 2}": `"2024-02"`, "[]any{Day{2024, 2}, Money(1), nil}": `["2024-02",{"eur":1.00},null]`, "map[Day]Money{{2024, 1}: 3}": `{"2024-01":{"eur":3.00}}`,
		"Entry{At: Day{2024, 3}}": `"0-00"`, "struct{ At Day; M *Money; G Gone `json:\",omitzero\"` }{Day{1, 2}, &m, Gone{7}}": `{"At":"1-02","M":{"eur":2.00}}`,
		"[]Gone{{7}}": `[{"N":7}]`, "(*Day)(nil)": "null", "5": "5",
		// Methods beside values that encoding/json refuses.
		"[]any{Day{1, 2}, math.NaN(), 1i, []byte{1}, []int{}, nil, `&`}":                                                 `["1-02","NaN","(0+1i)","AQ==",[],null,"&"]`,
		"map[Day]float64{{2, 1}: math.Inf(1), {1, 1}: 2}":                                                                `{"1-01":2,"2-01":"+Inf"}`,
		"map[Gone]Money{{1}: 2, {3}: 4}":                                                                                 `[[{"N":1},{"eur":2.00}],[{"N":3},{"eur":4.00}]]`,
		"struct{ G Gone `json:\",omitzero\"`; A, B, C float64 `json:\",omitempty,string\"` }{Gone{7}, 0, 1, math.NaN()}": `{"B":"1","C":"NaN"}`,
		// Values that have JSON, but that a variable cannot keep.
		"func() any { type local struct{ A int }; return local{1} }()": `{"A":1}`,
		"struct{ A int; c chan int }{1, make(chan int)}":               `{"A":1}`,
	} {
		if r := mustRun(t, l, src); string(r.JSON) != want || r.Missing != "" {
			t.Errorf("%s: %s %s, want %s", src, r.JSON, r.Missing, want)
		}
	}
	for src, want := range map[string]string{"n := 1\nBad{}": "no text", "o := 1\nPanics{}": "boom",
		"ring := []any{Day{}, nil}\nring[1] = ring\nring": "$[1] leads back to $"} {
		if r := mustRun(t, l, src); r.JSON != nil || !strings.Contains(r.Missing, want) || len(r.Delta.Put) == 0 {
			t.Errorf("%s: %s, %q", src, r.JSON, r.Missing)
		}
	}
	for _, x := range [][3]string{{"next", `"2024-11"`, `"2024-12"`}, {"upper", `{"d":["2024-05"],"a":[1,9007199254740993,"x"]}`, `"5 [1 9007199254740993 X]"`}} {
		r, err := l.Run(t.Context(), ns.Run{Call: x[0], Inputs: []json.RawMessage{json.RawMessage(x[1])}})
		if err != nil || string(r.Results[0].JSON) != x[2] {
			t.Errorf("%s(%s): %v, %v", x[0], x[1], r.Results, err)
		}
	}
}

// TestResultsThatAreNoJSON checks that a cell succeeds if its last value cannot be written
// as JSON, and that the result contains the reason.
func TestResultsThatAreNoJSON(t *testing.T) { onEngines(t, resultsThatAreNoJSON) }

func resultsThatAreNoJSON(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{Limits: ns.Limits{Result: 1000}})
	for _, x := range []struct{ src, missing, shown string }{
		{"xs := make([]int, 600)\nxs", "more than 1000 bytes", "[0,0,"},
		{"m := map[string]any{}\nm[\"self\"] = m\nm", `$["self"] leads back to $`, `{"self":{"$ref":"$"}}`},
		{"a, b := make([]int, 600), 1\nb", "", ""},
	} {
		r := mustRun(t, l, x.src)
		if x.missing == "" {
			if string(r.JSON) != "1" {
				t.Errorf("%s: %s", x.src, r.JSON)
			}
			continue
		}
		if r.JSON != nil || !strings.Contains(r.Missing, x.missing) || !strings.HasPrefix(string(r.Shown), x.shown) || len(r.Delta.Put) == 0 {
			t.Errorf("%s: %s, missing %q, shown %.60s, %d items", x.src, r.JSON, r.Missing, r.Shown, len(r.Delta.Put))
		}
	}
	if r := mustRun(t, l, `len(xs) + len(a)`); string(r.JSON) != "1200" {
		t.Errorf("what the cells did: %s", r.JSON)
	}
}

// TestResultsReachAFold checks that a fold receives the exact results of other runs: with
// the types in interfaces, NaN, and pointers to the same struct.
func TestResultsReachAFold(t *testing.T) {
	const program = `import "math"
type Node struct{ N int; Next *Node }
func same(n int) []*Node { x := &Node{N: n}; return []*Node{x, x} }
func isSame(x []*Node) bool { x[0].N++; return x[0].N == x[1].N }
func ring(n int) *Node { x := &Node{N: n}; x.Next = x; return x }
func isRing(x *Node) bool { return x.Next == x }
func rows(n int) map[string]any { return map[string]any{"int": n, "float": 2.0, "nan": math.NaN(), "list": []int{n}} }
func isRow(r map[string]any) bool { return r["int"].(int) == 1 && r["float"].(float64) == 2 && r["nan"].(float64) != r["nan"].(float64) && len(r["list"].([]int)) == 1 }
func count(n int) int { return n }
func isInt(x any) bool { _, ok := x.(int); return ok }
func isFloat(x float64) bool { return x == 1 }
func node(n int) Node { return Node{N: n} }
func isMap(x any) bool { return x.(map[string]any)["N"].(float64) == 1 }
func private(n int) struct{ a, B int } { return struct{ a, B int }{n, n} }
func isPrivate(x struct{ a, B int }) bool { return x.a == 1 && x.B == 1 }
func none(n int) []int { return nil }
func isNone(x []int) bool { return x == nil }`
	for _, f := range [][2]string{{"same", "isSame"}, {"ring", "isRing"}, {"rows", "isRow"}, {"count", "isInt"}, {"count", "isFloat"}, {"node", "isMap"}, {"private", "isPrivate"}, {"none", "isNone"}} {
		from := newOn(t, ns.EngineVM, LoadOptions{})
		r, err := from.Run(t.Context(), ns.Run{Source: program, Call: f[0], Inputs: []json.RawMessage{[]byte("1")}, Discard: true, Fold: true})
		if err != nil {
			t.Fatalf("%s: %v", f[0], err)
		}
		x := r.Results[0]
		if (x.JSON == nil) != (f[0] == "ring") {
			t.Errorf("%s: %s, %s", f[0], x.JSON, x.Missing)
		}
		if f[0] == "count" && x.Encoded != nil {
			t.Errorf("%s: encoded though its JSON has all of it", f[0])
		}
		to := newOn(t, ns.EngineVM, LoadOptions{})
		r, err = to.Run(t.Context(), ns.Run{Source: program, Call: f[1], Inputs: []json.RawMessage{x.JSON}, Encoded: [][]byte{x.Encoded}, InputType: r.ResultType, Last: true})
		if err != nil || string(r.Results[0].JSON) != "true" {
			t.Errorf("%s(%s): %v, %v", f[1], f[0], r.Results, err)
		}
	}
}

// TestMethodsReadInputsWithNaN checks that UnmarshalText also runs for inputs that encoding/json
// refuses because of another field.
func TestMethodsReadInputsWithNaN(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, `import "strings"
type Code string
func (c *Code) UnmarshalText(b []byte) error { *c = Code(strings.ToUpper(string(b))); return nil }
type Point struct{ X float64; hidden int }
type Row struct { *Point; C *Code; N int; A any; M map[Code]Point; I map[int]Code; P map[Point]Code }
func same(rows []Row) []Row { return rows }`)
	for input, want := range map[string]string{
		`[{"x":"NaN","c":"a","n":2.0,"a":[1],"m":{"b":{"x":1}},"i":{"1":"c"},"p":[[{"x":2},"d"]],"other":1}]`: `[{"X":"NaN","C":"A","N":2,"A":[1],"M":{"B":{"X":1}},"I":{"1":"C"},"P":[[{"X":2},"D"]]}]`,
		`[{},{"m":{"b":{"x":true}}}]`: "$[1].m.b.x: a bool does not fit float64",
		`[{"p":[1]}]`:                 "must be [key, value]",
		`[{"i":{"x":"c"}}]`:           "a string does not fit int",
	} {
		r, err := l.Run(t.Context(), ns.Run{Call: "same", Inputs: []json.RawMessage{json.RawMessage(input)}})
		if err != nil && !strings.HasSuffix(err.Error(), want) || err == nil && string(r.Results[0].JSON) != want {
			t.Errorf("%s: %+v, %v, want %s", input, r.Results, err, want)
		}
	}
}

// A fold reads its results as a stage does, so no value becomes a zero.
func TestFoldsConvertTheirResults(t *testing.T) {
	const source = "func Add(r struct{ NumReads int }) int { return r.NumReads }"
	for result, want := range map[string]string{`{"num_reads":7}`: "7", `{"num_reads":"7","name":"a"}`: "7", `{"num_reads":null}`: "", `{}`: "", `null`: ""} {
		fold := ns.Run{Source: source, Call: "Add", Inputs: []json.RawMessage{[]byte(result)}, Last: true, NeedsKeys: true}
		r, err := newOn(t, ns.EngineVM, LoadOptions{}).Run(t.Context(), fold)
		if errors.Is(err, ns.ErrBadValue) != (want == "") || (err == nil && string(r.Results[0].JSON) != want) {
			t.Errorf("%s: %v, %v, want %s", result, r.Results, err, want)
		}
	}
}
