package gosrc

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
)

// MustParse parses a file whose source is a constant. It returns a list with that one file, as
// types.Config.Check takes it.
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
		importDecl := &ast.GenDecl{Tok: token.IMPORT, TokPos: pos, Lparen: pos, Rparen: pos}
		for _, name := range slices.Sorted(maps.Keys(imports)) {
			spec := &ast.ImportSpec{Name: ast.NewIdent(name), Path: &ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(imports[name])}}
			importDecl.Specs = append(importDecl.Specs, spec)
			f.Imports = append(f.Imports, spec)
		}
		f.Decls = []ast.Decl{importDecl}
	}
	f.Decls = append(f.Decls, decls...)
	return f
}

// VarToAssignments turns "var x T = v" into an assignment. Without a value, it assigns the zero
// value, in the block { var __zero T; x = __zero }.
func VarToAssignments(spec *ast.ValueSpec) []ast.Stmt {
	var lhs []ast.Expr
	for _, name := range spec.Names {
		lhs = append(lhs, name)
	}
	if len(spec.Values) > 0 {
		return []ast.Stmt{&ast.AssignStmt{Lhs: lhs, Tok: token.ASSIGN, TokPos: spec.Pos(), Rhs: spec.Values}}
	}
	var out []ast.Stmt
	for _, name := range spec.Names {
		if name.Name == "_" {
			continue
		}
		pos := name.Pos()
		zeroSpec := &ast.ValueSpec{Names: []*ast.Ident{{Name: "__zero", NamePos: pos}}, Type: spec.Type}
		declare := &ast.DeclStmt{Decl: &ast.GenDecl{Tok: token.VAR, TokPos: pos, Specs: []ast.Spec{zeroSpec}}}
		zero := &ast.Ident{Name: "__zero", NamePos: pos}
		assign := &ast.AssignStmt{Lhs: []ast.Expr{name}, Tok: token.ASSIGN, TokPos: pos, Rhs: []ast.Expr{zero}}
		out = append(out, &ast.BlockStmt{Lbrace: pos, Rbrace: pos, List: []ast.Stmt{declare, assign}})
	}
	return out
}

// WithoutBody returns the declaration without its function body, which suffices to check its users.
func WithoutBody(d ast.Decl) ast.Decl {
	fd, ok := d.(*ast.FuncDecl)
	if !ok || IsGeneric(d) { // the type checker demands the body of a generic function
		return d
	}
	bodyless := *fd
	bodyless.Body = nil
	return &bodyless
}
