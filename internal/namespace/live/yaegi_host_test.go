package live

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/testutil/tier"
)

func TestExitIsNoSuccess(t *testing.T) {
	h := newInterpreterHost(LoadOptions{})
	h.beginRun(&ns.TaskInfo{}, nil, func() {})
	if _, ok := errors.AsType[*ns.ExitError](h.checkFinished()); !ok {
		t.Error("a body that did not reach its end succeeded")
	}
	h.beginRun(&ns.TaskInfo{}, nil, func() {})
	h.endBody()
	if err := h.checkFinished(); err != nil {
		t.Error(err)
	}
}

// slowContext is a context whose cancellation has closed its channel, but has not reached its
// functions yet.
type slowContext struct{ context.Context }

func (slowContext) Value(any) any { return nil } // hides the context below from context.AfterFunc

func (slowContext) AfterFunc(func()) (stop func() bool) { return func() bool { return true } }

// TestStopOutrunsItsContext checks that a blocked select ends if the interpreter notices the end of
// a run first.
func TestStopOutrunsItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run, cut := context.WithCancel(t.Context())
		h := newInterpreterHost(LoadOptions{})
		h.beginRun(&ns.TaskInfo{}, nil, cut)
		returned := h.stopWith(slowContext{run})
		cut()
		returned()
		if chosen := h.selectCase(true); chosen != -1 {
			t.Errorf("a select without cases chose case %d", chosen)
		}
	})
}

// TestAbandonedEngineIsSilent checks that code that a failed cell left running cannot write
// output later.
func TestAbandonedEngineIsSilent(t *testing.T) {
	var out bytes.Buffer
	inst, err := newInstance(ns.EngineYaegi, cell.NewCompiler(), LoadOptions{Stdout: &out, Stderr: &out})
	if err != nil {
		t.Fatal(err)
	}
	w := gatedWriter{inst.gate, &out}
	fmt.Fprint(w, "before")
	inst.gate.close()
	if _, err := fmt.Fprint(w, "after"); err == nil || out.String() != "before" {
		t.Errorf("wrote %q, error %v", out.String(), err)
	}
}

// TestRecycle checks that an instance is replaced after maxLoads loads, and that the values
// survive.
func TestRecycle(t *testing.T) { onEngines(t, recycle) }

func recycle(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "n := 0")
	first := l.instances[0]
	var b strings.Builder
	for i := range maxLoads + 10 {
		b.Reset()
		fmt.Fprintf(&b, "n += 1 + %d - %d", i, i)
		mustRun(t, l, b.String())
	}
	if l.instances[0] == first || l.instances[0].eng.LoadCount() > maxLoads {
		t.Error("the interpreter was not replaced")
	}
	if r := mustRun(t, l, "n"); string(r.JSON) != fmt.Sprint(maxLoads+10) {
		t.Errorf("n is %s", r.JSON)
	}
}

// TestPanicPosition checks that a panic reports its position, in the cell and in earlier
// declarations.
func TestPanicPosition(t *testing.T) { onEngines(t, panicPosition) }

func panicPosition(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "\n\nfunc f(x int) int {\n\treturn 10 / x\n}")
	_, err := run(t, l, "x := 0\n\nf(x)")
	e, ok := errors.AsType[*ns.PanicError](err)
	if !ok || len(e.Stack) != 2 || !strings.HasPrefix(e.Stack[0], "f:") || !strings.HasPrefix(e.Stack[1], "cell:") {
		t.Fatalf("%T: %v, stack %q", err, err, e.Stack)
	}
}

// TestGoroutinePanicEndsTheRun checks that a run ends after a panic, even if other
// goroutines wait forever.
func TestGoroutinePanicEndsTheRun(t *testing.T) { onEngines(t, goroutinePanicEndsTheRun) }

func goroutinePanicEndsTheRun(t *testing.T, engine string) {
	if tier.IsRace {
		t.Skip("the interpreter has a data race on a result that is not used when the context ends")
	}
	for name, src := range map[string]string{
		"a channel": "{ c := make(chan int); go func() { panic(\"boom\") }(); <-c }",
		"a lock":    "import \"sync\"\n{ var mu sync.Mutex; mu.Lock(); go func() { panic(\"boom\") }(); mu.Lock() }",
		"a group":   "import \"sync\"\nvar wg sync.WaitGroup\nwg.Add(1)\ngo func() { panic(\"boom\") }()\nwg.Wait()",
		"a loop":    "go func() { panic(\"boom\") }()\nfor {\n}",
		"nested":    "func f() { go func() { panic(\"boom\") }() }\n{ c := make(chan int); go f(); <-c }",
	} {
		t.Run(name, func(t *testing.T) {
			l := newOn(t, engine, LoadOptions{})
			mustRun(t, l, "n := 1")
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := l.Run(ctx, ns.Run{Source: src})
			if e, ok := errors.AsType[*ns.PanicError](err); !ok || e.Value != "boom" {
				t.Errorf("%T: %v", err, err)
			}
			if l.Spent() != (engine == ns.EngineYaegi) { // vm stops waiting goroutines
				t.Error("what waits is left behind, and not told of")
			}
			if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
				t.Errorf("n is %s", r.JSON)
			}
		})
	}
}

// TestPanicLeavesNoGoroutine checks that Spent reports goroutines that a failed run left.
func TestPanicLeavesNoGoroutine(t *testing.T) { onEngines(t, panicLeavesNoGoroutine) }

func panicLeavesNoGoroutine(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	if _, err := run(t, l, "panic(1)"); err == nil || l.Spent() {
		t.Errorf("error %v, spent %v", err, l.Spent())
	}
	if _, err := run(t, l, "import \"time\"\ngo func() { time.Sleep(time.Minute) }()\npanic(1)"); err == nil || l.Spent() != (engine == ns.EngineYaegi) {
		t.Errorf("error %v, spent %v", err, l.Spent())
	}
}

func TestLimits(t *testing.T) { onEngines(t, limitsHold) }

func limitsHold(t *testing.T, engine string) {
	for what, x := range map[string]struct {
		lim ns.Limits
		run ns.Run
	}{
		"variables":    {ns.Limits{Variables: 2}, ns.Run{Source: "a, b, c := 1, 2, 3"}},
		"declarations": {ns.Limits{Decls: 1}, ns.Run{Source: "func f() {}\nfunc g() {}"}},
		"delta":        {ns.Limits{Delta: 100}, ns.Run{Source: "a, b := make([]byte, 60), make([]byte, 60)"}},
		"source":       {ns.Limits{Source: 3}, ns.Run{Source: "1 + 1"}},
		"inputs":       {ns.Limits{Inputs: 1}, ns.Run{Source: "func f() {}", Call: "f", Inputs: []json.RawMessage{nil, nil}}},
	} {
		l := New(LoadOptions{Limits: x.lim})
		x.run.Engine = engine
		_, err := l.Run(t.Context(), x.run)
		if e, ok := errors.AsType[*ns.LimitError](err); !ok || e.What != what || e.Got <= e.Limit {
			t.Errorf("%s: %v", what, err)
		}
		if len(l.Items()) != 0 {
			t.Errorf("%s: the namespace has changed", what)
		}
	}
}

// TestValuesAreDecodedWhenNeeded checks that variables that a cell cannot access are not
// decoded. So a damaged value that is never used does no harm.
func TestValuesAreDecodedWhenNeeded(t *testing.T) { onEngines(t, valuesAreDecodedWhenNeeded) }

func valuesAreDecodedWhenNeeded(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "a := 1\nb := []int{1, 2, 3}")
	items := l.Items().Clone()
	items["v/b"] = append(append([]byte(nil), items["v/b"]...), 0xff, 0xff)
	if err := l.Restore(items); err != nil {
		t.Fatal(err)
	}
	if r := mustRun(t, l, "a + 1"); string(r.JSON) != "2" {
		t.Errorf("%s", r.JSON)
	}
	if _, err := run(t, l, "b[0]"); !errors.Is(err, ns.ErrCorrupt) {
		t.Errorf("a damaged value: %v", err)
	}
}

// TestVariablesStartAtZero checks that variables are zero when a cell runs again in an
// empty namespace, although the engine still holds the old values.
func TestVariablesStartAtZero(t *testing.T) { onEngines(t, variablesStartAtZero) }

func variablesStartAtZero(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	for range 2 {
		if err := l.Restore(nil); err != nil {
			t.Fatal(err)
		}
		if r := mustRun(t, l, "func get() int { return n }\nx := get()\nn := 5\nx"); string(r.JSON) != "0" {
			t.Errorf("n was %s", r.JSON)
		}
	}
}

// TestCachesAreBounded checks that a live namespace works after it has emptied its caches.
func TestCachesAreBounded(t *testing.T) {
	l := New(LoadOptions{})
	mustRun(t, l, "n := 1\nfunc f() int { return n }")
	for i := range maxUnits + 1 {
		l.units[unitKey{source: fmt.Sprint(i)}] = nil
	}
	if r := mustRun(t, l, "n++\nf()"); string(r.JSON) != "2" || len(l.units) > 2 {
		t.Errorf("%s, %d units", r.JSON, len(l.units))
	}
}

// TestStuckOnTheCallersGoroutine checks a live namespace with LoadOptions.Stuck. If code
// continues in compiled code after its end, Stuck receives the reason for that end.
// Everything else works as without the option.
func TestStuckOnTheCallersGoroutine(t *testing.T) {
	told := make(chan error, 1)
	l := New(LoadOptions{Stuck: func(err error) { told <- err }})
	mustRun(t, l, "n := 1")
	if _, err := run(t, l, "import \"time\"\ngo func() { panic(\"soon\") }()\ntime.Sleep(time.Hour)"); err == nil || !strings.Contains(err.Error(), "soon") {
		t.Errorf("what can be ended: %v", err)
	}
	if _, err := run(t, l, "runtime.Goexit()\nimport \"runtime\""); err == nil {
		t.Error("the goroutine of the caller would be gone")
	}
	if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
		t.Errorf("n is %s", r.JSON)
	}
	select {
	case err := <-told:
		t.Fatalf("told of what had ended: %v", err)
	case <-time.After(stopGrace + 200*time.Millisecond):
	}
	returned := make(chan error, 1)
	// The panic must come after the cell has entered compiled code. Before that, the cell
	// would end by itself.
	const deaf = `import "io"
{
	r, w := io.Pipe()
	go func() {
		w.Write([]byte("a"))
		panic("boom")
	}()
	io.ReadFull(r, make([]byte, 2))
}`
	go func() {
		_, err := l.Run(context.WithoutCancel(t.Context()), ns.Run{Source: deaf})
		returned <- err
	}()
	select {
	case err := <-told:
		if e, ok := errors.AsType[*ns.PanicError](err); !ok || e.Value != "boom" {
			t.Errorf("%T: %v", err, err)
		}
	case err := <-returned:
		t.Errorf("it returned: %v", err)
	}
}

// TestPanicInLiteral checks the position of a panic in a stored function literal. It is
// relative to the literal, whether or not the cell that created it ran in the same live
// namespace.
func TestPanicInLiteral(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	mustRun(t, l, "n := 0\nf := func(x int) int { return 1 / x }; g := func() int {\n\treturn f(n) }")
	cold := New(LoadOptions{})
	defer cold.Close()
	if err := cold.Restore(l.Items().Clone()); err != nil {
		t.Fatal(err)
	}
	const want = "panic: runtime error: integer divide by zero (at function literal:1:28, function literal:2:10, cell:2:2)"
	for name, l := range map[string]*Loaded{"warm": l, "restored": cold} {
		if _, err := run(t, l, "\ng()"); text(err) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
