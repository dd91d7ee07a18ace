package compat

import (
	"container/list"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/work/nsimport"
	"farm/tasks"
)

// goUser is a Go program that keeps values in a farm.
type goUser struct {
	*tasks.Client
	t   *testing.T
	ctx context.Context
}

func (u goUser) ok(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Error(err)
	}
}

func (u goUser) refused(err error, text string) {
	u.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		u.t.Errorf("got %v, want an error with %q", err, text)
	}
}

func (u goUser) cell(space, source, want string) {
	u.t.Helper()
	info, err := u.Run(u.ctx, tasks.Task{Namespace: space, Source: source})
	if err != nil {
		u.t.Errorf("%s: %v", source, err)
	} else if string(info.Value) != want {
		u.t.Errorf("%s is %s, want %s", source, info.Value, want)
	}
}

func (u goUser) equal(got, want any) {
	u.t.Helper()
	if !reflect.DeepEqual(got, want) {
		u.t.Errorf("got %#v, want %#v", got, want)
	}
}

// roundTrip sets the variable x and reads it back.
func (u goUser) roundTrip(space string, v any) {
	u.t.Helper()
	back := reflect.New(reflect.TypeOf(v))
	u.ok(u.Namespace(space).Set(u.ctx, "x", v))
	u.ok(u.Namespace(space).Get(u.ctx, "x", back.Interface()))
	u.equal(back.Elem().Interface(), v)
}

// declaredTrip is roundTrip with a declaration.
func declaredTrip[T any](u goUser, space string, v T) T {
	u.t.Helper()
	x := tasks.DeclareVar[T]("x")
	u.ok(x.Set(u.ctx, u.Namespace(space), v))
	back, err := x.Get(u.ctx, u.Namespace(space))
	u.ok(err)
	u.equal(back, v)
	return back
}

type (
	point   struct{ x, y float64 }
	shade   int
	account struct {
		Spent int
		Limit *int
	}
	chain struct {
		n    int
		next *chain
	}
	pair[T any] struct{ A, B T }
)

func (s shade) MarshalText() ([]byte, error) { return []byte(strings.Repeat("#", int(s))), nil }

func (s *shade) UnmarshalText(b []byte) error {
	*s = shade(len(b))
	return nil
}

// This test is not parallel, because it measures the allocations of the process, and reads its log.
func TestGoValues(t *testing.T) {
	tier.Gate(t)
	c, err := tasks.Dial(t.Context(), startNode(t, t.TempDir(), nil, "--data", "data", "--slots", "2", "--allow", "programs").addrs)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for name, test := range map[string]func(goUser){"types of JSON": testTypesOfJSON, "beyond JSON": testBeyondJSON, "losses": testLosses,
		"late declaration": testLateDeclaration, "grown receiver": testGrownReceiver,
		"two forms": testTwoForms, "growth under code": testGrowthUnderCode, "program inputs": testProgramInputs, "memory": testReadMemory,
		"inputs with methods": testInputsWithMethods, "cell results": testCellResults, "map results": testMapResults, "edited JSON": testEditedJSON,
		"declared": testDeclared, "growth": testGrowth, "years": testYears, "unexported": testUnexported, "copies": testCopies, "further fields": testFurtherFields,
		"scatter": testFailedScatter, "messages": testMessageValues, "large": testParameterServer} {
		t.Run(name, func(t *testing.T) { test(goUser{c, t, t.Context()}) })
	}
}

// testTypesOfJSON checks that a variable without a declaration gets the type of its JSON.
func testTypesOfJSON(u goUser) {
	type tagged struct {
		ID    int64 `json:"id,string"`
		Shade shade `json:"shade"`
		None  shade `json:",omitempty"`
		note  string
	}
	for i, c := range []struct {
		v          any
		cell, want string
	}{
		{int8(5), "x + len(`a`)", "6"},
		{float32(0.1), "x == float64(0.1)", "true"},
		{account{1, new(2)}, `x["Spent"] + x["Limit"]`, "3"},
		{[]account{{1, nil}}, `x[0].(map[string]any)["Spent"].(float64)`, "1"},
		{[][]float64{{1}}, "x[0].([]any)[0].(float64)", "1"},
		{[]int{}, `append(x, "a")`, `["a"]`},
		{map[int]bool{7: true}, `x["7"]`, "true"},
		{map[shade]shade{1: 2}, `x["#"]`, `"##"`},
		{time.Unix(0, 0).UTC(), "x[:4]", `"1970"`},
		{big.NewInt(12), "x + 1", "13"},
		{netip.MustParseAddr("127.0.0.1"), "x[:3]", `"127"`},
		{json.RawMessage(`{"a":1}`), `x["a"] + 1`, "2"},
		{tagged{ID: 7, Shade: 1, note: ""}, `[]any{x["id"] + x["shade"], len(x)}`, `["7#",2]`},
	} {
		space := fmt.Sprint("json", i)
		u.roundTrip(space, c.v)
		u.cell(space, c.cell, c.want)
	}
	testMethodsOfJSON(u)
	mixed := map[string]any{"n": 1, "s": ""}
	u.ok(u.Namespace("held").Set(u.ctx, "set", mixed))
	u.cell("held", `set["n"].(int)`, "1")

	guarded := &struct {
		mu     sync.Mutex
		done   chan int
		N      int
		Secret string `json:"-"`
	}{done: make(chan int), N: 1, Secret: "s"}
	guarded.mu.Lock()
	u.ok(u.Namespace("held").Set(u.ctx, "guarded", guarded))
	defaults := map[string]int{"M": 2}
	u.ok(u.Namespace("held").Get(u.ctx, "guarded", &defaults))
	u.equal(defaults, map[string]int{"N": 1, "M": 2})

	u.ok(u.Namespace("held").Set(u.ctx, "service", struct {
		N      int
		client *tasks.Client
		web    *http.Client
		log    io.Writer
		hooks  []func()
	}{N: 1, client: u.Client, web: &http.Client{Timeout: time.Second}, log: os.Stderr, hooks: []func(){func() {}}}))
	message := &api.SetKey{Key: "k"}
	message.ProtoReflect() // fills its internal state
	u.ok(u.Namespace("held").Set(u.ctx, "message", message))
	u.cell("held", "var rate float32", "")
	u.ok(u.Namespace("held").Set(u.ctx, "rate", 1.0/3))
	u.cell("held", `[]any{service["N"] + 1, message["key"], rate}`, `[2,"k",0.33333334]`)
}

func testBeyondJSON(u goUser) {
	type beside struct {
		Shade shade
		Err   error
	}
	for i, v := range []any{[]byte{255}, "\xff", uint64(math.MaxUint64), []int(nil), (*account)(nil), map[pair[int]]int{{1, 2}: 3}, 2i,
		beside{1, io.EOF}, beside{Err: errors.New("e")}, pair[*account]{A: &account{Spent: 2}},
		map[string]any{"n": int64(1<<53 + 1), "b": []byte{1}}, map[float64]bool{0.5: true}} {
		u.roundTrip(fmt.Sprint("beyond", i), v)
	}
	u.cell("beyond0", "x[0]", "255")
	u.ok(u.Namespace("whole").Set(u.ctx, "strike", 100.0))
	u.ok(u.Namespace("whole").Set(u.ctx, "many", make([]float64, 200_000)))
	u.cell("whole", "strike/8 + (many[0]+1)/4", "12.75")
}

func testLosses(u goUser) {
	n := u.Namespace("losses")
	u.cell("losses", "var i []int; var f float32; var wide float64; var two [2]int; var s struct{ Spent, Limit int }", "")
	for _, c := range []struct {
		key  string
		v    any
		want string
	}{
		{"i", []float64{1, 2.5}, "at [1]: the number 2.5 does not fit int"},
		{"f", 1e300, "does not fit float32"},
		{"wide", 1<<53 + 1, "does not fit float64"},
		{"two", []int{1, 2, 3}, "3 elements"},
		{"s", account{}, "at .Limit: nil does not fit int"},
		{"fresh", pair[any]{B: func() {}}, "value.B"},
		{"fresh", struct {
			time.Time
			N int
		}{N: 1}, "leaves out the field N"},
	} {
		u.refused(n.Set(u.ctx, c.key, c.v), c.want)
	}
	u.refused(tasks.DeclareVar[pair[any]]("fresh").Set(u.ctx, n, pair[any]{B: point{}}), "value.B")
	u.cell("losses", "func twice() float32 { return 2 * f }", "")
	u.refused(tasks.DeclareVar[float64]("f").Set(u.ctx, n, 1.0/3), "does not fit float32")
}

// cents has whole dollars in JSON.
type cents int

func (c cents) MarshalJSON() ([]byte, error) { return json.Marshal(int(c) / 100) }

// testLateDeclaration declares variables that were set without a declaration.
func testLateDeclaration(u goUser) {
	type user struct {
		Name  string
		Roles []string `json:",omitempty"`
		Hash  string   `json:"-"`
	}
	n := u.Namespace("late")
	u.roundTrip("late", user{Roles: []string{"a"}})
	declaredTrip(u, "late", user{Roles: []string{}})
	u.refused(tasks.DeclareVar[user]("x").Set(u.ctx, n, user{Hash: "h"}), "cannot hold the field Hash")
	u.ok(n.Set(u.ctx, "prices", pair[cents]{A: 1200}))
	_, err := tasks.DeclareVar[pair[cents]]("prices").Get(u.ctx, n)
	u.refused(err, "read it without the declaration")
}

// testGrownReceiver sends a struct with a JSON method in one field to versions of that struct with
// other fields.
func testGrownReceiver(u goUser) {
	const side = `type side int
func (s side) MarshalText() ([]byte, error) { return []byte("buy"), nil }
func (s *side) UnmarshalText([]byte) error { *s = 1; return nil }
`
	u.cell("book", side+"type order struct{ Side side; Note string; price int }\nvar got int\nfunc Take(o order) { got = o.price + int(o.Side) }", "")
	u.cell("", "import `farm`\n"+side+"type order struct{ Side side; price int }\n_ = farm.Send(`book`, `Take`, order{1, 30})", "")
	u.cell("book", "got", "31")

	u.cell("", "import `farm`\n"+side+"type bid struct{ Side side; price, cache int }\n_ = farm.Send(`book`, `Take`, bid{1, 40, 2})", "")
	u.cell("book", "got", "41")

	u.cell("till", `type money struct{ Unit string; text string }
func (m *money) UnmarshalText(b []byte) error { m.text = string(b); return nil }
var got string
func Take(m money) { got = m.text }`, "")
	u.cell("", `import ("farm"; "fmt")
type money struct{ Unit string; cents int }
func (m money) MarshalText() ([]byte, error) { return fmt.Append(nil, m.Unit, m.cents), nil }
_ = farm.Send("till", "Take", money{"$", 5})`, "")
	u.cell("till", "got", `"$5"`)
}

func testDeclared(u goUser) {
	declaredTrip(u, "points", []point{{1, 2}})
	u.cell("points", "func (p point) sum() float64 { return p.x + p.y }\nappend(x, point{3, 4})[0].sum()", "3")
	declaredTrip(u, "points", []point(nil))
	for _, v := range []any{5, map[string]any{"d": time.Second, "e": io.EOF}, nil} {
		declaredTrip(u, "any", v)
	}
	declaredTrip(u, "generic", pair[shade]{1, 2})
	u.cell("generic", "x.A + x.B", "3")
	declaredTrip(u, "address", netip.MustParseAddr("127.0.0.1"))
	u.cell("address", "x.IsLoopback()", "true")

	ring, row, linked := &chain{n: 1}, []int{1, 2, 3}, list.New()
	ring.next = ring
	linked.PushBack(7)
	declaredTrip(u, "ring", pair[*chain]{ring, ring})
	u.cell("ring", "x.A.next == x.B", "true")
	back := declaredTrip(u, "rows", [][]int{row[:2], row[1:]})
	u.equal(&back[0][1] == &back[1][0], true)
	declaredTrip(u, "linked", linked)
	u.cell("linked", "x.Front().Next() == nil", "true")

	u.ok(u.Namespace("names").Set(u.ctx, "time", 1))
	u.ok(tasks.DeclareVar[map[time.Month]point]("point").Set(u.ctx, u.Namespace("names"), map[time.Month]point{2: {3, 4}}))
	u.cell("names", "int(point[2].x) + time", "4")

	declaredTrip(u, "best", []point{{1, 2}})
	u.cell("best", "best := &x[0]", "")
	u.refused(tasks.DeclareVar[[]point]("x").Scatter(u.ctx, u.View("best"), []point{}), "(best); first run a cell that sets them to nil")
	u.cell("best", "best = nil", "")
	declaredTrip(u, "best", []point{{3, 4}})
}

func testGrowth(u goUser) {
	first, unlimited, old := account{10, new(500)}, account{Spent: 10}, tasks.DeclareVar[account]("x")
	type account struct {
		Spent int
		plan  point
		Limit *int
	}
	next := account{Spent: 10, plan: point{1, 2}}
	for _, v := range []any{first, unlimited} {
		u.roundTrip("loose", v)
	}
	declaredTrip(u, "loose", next)
	imports := fmt.Sprintf("import n %q\n", nsimport.Prefix+"loose")
	_, err := u.Run(u.ctx, tasks.Task{Source: imports + `n.x["Spent"] == 10`})
	u.refused(err, "cannot index") // with a map[string]any, the comparison would be false
	u.cell("", imports+`n.x.(map[string]any)["Spent"]`, "10")
	u.roundTrip("used", first)
	u.cell("used", `x["Spent"] == 10`, "true")
	u.refused(u.Namespace("used").Set(u.ctx, "x", unlimited), "cells may rely on the type map[string]int")

	declaredTrip(u, "typed", first)
	u.cell("typed", "before := account{Spent: x.Spent}", "")
	declaredTrip(u, "typed", next)
	u.cell("typed", "int(x.plan.y+before.plan.y) + before.Spent", "12")
	_, err = old.Get(u.ctx, u.Namespace("typed"))
	u.refused(err, `has no field "plan"`)
	declaredTrip(u, "typed", unlimited)
	u.cell("typed", "x.plan.y", "0")

	declaredTrip(u, "code", first)
	u.cell("code", "func spent() int { return account{x.Spent, nil}.Spent }", "")
	u.refused(tasks.DeclareVar[account]("x").Set(u.ctx, u.Namespace("code"), next), "declare the type again in a cell")
	u.cell("code", "type point struct{ x, y float64 }\ntype account struct{ Spent int; Limit *int; plan point }\nfunc spent() int { return x.Spent }", "")
	declaredTrip(u, "code", next)
	u.cell("code", "int(x.plan.y) + spent()", "12")
}

func testFailedScatter(u goUser) {
	view := u.View("s0", "s1", "s2")
	u.refused(view.ScatterJSON(u.ctx, "x", []json.RawMessage{[]byte("1e999")}), "does not fit")
	u.refused(tasks.DeclareVar[[]any]("x").Scatter(u.ctx, view, []any{1, func() {}}), "func")
	_, err := u.Namespace("s0").Variable(u.ctx, "x")
	u.equal(errors.Is(err, tasks.ErrNotFound), true)
	u.ok(view.ScatterJSON(u.ctx, "y", []json.RawMessage{[]byte("1"), []byte("2.0")}))
	u.cell("s0", "y[0] / 2", "0.5")
	u.cell("s2", "append(y, 0.5)[0] * 3", "1.5")
}

func testMessageValues(u goUser) {
	const types = `import ("farm"; "fmt"; "sync")
type particle struct{ x, mass float64 }
type named struct{ n int }
func (v named) String() string { return fmt.Sprint("n", v.n) }
type node struct{ n int; next *node }
type guarded struct{ mu sync.Mutex; n int }
type tree struct{ n int; kids []tree }
type holder struct{ v any }
`
	for _, engine := range []string{"vm", "yaegi"} {
		for i, c := range []struct{ argument, parameter, shown, want string }{
			{"append(make([]particle, 0, 9000000), particle{1, 5})", "[]particle", "v[0].mass, cap(v)", "5 1"},
			{"named{3}", "named", "v.n", "3"},
			{"&named{3}", "*named", "v.n", "3"},
			{"[]named{{3}}", "[]named", "v[0].n", "3"},
			{"&node{1, &node{2, nil}}", "*node", "v.next.n", "2"},
			{"func() *guarded { g := &guarded{n: 4}; g.mu.Lock(); return g }()", "*guarded", "v.n", "4"},
			{"holder{7}", "holder", "v.v.(int)", "7"},
			{"7", "any", "v.(int)", "7"},
			{"particle{1, 5}", "any", "v.(particle).mass", "5"},
			{"holder{particle{1, 5}}", "holder", "v.v.(particle).mass", "5"},
			{"[]any{named{3}}", "[]any", "v[0].(named).n", "3"},
			{"map[particle]int{{1, 2}: 3}", "map[particle]int", "v[particle{1, 2}]", "3"},
			{"tree{1, []tree{{n: 2}}}", "tree", "v.kids[0].n", "2"},
			{"1.0 / 3", "float32", "v", "0.33333334"},
		} {
			space := fmt.Sprint(engine, i)
			source := fmt.Sprintf("%sfunc Take(v %s) string { return fmt.Sprint(%s) }\nfarm.Send(%q, `Take`, %s)", types, c.parameter, c.shown, space, c.argument)
			info, err := u.Run(u.ctx, tasks.Task{ID: space, Namespace: space, Engine: engine, Source: source})
			if err == nil {
				info, err = u.Wait(u.ctx, space+"/1")
			}
			needsName := strings.Contains(c.shown, ".(particle)") || strings.Contains(c.shown, ".(named)")
			if engine == "yaegi" && needsName { // its messages lack the names of types in interfaces
				u.refused(err, "--engine vm")
			} else if err != nil {
				u.t.Errorf("%s, %s: %v", engine, c.argument, err)
			} else if got := string(info.Value); got != `"`+c.want+`"` {
				u.t.Errorf("%s, %s: got %s, want %s", engine, c.argument, got, c.want)
			}
		}
	}
}

const (
	takeWeights = "var got []float64\nfunc Take(w []float64) { got = append(got, w[len(w)-1]) }"
	sendWeights = `import "farm"
w := make([]float64, 1000000)
w[0], w[999999] = 1, 2
for _, to := range []string{"w0", "w1"} { farm.Send(to, "Take", w[:1]); farm.Send(to, "Take", w); farm.Send(to, "Take", w[:2]) }`
)

// Large messages keep their place among small ones.
func testParameterServer(u goUser) {
	_, err := u.View("w0", "w1").Exec(u.ctx, takeWeights)
	u.ok(err)
	u.cell("", sendWeights, "")
	u.cell("server", sendWeights, "")
	u.cell("w0", "got", "[1,2,0,1,2,0]")
	u.cell("w1", "got", "[1,2,0,1,2,0]")
}
