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

func TestWrites(t *testing.T) {
	for code, want := range map[string]string{
		"a.x + b.x":                     "",
		"a.F() * b.F()":                 "",
		"if a.F() { println(b.x) }":     "",
		"n := a.F()":                    "",
		"v.a.x = 1":                     "",
		"a.x -= b.x":                    "a",
		"a.m[b.k]++":                    "a",
		"*a.p = b.F()":                  "a",
		"a.x, b.x = b.x, a.x":           "ab",
		"if a.x > 0 { b.Box.Put(a.x) }": "b",
		"b.Box.Put(b.T{N: a.x})":        "b",
		"f(&a.x, b.x)":                  "a",
		"copy(a.xs, b.xs)":              "a",
		"switch { case a.ok: b.x = 1 }": "b",
		"f(func() { a.x = len(b.xs) })": "a",
	} {
		got := ""
		for _, im := range ListWithWrites(`import ("ns/a"; "ns/b");` + code) {
			if im.Written {
				got += im.Namespace
			}
		}
		if got != want {
			t.Errorf("%s writes %q, want %q", code, got, want)
		}
	}
}

func TestCommunicates(t *testing.T) {
	for src, want := range map[string]bool{
		`import "ns/a"`: true, `import "farm/coord"`: true, `farm.Wait(x)`: true, `import f "farm"; f.Send("a", "F")`: true,
		`import "farm"; wg.Wait()`: false, `"ns/op, farm.Wait"`: false,
	} {
		if got := Communicates(src); got != want {
			t.Errorf("%s: got %v", src, got)
		}
	}
}

func FuzzList(f *testing.F) {
	f.Add(`import (a "ns/x"; "ns/`)
	f.Fuzz(func(t *testing.T, src string) {
		for _, im := range ListWithWrites(src) {
			if im.Offset+len(im.Namespace) > len(src) {
				t.Errorf("%v is outside of the source", im)
			}
		}
	})
}
