package live

import (
	"errors"
	"testing"

	ns "farm/namespace"
)

func TestYaegiRefusesTypesByName(t *testing.T) {
	for what, source := range map[string]string{
		"this use of the type encoding/binary.bigEndian": `import "encoding/binary"
			func f() bool { order := binary.BigEndian; p := &order; return &*p == p }`,
		"generic code for the local type L": `import "slices"
			func f() bool { type L int; return slices.Contains([]L{1}, 1) }`,
		"scanning into this type": `import "fmt"; type N int; func (*N) Scan(fmt.ScanState, rune) error { return nil }
			func f() N { var n N; fmt.Sscan("1", &n); return n }`,
		"the embedded type int8, which hides another name": `func f() int { type int8 int; type S struct{ int8 }; return int(S{1}.int8) }`,
	} {
		l := newOn(t, ns.EngineYaegi, LoadOptions{})
		_, err := run(t, l, source+"\nf()")
		if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || e.What != what {
			t.Errorf("got %v, want a refusal of %s", err, what)
		}
		l.Close()
	}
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
					mustRun(t, first, source)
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
