package gosrc

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"testing"
)

func TestCopyTreeSharesNothing(t *testing.T) {
	f, err := parser.ParseFile(token.NewFileSet(), "", "package p\nfunc f(a, b int) (c []string) { for i := range a { c = append(c, \"x\") ; _ = i }; return }", parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[ast.Node]bool{}
	ast.Inspect(f, func(n ast.Node) bool { seen[n] = n != nil; return true })
	g := CopyTree(f.Decls[0], nil)
	ast.Inspect(g, func(n ast.Node) bool {
		if n != nil && seen[n] {
			t.Errorf("%T is shared", n)
		}
		return true
	})
	if !reflect.DeepEqual(g, f.Decls[0]) {
		t.Error("the copy differs")
	}
}
