package live

import (
	"context"
	"fmt"
	"go/token"
	"slices"
	"strings"
	"testing"
	"time"

	"gonum.org/v1/gonum/mat"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm/gonum"
	ns "farm/internal/namespace"
)

func needGonum(t testing.TB) {
	t.Helper()
	if !typeinfo.HasGonum() {
		t.Skip("built without gonum")
	}
}

// TestGonumIsForTheMachine checks that yaegi refuses gonum and names the engine that
// supports it. It also checks members of gonum that no engine supports.
func TestGonumIsForTheMachine(t *testing.T) {
	needGonum(t)
	for _, x := range []struct{ engine, src, want string }{
		{ns.EngineYaegi, `import "gonum.org/v1/gonum/mat"`, "1:8: package \"gonum.org/v1/gonum/mat\" is not allowed: the engine yaegi does not support it: use --engine vm"},
		{ns.EngineYaegi, `import "gonum.org/v1/gonum/stat/card"`, "cells can import these packages of gonum: blas, "},
		{ns.EngineVM, `import "gonum.org/v1/gonum/stat/card"`, "cells can import these packages of gonum: blas, "},
		{ns.EngineVM, `import "gonum.org/v1/plot"`, "gonum"},
		{ns.EngineVM, "import \"gonum.org/v1/gonum/blas/blas64\"\nblas64.Use(nil)", "2:8: gonum.org/v1/gonum/blas/blas64.Use is not allowed: it would change the arithmetic of the whole process"},
		{ns.EngineVM, "import \"gonum.org/v1/gonum/optimize\"\np := optimize.NewPrinter()", "use &optimize.Printer{Writer: os.Stdout}"},
		{ns.EngineVM, "import \"gonum.org/v1/gonum/diff/fd\"\nfd.Forward = fd.Formula{}", "changing gonum.org/v1/gonum/diff/fd.Forward is not allowed"},
		{ns.EngineVM, "import \"gonum.org/v1/gonum/diff/fd\"\nfd.Forward.Stencil[0].Coeff = 1", "changing gonum.org/v1/gonum/diff/fd.Forward is not allowed"},
		{ns.EngineVM, "import \"gonum.org/v1/gonum/diff/fd\"\nf := &fd.Forward", "changing gonum.org/v1/gonum/diff/fd.Forward is not allowed"},
	} {
		if _, err := runOn(t, New(LoadOptions{}), x.engine, x.src); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s on %s: %v, want %q", x.src, x.engine, err, x.want)
		}
	}
}

// TestGonumReachesNothing checks that the gonum members that cells can use give no access
// to files, processes or the network. It examines all types that are reachable from them.
func TestGonumReachesNothing(t *testing.T) {
	needGonum(t)
	for path := range gonum.Packages() {
		if !slices.Contains(packages.Gonum, path) {
			t.Errorf("%s is in the table and not in the list", path)
		}
	}
	for name := range packages.GonumForbidden {
		i := strings.LastIndexByte(name, '.')
		if gonum.Packages().Func(name[:i], name[i+1:]).IsValid() {
			t.Errorf("%s is in the table", name)
		}
	}
	im := typeinfo.New()
	for _, path := range packages.Gonum {
		p, err := im.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range p.Scope().Names() {
			if !token.IsExported(n) {
				continue
			}
			text := p.Scope().Lookup(n).String()
			for _, bad := range []string{"os.", "net.", "exec.", "syscall.", "unsafe.", "reflect.", "plugin."} {
				if strings.Contains(text, " "+bad) || strings.Contains(text, "*"+bad) || strings.Contains(text, "("+bad) {
					t.Errorf("%s.%s: %s", path, n, text)
				}
			}
		}
	}
}

// minimize runs an objective function in goroutines that gonum starts.
const minimize = `import ("gonum.org/v1/gonum/optimize"; "gonum.org/v1/gonum/diff/fd"; "gonum.org/v1/gonum/integrate/quad")
func least(f func(x []float64) float64) float64 {
	r, err := optimize.Minimize(optimize.Problem{Func: f}, []float64{3, 4}, nil, &optimize.NelderMead{})
	if err != nil { panic(err) }
	return r.F
}
n := 1`

// TestPanicInGoroutineOfCompiledCode checks that a panic of user code in such a goroutine
// fails the cell but does not end the process.
func TestPanicInGoroutineOfCompiledCode(t *testing.T) {
	needGonum(t)
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, minimize)
	for _, x := range []struct{ src, want string }{
		{"n = 2\nleast(func(x []float64) float64 { var m map[string]int; m[\"a\"]++; return 1 })", "assignment to entry in nil map"},
		{"n = 2\nleast(func(x []float64) float64 { return x[7] })", "index out of range [7] with length 2"},
		{"n = 2\nquad.Fixed(func(x float64) float64 { panic(\"no\") }, 0, 1, 10, nil, 2)", "no"},
		{"n = 2\nfd.Gradient(nil, func(x []float64) float64 { panic(\"no\") }, []float64{1}, &fd.Settings{Concurrent: true})", "no"},
		{"import \"os\"\nn = 2\nleast(func(x []float64) float64 { os.Exit(3); return 1 })", "exit"},
	} {
		if _, err := run(t, l, x.src); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %q", x.src, err, x.want)
		}
		if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
			t.Errorf("%s: n is %s", x.src, r.JSON)
		}
	}
	if r := mustRun(t, l, "least(func(x []float64) float64 { return x[0]*x[0] + x[1]*x[1] }) < 1e-6"); string(r.JSON) != "true" {
		t.Errorf("afterwards: %s", r.JSON)
	}
}

// TestCancelInGoroutineOfCompiledCode checks that a cell can be stopped while compiled code
// calls its function from other goroutines.
func TestCancelInGoroutineOfCompiledCode(t *testing.T) {
	needGonum(t)
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, minimize)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := l.Run(ctx, ns.Run{Source: "least(func(x []float64) float64 { for {} })"}); err == nil || ctx.Err() == nil {
		t.Errorf("%v", err)
	}
	if l.Spent() {
		t.Error("something goes on")
	}
	if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
		t.Errorf("n is %s", r.JSON)
	}
}

// product multiplies two matrices with 500 rows and columns.
const product = `import "gonum.org/v1/gonum/mat"
func filled(n int, k float64) *mat.Dense {
	data := make([]float64, n*n)
	for i := range data { data[i] = k * float64(i%17) }
	return mat.NewDense(n, n, data)
}
func product() float64 {
	var c mat.Dense
	c.Mul(filled(500, 1), filled(500, 2))
	return mat.Sum(&c)
}
a, b := filled(500, 1), filled(500, 2)
var c mat.Dense`

func filled(n int, k float64) *mat.Dense {
	data := make([]float64, n*n)
	for i := range data {
		data[i] = k * float64(i%17)
	}
	return mat.NewDense(n, n, data)
}

// BenchmarkGonumProduct multiplies two matrices with 500 rows and columns, alternately in a
// cell and in compiled Go, and reports the ratio of the medians. In "made in the cell", the
// cell fills the matrices. In "variables", the matrices and the product are variables,
// which must be examined for changes.
func BenchmarkGonumProduct(b *testing.B) {
	needGonum(b)
	x, y := filled(500, 1), filled(500, 2)
	for _, kind := range []struct {
		name, src string
		compiled  func() float64
	}{
		{"made in the cell", "product()", func() float64 {
			var c mat.Dense
			c.Mul(filled(500, 1), filled(500, 2))
			return mat.Sum(&c)
		}},
		{"variables", "c.Mul(a, b)\nmat.Sum(&c)", func() float64 {
			var c mat.Dense
			c.Mul(x, y)
			return mat.Sum(&c)
		}},
	} {
		b.Run(kind.name, func(b *testing.B) {
			ctx := New(LoadOptions{})
			defer ctx.Close()
			benchRunOn(b, ctx, ns.EngineVM, product)
			want := fmt.Sprintf("%.0f", kind.compiled())
			var cell, compiled []time.Duration
			for b.Loop() {
				start := time.Now()
				r := benchRun(b, ctx, kind.src)
				middle := time.Now()
				kind.compiled()
				cell, compiled = append(cell, middle.Sub(start)), append(compiled, time.Since(middle))
				if got := string(r.JSON); got != want {
					b.Fatalf("%s, want %s", got, want)
				}
			}
			slices.Sort(cell)
			slices.Sort(compiled)
			mid := len(cell) / 2
			b.ReportMetric(float64(cell[mid])/float64(compiled[mid]), "x-compiled")
			b.ReportMetric(float64(compiled[mid].Microseconds())/1000, "compiled-ms")
		})
	}
}

func TestGonumConstantOfAnUnexportedType(t *testing.T) {
	needGonum(t)
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	mustRun(t, l, `import ("gonum.org/v1/gonum/graph"; "gonum.org/v1/gonum/graph/simple")`)
	wantJSON(t, l, "graph.Empty.Len() == 0 && simple.NewUndirectedGraph().Nodes() == graph.Empty", "true")
}
