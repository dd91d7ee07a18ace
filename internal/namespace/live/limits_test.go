package live

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
)

// TestLimitsAreExact checks that each limit accepts a value at the limit, refuses the next
// larger one by name, and leaves the namespace unchanged after a refusal.
func TestLimitsAreExact(t *testing.T) { onEngines(t, limitsAreExact) }

func limitsAreExact(t *testing.T, engine string) {
	many := func(f string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, f, i)
		}
		return b.String()
	}
	value := func(l *Loaded) int {
		v, err := item.ParseVar("x", l.Items()["v/x"])
		if err != nil {
			t.Fatal(err)
		}
		return len(v.Data)
	}
	for _, x := range []struct {
		what  string
		run   ns.Run
		limit func(*ns.Limits) *int
		size  func(ns.RunResult, *Loaded) int // size of the result in the unit of the limit
	}{
		{"source", ns.Run{Source: "x := 1 + 1"}, func(l *ns.Limits) *int { return &l.Source }, func(ns.RunResult, *Loaded) int { return len("x := 1 + 1") }},
		{"variables", ns.Run{Source: many("x%d := 1\n", 20)}, func(l *ns.Limits) *int { return &l.Variables }, func(ns.RunResult, *Loaded) int { return 20 }},
		{"declarations", ns.Run{Source: many("func f%d() {}\n", 20)}, func(l *ns.Limits) *int { return &l.Decls }, func(ns.RunResult, *Loaded) int { return 20 }},
		{"value of a variable", ns.Run{Source: "x := make([]byte, 5000)"}, func(l *ns.Limits) *int { return &l.Value }, func(_ ns.RunResult, l *Loaded) int { return value(l) }},
		{"delta", ns.Run{Source: "x, y := make([]byte, 3000), make([]byte, 3000)"}, func(l *ns.Limits) *int { return &l.Delta }, func(r ns.RunResult, _ *Loaded) int { return r.Delta.Size() }},
		{"inputs", ns.Run{Source: "func f(n int) int { return n }", Call: "f", Inputs: []json.RawMessage{[]byte("1"), []byte("2")}}, func(l *ns.Limits) *int { return &l.Inputs }, func(ns.RunResult, *Loaded) int { return 2 }},
	} {
		t.Run(x.what, func(t *testing.T) {
			x.run.Engine = engine
			free := New(LoadOptions{})
			r, err := free.Run(t.Context(), x.run)
			if err != nil {
				t.Fatal(err)
			}
			size := x.size(r, free)
			for _, over := range []int{0, 1} {
				var lim ns.Limits
				*x.limit(&lim) = size - over
				l := New(LoadOptions{Limits: lim})
				_, err := l.Run(t.Context(), x.run)
				if over == 0 {
					if err != nil {
						t.Errorf("at the limit of %d: %v", size, err)
					}
					continue
				}
				if e, ok := errors.AsType[*ns.LimitError](err); !ok || e.What != x.what || e.Limit != int64(size-1) || e.Got <= e.Limit {
					t.Errorf("one past the limit of %d: %v", size-1, err)
				}
				if len(l.Items()) != 0 {
					t.Error("the namespace has changed")
				}
			}
		})
	}
}

// TestMoreMethodsThanAProcessHas checks the error for a cell that needs more methods than
// the process can have. Later cells must still work.
func TestMoreMethodsThanAProcessHas(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	var src strings.Builder
	for i := range 49 {
		fmt.Fprintf(&src, "type T%d struct{}\nvar v%[1]d T%[1]d\n", i)
		for m := range 38 {
			fmt.Fprintf(&src, "func (T%d) M%d() {}\n", i, m)
		}
	}
	_, err := run(t, l, src.String())
	if _, ok := errors.AsType[*ns.NotAllowedError](err); !ok || !strings.Contains(err.Error(), "more types with methods") {
		t.Fatalf("error %T: %v", err, err)
	}
	mustRun(t, l, "type T0 struct{}\nfunc (T0) String() string { return \"t\" }\nvar v0 T0")
}

// TestWhereAStackOverflows checks that the error contains the position.
func TestWhereAStackOverflows(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{StackBytes: 1 << 20})
	mustRun(t, l, "func f(n int) int {\n\treturn f(n+1) + 1\n}")
	_, err := run(t, l, "f(0)")
	e, ok := errors.AsType[*ns.LimitError](err)
	if !ok || e.Limit != 1<<20 || len(e.Stack) != maxOverflowTrace || e.Stack[0] != "f:2:10" {
		t.Errorf("%T: %v, at %q", err, err, e.Stack)
	}
}

func TestSpareCapacityBeyondTheLimitGetsAdvice(t *testing.T) {
	l := New(LoadOptions{Limits: ns.Limits{Value: 1000}})
	_, err := l.Run(t.Context(), ns.Run{Source: "x := make([]byte, 10, 5000)"})
	if !strings.Contains(fmt.Sprint(err), "slices.Clip") {
		t.Errorf("the error has no remedy: %v", err)
	}
	if _, err := l.Run(t.Context(), ns.Run{Source: "import \"slices\"\nx := slices.Clip(make([]byte, 10, 5000))"}); err != nil {
		t.Errorf("the remedy does not help: %v", err)
	}
}
