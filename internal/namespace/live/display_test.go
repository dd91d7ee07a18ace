package live

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	ns "farm/internal/namespace"
	"farm/internal/value/valuejson"
)

func TestDisplayShowsWhatJSONHides(t *testing.T) {
	const types = `import ("errors"; "io"; "strings"; "time")
var _, _, _, _ = errors.New, io.EOF, strings.Clone, time.Now
type point struct{ x, y int }
type node struct{ n int; next *node }
`
	for _, c := range []struct{ source, json, display string }{
		{`point{1, 2}`, `{}`, `{"x":1,"y":2}`},
		{`p := &point{1, 2}; map[string][]*point{"a": {p, p}}`, `{"a":[{},{}]}`, `{"a":[{"x":1,"y":2},{"x":1,"y":2}]}`},
		{`[]any{1, point{3, 4}}`, `[1,{}]`, `[1,{"x":3,"y":4}]`},
		{"struct{ A int `json:\"a\"`; b time.Time; C int `json:\"-\"` }{}", `{"a":0}`, `{"a":0,"b":"0001-01-01T00:00:00Z"}`},
		{`type both struct{ point; x string }; both{point{1, 2}, "a"}`, `{}`, `{"x":1,"y":2,"x#2":"a"}`},
		{`type Order struct{ ID int }; type Buyer struct{ ID, Age int }; type Both struct{ Order; Buyer }; Both{Order{1}, Buyer{2, 3}}`, `{"Age":3}`, `{"ID":1,"ID#2":2,"Age":3}`},
		{`type Base struct{ ID int }; type Item struct{ Base; N int }; Item{Base{1}, 2}`, `{"ID":1,"N":2}`, ``},
		{`n := &node{n: 1}; n.next = &node{2, n}; n`, `{}`, `{"n":1,"next":{"n":2,"next":{"$ref":"$"}}}`},
		{`[]error{errors.New("a"), io.EOF}`, `["a","EOF"]`, ``},
		{`b := &strings.Builder{}; b.WriteString("a"); b`, `"a"`, ``},
		{`func two() (int, point) { return 1, point{2, 3} }; two()`, `[1,{"x":2,"y":3}]`, `[1,{"x":2,"y":3}]`},
		{`struct{ A []any }{[]any{1}}`, `{"A":[1]}`, ``},
		{`type own struct{ n int }; func (own) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }; own{1}`, `{}`, ``},
	} {
		res, err := runOn(t, New(LoadOptions{}), ns.EngineVM, types+c.source)
		if err != nil || string(res.JSON) != c.json || res.Display != c.display {
			t.Errorf("%s: JSON %s, display %s, %v", c.source, res.JSON, res.Display, err)
		}
	}
}

func TestLongDisplayIsCut(t *testing.T) {
	needGonum(t)
	for source, start := range map[string]string{
		`import "gonum.org/v1/gonum/mat"; mat.NewDiagDense(100000, nil)`:                          `[[0,0,0,`,
		`type node struct{ n *node }; var l *node; for range 50000 { l = &node{l} }; l`:           `{"n":{"n":`,
		`type node struct{ a, b *node }; var l *node; for range 60 { l = &node{l, l} }; l`:        `{"a":{"a":`,
		`import "strings"; type text struct{ s string }; text{"a" + strings.Repeat("é", 100000)}`: `{"s":"aé`,
	} {
		res, err := runOn(t, New(LoadOptions{}), ns.EngineVM, source)
		if d := res.Display; err != nil || string(res.JSON) != "{}" || !strings.HasPrefix(d, start) || !strings.HasSuffix(d, "…") || len(d) > valuejson.DefaultViewBytes+len("…") {
			t.Errorf("%s: %d bytes, %.40s, %v", source, len(d), d, err)
		}
	}
}

// The display of each kind of matrix must have the elements that its method At returns.
func TestDisplayOfMatrices(t *testing.T) {
	needGonum(t)
	l := New(LoadOptions{})
	if _, err := runOn(t, l, ns.EngineVM, `import "gonum.org/v1/gonum/mat"
func data(n int) (d []float64) { for i := range n { d = append(d, float64(i)+1.5) }; return d }
func rows(m mat.Matrix) (all [][]float64) {
	r, c := m.Dims()
	for i := range r { all = append(all, nil); for j := range c { all[i] = append(all[i], m.At(i, j)) } }
	return all
}`); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(r *rapid.T) {
		n, m := rapid.IntRange(2, 5).Draw(r, "rows"), rapid.IntRange(2, 5).Draw(r, "columns")
		k, u := rapid.IntRange(0, min(n, m)-1).Draw(r, "below"), rapid.IntRange(0, min(n, m)-1).Draw(r, "above")
		source := strings.NewReplacer("#n", fmt.Sprint(n), "#m", fmt.Sprint(m), "#k", fmt.Sprint(k), "#u", fmt.Sprint(u),
			"#t", rapid.SampledFrom([]string{"mat.Upper", "mat.Lower"}).Draw(r, "triangle"),
		).Replace(rapid.SampledFrom([]string{
			"mat.NewDense(#n, #m, data(#n*#m))", "mat.NewDense(#n, #m, data(#n*#m)).Slice(#k, #n, #u, #m)",
			"mat.NewDense(#n, #m, data(#n*#m)).ColView(#u).T()", "mat.NewSymDense(#n, data(#n*#n))",
			"mat.NewTriDense(#n, #t, data(#n*#n))", "mat.NewDiagDense(#n, data(#n))", "mat.NewDense(#n, #m, data(#n*#m)).DiagView()",
			"mat.NewBandDense(#n, #m, #k, #u, data(min(#n, #m+#k)*(#k+#u+1)))", "mat.NewSymBandDense(#n, #k, data(#n*(#k+1)))",
			"mat.NewTriBandDense(#n, #k, #t, data(#n*(#k+1)))",
		}).Draw(r, "matrix"))
		if !strings.HasSuffix(source, ".T()") && rapid.Bool().Draw(r, "transposed") {
			source += ".T()"
		}
		got, err1 := runOn(t, l, ns.EngineVM, source)
		want, err2 := runOn(t, l, ns.EngineVM, "rows("+source+")")
		if err1 != nil || err2 != nil || got.Display != string(want.JSON) || !json.Valid(got.JSON) {
			r.Fatalf("%s: display %s, want %s; %v, %v", source, got.Display, want.JSON, err1, err2)
		}
	})
	for source, want := range map[string]string{
		"mat.NewVecDense(2, data(2))": "[1.5,2.5]", "mat.NewCDense(1, 2, []complex128{1i, 2})": `[["(0+1i)","(2+0i)"]]`,
		"struct{ *mat.Dense }{mat.NewDense(1, 1, data(1))}": `{"Dense":[[1.5]]}`, "&mat.Dense{}": "[]",
	} {
		if res, err := runOn(t, l, ns.EngineVM, source); err != nil || res.Display != want {
			t.Errorf("%s: %s, %v", source, res.Display, err)
		}
	}
}
