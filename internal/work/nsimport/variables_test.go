package nsimport

import (
	"strings"
	"testing"
)

func TestVariables(t *testing.T) {
	for src, want := range map[string]string{
		"var total int\nfunc Add(n int) int { var local int; m := n; return total + local + m }":    "total",
		"package p\nimport (\n\"a\"\nb \"b\"\n)\nvar x, _, y = f(u, v)":                             "x y",
		"var (\n\ta, b int\n\tc = g(\nd,\n)\n\te struct {\n f int\n h int\n}\n)\nconst (\nk = 1\n)": "a b c e",
		"sum, n := 0.0, 0; seen := map[string]bool{}\nold, other = 1, 2":                            "sum n seen",
		"for i := 0; i < 3; i++ { x := i }\nif v := 1; v > 0 {}\ntype T struct{ a int }":            "",
		"// var no int\ns := `var neither int`":                                                     "s",
	} {
		if got := strings.Join(Variables(src), " "); got != want {
			t.Errorf("%q declares %q, want %q", src, got, want)
		}
	}
}
