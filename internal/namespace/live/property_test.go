package live

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	ns "farm/internal/namespace"
	"farm/internal/testutil/testcells"
	"farm/internal/testutil/tier"
)

// failure is an ending that makes a cell fail.
type failure struct {
	name, end string
	is        func(error) bool
	rare      bool   // slow, so it is used less often
	on        string // the only engine that refuses it; empty: both
}

var failing = []failure{
	{"a compile error", "steps = nope", as[*ns.CompileError], false, ""},
	{"a type error", "steps = \"s\"", as[*ns.CompileError], false, ""},
	{"a redefinition that others do not fit", "func (s Square) Area() string { return \"\" }", as[*ns.CompileError], false, ""},
	{"a changed type with values", "type Point struct{ Z int }", as[*ns.CompileError], false, ""},
	{"a package that is not allowed", "import \"net\"\nnet.Dial(\"tcp\", \"x\")", as[*ns.NotAllowedError], false, ""},
	{"a construct that is refused", "type Loop func() Loop", as[*ns.NotAllowedError], false, ns.EngineYaegi},
	{"a panic", "panic(\"boom\")", as[*ns.PanicError], false, ""},
	{"a panic while things are half done", "for i := range whole { whole[i] = -1; left[i]++ }\nwhole[len(whole)] = 1", as[*ns.PanicError], false, ""},
	{"a nil map", "nomap[\"a\"] = 1", as[*ns.PanicError], false, ""},
	{"a panic in a method", "(*Rect)(nil).Grow(1)", as[*ns.PanicError], false, ""},
	{"a panic in a goroutine", "{ d := make(chan int); go func() { panic(1) }(); <-d }", as[*ns.PanicError], false, ""},
	{"a channel", "ch := make(chan int)", as[*ns.UnserializableError], false, ""},
	{"a function in a value", "self[\"f\"] = func() {}", as[*ns.UnserializableError], false, ns.EngineYaegi},
	{"a channel in a value", "anything = make(chan int)", as[*ns.UnserializableError], false, ""},
	{"a value over its limit", "octets = make([]byte, 1<<20)", as[*ns.LimitError], false, ""},
	{"a delta over its limit", "huge1, huge2 := make([]byte, 600_000), make([]byte, 600_000)", as[*ns.LimitError], false, ""},
	{"source over its limit", "//" + strings.Repeat("x", ns.DefaultMaxSource), as[*ns.LimitError], false, ""},
	{"a cancel", "import \"farm\"\nfarm.Progress(1, 1)\nfor { steps++ }", func(err error) bool { return errors.Is(err, context.Canceled) }, true, ""},
	{"a cancel while waiting", "import \"farm\"\nfarm.Progress(1, 1)\nselect { }", func(err error) bool { return errors.Is(err, context.Canceled) }, true, ""},
	{"a goroutine that goes on", "go func() { for { steps++ } }()", as[*ns.GoroutineError], true, ns.EngineVM},
	// yaegi cannot stop it. Without the pause, each one would use a core until all tests have
	// ended.
	{"a goroutine that goes on slowly", "import \"time\"\ngo func() { for { steps++; time.Sleep(20 * time.Millisecond) } }()", as[*ns.GoroutineError], true, ns.EngineYaegi},
}

func as[E error](err error) bool { _, ok := errors.AsType[E](err); return ok }

// TestFailuresChangeNothing runs random cells in a live namespace. Some of them fail. The
// successful ones also run in a second live namespace. A failed cell must leave all items
// unchanged, and the other cells must give the same values and items in both. From time to
// time the first one is restored from its items. Use -rapid.checks=2000 for more runs.
func TestFailuresChangeNothing(t *testing.T) {
	tier.Gate(t)
	onEngines(t, failuresChangeNothing)
}

func failuresChangeNothing(t *testing.T, engine string) {
	if tier.IsRace {
		t.Skip("the interpreter has a data race on a result that is not used when the context ends")
	}
	cells, changes := testcells.Cells(3, 60), testcells.Changes(4, 30)
	var cancel func()
	l := newOn(t, engine, LoadOptions{Progress: func(int, int) { cancel() }, Limits: ns.Limits{Value: 1 << 20, Delta: 1 << 20}})
	alone := newOn(t, engine, LoadOptions{})
	for _, src := range testcells.Declarations() {
		mustRun(t, alone, src)
	}
	began := alone.Items().Clone()
	fail := func(r fataler, f failure, change string) {
		before := maps.Clone(l.Items())
		ctx, stop := context.WithCancel(t.Context())
		cancel = stop
		res, err := l.Run(ctx, ns.Run{Source: change + f.end})
		stop()
		if !f.is(err) || !res.Delta.Empty() {
			r.Fatalf("%s: %v, %v\n%s", f.name, err, res.Delta, change+f.end)
		}
		equalItems(r, l.Items(), before)
	}
	if err := l.Restore(began); err != nil {
		t.Fatal(err)
	}
	for i, f := range failing { // the random runs can miss one
		if f.on == "" || f.on == engine {
			fail(t, f, changes[i%len(changes)])
		}
	}
	rapid.Check(t, func(r *rapid.T) {
		for _, x := range []*Loaded{l, alone} {
			if err := x.Restore(began); err != nil {
				r.Fatal(err)
			}
		}
		for range rapid.IntRange(3, 10).Draw(r, "cells") {
			if rapid.IntRange(0, 9).Draw(r, "restore") == 0 {
				if err := l.Restore(l.Items().Clone()); err != nil {
					r.Fatal(err)
				}
			}
			if rapid.Bool().Draw(r, "succeeds") {
				src := rapid.SampledFrom(cells).Draw(r, "cell")
				got, err := l.Run(t.Context(), ns.Run{Source: src})
				want, err2 := alone.Run(t.Context(), ns.Run{Source: src})
				if err != nil || err2 != nil || string(got.JSON) != string(want.JSON) {
					r.Fatalf("%s\n%s, %v; alone: %s, %v", src, got.JSON, err, want.JSON, err2)
				}
				a, b := renumbered(t, l.Items(), alone.Items())
				equalItems(r, a, b)
				continue
			}
			f := rapid.SampledFrom(failing).Draw(r, "failure")
			if f.on != "" && f.on != engine {
				continue
			}
			if f.rare && rapid.IntRange(0, 1).Draw(r, "rarely") != 0 {
				continue
			}
			fail(r, f, rapid.SampledFrom(changes).Draw(r, "changes"))
		}
	})
}

type fataler interface{ Fatalf(string, ...any) }

func equalItems(r fataler, a, b ns.Items) {
	if d := ns.Diff(b, a); !d.Empty() {
		r.Fatalf("items differ: %v, %v", d.Put, d.Delete)
	}
}
