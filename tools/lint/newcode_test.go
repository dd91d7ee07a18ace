package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestConditionsAndLiterals(t *testing.T) {
	const types = `package a
type S struct{ a, b, c, d int }
type Alias = S
type G[T any] struct{ a, b, c, d T }
type List []int
type Rows []*S
type Loop *Loop
func f() { type List struct{} }`
	for statement, want := range map[string]int{
		"_ = a && b || c":                             1,
		"_ = a || b && c":                             1,
		"_ = a && b || c && d || e && f":              1,
		"_ = (a && b) || c":                           0,
		"_ = a && (b || c)":                           0,
		"_ = a || b || f(c && d)":                     0,
		"_ = S{1, 2, 3, 4}":                           1,
		"_ = &Alias{1, 2, 3, 4}":                      1,
		"_ = G[int]{1, 2, 3, 4}":                      1,
		"_ = Rows{{1, 2, 3, 4}}":                      1,
		"_ = map[S]int{{1, 2, 3, 4}: 1}":              1,
		"_ = map[int][]S{1: {{1, 2, 3, 4}}}":          1,
		"type List S; _ = List{1, 2, 3, 4}":           1,
		"_ = S{a: 1, b: 2, c: 3, d: 4}":               0,
		"_ = struct{ a, b, c int }{1, 2, 3}":          0,
		"_ = []List{{1, 2, 3, 4}, List{1, 2, 3, 4}}":  0,
		"_, _ = net.IP{1, 2, 3, 4}, Loop{1, 2, 3, 4}": 0,
	} {
		got := checkFiles(t, map[string]string{"types.go": types, "a.go": "package a\nfunc g() {\n" + statement + "\n}\n"})
		if len(got) != want {
			t.Errorf("%s: got %q, want %d findings", statement, got, want)
		}
	}
	got := checkFiles(t, map[string]string{"types.go": types, "a_test.go": "package a\nvar _ = []S{{1, 2, 3, 4}}\nvar _ = S{1, 2, 3, 4}"})
	if !slices.Equal(places(got), []string{"a_test.go:3"}) {
		t.Errorf("in a test: got %q, want only the literal outside the table", got)
	}
}

func places(findings []string) (list []string) {
	for _, f := range findings {
		place, _, _ := strings.Cut(f, ": ")
		list = append(list, place)
	}
	return list
}

func TestOnlyNewLinesAreReported(t *testing.T) {
	root := t.TempDir()
	mustGit := func(args ...string) string {
		out, err := git(root, args...)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	code := func(names ...string) string {
		return "package a\nvar _ = a && b || " + strings.Join(names, "\nvar _ = a && b || ") + "\n"
	}
	writeFiles(t, root, map[string]string{"a.go": code("stays", "changes", "leaves", "\nlong"), "b.go": code("moves")})
	mustGit("init")
	mustGit("add", ".")
	before := mustGit("write-tree")

	os.Remove(filepath.Join(root, "b.go"))
	writeFiles(t, root, map[string]string{"a.go": code("inserted", "stays", "changed", "\nlonger"), "sub/b.go": code("moves", "  leaves", "added")})
	for _, state := range []string{"untracked", "tracked"} {
		changed, err := changesSince(root, before)
		if err != nil {
			t.Fatal(err)
		}
		got, err := check(root, changed.hasNewLine)
		if want := []string{"a.go:2", "a.go:4", "a.go:5", "sub/b.go:4"}; err != nil || !slices.Equal(places(got), want) {
			t.Errorf("%s: got %q, %v, want %q", state, got, err, want)
		}
		mustGit("add", "--all")
	}
	if _, err := changesSince(root, baseline); err == nil {
		t.Error("a missing commit is not an error")
	}
}
