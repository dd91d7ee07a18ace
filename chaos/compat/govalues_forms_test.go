package compat

import (
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"farm/tasks"
)

type (
	badge struct{ N int } // only its pointer has MarshalJSON
	gauge struct{ N int } // its pointer has both methods, and doubles N in JSON
	grade string          // has capitals in JSON
)

func (*badge) MarshalJSON() ([]byte, error)   { return []byte(`"badge"`), nil }
func (g *gauge) MarshalJSON() ([]byte, error) { return json.Marshal(gauge{2 * g.N}) }
func (g grade) MarshalText() ([]byte, error)  { return []byte(strings.ToUpper(string(g))), nil }

func (g *gauge) UnmarshalJSON(j []byte) error {
	_, err := fmt.Sscanf(string(j), `{"N":%d}`, &g.N)
	g.N /= 2
	return err
}

func (g *grade) UnmarshalText(b []byte) error {
	*g = grade(strings.ToLower(string(b)))
	return nil
}

// testMethodsOfJSON checks that calls without a declaration use the same methods as encoding/json.
func testMethodsOfJSON(u goUser) {
	type both struct {
		A pair[badge]
		B *pair[badge]
	}
	b, n := badge{1}, u.Namespace("methods")
	for i, v := range []any{b, &b, []badge{b}, [1]badge{b}, &[1]badge{b}, map[string]badge{"k": b}, []any{b, &b},
		both{pair[badge]{b, b}, &pair[badge]{b, b}}, gauge{}, &gauge{1}} {
		want, err := json.Marshal(v)
		u.ok(err)
		u.ok(n.Set(u.ctx, fmt.Sprint("v", i), v))
		u.cell("methods", fmt.Sprint("v", i), string(want))
	}

	third := new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))
	for i, v := range []any{third, big.NewFloat(0.1), big.NewRat(4, 2), new(big.Rat), regexp.MustCompile("a+")} {
		want, err := json.Marshal(v)
		u.ok(err)
		u.ok(n.Set(u.ctx, fmt.Sprint("text", i), v))
		u.cell("methods", fmt.Sprintf("text%d[:]", i), string(want))
	}
	var back *big.Float
	u.ok(n.Get(u.ctx, "text0", &back))
	u.equal(fmt.Sprint(back), fmt.Sprint(third))

	u.cell("mirror", "type grade string\nvar x grade", "")
	u.roundTrip("mirror", grade("a"))
	u.cell("mirror", "x", `"A"`)
}

// testTwoForms mixes calls with and without a declaration for a type with JSON methods.
func testTwoForms(u goUser) {
	x, v := tasks.DeclareVar[[]gauge]("x"), []gauge{{4}}
	for _, engine := range []string{"vm", "yaegi"} {
		n := u.Namespace("forms-" + engine)
		_, err := u.Run(u.ctx, tasks.Task{Namespace: "forms-" + engine, Engine: engine, Source: "n := 1"})
		u.ok(err)
		u.ok(x.Set(u.ctx, n, v))
		u.cell("forms-"+engine, "type gauge struct{ N, More int }\nx[0].N", "4")
		u.refused(n.Set(u.ctx, "x", v), "set the variable with its declaration")
		var back []gauge
		u.ok(n.Get(u.ctx, "x", &back))
		u.equal(back, v)
	}
	u.roundTrip("untyped", v)
	u.refused(x.Set(u.ctx, u.Namespace("untyped"), v), "read it without the declaration")
	u.refused(u.Namespace("untyped").Set(u.ctx, "y", v[0]), "pass a pointer")
	u.refused(u.Update(u.ctx, func(tx *tasks.Tx) error {
		u.ok(tx.Namespace("untyped").Set("x", v))
		_, err := x.Get(u.ctx, tx.Namespace("untyped"))
		return err
	}), "read it without the declaration")
}

// testGrowthUnderCode adds fields to a struct that functions use. farm refuses the fields that
// would break a function.
func testGrowthUnderCode(u goUser) {
	first := account{Spent: 10}
	type account struct {
		Spent int
		Limit *int
		Plan  string
		Tags  []string
	}
	for i, c := range []struct{ code, refusal string }{
		{"func f() int { if x.Limit == nil { return account{Spent: x.Spent}.Spent }; return 0 }", ""},
		{"func (a account) spent() int { return a.Spent }\nfunc f() int { return x.spent() }", ""},
		{"old := x\nf := func() int { return old.Spent }", ""},
		{"f := func(a account) func() int { return func() int { return a.Spent } }(x)", ""},
		{"func f() int { return []account{{10, nil}}[0].Spent }", "without field names"},
		{"func (account) Plan() int { return 10 }\nfunc f() int { return x.Plan() }", "has that name"},
		{"type a struct{ Plan int }\ntype b struct{ a; account }\nfunc f() int { return b{}.Plan + 10 }", "has that name"},
		{"type twin struct{ Spent int; Limit *int }\nfunc f() int { return twin(x).Spent }", "the same fields"},
		{"func f() int { return map[account]int{x: 10}[x] }", "may compare"},
	} {
		space := fmt.Sprint("grown", i)
		declaredTrip(u, space, first)
		u.cell(space, c.code, "")
		err := tasks.DeclareVar[account]("x").Set(u.ctx, u.Namespace(space), account{Spent: 10, Plan: "pro", Tags: []string{"a"}})
		if c.refusal != "" {
			u.refused(err, c.refusal)
		} else {
			u.ok(err)
			u.cell(space, "x.Plan + x.Tags[0]", `"proa"`)
		}
		u.cell(space, "f()", "10")
	}
}

const (
	priceSource = "type Line struct{ UnitPrice int }\nfunc Price(l Line) int { return l.UnitPrice }\n"
	priceInput  = `{"unit_price":5}`
	spawnSource = `package main
import "farm"
func First(l []*Line) int { return l[0].UnitPrice }
func Spawn() { farm.Submit(farm.Task{ID: "spawned", Call: "First", Inputs: []string{farm.Input([]map[string]int{{"unit_price": 5}})}}) }
`
)

// testInputsWithMethods checks that a value which a type refuses fails its input.
func testInputsWithMethods(u goUser) {
	const source = `import "errors"
type Level int
type Money int
func (*Level) UnmarshalText([]byte) error { return errors.New("refused") }
func (*Money) UnmarshalJSON([]byte) error { return errors.New("refused") }
type Line struct{ UnitPrice int; LogLevel Level; OldPrices []Money }
func F(l Line) int { return l.UnitPrice + int(l.LogLevel) }`
	for _, c := range []struct{ engine, input, failure string }{
		{"vm", `{"unit_price":5,"log_level":"x"}`, "LogLevel: refused"},
		{"vm", `{"unit_price":5,"old_prices":[1]}`, "OldPrices[0]: refused"},
		{"yaegi", `{"LogLevel":5}`, ""},
	} {
		inputs := []json.RawMessage{[]byte(c.input)}
		info, err := u.Run(u.ctx, tasks.Task{Source: source, Engine: c.engine, Call: "F", Inputs: inputs})
		check := func(result json.RawMessage, err error) {
			if c.failure != "" {
				u.refused(err, c.failure)
				return
			}
			u.ok(err)
			u.equal(string(result), "5")
		}
		check(info.Results[0], err)
		run := u.Map(tasks.Map{Source: source, Engine: c.engine, Call: "F"}, tasks.Values(inputs))
		for result, err := range run.Results(u.ctx) {
			check(result, err)
		}
	}
}

// testProgramInputs checks that a compiled function gets a fitted input, and that the user sees the
// original.
func testProgramInputs(u goUser) {
	dir, inputs := u.t.TempDir(), []json.RawMessage{[]byte(priceInput)}
	u.ok(os.WriteFile(filepath.Join(dir, "main.go"), []byte(spawnSource+priceSource), 0o600))
	program, err := u.Build(u.ctx, dir, tasks.BuildOptions{})
	if err != nil {
		u.t.Fatal(err)
	}
	info, err := u.Run(u.ctx, tasks.Task{Program: program, Call: "Price", Inputs: inputs})
	if err != nil {
		u.t.Fatal(err)
	}
	u.equal(string(info.Results[0]), "5")
	shown, err := u.TaskInput(u.ctx, info.ID)
	u.ok(err)
	u.equal(shown.Inputs, inputs)
	u.equal(info.Stderr, "")

	_, err = u.Run(u.ctx, tasks.Task{Program: program, Call: "Spawn"})
	u.ok(err)
	_, err = u.Submit(u.ctx, tasks.Task{ID: "unfit", Program: program, Call: "Price", Inputs: []json.RawMessage{[]byte(`{"unit_price":"x"}`)}})
	u.ok(err)
	for id, want := range map[string]string{"spawned": "UnitPrice, which would stay zero: give the field the tag `json:\"unit_price\"`", "unfit": `"x" is not a number`} {
		info, err := u.Wait(u.ctx, id)
		if !strings.Contains(fmt.Sprint(err), want) {
			u.t.Errorf("%s: %+v, %v", id, info, err)
		}
	}

	noFiles := func(input json.RawMessage) ([]string, error) {
		u.equal(string(input), priceInput)
		return nil, nil
	}
	for result, err := range u.Map(tasks.Map{Program: program, Call: "Price", InputFiles: noFiles}, tasks.Values(inputs)).Results(u.ctx) {
		u.ok(err)
		u.equal(string(result), "5")
	}
}

// testReadMemory checks that a read allocates less than three times the size of its value,
// including garbage.
func testReadMemory(u goUser) {
	const size = 40 << 20
	list := make([]point, size/16)
	for i := range list {
		list[i].x = float64(i)
	}
	x, view, n := tasks.DeclareVar[[]point]("x"), u.View("m0", "m1", "m2", "m3"), u.Namespace("m")
	u.ok(x.Scatter(u.ctx, view, list))
	u.ok(x.Set(u.ctx, n, list))
	for name, read := range map[string]func() ([]point, error){
		"Var.Get":    func() ([]point, error) { return x.Get(u.ctx, n) },
		"Var.Gather": func() ([]point, error) { return x.Gather(u.ctx, view) },
		"Get": func() (back []point, err error) {
			err = n.Get(u.ctx, "x", &back)
			return back, err
		},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		back, err := read()
		runtime.ReadMemStats(&after)
		times := float64(after.TotalAlloc-before.TotalAlloc) / size
		u.t.Logf("%s allocates %.2f times the value", name, times)
		if err != nil || !slices.Equal(back, list) || times > 3 {
			u.t.Errorf("%s: %d elements, %v", name, len(back), err)
		}
	}
}
