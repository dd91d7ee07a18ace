package live

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/work/nsimport"
)

// town runs cells in several namespaces with one Loaded, as the child of a worker does.
type town struct {
	*testing.T
	live   *Loaded
	stored ns.Imports
}

func newTown(t *testing.T) *town {
	w := &town{t, New(LoadOptions{}), ns.Imports{}}
	t.Cleanup(w.live.Close)
	return w
}

func (w *town) run(name string, r ns.Run) (ns.RunResult, error) {
	r.Task.Namespace, r.Discard, r.Imports = name, name == "", ns.Imports{}
	for _, im := range nsimport.List(r.Source) {
		r.Imports[im.Namespace] = w.stored[im.Namespace]
	}
	if err := w.live.Restore(w.stored[name]); err != nil {
		w.Fatal(err)
	}
	res, err := w.live.Run(w.Context(), r)
	if e, ok := errors.AsType[*cell.MissingImportsError](err); ok {
		for _, n := range e.Namespaces {
			r.Imports[n] = w.stored[n]
		}
		res, err = w.live.Run(w.Context(), r)
	}
	w.stored[name] = w.live.Items().Clone()
	for n, d := range res.Imported {
		d.Apply(w.stored[n])
	}
	return res, err
}

// play runs lines of the form "namespace> cell => expectation". The expectation is the JSON of the
// result, or "!" and a part of the error.
func (w *town) play(script string) {
	w.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), "> ")
		source, want, _ := strings.Cut(rest, " => ")
		res, err := w.run(name, ns.Run{Source: source})
		if part, fails := strings.CutPrefix(want, "!"); fails != (err != nil) || fails && !strings.Contains(err.Error(), part) || !fails && string(res.JSON) != want {
			w.Errorf("%s\n\tgot %s %s, %v", strings.TrimSpace(line), res.JSON, res.Missing, err)
		}
	}
}

var importScripts = map[string]string{
	"transfer": `
		a> Money, note := 100, "x"
		b> Money, note := 5, "y"
		> import ("ns/a"; "ns/b"); a.Money -= 30; b.Money += 30; a.note += b.note
		> import ("ns/a"; "ns/b"); a.Money = 0; panic("no") => !no (at cell:1:
		> import ("ns/a"; "ns/b"); []any{a.Money, b.Money, a.note} => [70,35,"xy"]
		> import (x "ns/a"; y "ns/b"); x.Money--; y.Money++; x.Money => 69
		> import (x "ns/b"; y "ns/a"); x.Money--; y.Money++; x.Money => 35
		> import (x "ns/a"; y "ns/a"); x.Money--; y.Money++; x.Money => 70
		a> import "ns/b"; Money += b.Money; b.Money = 0
		a> []int{Money, b.Money} => [105,0]
		> package main; import "ns/b"; func main() { b.note = "z" }
		b> note => "z"`,
	"mistakes": `
		a> Money := 1
		a-1> Money := 1
		> import "ns/a"; a.Money = "x" => !1:26: cannot use "x"
		> import "ns/a"; a.Mony => !undefined: a.Mony
		> import "ns/z"; z.Money => !namespace z: it does not exist
		> import z "n\x73/a"; z.Money => !without escapes
		> import "ns/a-1" => !write import other "ns/a-1"
		> import (x "ns/a"; x "ns/a-1") => !x already names
		> import ("ns/a"; "strings"); var _ strings.replacer; a.Money => !strings`,
	"copies": `
		a> xs, m := []int{1}, map[string]int{}; p := &xs[0]
		b> var xs []int; var m map[string]int; var p *int
		c> import ("ns/a"; "ns/b"); b.xs, b.m, b.p = a.xs, a.m, a.p; mine := a.xs
		c> *b.p = 7; b.m["k"] = 1; mine[0] = 9; []int{a.xs[0], len(a.m), b.xs[0]} => [1,0,7]`,
	"types": `
		a> import "time"; type T struct{ N, hidden int }; func (t *T) Inc() { t.hidden++ }; v := T{1, 2}; var box any = T{3, 4}; d := time.Second
		b> type T struct{ S string }; v := T{"s"}; var box any = T{"t"}; var list []any
		> import ("ns/a"; "ns/b"); a.v.Inc(); x := a.v; []any{x.hidden, a.box, b.box, b.box.(b.T).S} => [3,{"N":3},{"S":"t"},"t"]
		> import ("ns/a"; "ns/b"); struct{ A a.T; B b.T }{a.v, b.v} => {"A":{"N":1},"B":{"S":"s"}}
		> import "ns/a"; a.d => 1000000000
		> import ("ns/a"; "ns/b"); b.v = a.v => !cannot use a.v (variable of struct type a.T) as b.T
		> import ("ns/a"; "ns/b"); b.box = a.v => !1:26: b.box cannot store a value of type a.T
		> import "ns/b"; type U int; b.box = U(1) => !b.box cannot store a value of type U
		> import ("ns/a"; "ns/b"); b.list = append(b.list, a.box) => !which another namespace declares
		c> import "ns/a"; x := []a.T{} => !1:16: x cannot store a value of type a.T
		c> import "ns/a"; x := a.box => !which another namespace declares
		c> import "ns/a"; func F(t a.T) {} => !F cannot use a.T here
		c> import "ns/a"; type T struct{ N, hidden int }; x := T(a.v); x.hidden => 3
		> import "ns/b"; b.box = b.T{S: "new"}
		b> box.(T).S => "new"`,
	"functions": `
		a> n := 0; func Add(k int) int { n += k; return n }; twice := func() { n *= 2 }; type G[T any] struct{ V T }; var g any = G[int]{1}
		b> n := 10; var twice func(); var add func(int) int; type G[T any] struct{ W []T }; var g any = G[int]{}
		> import ("ns/a"; "ns/b"); a.Add(2); a.twice(); []any{a.n, a.g, b.g} => [4,{"V":1},{"W":null}]
		> import ("ns/a"; "ns/b"); b.add = a.Add => !a function of another namespace
		> import "ns/b"; b.twice = func() {} => !a function literal of another namespace
		b> import to "ns/a"; func Pay(k int) { n -= k; to.n += k }
		b> Pay(1); []int{n, to.n} => [9,5]
		b> func Other(to int) int { return to }; Other(1) => 1
		> import "ns/b"; b.Pay(1) => !call it with farm.Send
		> import "ns/b"; b.Other(b.n) => 9
		c> n := "text"
		b> import to "ns/c" => !to names "ns/a" in Pay
		d> import to "ns/a"; to.n => 5
		d> import to "ns/c"; to.n => "text"
		d> func Show() any { return to.n }; Show() => "text"
		c> n := 1.5
		d> Show() => 1.5
		e> import "ns/c"; func Make() func() any { v := c.n; return func() any { return v } }; f := Make()
		c> n := true
		e> f() => !f holds a function that no longer fits
		d> import to "ns/a"; func Show() any { return to.n }; Show() => 5`,
	"groups": `
		a> const (Base = 1; Fee = 2)
		b> const Fee = 50
		> import x "ns/a"; func F() int { return x.Fee }; F() => 2
		> import x "ns/b"; func F() int { return x.Fee }; F() => 50`,
	"wait": `
		a> import "farm"; n := 0
		a> n++; func() { defer func() { recover() }(); farm.Wait(n > 1) }() => !farm.Wait is false
		a> n++; done := make(chan bool); go func() { farm.Wait(false) }(); <-done; done = nil => !farm.Wait is false
		a> farm.Wait(n == 0); n => 0`,
	"mailbox and channel": `
		a> import "farm/coord"; type M struct{ n int; V any }; var box coord.Mailbox[M]; ch := coord.Channel[int]{Capacity: 2}
		a> box.Take() => !farm.Wait
		> import "ns/a"; a.box.Put(a.M{n: 1, V: a.M{n: 5}}); a.box.Put(a.M{n: 2}); a.ch.Send(1); a.ch.Send(2); a.ch => {"Capacity":2,"Values":[1,2],"Closed":false}
		a> []int{box.Take().V.(M).n, box.Len()} => [5,1]
		a> ch.Send(3) => !farm.Wait
		a> ch.Receive(); ch.Receive() => [2,true]
		a> ch.Receive() => !farm.Wait
		a> ch.Close(); ch.Receive() => [0,false]
		a> ch.Send(1) => !closed channel
		a> all := []any{&box, coord.Counter{3}}
		> import ("ns/a"; "farm/coord"); a.all[1].(coord.Counter).Value + a.all[0].(*coord.Mailbox[a.M]).Len() => 4`,
	"barrier, semaphore and counter": `
		a> import "farm/coord"; b, s, c := coord.Barrier{Parties: 2}, coord.Semaphore{Permits: 2}, coord.Counter{}
		a> b.Wait(0); s.Acquire(2); b.Arrive() + c.Add(2) => 3
		a> b.Wait(1) => !farm.Wait
		a> s.Acquire(1) => !farm.Wait
		a> c.Wait(3) => !farm.Wait
		a> s.Release(1); s.Acquire(1); c.Wait(2); b.Wait(b.Arrive()); b.Arrive() => 2`,
	"reduction and work list": `
		a> import "farm/coord"; r := coord.Reduction[string]{Parties: 2}; var w coord.WorkList[int]; func join(a, b string) string { return a + b }
		a> r.Add(1, "b", join) => 1
		a> r.Add(1, "c", join) => !farm.Wait
		a> r.Result(1) => !farm.Wait
		a> r.Result(r.Add(0, "a", join)) => "ab"
		a> r.Result(0) => !later round
		a> w.Add(4); w.Take() => [4,true]
		a> w.Take() => !farm.Wait
		a> w.Wait() => !farm.Wait
		a> w.Done(); w.Wait(); w.Take() => [0,false]`,
}

func TestImportedNamespaces(t *testing.T) {
	shared := newTown(t).live // has seen the same names with other meanings
	for _, name := range slices.Sorted(maps.Keys(importScripts)) {
		t.Run(name, func(t *testing.T) {
			newTown(t).play(importScripts[name])
			if !t.Failed() {
				(&town{t, shared, ns.Imports{}}).play(importScripts[name])
			}
		})
	}
}

func TestTransfersShareOneUnit(t *testing.T) {
	w := newTown(t)
	for i := range 9 {
		w.play(fmt.Sprintf("n%d> Money := 1", i))
	}
	before := len(w.live.units)
	for i := range 8 {
		w.play(fmt.Sprintf(`> import (a "ns/n%d"; b "ns/n%d"); b.Money += a.Money; b.Money => %d`, i, i+1, i+2))
	}
	if n := len(w.live.units) - before; n != 2 {
		t.Errorf("%d new units, want one for the cell and one for the accounts", n)
	}
}

func TestFailedInputOfTransaction(t *testing.T) {
	w := newTown(t)
	w.play("a> n := 6")
	r := ns.Run{Source: `import "ns/a"; func Read(k int) int { return a.n / k }; func Write(k int) { a.n /= k }`, Call: "Read",
		Inputs: []json.RawMessage{[]byte("0"), []byte("2")}}
	if res, err := w.run("", r); err != nil || res.Results[0].Error == "" || string(res.Results[1].JSON) != "3" || res.Imported != nil {
		t.Errorf("reading: %+v, %v", res, err)
	}
	r.Call = "Write"
	if _, err := w.run("", r); err == nil {
		t.Error("an input has a result, although its change is lost")
	}
}

func TestYaegiWaitsButDoesNotImport(t *testing.T) {
	w := newTown(t)
	if _, err := w.run("y", ns.Run{Source: `import "farm"; n := 0`, Engine: ns.EngineYaegi}); err != nil {
		t.Fatal(err)
	}
	w.play(`
		a> n := 1
		y> n++; farm.Wait(n > 1) => !farm.Wait is false
		y> n => 0
		y> import "ns/a" => !yaegi does not support it
		> import "ns/y" => !it uses the engine yaegi`)
}

// A function that the engine has loaded must not keep the old meaning of a constant, or of a name
// that joins a group.
func TestNameJoinsGroup(t *testing.T) {
	for _, engine := range ns.Engines() {
		w := newTown(t)
		if _, err := w.run("n", ns.Run{Source: "const F = 2; type T int; func P() any { return T(F) / 4 }; P()", Engine: engine}); err != nil {
			t.Fatal(err)
		}
		w.play(`
			n> const F = 4; P() => 1
			n> const (B = 1; F = 9); P() => 2
			n> type (S string; T float64); P() => 2.25`)
	}
}
