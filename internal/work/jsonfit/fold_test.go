package jsonfit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"
)

func TestCheckFold(t *testing.T) {
	for _, c := range []struct {
		result, parameter string
		fits              bool
	}{
		{"struct{ n int }", "struct{ n int }", true},
		{"struct{ Sum, N int }", "*struct{ SUM float64 }", true},
		{"struct{ Sum int }", "struct{ Total int }", false},
		{"struct{ N, m int }", "*struct{ N, m int }", false},
		{"[]float64", "[]int", false},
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
		if _, err := CheckFold(function("F"), function("G")); (err == nil) != c.fits {
			t.Errorf("%s to %s: %v", c.result, c.parameter, err)
		}
	}
}
