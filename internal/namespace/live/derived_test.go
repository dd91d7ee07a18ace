package live

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
)

// exchange is a cell with a part of its result or error, and a part of its output. An empty part
// demands an empty text.
type exchange struct{ source, answer, output string }

// TestTypesThatChangeThroughOtherDeclarations runs each story as a script and as a notebook does,
// in one process and in a new one for each cell.
func TestTypesThatChangeThroughOtherDeclarations(t *testing.T) {
	const (
		week    = "const Days = 2\nconst Slots = 2 * Days\ntype Week struct{ Hours [Slots]int }\nx := Week{[Slots]int{7}}\n"
		warning = "1:1: warning: type Week is changed (field Hours was [4]int and is [6]int), so the value of x no longer fits. " +
			"Cells cannot use it until you declare x again, or restore the old declarations.\n"
		unfit = "the value of x no longer fits, because type Week has changed: field Hours was [4]int and is [6]int: declare x again"
		grid  = "type Grid [N][N]float64; var u Grid; len(u) * len(u[0])"
	)
	longer := exchange{"const Days = 3", "", warning}
	stories := map[string][]exchange{
		"a sweep": {
			{source: "const N = 4"}, {grid, "16", ""},
			{"const N = 8", "", "type Grid is changed (it was [4][4]float64), so the value of u"}, {grid, "64", ""},
			{"const N = 16\ntype Grid [N][N]float64", "", "so the value of u"}, {grid, "256", ""},
		},
		"the old constant brings the value back": {
			{source: week + "y := 1"}, longer, {"x.Hours[0]", unfit, ""}, {"x.Hours[1] = 1", unfit, ""}, {"y++\ny", "2", ""},
			{"const Days = 4", "", "and is [8]int"}, {source: "const Days = 2"}, {"x.Hours", "[7,0,0,0]", ""},
		},
		"a new variable":      {{source: week}, longer, {"x := x", unfit, ""}, {"var x Week\nx.Hours", "[0,0,0,0,0,0]", ""}},
		"the same value":      {{source: week}, {source: "const Days = 1 + 1"}, {"x.Hours[0]", "7", ""}},
		"the cell assigns it": {{source: week}, {source: "const Days = 3\nx = Week{[Slots]int{5: 7}}"}, {"x.Hours[5]", "7", ""}},
		"the cell reads it": {
			{source: week}, {"const Days = 3\nx.Hours[0]", "x still holds a value that does not fit", ""}, {"len(x.Hours)", "4", ""},
		},
		"the cell fails": {{source: week}, {"const Days = 3\npanic(1)", "panic", ""}, {"x.Hours", "[7,0,0,0]", ""}},
		"elements and keys": {
			{source: "const N = 1\ntype Rows [][N]int\ntype Seen map[[N]int]bool\nrows, seen := Rows{{7}}, Seen{{7}: true}"},
			{"const N = 2", "", "type Rows is changed (it was [][1]int), so the value of rows"},
			{"rows", "the value of rows no longer fits", ""}, {"len(seen)", "type Seen has changed: it was map[[1]int]bool", ""},
		},
		"another type gains a field": {
			{source: week + "type P struct{ A int }\np := P{1}"}, {"const Days = 3\ntype P struct{ A, B int }", "", warning},
			{"p", `{"A":1,"B":0}`, ""}, {"x", unfit, ""},
		},
		"shared memory": {
			{source: week + "p := &x.Hours[0]"}, {"const Days = 3", "", "the value of p, x no longer fits"},
			{"*p", "declare these variables again in one cell", ""}, {"var x Week\np := &x.Hours[5]\n*p", "0", ""},
		},
		"a copied type": {
			{source: "type A struct{ N int }\ntype B A\nx := B{7}"}, {source: "type A struct{ M, N int }"}, {"x", `{"M":0,"N":7}`, ""},
			{"type A struct{ N string }", "", "type B is changed"}, {"x.N", "no longer fits", ""},
		},
		"an alias, in an interface": {
			{source: "type A = int\ntype B struct{ N A }\nfunc (B) M() {}\nx := []any{B{7}}"}, {"type A = string", "", "type B is changed"},
			{"x[0].(B).N", "no longer fits", ""}, {source: "type A = int"}, {"x[0].(B).N", "7", ""},
		},
	}
	onEngines(t, func(t *testing.T, engine string) {
		for name, story := range stories {
			for _, way := range []struct{ notebook, moves bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
				t.Run(fmt.Sprintf("%s %+v", name, way), func(t *testing.T) { tell(t, engine, story, way.notebook, way.moves) })
			}
		}
		if engine == ns.EngineVM { // yaegi stores no functions
			tell(t, engine, []exchange{
				{source: week + "func first() int { return x.Hours[0] }\nf := first"},
				{"const Days = 3\nf()", "x still holds a value that does not fit", ""}, longer, {"f()", unfit, ""},
				{source: "const Days = 2"}, {"f()", "7", ""},
			}, false, false)
		}
		t.Run("a notebook replaces a variable that shares memory", func(t *testing.T) {
			tell(t, engine, []exchange{
				{source: week + "p := &x.Hours[0]"}, {"const Days = 3", "", "warning"},
				{"var x Week\nlen(x.Hours)", "6", "Removed what no longer fits this cell: p."},
			}, true, false)
		})
		t.Run("the cell changes the type itself too", func(t *testing.T) {
			tell(t, engine, []exchange{
				{source: week + "type P struct{ A int }\np := P{1}"},
				{"const Days = 3\ntype P struct{ A string }", "type P is changed but p still holds", ""}, {"x.Hours", "[7,0,0,0]", ""},
			}, false, false)
		})
	})
}

func tell(t *testing.T, engine string, story []exchange, notebook, moves bool) {
	var stderr bytes.Buffer
	l := newOn(t, engine, LoadOptions{Stderr: &stderr})
	defer func() { l.Close() }()
	matches := func(got, part string) bool { return strings.Contains(got, part) && (got == "") == (part == "") }
	for _, x := range story {
		if moves {
			items := l.Items().Clone()
			l.Close()
			l = New(LoadOptions{Stderr: &stderr})
			if err := l.Restore(items); err != nil {
				t.Fatal(err)
			}
		}
		source := x.source
		if notebook {
			source = cell.Replacing(source)
		}
		stderr.Reset()
		r, err := run(t, l, source)
		if answer := string(r.JSON) + text(err); !matches(answer, x.answer) || !matches(stderr.String(), x.output) {
			t.Fatalf("%s\nanswers %q, want %q\nprints %q, want %q", x.source, answer, x.answer, &stderr, x.output)
		}
	}
}

func TestSetDoesNotCutJSONToAnOldForm(t *testing.T) {
	const longer = `{"Cells":[1,2,3],"Unknown":1}`
	onEngines(t, func(t *testing.T, engine string) {
		l := newOn(t, engine, LoadOptions{Stderr: &bytes.Buffer{}})
		defer l.Close()
		mustRun(t, l, `import ("math/big"; "time")
const N = 2
type Row struct { At time.Time; Sum *big.Int; Any any; Err error; F func(); Next *Row; Cells [N]int }
var u Row`)
		if _, err := ns.SetJSON(l.Items(), "u", []byte(longer)); err != nil {
			t.Errorf("a value that fits its type: %v", err)
		}
		mustRun(t, l, "const N = 3")
		_, err := ns.SetJSON(l.Items(), "u", []byte(longer))
		if !errors.Is(err, ns.ErrBadValue) || !strings.Contains(text(err), `had 2 elements and has 3: first run the cell "var u Row"`) {
			t.Errorf("a value in an old form: %v", err)
		}
		mustRun(t, l, "var u Row")
		d, err := ns.SetJSON(l.Items(), "u", []byte(longer))
		if err != nil {
			t.Fatal(err)
		}
		items := l.Items().Clone()
		d.Apply(items)
		if err := l.Restore(items); err != nil {
			t.Fatal(err)
		}
		wantJSON(t, l, "u.Cells", "[1,2,3]")
	})
}

// Outside the cells of its namespace, a value in an old form is either exact or an error.
func TestOtherReadersOfAnOldForm(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		l := newOn(t, engine, LoadOptions{Stderr: &bytes.Buffer{}})
		defer l.Close()
		mustRun(t, l, "const N = 2\ntype Row [N]int\nU := Row{1, 2}\nfunc Last() int { return U[N-1] }")
		mustRun(t, l, "const N = 3")
		items := l.Items().Clone()
		if err := ns.Validate(items); err != nil {
			t.Error(err)
		}
		if j, _, err := ns.GetJSON(items, "U"); string(j) != "[1,2]" {
			t.Errorf("get returns %s, %v", j, err)
		}
		if _, err := ns.Delete(items, "Last"); err != nil {
			t.Error(err)
		}
		const unfit = "the value of U no longer fits"
		if _, err := l.Run(t.Context(), ns.Run{Call: "Last"}); !strings.Contains(text(err), unfit) {
			t.Errorf("a call returns %v", err)
		}
		other := newOn(t, engine, LoadOptions{})
		defer other.Close()
		mustRun(t, other, "U := 5")
		source := cell.Replacing("import \"ns/model\"\nmodel.U[0]")
		_, err := other.Run(t.Context(), ns.Run{Source: source, Imports: map[string]ns.Items{"model": items}})
		if err == nil || (engine == ns.EngineVM && !strings.Contains(text(err), "namespace model: "+unfit)) {
			t.Errorf("an import returns %v", err)
		}
		wantJSON(t, other, "U", "5")
	})
}
