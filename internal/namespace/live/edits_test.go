package live

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// After an edit of its types, a stored value must equal the value that the new code builds itself,
// with the same types in its interfaces and the same shared pointers, or else farm must refuse.

// The program in testdata/edits covers the fields of methods, declared variables and messages.
// Reflection cannot make named types, so the test compiles it with the generated versions.
func TestGeneratedEditsOfPrograms(t *testing.T) {
	tier.Nightly(t)
	var source strings.Builder
	source.WriteString("package main\n\nvar edits = []edit{\n")
	const splitsPointer = 1682067797665907210 // one of two equal pointers in interfaces gets another type
	for _, seed := range slices.AppendSeq([]uint64{splitsPointer}, seeds.Range(200, 1000)) {
		onlyPlain := seed%3 == 0
		old, now := generateEdit(seed, onlyPlain)
		writeEdit(&source, fmt.Sprint("seed ", seed), onlyPlain, old, now)
	}
	for _, e := range splittingEdits {
		const root = "type Euros float64\ntype Name string\ntype Root struct{ F float64; S string; N int; A any }\n"
		old := editVersion{types: root + "type H " + e.old + "\n", statements: e.build + "; want.A = h\n", shares: "true"}
		now := editVersion{types: root + "type H " + e.now + "\n", statements: "want.A = " + e.want + "\n", shares: e.isSplit}
		writeEdit(&source, e.name, false, old, now)
	}
	writeEditsOfEmptyStructs(&source)
	dir := t.TempDir()
	file, overlay := filepath.Join(dir, "edits.go"), filepath.Join(dir, "overlay.json")
	replaced := fmt.Sprintf(`{"Replace": {"testdata/edits/edits.go": %q}}`, file)
	for path, text := range map[string]string{file: source.String() + "}\n", overlay: replaced} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", "-overlay", overlay, "./testdata/edits").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// splittingEdits change the type of one of two places that share memory, and keep its layout. The
// places are in a type H in an interface, and the root has the old type too. The generator makes no
// such pointers, slices and keys.
var splittingEdits = []struct{ name, old, now, build, want, isSplit string }{
	{
		name:    "pointer to a field",
		old:     "struct{ X int; P *int }",
		now:     "struct{ X int64; P *int }",
		build:   "h := &H{X: 1}; h.P = &h.X",
		want:    "&H{1, new(1)}",
		isSplit: "func(h *H) bool { *h.P++; return h.X == 1 }(x.A.(*H))",
	},
	{
		name:    "slice of a field",
		old:     "struct{ X [2]float64; P []float64 }",
		now:     "struct{ X [2]Euros; P []float64 }",
		build:   "h := &H{X: [2]float64{1, 2}}; h.P = h.X[1:]",
		want:    "&H{[2]Euros{1, 2}, []float64{2}}",
		isSplit: "func(h *H) bool { h.P[0]++; return h.X[1] == 2 }(x.A.(*H))",
	},
	{
		name:    "struct without a name",
		old:     "struct{ P, Q *struct{ X float64 } }",
		now:     "struct{ P *struct{ X float64 }; Q *struct{ X Euros } }",
		build:   "p := &struct{ X float64 }{1}; h := &H{p, p}",
		want:    "&H{&struct{ X float64 }{1}, &struct{ X Euros }{1}}",
		isSplit: "func(h *H) bool { h.P.X++; return h.Q.X == 1 }(x.A.(*H))",
	},
	{
		name:    "key of a map",
		old:     "struct{ P, Q map[string]float64 }",
		now:     "struct{ P map[string]float64; Q map[Name]float64 }",
		build:   `m := map[string]float64{"a": 1}; h := &H{m, m}`,
		want:    `&H{map[string]float64{"a": 1}, map[Name]float64{"a": 1}}`,
		isSplit: `func(h *H) bool { h.P["a"]++; return h.Q["a"] == 1 }(x.A.(*H))`,
	},
}

// writeEditsOfEmptyStructs writes the edits after which a struct has memory for the first time,
// with or without stored bytes.
func writeEditsOfEmptyStructs(source *strings.Builder) {
	const root = "type Root struct{ P *H; S []H; M map[string]*H; A, B any }\n"
	const statements = `want = Root{&H{}, []H{{}, {}}, map[string]*H{"a": {}}, &H{}, []H{{}}}` + "\n"
	for _, field := range []string{"X int", "X int `farm:\"-\"`"} {
		old := editVersion{types: "type H struct{}\n" + root, statements: statements, shares: "true"}
		now := editVersion{types: "type H struct{ " + field + " }\n" + root, statements: statements, shares: `x.P != x.M["a"] && x.P != &x.S[0]`}
		writeEdit(source, "an empty struct gains "+field, false, old, now)
	}
}

// writeEdit writes an element of the variable edits in testdata/edits.
func writeEdit(source *strings.Builder, name string, onlyPlain bool, old, now editVersion) {
	const function = "func() version {\n%svar want Root\n%sreturn version{&want, []any{%s}, func(v any) bool { x := v.(*Root); return x != nil && %s }}\n}"
	fmt.Fprintf(source, "{%q, %t", fmt.Sprintf("%s:\n%s%sbecomes\n%s", name, old.types, old.statements, now.types), onlyPlain)
	for _, v := range []editVersion{old, now} {
		samples := ""
		for line := range strings.Lines(v.types) {
			samples += "(*" + strings.Fields(line)[1] + ")(nil), "
		}
		fmt.Fprintf(source, ", "+function, v.types, v.statements, samples, v.shares)
	}
	source.WriteString("},\n")
}

func TestGeneratedEditsOfCells(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		all, kept := 0, 0
		for seed := range seeds.Range(100, 1000) {
			all++
			if editInCells(t, engine, seed) {
				kept++
			}
		}
		t.Logf("%d of %d values are kept", kept, all)
		if kept == 0 || (engine == ns.EngineVM && kept < all/10) { // yaegi refuses most values in interfaces
			t.Error("too many edits are refused")
		}
	})
}

// editInCells reports whether an edit keeps the value without a refusal.
func editInCells(t *testing.T, engine string, seed uint64) bool {
	old, now := generateEdit(seed, false)
	for line := range strings.Lines(old.types) {
		if !strings.Contains(now.types, "type "+strings.Fields(line)[1]+" ") {
			return false // a cell cannot rename a type: the old one stays
		}
	}
	l := newOn(t, engine, LoadOptions{})
	defer l.Close()
	_, err := run(t, l, old.types+"var x Root\n{\nvar want Root\n"+old.statements+"x = want\n}")
	if err == nil {
		_, err = run(t, l, now.types)
	}
	_, isOfCell := errors.AsType[*ns.CompileError](err)
	isRefusal := unkept(err) || (isOfCell && strings.Contains(err.Error(), "does not fit"))
	if isRefusal || strings.Contains(fmt.Sprint(err), "cannot convert") {
		return false
	}
	check := now.leaves + " && " + now.shares
	if engine == ns.EngineVM { // yaegi refuses DeepEqual with interfaces
		check = "import \"reflect\"\nvar want Root\n{\n" + now.statements + "}\nreflect.DeepEqual(x, want) && " + check
	}
	var r ns.RunResult
	if err == nil {
		r, err = run(t, l, check)
	}
	if lacksName(err) {
		return false
	}
	if string(r.JSON) != "true" {
		t.Errorf("wrong value (%v) for seed %d:\n%s%sbecomes\n%s", err, seed, old.types, old.statements, now.types)
	}
	return true
}

// Point is in the variable's own type, and also inside a type that only an interface holds.
func TestEditReachesATypeInsideAHeldOne(t *testing.T) {
	const want = `"1 2 3 4"`
	for _, edit := range []string{"type Point struct{ Y, X int }", "type Point struct{ X, Z, Y int }"} {
		l := newOn(t, ns.EngineVM, LoadOptions{})
		t.Cleanup(l.Close)
		mustRun(t, l, "type Point struct{ X, Y int }\ntype Click struct{ At Point }\n"+
			"var s = struct{ Home Point; Events []any }{Point{1, 2}, []any{Click{Point{3, 4}}}}")
		mustRun(t, l, edit)
		r, err := run(t, l, "import \"fmt\"\nfmt.Sprint(s.Home.X, s.Home.Y, s.Events[0].(Click).At.X, s.Events[0].(Click).At.Y)")
		if err != nil || string(r.JSON) != want {
			t.Errorf("after %s: %s, %v, want %s", edit, r.JSON, err, want)
		}
	}
}

func TestEditLeavesOtherHeldTypesAlone(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	t.Cleanup(l.Close)
	mustRun(t, l, "type Point struct{ X, Y int }\ntype Click struct{ N int; F func(x int) int }\n"+
		"var s = struct{ Home Point; Events []any }{Point{1, 2}, []any{Click{N: 3}}}")
	mustRun(t, l, "type Point struct{ Y, X int }")
	if r, err := run(t, l, "s.Events[0].(Click).N"); err != nil || string(r.JSON) != "3" {
		t.Errorf("got %s, %v", r.JSON, err)
	}
}

func TestYaegiRefusesToLeaveValuesWithAnOldForm(t *testing.T) {
	const paid = "type Paid struct{ cents int }\n"
	for edit, refused := range map[string]bool{
		"type Paid struct{ cents, fee int }":                    true,
		"type Paid struct{ cents int `json:\"c\"` }":            true,
		"type Paid struct{ cents, fee int }\nevents := []any{}": false,
		"type Plan struct{ Days, Price int }":                   false,
		paid:                                                    false,
	} {
		l := newOn(t, ns.EngineYaegi, LoadOptions{})
		t.Cleanup(l.Close)
		mustRun(t, l, paid+"type Plan struct{ Days int }\nevents, last, plans := []any{&Paid{7}}, Paid{}, map[Plan]any{{1}: 2}")
		_, err := run(t, l, edit)
		if (err != nil) != refused || strings.Contains(fmt.Sprint(err), "interfaces of events:") != refused {
			t.Errorf("%s: got %v", edit, err)
		}
		if refused {
			mustRun(t, l, edit+"\nevents := []any{}") // the advice works
		}
	}
}
