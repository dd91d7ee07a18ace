package work

import (
	"go/ast"
	"go/parser"
	"go/token"
)

// OnlyDeclaresFunctions reports whether the source has functions, but no statement, main, init
// or initial value of a variable that could call them.
func (s Source) OnlyDeclaresFunctions() bool {
	file, err := parser.ParseFile(token.NewFileSet(), "", s.Text, parser.SkipObjectResolution)
	if err != nil { // a cell needs no package clause
		file, err = parser.ParseFile(token.NewFileSet(), "", "package cell\n"+s.Text, parser.SkipObjectResolution)
	}
	if err != nil { // the cell has statements, or a syntax error
		return false
	}
	hasFunction := false
	for _, decl := range file.Decls {
		fn, isFunc := decl.(*ast.FuncDecl)
		if !isFunc && hasCall(decl) { // as in "var x = f()"
			return false
		}
		if !isFunc || fn.Recv != nil {
			continue
		}
		if fn.Name.Name == "main" || fn.Name.Name == "init" {
			return false
		}
		hasFunction = true
	}
	return hasFunction
}

func hasCall(decl ast.Decl) bool {
	for node := range ast.Preorder(decl) {
		if _, ok := node.(*ast.CallExpr); ok {
			return true
		}
	}
	return false
}
