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
	if err != nil { // the cell has statements
		return false
	}
	found := false
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok && hasCall(decl) {
			return false
		}
		if !ok || f.Recv != nil {
			continue
		}
		if f.Name.Name == "main" || f.Name.Name == "init" {
			return false
		}
		found = true
	}
	return found
}

func hasCall(decl ast.Decl) bool {
	for node := range ast.Preorder(decl) {
		if _, ok := node.(*ast.CallExpr); ok {
			return true
		}
	}
	return false
}
