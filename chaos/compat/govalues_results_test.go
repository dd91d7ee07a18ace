package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"farm/tasks"
)

const pointSource = "type point struct{ x, y float64 }\n"

// resultOf returns the value of a cell in a private namespace.
func resultOf[T any](u goUser, source string) (v T, err error) {
	info, err := u.Run(u.ctx, tasks.Task{Source: source})
	if err == nil {
		err = info.Decode(&v)
	}
	return v, err
}

func wantResult[T any](u goUser, source string, want T) {
	u.t.Helper()
	got, err := resultOf[T](u, source)
	u.ok(err)
	u.equal(got, want)
}

func testCellResults(u goUser) {
	type labelled struct {
		Shade shade
		at    point
		Note  string `json:"-"`
	}
	const shadeSource = "type shade int\nfunc (s shade) MarshalText() ([]byte, error) { return []byte(`###`)[:s], nil }\n"
	wantResult(u, pointSource+"map[point]*point{{1, 2}: nil}", map[point]*point{{1, 2}: nil})
	wantResult(u, pointSource+shadeSource+"struct{ Shade shade; at point; Note string `json:\"-\"` }{2, point{1, 2}, `a`}", labelled{2, point{1, 2}, "a"})
	wantResult(u, "[]any{1, int64(1<<60 + 1), `a`}", []any{1, int64(1<<60 + 1), "a"})
	wantResult(u, `"\xff"`, "\xff")
	wantResult(u, `import "math"; []float64{math.Inf(1)}`, []float64{math.Inf(1)})
	wantResult(u, pointSource+"struct{ at point; done chan int }{point{1, 2}, make(chan int)}", struct{ at point }{point{1, 2}})
	many := slices.Repeat([]point{{1, 2}}, 100_000) // the result travels in chunks
	wantResult(u, `import "slices"; `+pointSource+"slices.Repeat([]point{{1, 2}}, 100_000)", many)
	at, err := resultOf[time.Time](u, `import "time"; time.Unix(5, 0).In(time.FixedZone("far", 3600))`)
	u.ok(err)
	u.equal(at.Format(time.TimeOnly+" MST"), "01:00:05 far")

	// Other types read the result like JSON.
	wantResult(u, pointSource+"point{1, 2}", struct{ X, Y int }{1, 2})
	wantResult(u, pointSource+"point{1, 2}", map[string]any{"x": 1.0, "y": 2.0})
	wantResult(u, "struct{ A, B, c int }{1, 2, 3}", struct{ A int }{1})
	wantResult(u, shadeSource+"shade(2)", "##")
	wantResult(u, "1200", any(1200.0))
	_, err = resultOf[struct{ Files, Reads int }](u, "struct{ Files, Count int }{1, 2}")
	u.refused(err, "nothing fills its field Reads")
	type probe struct {
		Name   string
		weight int
	}
	wantResult(u, "[]any{struct{ Name string; weight int }{`a`, 2}}", []probe{{"a", 2}})
	wantResult(u, "map[string]int{`x`: 1, `y`: 2}", point{1, 2})
	wantResult(u, "struct{ Name string; Other int }{`a`, 2}", probe{Name: "a"})
	for _, field := range []string{"Weight", "mass"} {
		_, err = resultOf[probe](u, "struct{ Name string; "+field+" int }{`a`, 2}")
		u.refused(err, "nothing fills its field weight")
	}
	_, err = resultOf[[]point](u, "[]struct{ x, z float64 }{{1, 2}}")
	u.refused(err, "nothing fills its field y")

	for _, engine := range []string{"vm", "yaegi"} {
		parts, err := tasks.CallEach[point](u.ctx, u.View(engine+"-a", engine+"-b"), tasks.Task{Engine: engine, Source: pointSource + "point{1, 2}"})
		u.ok(err)
		u.equal(parts, []point{{1, 2}, {1, 2}})
	}
	u.cell("vm-a", "p := point{3, 4}; p", `{"x":3,"y":4}`)
	u.cell("vm-a", "struct{ Name string; weight int }{`a`, 2}", `{"Name":"a","weight":2}`)
	u.cell("vm-a", "func both() (point, error) { return p, nil }; both()", `[{"x":3,"y":4},null]`)
	wantResult(u, pointSource+"func two() (a, b point) { return point{1, 2}, point{3, 4} }; two()", []point{{1, 2}, {3, 4}})
	wantResult(u, `import a "ns/vm-a"; a.p`, point{3, 4})

	// A result that release 0.11 has stored has only JSON, and the form for people.
	var old []point
	u.ok((&tasks.Info{Kind: "cell", Value: []byte("[{}]"), Shown: `[{"x":1,"y":2}]`}).Decode(&old))
	u.equal(old, []point{{1, 2}})
	u.refused((&tasks.Info{Kind: "cell", Value: []byte("[{},{}]"), Shown: `[{"x":1,"y":2},{"x…`}).Decode(&old), "only JSON has arrived")
}

func testMapResults(u goUser) {
	type point struct{ X, y float64 } // a map refuses results without any exported field
	const source = `type point struct{ X, y float64 }
var sum point
func Make(n float64) point { if n == 2 { panic(n) }; return point{n, 2 * n} }
func Add(p point) point { sum.X += p.X; sum.y += p.y; return sum }`
	for _, m := range []tasks.Map{{Chunk: 3}, {FoldNamespace: "point-sum", FoldCall: "Add"}} {
		m.Source, m.Call = source, "Make"
		run := u.Map(m, tasks.Values([]int{1, 3, 4}))
		if m.FoldCall == "" {
			run = u.Map(m, tasks.Values([]int{1, 2, 3, 4}))
		}
		var got []point
		for x, err := range run.ResultsWith(u.ctx, tasks.ResultOptions{}) {
			u.ok(err)
			var p point
			if err := x.Decode(&p); !errors.As(err, new(*tasks.InputError)) {
				u.ok(err)
				got = append(got, p)
			}
		}
		u.equal(got, []point{{1, 2}, {3, 6}, {4, 8}})
		if m.FoldCall != "" {
			var sum point
			last, err := run.Fold(u.ctx)
			if err == nil {
				err = last.Decode(&sum)
			}
			u.ok(err)
			u.equal(sum, point{8, 16})
		}
	}
}

func testEditedJSON(u goUser) {
	n := u.Namespace("edited")
	for _, length := range []int{2, 200_000} { // a node holds only the beginning of a large variable
		u.cell("edited", fmt.Sprintf("%spoints := make([]point, %d)", pointSource, length), "")
		u.ok(n.SetJSON(u.ctx, "points", json.RawMessage("[{}]")))
		u.cell("edited", fmt.Sprintf("points = make([]point, %d); points[len(points)-1].y = 2", length), "")
		u.refused(n.SetJSON(u.ctx, "points", json.RawMessage("[{}]")), `first run the cell "var points []point"`)
		v, err := n.Variable(u.ctx, "points")
		if err != nil {
			u.t.Fatal(err)
		}
		u.ok(n.SetJSON(u.ctx, "points", v.JSON))
		u.cell("edited", "points[len(points)-1].y", "2")
	}
	u.cell("edited", "var points []point", "")
	u.ok(n.SetJSON(u.ctx, "points", json.RawMessage("[{}]")))

	// A cycle, or a method that only a worker can call, leaves only the JSON of encoding/json, which lacks data.
	u.cell("edited", `type ring struct{ n int; next *ring }
type tree struct{ Kids []*tree; parent *tree }
type level int
func (level) MarshalText() ([]byte, error) { return []byte("high"), nil }
func (*level) UnmarshalText([]byte) error { return nil }
r, root := &ring{n: 1}, &tree{}
r.next, root.Kids = r, []*tree{{parent: root}}
marked := struct{ Level level; At point }{1, point{1, 2}}`, "")
	for _, name := range []string{"r", "marked", "root"} {
		_, err := n.Variable(u.ctx, name)
		u.refused(err, "JSON cannot show")
	}
	u.refused(n.SetJSON(u.ctx, "marked", json.RawMessage(`{"Level":"high","At":{}}`)), "at .At.x")
}
