package live

import (
	"context"
	"fmt"
	"testing"
	"time"

	ns "farm/internal/namespace"
)

// contextAfter returns a context that ends after the cell has started.
func contextAfter(t *testing.T, l *Loaded) (context.Context, context.CancelFunc) {
	t.Helper()
	return context.WithTimeout(t.Context(), 50*time.Millisecond)
}

// benchOn runs a benchmark on each engine.
func benchOn(b *testing.B, bench func(b *testing.B, engine string)) {
	for _, engine := range ns.Engines() {
		b.Run(engine, func(b *testing.B) {
			b.ReportAllocs()
			bench(b, engine)
		})
	}
}

func benchRun(b *testing.B, l *Loaded, src string) ns.RunResult { return benchRunOn(b, l, "", src) }

// benchRunOn runs a cell, on the requested engine if there is one.
func benchRunOn(b *testing.B, l *Loaded, engine, src string) ns.RunResult {
	r, err := l.Run(b.Context(), ns.Run{Source: src, Engine: engine})
	if err != nil {
		b.Fatal(err)
	}
	return r
}

// BenchmarkWarmIncrement runs n++ in a live namespace.
func BenchmarkWarmIncrement(b *testing.B) { benchOn(b, warmIncrementOn) }

func warmIncrementOn(b *testing.B, engine string) {
	l := New(LoadOptions{})
	benchRunOn(b, l, engine, "n := 0")
	for b.Loop() {
		benchRunOn(b, l, engine, "n++")
	}
}

// BenchmarkPrivateCell runs a small cell in a new private namespace each time.
func BenchmarkPrivateCell(b *testing.B) { benchOn(b, privateCellOn) }

func privateCellOn(b *testing.B, engine string) {
	l := New(LoadOptions{})
	for b.Loop() {
		if err := l.Restore(nil); err != nil {
			b.Fatal(err)
		}
		benchRunOn(b, l, engine, "n := 1\nn + 1")
	}
}

// BenchmarkSwitch alternates between two namespaces with the same declarations and runs n++
// in each.
func BenchmarkSwitch(b *testing.B) { benchOn(b, switchOn) }

func switchOn(b *testing.B, engine string) {
	l := New(LoadOptions{})
	var items [2]ns.Items
	for i := range items {
		l.Restore(nil)
		benchRunOn(b, l, engine, "n := 0\nm := map[string]int{}\nfunc f() int { return n }")
		items[i] = l.Items().Clone()
	}
	i := 0
	for b.Loop() {
		if err := l.Restore(items[i]); err != nil {
			b.Fatal(err)
		}
		r := benchRunOn(b, l, engine, "n++")
		r.Delta.Apply(items[i])
		i = 1 - i
	}
}

// BenchmarkCall calls a loaded function with many inputs. The result is the time for one
// input.
func BenchmarkCall(b *testing.B) { benchOn(b, callOn) }

func callOn(b *testing.B, engine string) {
	l := New(LoadOptions{})
	r := ns.Run{Engine: engine, Source: "func double(x int) int { return 2 * x }", Call: "double", Discard: true}
	for range 1000 {
		r.Inputs = append(r.Inputs, []byte("21"))
	}
	for b.Loop() {
		if _, err := l.Run(b.Context(), r); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/1000, "ns/input")
}

// BenchmarkNewSource checks, loads and runs a cell that is new each time.
func BenchmarkNewSource(b *testing.B) { benchOn(b, newSourceOn) }

func newSourceOn(b *testing.B, engine string) {
	l := New(LoadOptions{})
	benchRunOn(b, l, engine, "n := 0")
	i := 0
	for b.Loop() {
		i++
		benchRunOn(b, l, engine, "n += "+time.Duration(i).String()[:1]+"\n_ = \""+time.Duration(i).String()+"\"")
	}
}

// highLimits allows the large values of these benchmarks.
var highLimits = LoadOptions{Limits: ns.Limits{Value: 1 << 30, Delta: 1 << 30}}

// BenchmarkUntouched runs n++ next to a variable of some MB that the cell does not use. The
// variable must not make the cell slower.
func BenchmarkUntouched(b *testing.B) {
	for _, mb := range []int{0, 1, 100} {
		b.Run(fmt.Sprintf("%dMB", mb), func(b *testing.B) {
			l := New(highLimits)
			benchRun(b, l, fmt.Sprintf("n := 0\nbig := make([]byte, %d)", mb<<20))
			for b.Loop() {
				benchRun(b, l, "n++")
			}
		})
	}
}

// BenchmarkUntouchedRestore runs n++ in a namespace that was just restored and also has a
// large variable.
func BenchmarkUntouchedRestore(b *testing.B) {
	for _, mb := range []int{0, 1, 100} {
		b.Run(fmt.Sprintf("%dMB", mb), func(b *testing.B) {
			l := New(highLimits)
			benchRun(b, l, fmt.Sprintf("n := 0\nbig := make([]byte, %d)", mb<<20))
			items := l.Items().Clone()
			for b.Loop() {
				if err := l.Restore(items); err != nil {
					b.Fatal(err)
				}
				benchRun(b, l, "n++")
			}
		})
	}
}

// BenchmarkTouched changes one byte of a variable of some KB. The time depends on the size
// of the variables that the cell can access.
func BenchmarkTouched(b *testing.B) {
	for _, kb := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("%dKB", kb), func(b *testing.B) {
			l := New(highLimits)
			benchRun(b, l, fmt.Sprintf("n := 0\nbig := make([]byte, %d)", kb<<10))
			for b.Loop() {
				benchRun(b, l, "big[0]++")
			}
		})
	}
}

// BenchmarkNewEngine runs the first cell of an instance. No other namespace has the same
// declarations.
func BenchmarkNewEngine(b *testing.B) {
	benchOn(b, func(b *testing.B, engine string) {
		for b.Loop() {
			benchRunOn(b, New(LoadOptions{}), engine, "n := 1\nn + 1")
		}
	})
}

// BenchmarkFib measures function calls: a function calls itself 22,000 times.
func BenchmarkFib(b *testing.B) {
	benchOn(b, func(b *testing.B, engine string) {
		l := New(LoadOptions{})
		benchRunOn(b, l, engine, "func fib(n int) int { if n < 2 { return n }; return fib(n-1) + fib(n-2) }")
		for b.Loop() {
			benchRunOn(b, l, engine, "fib(20)")
		}
	})
}
