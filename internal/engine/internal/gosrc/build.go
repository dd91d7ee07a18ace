package gosrc

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
)

// MustParse parses a file whose source is a constant.
func MustParse(fset *token.FileSet, name, src string) []*ast.File {
	f, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		panic(err) // the source is a constant
	}
	return []*ast.File{f}
}

// MustParseExpr parses a generated expression and sets all its positions to pos.
func MustParseExpr(text string, pos token.Pos) ast.Expr {
	x, err := parser.ParseExpr(text)
	if err != nil {
		panic("gosrc: " + err.Error()) // the text was generated here
	}
	SetPositions(x, pos)
	return x
}

// File returns a file of package main with the given imports (local name → path) and declarations.
func File(imports map[string]string, decls []ast.Decl, pos token.Pos) *ast.File {
	f := &ast.File{Name: ast.NewIdent("main"), Package: pos}
	if len(imports) > 0 {
		g := &ast.GenDecl{Tok: token.IMPORT, TokPos: pos, Lparen: pos, Rparen: pos}
		for _, n := range slices.Sorted(maps.Keys(imports)) {
			s := &ast.ImportSpec{Name: ast.NewIdent(n), Path: &ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(imports[n])}}
			g.Specs, f.Imports = append(g.Specs, s), append(f.Imports, s)
		}
		f.Decls = []ast.Decl{g}
	}
	f.Decls = append(f.Decls, decls...)
	return f
}

// VarToAssignments turns "var x T = v" into an assignment. Without a value, it assigns the zero
// value, in the block { var __zero T; x = __zero }.
func VarToAssignments(vs *ast.ValueSpec) []ast.Stmt {
	var lhs []ast.Expr
	for _, n := range vs.Names {
		lhs = append(lhs, n)
	}
	if len(vs.Values) > 0 {
		return []ast.Stmt{&ast.AssignStmt{Lhs: lhs, Tok: token.ASSIGN, TokPos: vs.Pos(), Rhs: vs.Values}}
	}
	var out []ast.Stmt
	for _, n := range vs.Names {
		if n.Name == "_" {
			continue
		}
		zero := &ast.Ident{Name: "__zero", NamePos: n.Pos()}
		out = append(out, &ast.BlockStmt{Lbrace: n.Pos(), Rbrace: n.Pos(), List: []ast.Stmt{
			&ast.DeclStmt{Decl: &ast.GenDecl{Tok: token.VAR, TokPos: n.Pos(), Specs: []ast.Spec{
				&ast.ValueSpec{Names: []*ast.Ident{{Name: "__zero", NamePos: n.Pos()}}, Type: vs.Type}}}},
			&ast.AssignStmt{Lhs: []ast.Expr{n}, Tok: token.ASSIGN, TokPos: n.Pos(), Rhs: []ast.Expr{zero}},
		}})
	}
	return out
}

// WithoutBody returns the declaration without its function body, which suffices to check its users.
func WithoutBody(d ast.Decl) ast.Decl {
	fd, ok := d.(*ast.FuncDecl)
	if !ok || IsGeneric(d) { // the type checker demands the body of a generic function
		return d
	}
	x := *fd
	x.Body = nil
	return &x
}
