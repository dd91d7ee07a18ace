package compat

import (
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A worker of release 0.4 cannot store some values that this version stores. It either reads such a value
// correctly or fails the cell that needs it, and the namespace stays usable on both.
func TestValuesThatTheFourthReleaseCannotStore(t *testing.T) {
	m := startMixed(t, released.Level4)
	const space = "values"
	values := []struct{ read, want, failure string }{
		{"mismatch.Error()", `"json: cannot unmarshal number into Go value of type main.Row"`, "reflect.Type"},
		{"nan.Error()", `"json: unsupported value: NaN"`, "reflect.Value"},
		{"inner.(*json.MarshalerError).Err.Error()", `"unexpected end of JSON input"`, "reflect.Type"},
		{"duration.Error()", `"time: invalid duration \"soon\""`, "time.parseDurationError"},
		{"slices.Collect(all)", "[1,2]", "function instance"},
		{"min + max", "10", ""},
		{"absent.(*json.MarshalerError) == nil && noValue == nil && len(plain.Error()) > 0", "true", ""},
	}
	m.on(oldNode, func() {
		m.expect(space, `import ("encoding/json"; "iter"; "math"; "net/url"; "slices"; "time")
type Row struct{ Age int }
type Bag[T any] struct{ items []T }
func (b Bag[T]) All() iter.Seq[T] { return func(yield func(T) bool) { slices.Values(b.items)(yield) } }
var noValue *json.UnsupportedValueError
_, plain := url.Parse("%zz")
var absent any = (*json.MarshalerError)(nil)
0`, "0")
	})
	m.on(newNode, func() {
		m.expect(space, `mismatch := json.Unmarshal([]byte("1"), new(Row))
_, nan := json.Marshal(math.NaN())
_, inner := json.Marshal(json.RawMessage("{"))
_, duration := time.ParseDuration("soon")
all := Bag[int]{[]int{1, 2}}.All()
min, max := 1, 9
0`, "0")
	})
	m.on(oldNode, func() {
		for _, v := range values {
			if v.failure == "" {
				m.expect(space, v.read, v.want)
				continue
			}
			info, err := m.Run(m.ctx, tasks.Task{Namespace: space, Source: v.read})
			if err == nil || !strings.Contains(err.Error(), v.failure) {
				t.Errorf("%s on the release: %s, %v, want an error with %q", v.read, info.Value, err, v.failure)
			}
		}
	})
	var out string
	var err error
	m.ledBy(oldNode, func() { out, err = m.command(m.old, "get", space, "mismatch") })
	if want := `"Type":{}`; err != nil || !strings.Contains(strings.ReplaceAll(out, " ", ""), want) {
		t.Errorf("the release shows %s, %v, want %s", out, err, want)
	}
	m.on(newNode, func() {
		for _, v := range values {
			m.expect(space, v.read, v.want)
		}
	})
}

// A worker of release 0.4 keeps a value with methods in one of two forms, which depends on the place of the operand.
// Each of these cells is right with only one form, and must stay right if this version has stored the value.
func TestYaegiValuesInInterfacesOnTheFourthRelease(t *testing.T) {
	m := startMixed(t, released.Level4)
	const declarations = `import "encoding/json"
type K int
func (k K) Twice() int { return 2 * int(k) }
type P struct{ N int }
func (p *P) Twice() int { return 2 * p.N }
type S struct{ Size int }
func (s S) String() string { return "s" }
type D struct{ S; M int }
type Doubler interface{ Twice() int }
func seven() K { return 7 }
func returned() any { return K(7) }
func list(values ...any) []any { return values }
func text(v any) string { b, _ := json.Marshal(v); return string(b) }`
	cases := []struct{ store, read, want string }{
		{"keys := map[any]int{}\nkeys[K(1)] = 7", "keys[K(1)]", "7"},
		{"converted := []any{any(K(7)), any(&P{7})}", "text(converted)", `"[7,{\"N\":7}]"`},
		{"results := []any{returned()}", "text(results)", `"[7]"`},
		{"arguments := list(seven())", "text(arguments)", `"[7]"`},
		{"sums := []any{nil}\nsums[0] = seven() + 1", "text(sums)", `"[8]"`},
		{"pointers := []any{&S{7}}", "text(pointers)", `"[{\"Size\":7}]"`},
		{"elements := []any{K(7), &P{8}}", "elements[0].(Doubler).Twice() + elements[1].(Doubler).Twice()", "30"},
		{"var assigned any\nassigned = seven()", "assigned.(Doubler).Twice()", "14"},
		{"var paired any\n{ var err error; paired, err = S{7}, nil; _ = err }", "text(paired)", `"{\"Size\":7}"`},
		{"var inherits any = D{S{1}, 7}", "inherits.(D).M", "7"},
	}
	read := func(space string) {
		for _, c := range cases {
			m.expect(space, c.read, c.want)
		}
	}
	store := func(space string) {
		_, err := m.Run(m.ctx, tasks.Task{Namespace: space, Engine: "yaegi", Source: declarations})
		m.must(err)
		for _, c := range cases {
			m.expect(space, c.store+"\n0", "0")
		}
	}
	m.on(newNode, func() {
		store("mixed")
		m.expect("mixed", "keys[K(2)] = 8\nconverted = append(converted, 1)[:2]\n0", "0") // stores restored values again
	})
	m.on(oldNode, func() {
		store("released")
		read("released")
		read("mixed")
	})
	m.on(newNode, func() { read("mixed") })
}
