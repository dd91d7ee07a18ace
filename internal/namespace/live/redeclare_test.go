package live

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/cases"
	"farm/internal/testutil/tier"
)

// session runs each cell in one live namespace, and in a new one that is restored from the items.
// Both must agree.
type session struct {
	t      *testing.T
	engine string
	warm   *Loaded
	items  ns.Items
	stderr bytes.Buffer // of warm
}

func newSession(t *testing.T, engine string) *session {
	s := &session{t: t, engine: engine, items: ns.Items{}}
	s.warm = New(LoadOptions{Stderr: &s.stderr})
	t.Cleanup(s.warm.Close)
	return s
}

// run returns the value of a cell, without the quotes of a string, or its error.
func (s *session) run(src string) (string, error) {
	s.t.Helper()
	cold := New(LoadOptions{})
	defer cold.Close()
	if err := cold.Restore(s.items); err != nil {
		s.t.Fatal(err)
	}
	w, werr := runOn(s.t, s.warm, s.engine, src)
	c, cerr := runOn(s.t, cold, s.engine, src)
	if string(w.JSON) != string(c.JSON) || text(werr) != text(cerr) {
		s.t.Fatalf("%s:\nwarm: %s %v\ncold: %s %v", src, w.JSON, werr, c.JSON, cerr)
	}
	c.Delta.Apply(s.items)
	sameValues(s.t, s.warm.Items(), s.items)
	var got string
	if json.Unmarshal(w.JSON, &got) != nil {
		got = string(w.JSON)
	}
	return got, werr
}

// script is a sequence of cells. All but the last one must succeed.
type script struct {
	name   string
	vmOnly bool // variables hold functions
	cells  []string
	want   string // answer of the last cell, as in cases.Case
}

// runScripts runs the scripts on both engines. prepare returns the cell for a source.
func runScripts(t *testing.T, prepare func(string) string, scripts []script) {
	onEngines(t, func(t *testing.T, engine string) {
		for _, x := range scripts {
			if x.vmOnly && engine != ns.EngineVM {
				continue
			}
			t.Run(x.name, func(t *testing.T) {
				s := newSession(t, engine)
				for i, src := range x.cells {
					want := ""
					if i == len(x.cells)-1 {
						want = x.want
					}
					got, err := s.run(prepare(src))
					if wrong := compare(want, got, err); wrong != nil {
						t.Fatalf("%s: %v", src, wrong)
					}
				}
			})
		}
	})
}

func TestDeclarationMakesANewVariable(t *testing.T) {
	runScripts(t, func(src string) string { return src }, []script{
		{"pointers in a map", false, []string{
			"type V struct{ N int }\nfits := map[string]*V{}",
			"var b V\nb.N = 1\nfits[\"a\"] = &b", "var b V\nb.N = 2\nfits[\"b\"] = &b", "b.N++",
			`fits["a"].N*10 + fits["b"].N`}, "13"},
		{"the same cell twice", false, []string{
			"var ps []*int\nx := 0", "ps = append(ps, &x)\nx := x + 1", "ps = append(ps, &x)\nx := x + 1", "*ps[0]*100 + *ps[1]*10 + x"}, "12"},
		{"a slice of an array", false, []string{"a := [2]int{1, 2}\ns := a[:]", "var a [2]int", "s[0]++\ns[0]*10 + a[0]"}, "20"},
		{"a variable that points to itself", false, []string{
			"type N struct{ V int; Next *N }\nn := N{V: 1}\nn.Next = &n", "copied := n\nn := N{V: 2}", "copied.Next.V"}, "1"},
		{"another type", false, []string{"x := 1\np := &x", "x := float64(x) / 2", "*p++\nfloat64(*p) + x"}, "2.5"},
		{"a function before and after the declaration", false, []string{
			"x := 1\np := &x\nfunc next() int { x++; return x }", "x := next() * 10\nnext()", "next()*10 + *p"}, "222"},
		{"a package main", false, []string{"x := 1\np := &x", "package main\nvar x = 5\nfunc main() { x++ }", "x*10 + *p"}, "61"},
		{"an exit before the declaration", false, []string{
			"import \"os\"\nx := 1\np := &x", "x++\nif *p == 2 { os.Exit(0) }\nx := 0", "*p++\nx"}, "3"},
		{"no exit before the declaration", false, []string{
			"import \"os\"\nx := 1\np := &x", "if *p == 2 { os.Exit(0) }\nx := 0", "*p++\nx*10 + *p"}, "2"},
		{"a failed cell", false, []string{"x := 1\np := &x", "x := 2\npanic(*p)"}, "ERR:1"},
		{"twice in one cell", false, []string{"x := 1\np := &x\nx := 2"}, "ERR:3:1: x is declared twice in this cell"},
		{"twice in one cell after a call that keeps nothing", false, []string{
			"import (\"encoding/json\"; \"sort\")\nx := []int{}\njson.Unmarshal([]byte(\"[2,1]\"), &x)\n" +
				"sort.Slice(x, func(i, j int) bool { return x[i] < x[j] })\nfunc() { x[0] *= 5 }()\nx := append(x, 3)\nx"}, "[5,2,3]"},
		{"twice in one cell after a call that keeps a pointer", false, []string{
			"import \"slices\"\nx := 1\nps := slices.Insert([]*int{}, 0, &x)\nx := 2"}, "ERR:x is declared twice"},
		{"twice in one cell after a pointer from a called literal", false, []string{"x := 1\np := func() *int { return &x }()\nx := 2"}, "ERR:x is declared twice"},
		{"twice in one cell after a deferred call", false, []string{"x := 1\ndefer func() { println(x) }()\nx := 2"}, "ERR:x is declared twice"},
		{"twice in one cell without a reference", false, []string{"x := 1\nx := x + 1\nx"}, "2"},
		{"a type that gains a field", false, []string{
			"type T struct{ A int }\nt := T{1}\np := &t", "type T struct{ B, A int }\nt := T{2, 3}", "p.A*10 + t.A"}, "13"},
		{"a type that becomes generic", false, []string{"type T struct{ A int }\nt := T{1}", "type T[E any] struct{ A E }\nt := T[int]{2}", "t.A"}, "2"},
		{"closures", true, []string{
			"x := 1\ninc, get := func() { x++ }, func() int { return x }", "x := 10\ninc()", "inc()\nget()*100 + x"}, "310"},
		{"the same literal again", true, []string{
			"var fs []func() int", "x := 1\nfs = append(fs, func() int { return x })", "x := 2\nfs = append(fs, func() int { return x })",
			"x++\nfs[0]()*10 + fs[1]()"}, "13"},
		{"a closure before the declaration", true, []string{"x := 1", "get := func() int { x++; return x }\nx := 10", "get()*100 + x"}, "210"},
		{"a nested closure with other variables", true, []string{
			"x, y := 1, 2\nvar f func() int\n{ a, b := 3, 4; f = func() func() int { return func() int { return a*1000 + x*100 + b*10 + y } }() }",
			"x := \"s\"", "y++", "y := 9", "f()"}, "3143"},
		{"a closure whose local variable has the name", true, []string{
			"x := 1\nf := func() func() int { x := x + 1; return func() int { return x } }()", "x := 7", "f()"}, "2"},
		{"a closure that calls a function", true, []string{
			"x := 1\nfunc now() int { return x }\nf := func() int { return x*10 + now() }", "x := f() - 9", "f()"}, "12"},
		{"a closure over a variable that no longer fits", true, []string{
			"type T struct{ A, B int }\nt := T{1, 2}\nf := func() int { return t.A }", "type T struct{ A int }\nt := T{3}"}, "ERR:field B is gone"},
	})
}

// A cell names exactly the variables that keep an old variable. The oracle is their behaviour:
// these and no others differ from a namespace in which the cell assigns the variable.
func TestCellNamesTheReferrersOfAnOldVariable(t *testing.T) {
	const start = "type T struct{ N int; Data []int }\nt := T{1, []int{1}}\nother := []int{1}\nfunc now() int { return t.N }\n"
	referrers := []struct {
		name, declaration, question string
		vmOnly                      bool
	}{
		{"whole", "whole := &t", "whole.N", false},
		{"fields", "fields := map[int]*int{0: &t.N}", "*fields[0]", false},
		{"data", "data := t.Data", "data[0]", false},
		{"copied", "copied := t", "copied.N", false},
		{"price", "price := func() int { return t.N + other[0] }", "price()", true},
		{"calls", "calls := func() int { return now() }", "calls()", true},
		{"near", "near := other[:1]", "near[0]", false},
	}
	onEngines(t, func(t *testing.T, engine string) {
		answers := func(change string) (all map[string]string, said string) {
			s, first := newSession(t, engine), start
			all = map[string]string{}
			for _, h := range referrers {
				if !h.vmOnly || engine == ns.EngineVM {
					first += h.declaration + "\n"
					all[h.name] = h.question
				}
			}
			for _, src := range []string{first, change} {
				if _, err := s.run(src); err != nil {
					t.Fatal(err)
				}
			}
			for name, question := range all {
				all[name], _ = s.run(question)
			}
			return all, s.stderr.String()
		}
		declared, said := answers("t := T{2, []int{2}}")
		assigned, quiet := answers("t = T{2, []int{2}}")
		var differing []string
		for _, name := range slices.Sorted(maps.Keys(declared)) {
			if declared[name] != assigned[name] {
				differing = append(differing, name)
			}
		}
		if want := " in " + strings.Join(differing, ", ") + " keeps"; !strings.Contains(said, want) || quiet != "" {
			t.Errorf("the declaration says %q and the assignment %q; want %q", said, quiet, want)
		}
	})
}

func TestCellIsQuietIfNothingKeepsAnOldVariable(t *testing.T) {
	s := newSession(t, ns.EngineVM)
	const both = "rate := 1\nprice := func() int { return rate }"
	for _, src := range []string{both, both, "price = nil\nrate := 2", "rate := rate + 1", "xs := []int{1}\nys := xs", "xs := append(xs[:0], 2)"} {
		if _, err := s.run(src); err != nil || s.stderr.Len() > 0 {
			t.Fatalf("%s: %v, %s", src, err, &s.stderr)
		}
	}
}

// TestOldVariablesLeaveNoTrace checks that a namespace keeps nothing of variables to which nothing
// refers.
func TestOldVariablesLeaveNoTrace(t *testing.T) {
	const src = "x := 1\np := &x\nvar fib func(int) int\nfib = func(n int) int { if n < 2 { return x }; return fib(n-1) + fib(n-2) }"
	s := newSession(t, ns.EngineVM)
	var first ns.Items
	for _, src := range []string{src, src, "x := 2", src} {
		if _, err := s.run(src); err != nil {
			t.Fatal(err)
		}
		if first == nil {
			first = s.items.Clone()
		}
	}
	sameItems(t, first, s.items)
}

// TestCallAfterADeclaration calls a function in the run in which its cell declares a variable
// again.
func TestCallAfterADeclaration(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, "x := 1\nold := func() int { return x }\nfunc both() int { return old()*10 + x }")
	res, err := l.Run(t.Context(), ns.Run{Source: "x := 2", Call: "both"})
	if err != nil || string(res.Results[0].JSON) != "12" {
		t.Errorf("got %+v, %v, want 12", res.Results, err)
	}
}

// TestGeneratedDeclarations compares generated sequences of cells with compiled Go.
func TestGeneratedDeclarations(t *testing.T) {
	tier.Nightly(t)
	onEngines(t, func(t *testing.T, engine string) {
		for _, c := range cases.Redeclarations(engine) {
			t.Run(c.Name, func(t *testing.T) {
				s := newSession(t, engine)
				for i, src := range c.Cells {
					got, err := s.run(src)
					if wrong := compare(c.Want[i], got, err); wrong != nil {
						t.Fatalf("%s\n%v", strings.Join(c.Cells[:i+1], "\n---\n"), wrong)
					}
				}
			})
		}
	})
}

func replacing(src string) string { return cell.Replacing(src) }

func TestReplacingCells(t *testing.T) {
	runScripts(t, replacing, []script{
		{"callers of callers", false, []string{
			"func a() int { return 1 }\nfunc b() int { return a() }\nfunc c() int { return b() }", "func a(n int) int { return n }", "c()"}, "ERR:undefined: c"},
		{"a caller that still fits", false, []string{
			"func a() int { return 1 }\nfunc b() int { return a() }", "func a() (n int) { return 2 }", "b()"}, "2"},
		{"a caller in the same cell", false, []string{
			"func a() int { return 1 }\nfunc b() int { return a() }", "func a(n int) int { return n }\nfunc b() int { return a() }"}, "ERR:not enough arguments"},
		{"the cell's own error", false, []string{
			"func a() int { return 1 }\nfunc b() int { return a() }", "func a(n int) int { return \"\" }"}, "ERR:1:28: cannot use"},
		{"a panic", false, []string{"type T struct{ A int }\nt := T{1}", "type T struct{ B int }\npanic(\"boom\")"}, "ERR:boom"},
		{"a value that the cell reads", false, []string{"type T struct{ A, B int }\nt := T{1, 2}", "type T struct{ A int }\nt := T{t.A}"}, "ERR:field B is gone"},
		{"memory that an unfit value shares", false, []string{
			"raw := []int{1, 2}\ntype M struct{ Data []int; Old int }\nm := M{Data: raw}", "type M struct{ Data []int }", "raw"}, "[1,2]"},
		{"an unfit value that the cell declares again", false, []string{
			"raw := []int{1, 2}\ntype M struct{ Data []int; Old int }\nm := M{Data: raw}\nfunc first() int { return m.Data[0] }",
			"type M struct{ Data []int }\nm := M{raw}", "raw[0] = 5\nfirst()"}, "5"},
		{"a smaller group", false, []string{"const ( A = iota; B )\nfunc f() int { return B }\nfunc g() int { return A }", "const ( A = iota + 5 )", "g()"}, "5"},
		{"a method that an interface needs", false, []string{
			"type I interface{ M() int }\ntype T struct{ A int }\nfunc f() int { return 1 }\nfunc (t T) M() int { return f() }\nvar i I = T{}",
			"func f(int) int { return 1 }", "i"}, "ERR:undefined: i"},
		{"a function in a variable", true, []string{"func f() int { return 1 }\ng := f", "func f() string { return \"\" }", "g"}, "ERR:undefined: g"},
		{"a closure that shares memory", true, []string{
			"func f() int { return 1 }\ndata := []int{7}\nvar g func() int\n{ d := data; g = func() int { return d[0] + f() } }", "func f(int) int { return 1 }", "data"}, "[7]"},
	})
}

func TestReplacingCellNamesWhatItRemoves(t *testing.T) {
	s := newSession(t, ns.EngineVM)
	for _, src := range []string{
		"type T struct{ A int }\nfunc (t T) Get() int { return t.A }\nt := T{1}\nf := func() int { return t.Get() }\nother := 1",
		"type T struct{ B int }",
	} {
		if _, err := s.run(replacing(src)); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.stderr.String(); !strings.Contains(got, ": T.Get, f, t. ") {
		t.Errorf("the output is %q", got)
	}
}

func TestErrorsOfOtherTypesFailTheInput(t *testing.T) {
	const src = `type MyError struct{ Text string }
func (e *MyError) Error() string { return e.Text }
type Alias = error
func pointer(n int) (int, *MyError) { if n < 0 { return 0, &MyError{"negative"} }; return n, nil }
func alias(n int) (int, Alias) { if n < 0 { return 0, &MyError{"negative"} }; return n, nil }
func only(n int) *MyError { _, err := pointer(n); return err }`
	onEngines(t, func(t *testing.T, engine string) {
		for fn, want := range map[string]string{"pointer": "3", "alias": "3", "only": "null"} {
			res, err := newOn(t, engine, LoadOptions{}).Run(t.Context(), ns.Run{Source: src, Call: fn, Discard: true, Inputs: []json.RawMessage{[]byte("-1"), []byte("3")}})
			if err != nil {
				t.Fatalf("%s: %v", fn, err)
			}
			if got := fmt.Sprintf("%s|%s%s", res.Results[0].Error, res.Results[1].Error, res.Results[1].JSON); got != "negative|"+want {
				t.Errorf("%s: got %s, want negative|%s", fn, got, want)
			}
		}
	})
}

func TestRefusedImportsAreAllNamed(t *testing.T) {
	_, err := run(t, New(LoadOptions{}), `import ("fmt"; "os/exec"; "net"; "strings")`)
	for _, want := range []string{`"os/exec" is not allowed`, `"net" is not allowed`, "has not imported fmt, strings"} {
		if !strings.Contains(text(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
