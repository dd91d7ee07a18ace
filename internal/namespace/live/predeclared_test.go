package live

import (
	"maps"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// A variable with the name of a built-in function never changes the meaning of code that calls the
// function.
func TestVariableHidesNoCalledBuiltin(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		l := newOn(t, engine, LoadOptions{})
		defer l.Close()
		mustRun(t, l, "func least(a, b int) int { return min(a, b) }\nfunc local() int { max := 3; return max }")
		for source, want := range map[string]string{
			"min := func(a, b int) int { return 0 }":                 "1:1: the variable min would hide the built-in function from least",
			"package main\nvar min = 1\nfunc main() {}":              "2:5: the variable min would hide the built-in function from least",
			"n := max(1, 2)\nmax := func(a, b int) int { return n }": "2:1: the variable max would hide the built-in function from the whole cell, which calls it at 1:6",
			"string := 1":   "string is predeclared",
			"true := false": "true is predeclared",
		} {
			if _, err := run(t, l, source); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", source, err, want)
			}
		}
		mustRun(t, l, "max := 5\nfunc fits(n int) bool { return n <= max }")
		mustRun(t, l, "max := 6")
		items := maps.Clone(l.Items())
		delta, err := ns.SetJSON(items, "max", []byte("7"))
		if err != nil {
			t.Fatal(err)
		}
		delta.Apply(items)
		if err := l.Restore(items); err != nil {
			t.Fatal(err)
		}
		if r := mustRun(t, l, "fits(7) && !fits(8) && least(2, local()) == 2"); string(r.JSON) != "true" {
			t.Errorf("the functions give %s", r.JSON)
		}
	})
}
