package live

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/seeds"
)

// design holds the choices of a notebook that its author can change.
type design struct {
	number, field string // the type and the name of a field
	weight        bool   // whether a function has a second parameter
	method        string // the name of the method of an interface
	extra         bool   // whether the struct and a group of constants have one more member
}

func (d design) edited(r *rand.Rand) design {
	other := func(now, a, b string) string { return map[string]string{a: b, b: a}[now] }
	for range 1 + r.IntN(2) {
		switch r.IntN(5) {
		case 0:
			d.number = other(d.number, "int", "float64")
		case 1:
			d.field = other(d.field, "Size", "Mass")
		case 2:
			d.weight = !d.weight
		case 3:
			d.method = other(d.method, "Area", "Value")
		default:
			d.extra = !d.extra
		}
	}
	return d
}

// cells returns a notebook that is correct from top to bottom. Each part begins a new cell if its
// bit in breaks is set.
func (d design) cells(engine string, breaks uint64) []string {
	parts := []string{
		"const ( Low = iota; High EXTRA_CONST )",
		"type Row struct{ FIELD NUMBER; Raw []int EXTRA_FIELD }",
		"type Shape interface{ METHOD() NUMBER }",
		"func score(r Row PARAM) NUMBER { return r.FIELD * WEIGHT }",
		"func (r Row) METHOD() NUMBER { return score(r ARG) }",
		"rows := []Row{{FIELD: 1, Raw: kept}, {FIELD: 2}}",
		"best := &rows[1]",
		"func total() (sum NUMBER) { for _, r := range rows { sum += score(r ARG) }; return sum + LAST }",
		"var shape Shape = Row{FIELD: 4}",
		"sum := total() + best.FIELD + shape.METHOD()",
		"func twice() NUMBER { return 2 * sum }",
	}
	if engine == ns.EngineVM {
		parts = append(parts, "f := score", "g := func() NUMBER { return f(*best ARG) + sum }", "sum += g()")
	}
	words := []string{"NUMBER", d.number, "METHOD", d.method}
	if d.extra {
		words = append(words, "EXTRA_CONST", "; Top", "EXTRA_FIELD", "; Note string", "LAST", "Top")
	}
	if d.weight {
		words = append(words, "PARAM", ", w "+d.number, "WEIGHT", "w", "ARG", ", 3")
	}
	words = append(words, "EXTRA_CONST", "", "EXTRA_FIELD", "", "LAST", "High", "PARAM", "", "WEIGHT", "2", "ARG", "", "FIELD", d.field)
	cells := []string{""}
	for i, part := range parts {
		if breaks>>i&1 == 1 {
			cells = append(cells, "")
		}
		cells[len(cells)-1] += strings.NewReplacer(words...).Replace(part) + "\n"
	}
	return append(cells, "twice() + "+d.number+"(kept[0])")
}

// TestEditedNotebooksRunAgain edits generated notebooks, and runs them again in the same namespace.
// They must give the results of a new namespace, and keep a variable that none of their cells
// declares.
func TestEditedNotebooksRunAgain(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		runAll := func(t *testing.T, l *Loaded, cells ...string) (last string) {
			for _, src := range cells {
				last = string(mustRun(t, l, replacing(src)).JSON)
			}
			return last
		}
		begin := func(t *testing.T) *Loaded {
			l := newOn(t, engine, LoadOptions{})
			t.Cleanup(l.Close)
			mustRun(t, l, "kept := []int{1000}")
			return l
		}
		for seed := range seeds.Range(2, 12) {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				d, breaks, l := design{number: "int", field: "Size", method: "Area"}, r.Uint64(), begin(t)
				for range 4 {
					cells := d.cells(engine, breaks)
					if got, want := runAll(t, l, cells...), runAll(t, begin(t), cells...); got != want {
						t.Fatalf("got %s, want %s:\n%s", got, want, strings.Join(cells, "---\n"))
					}
					d = d.edited(r)
				}
			})
		}
	})
}
