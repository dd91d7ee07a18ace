package nsimport

import (
	"slices"
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	const src = "import \"ns/a\"\nimport (\"fmt\"; x `ns/b-1`)\n// import \"ns/c\"\ns := \"ns/d\""
	want := []Spec{{Alias: "a", Namespace: "a", Offset: 11}, {Alias: "x", Namespace: "b-1", Offset: strings.Index(src, "b-1")}}
	if got := List(src); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// bank has the members of both namespaces in TestWrites.
var bank = &Members{UsesLibrary: true,
	Variables: map[string]bool{"x": true, "m": true, "p": true, "xs": true, "Box": true, "Opened": true, "Text": true, "Acct": true},
	Sources: map[string][]string{
		"T":        {"type T struct{ N int }"},
		"F":        {"func F() int { x := 0; for _, v := range xs { x += v }; out := make([]int, 1); out[0] = x; return G(x) }"},
		"G":        {"func G(x int) int { x++; return x + F() + Box.Len() + Acct.Total() }"},
		"Pay":      {"func Pay(n int) int { if n > 0 { x -= n }; return x }"},
		"PayTwice": {"func PayTwice() { Pay(1); Pay(1) }"},
		"Post":     {"func Post(n int) { Box.Put(n) }"},
		"Rename":   {"func Rename(k string) { v := m[k]; v.N = 1 }"},
		".Total":   {"func (t *T) Total() int { n := t.N; n++; return n }"},
		".Grow":    {"func (t *T) Grow() { t.N++ }"},
	}}

func TestWrites(t *testing.T) {
	for code, want := range map[string]string{
		"a.x + b.x":                       "",
		"a.F() * b.F()":                   "",
		"a.F()":                           "",
		"a.Opened.Year()":                 "",
		"a.Box.Len(); b.Acct.Total()":     "",
		"[]int{a.F()}":                    "",
		"a.T(v)":                          "",
		"1 & a.x":                         "",
		"f(&a.x, b.x)":                    "",
		"p := &a.Acct; p.N":               "",
		"n := a.x; n++":                   "",
		"if a.F() { println(b.x) }":       "",
		"n := a.F()":                      "",
		"f(a.x, v); v = 1":                "",
		"v.a.x = 1":                       "",
		"v[a.x] = b.x":                    "",
		"a.x -= b.x":                      "a",
		"a.m[b.x]++":                      "a",
		"*a.p = b.F()":                    "a",
		"a.x, b.x = b.x, a.x":             "ab",
		"if a.x > 0 { b.Box.Put(a.x) }":   "b",
		"b.Box.Put(b.T{N: a.x})":          "b",
		"n := a.Box.Take() + b.F()":       "a",
		"a.PayTwice(); b.Post(1)":         "ab",
		"a.Acct.Grow(); b.Rename(`k`)":    "ab",
		"a.Text.WriteString(b.x)":         "a",
		"a.NotDeclaredYet()":              "a",
		"p := &a.Acct; p.N++":             "a",
		"box := &b.Box; box.Put(a.x)":     "b",
		"copy(a.xs, b.xs)":                "a",
		"switch { case a.x: b.x = 1 }":    "b",
		"f(func() { a.x = len(b.xs) })":   "a",
		"for _, v := range a.m { v.N++ }": "a",
	} {
		src, got := `import ("ns/a"; "ns/b");`+code, ""
		called := WrittenByCalls(src, func(string) *Members { return bank })
		for _, im := range ListWithWrites(src) {
			if im.Written || slices.Contains(called, im.Namespace) {
				got += im.Namespace
			}
		}
		if got != want {
			t.Errorf("%s writes %q, want %q", code, got, want)
		}
	}
}

// testScope is a namespace with the members of bank. Its alias box stands for another one.
type testScope string

func (s testScope) Name() string                { return string(s) }
func (testScope) Source(function string) string { return strings.Join(bank.Sources[function], "") }
func (testScope) HasMethod(name string) bool    { return bank.Sources["."+name] != nil }

func (testScope) Import(alias string) Scope {
	if alias == "box" {
		return testScope("box")
	}
	return nil
}

func FuzzList(f *testing.F) {
	f.Add(`import (a "ns/x"; "ns/`)
	f.Add(`import "ns/box"; func F( {; p := &box.m[1].x; box.F().Take()); farm.Wait(`)
	f.Fuzz(func(t *testing.T, src string) {
		WrittenByCalls(src, func(string) *Members { return bank })
		FirstGuard(src, "F", testScope("own"))
		for _, im := range ListWithWrites(src) {
			if im.Offset+len(im.Namespace) > len(src) {
				t.Errorf("%v is outside of the source", im)
			}
		}
	})
}
