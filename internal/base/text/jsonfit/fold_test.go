package jsonfit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

func TestCheckFold(t *testing.T) {
	warnings := map[string]string{"[]int": "not a whole number", "float32": "rounded", "struct{ Sum, N int }": "the field N of",
		"struct{ Sum int; N *int }": "the field N of"}
	for _, c := range []struct {
		result, parameter string
		fits              bool
	}{
		{"struct{ n int }", "struct{ n int }", true},
		{"struct{ Sum, N int }", "*struct{ SUM float64 }", true},
		{"struct{ Sum int }", "struct{ Total int }", false},
		{"struct{ N, m int }", "*struct{ N, m int }", false},
		{"[]float64", "[]int", true},
		{"float64", "float32", true},
		{"float64", "string", false},
		{"struct{ Sum int }", "struct{ Sum, N int }", true},
		{"struct{ Sum, Count int }", "struct{ Sum, N int }", false},
		{"struct{ Sum, n int }", "struct{ Sum, Count int }", false},
		{"struct{ Sum, Count int }", "struct{ Sum int; N *int }", true},
		{"struct{ Name string; N int `json:\"num_reads\"` }", "struct{ NumReads int }", true},
		{"[]byte", "string", false},
		{"(int, string, error)", "int, string", true},
		{"(int, string)", "int", false},
	} {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "", "package main; func F() "+c.result+"; func G("+c.parameter+")", 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := (&types.Config{IgnoreFuncBodies: true}).Check("main", files, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		function := func(name string) Function { return Function{name, pkg.Scope().Lookup(name).(*types.Func).Signature()} }
		warning, err := CheckFold(function("F"), function("G"))
		want := warnings[c.parameter]
		if !c.fits {
			want = ""
		}
		if (err == nil) != c.fits || !strings.Contains(warning, want) || (warning == "") != (want == "") {
			t.Errorf("%s to %s: %q, %v", c.result, c.parameter, warning, err)
		}
	}
}
