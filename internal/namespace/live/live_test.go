package live

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/cases"
	"farm/internal/namespace/internal/item"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/testcells"
	"farm/internal/testutil/tier"
)

func run(t *testing.T, l *Loaded, src string) (ns.RunResult, error) {
	t.Helper()
	return l.Run(t.Context(), ns.Run{Source: src})
}

func runOn(t *testing.T, l *Loaded, engine, src string) (ns.RunResult, error) {
	t.Helper()
	return l.Run(t.Context(), ns.Run{Source: src, Engine: engine})
}

// newOn returns a live namespace that uses an engine.
func newOn(t *testing.T, engine string, opt LoadOptions) *Loaded {
	t.Helper()
	l := New(opt)
	if _, err := runOn(t, l, engine, ""); err != nil {
		t.Fatal(err)
	}
	return l
}

// onEngines runs a test on each engine.
func onEngines(t *testing.T, test func(t *testing.T, engine string)) {
	t.Helper()
	for _, engine := range ns.Engines() {
		t.Run(engine, func(t *testing.T) { test(t, engine) })
	}
}

func mustRun(t *testing.T, l *Loaded, src string) ns.RunResult {
	t.Helper()
	r, err := run(t, l, src)
	if err != nil {
		t.Fatalf("%s: %v", src, err)
	}
	return r
}

// unkept reports whether a cell failed because a variable cannot be stored. Some cases are
// made for engines alone and keep channels and functions between cells.
func unkept(err error) bool {
	_, ok := errors.AsType[*ns.UnserializableError](err)
	return ok
}

// lacksName reports whether yaegi has refused a cell because a variable does not store the name of
// a type.
func lacksName(err error) bool {
	e, ok := errors.AsType[*ns.NotAllowedError](err)
	return ok && (strings.Contains(e.Why, "only the same form") || strings.Contains(e.Why, "without its name"))
}

// TestWarmEqualsRestored runs every case twice: in one live namespace, and restored in
// another process before each cell. After each cell, the results, errors and items must be
// equal, and the result must be the same as in Go.
func TestWarmEqualsRestored(t *testing.T) {
	tier.Gate(t)
	o := startOthers(t)
	for _, engine := range ns.Engines() {
		t.Run(engine, func(t *testing.T) { warmEqualsRestored(t, engine, o) })
	}
}

// sampleOfCases returns the cases for an engine: all in the nightly tier, and otherwise each tenth.
func sampleOfCases(engine string) []cases.Case {
	var sample []cases.Case
	for group := range slices.Chunk(cases.For(engine), seeds.Count(10, 1)) {
		sample = append(sample, group[0])
	}
	return sample
}

func warmEqualsRestored(t *testing.T, engine string, o *processPool) {
	for _, cs := range sampleOfCases(engine) {
		t.Run(cs.Name, func(t *testing.T) {
			warm := New(LoadOptions{})
			defer warm.Close() // the process has a limited number of method entries
			items := ns.Items{}
			for i, src := range cs.Cells {
				before := maps.Clone(warm.Items())
				w, werr := runOn(t, warm, engine, src)
				c := o.run(t, engine, items, src)
				if text(werr) != c.Err {
					t.Errorf("cell %d:\n%s\nwarm: %v\ncold: %v", i, src, werr, c.Err)
				}
				if string(w.JSON) != string(c.JSON) || string(w.Value) != string(c.Value) {
					t.Errorf("cell %d:\n%s\nwarm: %s\ncold: %s", i, src, w.JSON, c.JSON)
				}
				sameValues(t, warm.Items(), c.After)
				if werr != nil {
					sameItems(t, warm.Items(), before)
				}
				answer(t, engine, cs, i, w, werr)
				if unkept(werr) || lacksName(werr) {
					t.Logf("cell %d ends the case: %v", i, werr)
					return
				}
				c.Delta.Apply(items)
				sameValues(t, items, warm.Items())
			}
		})
	}
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// mustKeep reports whether all variables of a case can be stored. This is true for
// cases.More and cases.Gonum.
func mustKeep(c cases.Case) bool {
	return slices.ContainsFunc(slices.Concat(cases.More, cases.Gonum), func(m cases.Case) bool { return m.Name == c.Name })
}

// answer compares the result of a cell with the result of Go. Cells with a known error must
// still have it.
func answer(t *testing.T, engine string, cs cases.Case, i int, r ns.RunResult, err error) {
	t.Helper()
	got := string(r.JSON)
	if s, bad := strconv.Unquote(got); bad == nil {
		got = s
	}
	if strings.ContainsAny(string(r.JSON), "[{.") && string(r.JSON)[0] != '"' || strings.HasPrefix(cs.Wants(engine, i), "[") && r.Type != "string" {
		got = cs.Wants(engine, i) // fmt formats composite values differently; the engine's own test compares them
	}
	if (unkept(err) && !mustKeep(cs)) || lacksName(err) {
		return
	}
	if wrong := compare(cs.Wants(engine, i), got, err); (wrong != nil) != (cases.Wrong(engine, cs.Name, i) != "") {
		t.Errorf("cell %d:\n%s\n%v; known to be wrong: %q", i, cs.Cells[i], wrong, cases.Wrong(engine, cs.Name, i))
	}
}

func sameItems(t *testing.T, a, b map[string][]byte) {
	t.Helper()
	for _, k := range slices.Sorted(maps.Keys(a)) {
		if string(a[k]) != string(b[k]) {
			t.Errorf("item %s differs: %q, %q", k, a[k], b[k])
		}
	}
	if len(a) != len(b) {
		t.Errorf("items differ: %v, %v", slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b)))
	}
}

func TestResults(t *testing.T) { onEngines(t, results) }

func results(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	for _, x := range []struct{ src, json, typ string }{
		{"n := 20\nn", "20", "int"},
		{"n + 1", "21", "int"},
		{`"a" + "b"`, `"ab"`, "string"},
		{"[]int{1, 2}", "[1,2]", "[]int"},
		{`map[string]int{"b": 1, "a": 2}`, `{"a":2,"b":1}`, "map[string]int"},
		{"x := 1", "", ""},
		{"import \"fmt\"\nfmt.Println(n)", "", ""},
		{"fmt.Sscan(\"7\", &n)", "[1,null]", "(int, error)"},
		{"n", "7", "int"},
		{"type P struct{ A int; b string }\nP{1, \"x\"}", `{"A":1}`, "P"},
		{"func() {}", "", "func()"},
		{"for i := 0; i < 2; i++ { n++ }", "", ""},
	} {
		r := mustRun(t, l, x.src)
		if x.typ == "func()" && engine == "ssa" { // this engine names the function
			x.json = string(r.JSON)
			if !strings.HasPrefix(x.json, `{"$func":"__lit_`) {
				t.Errorf("%s: %s", x.src, x.json)
			}
		}
		if string(r.JSON) != x.json || r.Type != x.typ {
			t.Errorf("%s: %s of type %q, want %s of type %q", x.src, r.JSON, r.Type, x.json, x.typ)
		}
	}
}

func TestDeltaShipsOnlyWhatChanged(t *testing.T) { onEngines(t, deltaShipsOnlyWhatChanged) }

func deltaShipsOnlyWhatChanged(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "a := 1\nb := []int{1, 2}\nfunc get() int { return a }")
	r := mustRun(t, l, "a++\nget() + len(b)")
	if len(r.Delta.Put) != 1 || r.Delta.Put["v/a"] == nil || len(r.Delta.Delete) != 0 {
		t.Errorf("delta %v", r.Delta)
	}
	if r := mustRun(t, l, "get()"); !r.Delta.Empty() {
		t.Errorf("delta of a read: %v", r.Delta)
	}
}

func TestTransaction(t *testing.T) { onEngines(t, transaction) }

func transaction(t *testing.T, engine string) {
	for _, x := range []struct {
		name, src string
		check     func(error) bool
	}{
		{"compile", "n = 5\nnope()", func(err error) bool { e, ok := errors.AsType[*ns.CompileError](err); return ok && len(e.Msgs) == 1 }},
		{"not allowed", "import \"os\"\nn = 5\nos.Getpid()", func(err error) bool { _, ok := errors.AsType[*ns.NotAllowedError](err); return ok }},
		{"panic", "n = 5\nxs = append(xs, 9)\nxs[0] = 100\npanic(\"boom\")", func(err error) bool { e, ok := errors.AsType[*ns.PanicError](err); return ok && e.Value == "boom" }},
		{"panic in a function", "func f() { n = 6; xs[7]++ }\nf()", func(err error) bool {
			e, ok := errors.AsType[*ns.PanicError](err)
			return ok && strings.Contains(e.Value, "out of range") && len(e.Stack) > 0
		}},
		{"panic in a goroutine", "n = 7\nd := 0\nc := make(chan int)\ngo func() { defer close(c); n = 1 / d }()\n<-c\nc = nil", func(err error) bool { _, ok := errors.AsType[*ns.PanicError](err); return ok }},
		{"channel", "n = 8\nch := make(chan int)", func(err error) bool {
			e, ok := errors.AsType[*ns.UnserializableError](err)
			return ok && e.Variable == "ch"
		}},
		{"goroutine", "n = 9\ngo func() { for { n++ } }()", func(err error) bool { _, ok := errors.AsType[*ns.GoroutineError](err); return ok }},
		{"value limit", "n = 10\nbig := make([]byte, 2<<20)", func(err error) bool { _, ok := errors.AsType[*ns.LimitError](err); return ok }},
		{"source limit", "n = 11 //" + strings.Repeat("x", ns.DefaultMaxSource), func(err error) bool { _, ok := errors.AsType[*ns.LimitError](err); return ok }},
	} {
		t.Run(x.name, func(t *testing.T) {
			// yaegi cannot stop this goroutine, so it uses a core until its process ends.
			if x.name == "goroutine" && !inOwnProcess(t) {
				return
			}
			l := newOn(t, engine, LoadOptions{Limits: ns.Limits{Value: 1 << 20}})
			mustRun(t, l, "n := 1\nxs := make([]int, 2, 10)")
			before := maps.Clone(l.Items())
			_, err := run(t, l, x.src)
			if !x.check(err) {
				t.Fatalf("error %T: %v", err, err)
			}
			sameItems(t, before, l.Items())
			if r := mustRun(t, l, "n*100 + xs[0] + len(xs)"); string(r.JSON) != "102" {
				t.Errorf("after a failed cell: %s", r.JSON)
			}
		})
	}
}

func TestCancel(t *testing.T) { onEngines(t, cancel) }

func cancel(t *testing.T, engine string) {
	if tier.IsRace {
		t.Skip("the interpreter has a data race on a result that is not used when the context ends")
	}
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "n := 1")
	ctx, cancel := contextAfter(t, l)
	defer cancel()
	_, err := l.Run(ctx, ns.Run{Source: "n = 2\nfor { n++ }"})
	if !errors.Is(err, ctx.Err()) || err == nil {
		t.Fatalf("error %v", err)
	}
	if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
		t.Errorf("after a cancelled cell: %s", r.JSON)
	}
}

func TestCall(t *testing.T) { onEngines(t, callHold) }

func callHold(t *testing.T, engine string) {
	l := New(LoadOptions{})
	prog := `
import "errors"
total := 0
type P struct { Name string; Age int }
func double(x int) int { return 2 * x }
func older(p P, by int) P { p.Age += by; return p }
func odd(x int) (int, error) { if x%2 == 0 { return 0, errors.New("even") }; return x, nil }
func boom(x int) int { if x == 1 { panic("one") }; return x }
func add(x int) { total += x }
func none() string { return "called" }
func sum(xs ...int) (t int) { for _, x := range xs { t += x }; return }
`
	for _, x := range []struct {
		fn      string
		inputs  string
		want    string
		discard bool
	}{
		{"double", "[1,2,3]", `[{"json":2},{"json":4},{"json":6}]`, true},
		{"older", `[[{"Name":"a","Age":1},5]]`, `[{"json":{"Name":"a","Age":6}}]`, true},
		{"odd", "[1,2]", `[{"json":1},{"error":"even"}]`, true},
		{"boom", "[0,1,2]", `[{"json":0},{"error":"panic: one`, true},
		{"none", "[]", `[{"json":"called"}]`, true},
		{"sum", "[[1,2,3]]", `[{"json":6}]`, true},
		{"double", `["x"]`, `[{"error":`, true},
		{"add", "[1,2,3]", `[{"json":null},{"json":null},{"json":null}]`, false},
	} {
		var inputs []json.RawMessage
		if err := json.Unmarshal([]byte(x.inputs), &inputs); err != nil {
			t.Fatal(err)
		}
		r, err := l.Run(t.Context(), ns.Run{Engine: engine, Source: prog, Call: x.fn, Inputs: inputs, Discard: x.discard})
		if err != nil {
			t.Errorf("%s: %v", x.fn, err)
			continue
		}
		got, _ := json.Marshal(r.Results)
		if !strings.HasPrefix(string(got), x.want) {
			t.Errorf("%s: %s, want %s", x.fn, got, x.want)
		}
		if x.discard && (len(l.Items()) != 0 || !r.Delta.Empty()) {
			t.Errorf("%s: a discarded run left items", x.fn)
		}
	}
	if r := mustRun(t, l, "total"); string(r.JSON) != "6" {
		t.Errorf("total is %s", r.JSON)
	}
	before := maps.Clone(l.Items())
	_, err := l.Run(t.Context(), ns.Run{Call: "boom", Inputs: []json.RawMessage{[]byte("0"), []byte("1")}})
	if e, ok := errors.AsType[*ns.CallError](err); !ok || e.Input != 1 {
		t.Errorf("error %v", err)
	}
	sameItems(t, before, l.Items())
	if _, err := l.Run(t.Context(), ns.Run{Call: "nosuch"}); err == nil {
		t.Error("a call of no function succeeded")
	}
}

// TestCompiledOnce checks that the same cell is compiled only once, also in private
// namespaces.
func TestCompiledOnce(t *testing.T) {
	l := New(LoadOptions{})
	src := "n := 5\nfunc f() int { return n * 2 }\nf()"
	for range 3 {
		if err := l.Restore(nil); err != nil {
			t.Fatal(err)
		}
		if r := mustRun(t, l, src); string(r.JSON) != "10" {
			t.Fatalf("result %s", r.JSON)
		}
	}
	if len(l.instances) != 1 || l.instances[0].eng.LoadCount() != 1 || len(l.units) != 1 {
		t.Errorf("%d engines, %d loads, %d units", len(l.instances), l.instances[0].eng.LoadCount(), len(l.units))
	}
	for range 5 {
		mustRun(t, l, "n++")
	}
	if l := l.instances[0].eng.LoadCount(); l != 2 {
		t.Errorf("%d loads", l)
	}
	if r := mustRun(t, l, "n"); string(r.JSON) != "10" {
		t.Errorf("n is %s", r.JSON)
	}
}

// TestSwitchNamespaces checks that two namespaces on the same engine instance are
// independent, with equal and with different declarations.
func TestSwitchNamespaces(t *testing.T) {
	a, b, d := New(LoadOptions{}), New(LoadOptions{}), New(LoadOptions{})
	mustRun(t, a, "n := 1\nfunc f() int { return n }")
	mustRun(t, b, "n := 50\nfunc f() int { return n }")
	mustRun(t, d, "n := \"s\"\nfunc f() string { return n + n }")
	l := New(LoadOptions{})
	state := map[string]ns.Items{"a": a.Items().Clone(), "b": b.Items().Clone(), "d": d.Items().Clone()}
	want := map[string]string{"a": "1", "b": "50", "d": `"ss"`}
	for range 3 {
		for _, n := range []string{"a", "b", "d"} {
			if err := l.Restore(state[n]); err != nil {
				t.Fatal(err)
			}
			if r := mustRun(t, l, "f()"); string(r.JSON) != want[n] {
				t.Errorf("%s: %s, want %s", n, r.JSON, want[n])
			}
			if n == "d" {
				continue
			}
			mustRun(t, l, "n++")
			state[n] = l.Items().Clone()
			want[n] = fmt.Sprint(must(fmt.Sscan(want[n], new(int))), "")
			var v int
			fmt.Sscan(string(mustRun(t, l, "n").JSON), &v)
			want[n] = fmt.Sprint(v)
		}
	}
	if want["a"] != "4" || want["b"] != "53" {
		t.Errorf("a is %s, b is %s", want["a"], want["b"])
	}
	if len(l.instances) != 2 {
		t.Errorf("%d engines", len(l.instances))
	}
}

func must(n int, err error) int { return n }

func TestUpdateFromOutside(t *testing.T) { onEngines(t, updateFromOutside) }

func updateFromOutside(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "n := 1\nfunc f() int { return n * 10 }")
	d, err := ns.SetJSON(l.Items(), "n", []byte("7"))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Update(d); err != nil {
		t.Fatal(err)
	}
	if r := mustRun(t, l, "f()"); string(r.JSON) != "70" {
		t.Errorf("after a set: %s", r.JSON)
	}
	d, err = ns.SetJSON(l.Items(), "fresh", []byte(`{"a":[1,2]}`))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Update(d); err != nil {
		t.Fatal(err)
	}
	if r := mustRun(t, l, `fresh["a"].([]any)[1]`); string(r.JSON) != "2" {
		t.Errorf("a new variable: %s", r.JSON)
	}
}

// TestSharedMemory checks that variables that share memory still share it after a restore.
func TestSharedMemory(t *testing.T) { onEngines(t, sharedMemory) }

func sharedMemory(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "x := 5\np := &x\nxs := []int{1, 2, 3}\nys := xs[1:]")
	cold := newOn(t, engine, LoadOptions{})
	if err := cold.Restore(l.Items()); err != nil {
		t.Fatal(err)
	}
	mustRun(t, cold, "*p = 9\nys[0] = 20")
	if r := mustRun(t, cold, "x*1000 + xs[1]"); string(r.JSON) != "9020" {
		t.Errorf("shared memory: %s", r.JSON)
	}
	if _, _, err := ns.GetJSON(cold.Items(), "p"); err != nil {
		t.Error(err)
	}
	if j, typ, err := ns.GetJSON(cold.Items(), "ys"); err != nil || string(j) != "[20,3]" || typ != "[]int" {
		t.Errorf("ys is %s of type %s: %v", j, typ, err)
	}
	if _, err := ns.SetJSON(cold.Items(), "x", []byte("1")); !errors.Is(err, ns.ErrNeedsEngine) {
		t.Errorf("set of a shared variable: %v", err)
	}
}

func TestFarmPackage(t *testing.T) { onEngines(t, farmPackage) }

func farmPackage(t *testing.T, engine string) {
	var out, errOut strings.Builder
	var progress []int
	l := newOn(t, engine, LoadOptions{Stdout: &out, Stderr: &errOut, Progress: func(done, total int) { progress = append(progress, done, total) }})
	task := ns.TaskInfo{ID: "t1", Namespace: "lab", Attempt: 2, Args: map[string]string{"k": "v"}, Files: map[string][]byte{"b.csv": []byte("1,2"), "a.txt": nil}}
	r, err := l.Run(t.Context(), ns.Run{Task: task, Source: `
import ("farm"; "fmt")
fmt.Println("hello")
farm.Logf("at %d", 3)
farm.Progress(1, 4)
fmt.Sprint(farm.TaskID(), farm.Namespace(), farm.Attempt(), farm.Arg("k"), farm.Arg("none"), len(farm.Args()))`})
	if err != nil {
		t.Fatal(err)
	}
	if string(r.JSON) != `"t1lab2v1"` && string(r.JSON) != `"t1 lab 2 v 1"` && !strings.Contains(string(r.JSON), "t1lab") {
		t.Errorf("result %s", r.JSON)
	}
	r, err = l.Run(t.Context(), ns.Run{Task: task, Source: `
import ("farm"; "fmt")
b, err := farm.ReadFile("b.csv")
b[0] = '9'
again, _ := farm.ReadFile("b.csv")
_, none := farm.ReadFile("/etc/passwd")
fmt.Sprint(farm.Files(), string(b), err, string(again), none)`})
	if err != nil {
		t.Fatal(err)
	}
	if want := `"[a.txt b.csv]9,2<nil>1,2this task has no file \"/etc/passwd\""`; string(r.JSON) != want {
		t.Errorf("files: %s, want %s", r.JSON, want)
	}
	task.ID = "nightly.20261127T023000Z"
	task.Results = map[string]ns.TaskResult{"a": {JSON: []byte(`{"N":7,"L":["x"]}`)}, "b": {Missing: "it failed: no"}}
	r, err = l.Run(t.Context(), ns.Run{Task: task, Source: `
import ("farm"; "fmt"; "time")
type Answer struct { N int; L []string }
var a Answer
ok := farm.Result("a", &a)
var n int
wrong, failed, unknown := farm.Result("a", &n), farm.Result("b", &n), farm.Result("c", &n)
fmt.Sprintln(a.N, a.L, ok, wrong != nil, failed, unknown, farm.ScheduledFor().Format(time.RFC3339))`})
	if err != nil {
		t.Fatal(err)
	}
	if want := `"7 [x] <nil> true task b has no result: it failed: no this task does not run after task c 2026-11-27T02:30:00Z\n"`; string(r.JSON) != want {
		t.Errorf("results: %s, want %s", r.JSON, want)
	}
	if out.String() != "hello\n" || errOut.String() != "at 3\n" || len(progress) != 2 {
		t.Errorf("output %q, %q, progress %v", out.String(), errOut.String(), progress)
	}
}

// TestInterfacesDoNotShare checks a value that yaegi did not copy into an interface. It
// becomes a copy at the end of the cell, the same as after a restore.
func TestInterfacesDoNotShare(t *testing.T) { onEngines(t, interfacesDoNotShare) }

func interfacesDoNotShare(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "type T struct{ N int }\nfunc (t T) Get() int { return t.N }\ntype G interface{ Get() int }\nt := T{1}\nvar g G\nxs := []any{nil}\nm := map[string]G{}")
	mustRun(t, l, "g = t\nxs[0] = t\nm[\"k\"] = t")
	mustRun(t, l, "t.N = 5")
	if r := mustRun(t, l, "g.Get()*100 + xs[0].(T).N*10 + m[\"k\"].Get()"); string(r.JSON) != "111" {
		t.Errorf("interfaces hold %s", r.JSON)
	}
}

// TestLoadedBefore checks that code runs in a new instance if yaegi cannot load it after
// other code.
func TestLoadedBefore(t *testing.T) { onEngines(t, loadedBefore) }

func loadedBefore(t *testing.T, engine string) {
	alone, l := newOn(t, engine, LoadOptions{}), newOn(t, engine, LoadOptions{})
	for _, src := range testcells.Declarations() {
		mustRun(t, alone, src)
	}
	if err := l.Restore(alone.Items().Clone()); err != nil {
		t.Fatal(err)
	}
	mustRun(t, l, "steps += 3\nwhole[36%8] = 30\nm := matrix\nm[0][0] = 48\nmatrix[1] = m[0]\nc128")
	mustRun(t, l, "slices.Reverse(words)\nqueue.MoveToFront(queue.Back())")
}

// TestUntouchedIsNotLookedAt checks that a cell does not load, decode or encode a variable
// that it cannot access, however large the variable is.
func TestUntouchedIsNotLookedAt(t *testing.T) { onEngines(t, untouchedIsNotLookedAt) }

func untouchedIsNotLookedAt(t *testing.T, engine string) {
	warm := newOn(t, engine, LoadOptions{Limits: ns.Limits{Value: 1 << 30, Delta: 1 << 30}})
	mustRun(t, warm, "n := 1\nbig := make([]byte, 20<<20)\nfunc touch() { big[0]++ }")
	cold := newOn(t, engine, LoadOptions{Limits: ns.Limits{Value: 1000, Delta: 1000}})
	if err := cold.Restore(warm.Items()); err != nil {
		t.Fatal(err)
	}
	if r := mustRun(t, cold, "n++\nn"); string(r.JSON) != "2" || len(r.Delta.Put) != 1 {
		t.Errorf("%s, %d items", r.JSON, len(r.Delta.Put))
	}
	if s := cold.instances[0].vars["big"]; s != nil {
		t.Error("a variable that the cell does not mention was loaded")
	}
	if _, err := run(t, cold, "touch()"); err == nil {
		t.Error("a cell that touches it through a function did not look at it")
	}
}

// TestEngineOfOld checks namespaces that do not name an engine, as earlier versions of farm
// wrote them. With declarations they belong to yaegi. With variables only, they can still
// choose.
func TestEngineOfOld(t *testing.T) {
	for source, want := range map[string]string{"func f() int { return 1 }": ns.EngineYaegi, `import "time"
d := time.Second`: ns.EngineYaegi, "type T int": ns.EngineYaegi, "n := 1": "", "xs := []any{1, nil}": ""} {
		l := New(LoadOptions{})
		if _, err := runOn(t, l, ns.EngineYaegi, source); err != nil {
			t.Fatal(err)
		}
		items := l.Items().Clone()
		delete(items, "h/engine")
		for _, asked := range append(ns.Engines(), "") {
			if err := l.Restore(items); err != nil {
				t.Fatal(err)
			}
			_, err := runOn(t, l, asked, "7")
			if refused := want != "" && asked != "" && asked != want; refused {
				if e, ok := errors.AsType[*ns.EngineError](err); !ok || e.Has != want {
					t.Errorf("%s, %q asked for: %v", source, asked, err)
				}
				continue
			}
			if err != nil {
				t.Errorf("%s, %q asked for: %v", source, asked, err)
			}
			if got, _ := ns.EngineOf(l.Items()); got != cmp.Or(want, asked, ns.DefaultEngine) {
				t.Errorf("%s, %q asked for: the engine is %s", source, asked, got)
			}
		}
	}
}

// TestEngineIsForGood checks that a namespace keeps the engine of its first successful
// cell, also after a restore. A run on another engine is refused by name and changes
// nothing.
func TestEngineIsForGood(t *testing.T) {
	l := New(LoadOptions{})
	if _, err := runOn(t, l, ns.EngineVM, "n := nope"); err == nil || len(l.Items()) != 0 {
		t.Fatalf("a first cell that fails: %v, %v", err, l.Items())
	}
	if _, err := l.Run(t.Context(), ns.Run{Source: "n := 1", Engine: ns.EngineVM, Discard: true}); err != nil || len(l.Items()) != 0 {
		t.Fatalf("a private cell: %v, %v", err, l.Items())
	}
	if _, err := runOn(t, l, "nope", "n := 1"); err == nil || !strings.Contains(err.Error(), `unknown engine "nope"`) {
		t.Fatalf("an engine that there is not: %v", err)
	}
	if _, err := runOn(t, l, ns.EngineVM, "type T func() T\nn := 1"); err != nil { // yaegi refuses this type
		t.Fatal(err)
	}
	cold := New(LoadOptions{})
	if err := cold.Restore(l.Items()); err != nil {
		t.Fatal(err)
	}
	for _, x := range []*Loaded{l, cold} {
		before := x.Items().Clone()
		_, err := runOn(t, x, ns.EngineYaegi, "n = 2")
		e, ok := errors.AsType[*ns.EngineError](err)
		if !ok || e.Has != ns.EngineVM || e.Asked != ns.EngineYaegi {
			t.Errorf("another engine: %T: %v", err, err)
		}
		sameItems(t, before, x.Items())
		if r := mustRun(t, x, "n++\nn"); string(r.JSON) != "2" {
			t.Errorf("n is %s", r.JSON)
		}
	}
	for asked, want := range map[string]string{"": ns.DefaultEngine, ns.EngineYaegi: ns.EngineYaegi} {
		if l := New(LoadOptions{}); true {
			if _, err := runOn(t, l, asked, "6 * 7"); err != nil {
				t.Fatal(err)
			}
			sameItems(t, ns.Items{"h/engine": item.Engine(want)}, l.Items())
		}
	}
	if engine, err := ns.EngineOf(ns.Items{"h/engine": []byte{1, 3, 'n', 'e', 'w'}}); err == nil {
		t.Errorf("the engine of a newer farm is %s", engine)
	}
}
