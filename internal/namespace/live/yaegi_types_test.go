package live

import (
	"errors"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

func TestYaegiRefusesTypesByName(t *testing.T) {
	for what, source := range map[string]string{
		"this use of the type encoding/binary.bigEndian": `import "encoding/binary"
			func f() bool { return new(binary.BigEndian) == nil }`,
		"generic code for the local type L": `func id[T any](v T) T { return v }
			func f() int { type L int; return int(id(L(1))) }`,
		"the name int together with generic code for a local type": `import "slices"
			func f() bool { type L struct{}; int := 0; return slices.Index([]L{{}}, L{}) == int }`,
		"a panic in a deferred call (1)": `func f() { i := 0
			again: defer func(n int) { if n == 1 { panic(n) } }(i); i++; if i < 2 { goto again } }`,
		"a struct with two fields such as n and Xn": `type S struct{ a, Xa int }; func f() int { return S{1, 2}.a }`,
		"this use of a struct that refers to itself": `type N struct{ Edges map[*N]int }
			func f() int { defer func() { recover() }(); n := &N{}; n.Edges = map[*N]int{n: 1}; return n.Edges[n] }`,
	} {
		l := newOn(t, ns.EngineYaegi, LoadOptions{})
		_, err := run(t, l, source+"\nf()")
		if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || e.What != what {
			t.Errorf("got %v, want a refusal of %s", err, what)
		}
		l.Close()
	}
}

func TestFaultOfYaegiIsRefusedWithAdvice(t *testing.T) {
	const setup = `import "io"; type W struct{}; func (W) Write([]byte) (int, error) { return 1, nil }
		type I interface{ Write([]byte) (int, error) }; func write() { var i I = W{}; _, _ = io.WriteString(i, "a") }`
	for _, source := range []string{
		"_ = 1\nwrite()",
		"_ = 1\nfunc() { defer func() { recover() }(); write() }()",
		"_ = 1\nfunc() { type D = int; _ = []D{1} }()",
	} {
		l := newOn(t, ns.EngineYaegi, LoadOptions{})
		mustRun(t, l, setup)
		_, err := run(t, l, source)
		if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || !e.Internal || !strings.HasSuffix(e.Why, "--engine vm") {
			t.Errorf("%s: got %v, want a refusal with advice", source, err)
		}
		l.Close()
	}
}

// TestFaultOfYaegiHarmsNoOtherNamespace matters because yaegi changes run-time types, which the
// process shares.
func TestFaultOfYaegiHarmsNoOtherNamespace(t *testing.T) {
	const list, use = "type A struct{ Next *A }\n", "A{&A{}}.Next.Next == nil"
	first, second, third := newOn(t, "yaegi", LoadOptions{}), newOn(t, "yaegi", LoadOptions{}), newOn(t, "yaegi", LoadOptions{})
	defer first.Close()
	defer second.Close()
	defer third.Close()
	wantJSON(t, first, list+use, "true")
	result, err := run(t, second, list+"type B struct{ F func(*B, A) }\nfunc f() bool { a := A{&A{}}; _ = B{}; return a.Next != nil && "+use+" }\nf()")
	if _, refused := errors.AsType[*ns.NotAllowedError](err); !refused && (err != nil || string(result.JSON) != "true") {
		t.Errorf("got %v, want true or a refusal", err)
	}
	wantJSON(t, first, use, "true")
	wantJSON(t, third, list+use, "true")
}

// TestLastCellRunsAfterARestore runs all cells but the last, and then the last one in a new engine.
func TestLastCellRunsAfterARestore(t *testing.T) {
	const types = `type I interface{ M() int }; type T struct{ N int }; type Box[V any] struct{ V V }; func id[V any](v V) V { return v }`
	for name, cells := range map[string][]string{
		"fields that only their struct knows": {
			`import "fmt"; type S struct{ B Box[T]; f func(); s fmt.Stringer; u struct{ n int } }; func (s *S) M() int { return s.B.V.N }`,
			`var i I = &S{B: Box[T]{T{7}}}`, `i.M()`,
		},
		"unnamed struct in any":     {`var x any = struct{ A T }{T{7}}`, `x.(struct{ A T }).A.N`},
		"instance that is not used": {`type S struct{ B Box[T] }; var b Box[S]`, `id(7)`},
		"instance of two functions": {`func f() int { return id(1) }; func g() int { return id(7) }`, `f() + g()`, `g()`},
	} {
		t.Run(name, func(t *testing.T) {
			onEngines(t, func(t *testing.T, engine string) {
				first, second := newOn(t, engine, LoadOptions{}), newOn(t, engine, LoadOptions{})
				defer first.Close()
				defer second.Close()
				mustRun(t, first, types)
				last := len(cells) - 1
				for _, source := range cells[:last] {
					if _, err := run(t, first, source); lacksName(err) {
						return
					} else if err != nil {
						t.Fatal(err)
					}
				}
				if err := second.Restore(first.Items()); err != nil {
					t.Fatal(err)
				}
				wantJSON(t, second, cells[last], "7")
				wantJSON(t, first, cells[last], "7")
			})
		})
	}
}
