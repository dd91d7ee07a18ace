package live

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/typeinfo"
	ns "farm/internal/namespace"
)

// checkpoints contains cells that create namespaces of the engine vm, each with a cell that
// uses all of its content.
var checkpoints = []struct {
	cells []string
	probe string
}{
	{[]string{counters + "c := counter(3)\nc()"}, "c()"},
	{[]string{counters + "inc, get := pair()\ninc()"}, "inc()\nget()"},
	{[]string{counters + "tt := &T{n: 10}\nxs := []int{1, 2}\nh := held(T{n: 1}, xs, fmt.Errorf(\"e %d\", 5), map[string]*T{\"a\": tt})"}, "h()"},
	{[]string{counters + "p := &T{n: 5}\nadd, get, of := p.Add, p.Get, T.Get"}, "add(1) + get() + of(*p)"},
	{[]string{counters + "var i Getter = T{n: 4}\nget := i.Get\nf, idx := fact(), slices.Index[[]string, string]"}, "get() + f(3) + idx(nil, \"\")"},
	{[]string{counters + "m := mapped([]int{1, 2}, func() Op { return double }())\nbox := Box[string]{\"v\", strings.ToLower}"}, "fmt.Sprint(len(m()), box.show(box.v))"},
	{[]string{counters + "xs := []any{double, counter(2), T.Get, Op(double), T{n: 1}, &T{n: 2}, []T{{n: 3}}, fmt.Errorf(\"e\")}"}, "fmt.Sprint(xs[0], xs[1].(func() int)(), xs[4:])"},
	{[]string{"import (\"bytes\"; \"time\"; \"math/big\")\ntype L struct{ next *L; at time.Time; b bytes.Buffer; n *big.Int }\nl := &L{at: time.Unix(5, 0), n: big.NewInt(7)}\nl.next = l\nl.b.WriteString(\"x\")\nm := map[any][]*L{1: {l}, \"a\": nil}"}, "l.next.n.Int64() + int64(len(m)) + int64(l.b.Len()) + l.at.Unix()"},
	{[]string{"import (\"gonum.org/v1/gonum/mat\"; \"gonum.org/v1/gonum/optimize\")\nx := mat.NewDense(2, 2, []float64{1, 2, 3, 4})\nvar m mat.Matrix = x.T()\nvar lu mat.LU\nlu.Factorize(x)\nfunc pr(a float64) optimize.Problem { return optimize.Problem{Func: func(x []float64) float64 { return a * x[0] }} }\np := pr(2)"}, "mat.Sum(m) + lu.Det() + p.Func([]float64{1})"},
}

// checkpointItems returns the items of each checkpoint.
func checkpointItems(t testing.TB) (out []ns.Items) {
	t.Helper()
	for _, cp := range checkpoints {
		l := New(LoadOptions{})
		if typeinfo.HasGonum() || !strings.Contains(cp.cells[0], "gonum") {
			for _, src := range cp.cells {
				if _, err := l.Run(context.Background(), ns.Run{Source: src, Engine: ns.EngineVM}); err != nil {
					t.Fatal(err)
				}
			}
		}
		out = append(out, l.Items().Clone())
		l.Close()
	}
	return out
}

// FuzzRestore loads checkpoints with one damaged item and runs a cell that uses the items.
// The run must end with a result or an error, and the process must survive.
func FuzzRestore(f *testing.F) {
	all := checkpointItems(f)
	for i, items := range all {
		for n, k := range slices.Sorted(maps.Keys(items)) {
			f.Add(uint8(i), uint8(n), items[k])
		}
	}
	f.Fuzz(func(t *testing.T, which, item uint8, b []byte) {
		at := int(which) % len(all)
		items := all[at].Clone()
		if len(items) == 0 {
			return
		}
		keys := slices.Sorted(maps.Keys(items))
		items[keys[int(item)%len(keys)]] = b
		l := New(LoadOptions{StackBytes: 1 << 20})
		defer l.Close()
		if err := l.Restore(items); err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := l.Run(ctx, ns.Run{Source: checkpoints[at].probe})
		var internal *ns.NotAllowedError
		if errors.Is(err, errBug) || errors.As(err, &internal) && internal.Internal {
			t.Fatal(err)
		}
	})
}
