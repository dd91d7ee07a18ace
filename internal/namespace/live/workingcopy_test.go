package live

import (
	"errors"
	"math/rand/v2"
	"testing"

	ns "farm/internal/namespace"
)

const workingCopySetup = `import "fmt"
type Shape interface{ Area() int }
type Square struct{ Side int }
func (s Square) Area() int { calls++; return s.Side * s.Side }
type Loud int
func (Loud) String() string { n += 1000; return "loud" }
var (
	n, calls int
	p        *int
	a, b     = make([]int, 4), make([]int, 4)
	big      = make([]int, 1<<16)
	m        = map[int]int{}
	f        = func() int { return 0 }
	shape    Shape = Square{1}
	kept     any
)
func counter(k int) func() int { return func() int { k++; n++; return k } }
func all() string {
	sum := 0
	for i, v := range big { sum += i * v }
	return fmt.Sprint(n, calls, p != nil && *p > 3, a, b, sum, m, f(), shape.Area(), kept)
}`

// workingCopyCells make variables share memory and code, which the stored items then do not show.
var workingCopyCells = []string{
	"n++", "p = &n", "p = &a[1]", "if p != nil { *p += 2 }", "b = a[1:]", "b = make([]int, 4)", "a[2]++", "b[1] += 3",
	"big[n%len(big)]++", "m[n%3] = a[2]", "f = counter(n)", "f = func() int { a[0]++; return a[0] }", "f()",
	"shape = Square{n % 7}", "shape.Area()", "kept = shape", "kept = b", "Loud(1)", "n := n + 1", "extra := len(m)", "all()",
}

// TestKeptRunsEqualOrdinaryRuns compares each result, and the stored state after each encoding.
func TestKeptRunsEqualOrdinaryRuns(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 0))
	plain, keeping := newOn(t, ns.EngineVM, LoadOptions{}), newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, plain, workingCopySetup)
	mustRun(t, keeping, workingCopySetup)
	stored, kept := keeping.Items().Clone(), 0
	encode := func() {
		d, err := keeping.EncodeWorkingCopy()
		if err != nil || keeping.HasWorkingCopy() {
			t.Fatal("the draft stays:", err)
		}
		d.Apply(stored)
	}
	for i := range 600 {
		r := ns.Run{Source: workingCopyCells[rnd.IntN(len(workingCopyCells))]}
		got, err := keeping.RunKeeping(t.Context(), r)
		if errors.Is(err, ErrWorkingCopy) {
			encode()
			got, err = keeping.RunKeeping(t.Context(), r)
		}
		if want := mustRun(t, plain, r.Source); err != nil || string(got.JSON) != string(want.JSON) {
			t.Fatalf("cell %d, %s: %s and %v, want %s", i, r.Source, got.JSON, err, want.JSON)
		}
		got.Delta.Apply(stored)
		if keeping.HasWorkingCopy() {
			kept++
		}
		if rnd.IntN(20) == 0 {
			encode()
			if err := errors.Join(keeping.Restore(stored), keeping.Rollback()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if kept < 300 {
		t.Errorf("only %d runs have left a draft", kept)
	}
}

func TestDestroyedWorkingCopyIsNeverUsed(t *testing.T) {
	for name, destroy := range map[string]func(*Loaded){
		"a failure": func(l *Loaded) { _, _ = l.RunKeeping(t.Context(), ns.Run{Source: `n++; panic(1)`}) },
		"Close":     (*Loaded).Close,
		"Update": func(l *Loaded) {
			other := newOn(t, ns.EngineVM, LoadOptions{})
			_ = l.Update(mustRun(t, other, "n := 50").Delta)
		},
	} {
		l := newOn(t, ns.EngineVM, LoadOptions{})
		mustRun(t, l, "n := 1")
		before := l.Items().Clone()
		if _, err := l.RunKeeping(t.Context(), ns.Run{Source: "n++"}); err != nil {
			t.Fatal(err)
		}
		destroy(l)
		_, runErr := l.RunKeeping(t.Context(), ns.Run{Source: "n"})
		_, encodeErr := l.EncodeWorkingCopy()
		if !errors.Is(runErr, errWorkingCopyDestroyed) || !errors.Is(encodeErr, errWorkingCopyDestroyed) {
			t.Errorf("after %s, a run returns %v, and the encoding %v", name, runErr, encodeErr)
		}
		if err := l.Restore(before); err != nil {
			t.Fatal(err)
		}
		if got := string(mustRun(t, l, "n").JSON); got != "1" {
			t.Errorf("after %s and Restore, n is %s", name, got)
		}
	}
}
