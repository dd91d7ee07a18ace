package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// Syntax is the code of a namespace as one Go file, for tools that analyse it. Its types can be
// incomplete.
type Syntax struct {
	File    *ast.File
	Package *types.Package
	Info    *types.Info
}

// Syntax returns the declarations of a namespace. Its variables have no values.
func (e *Env) Syntax() Syntax { return e.syntaxWith(nil) }

// SyntaxOf returns the code of a cell in an empty namespace. The statements of the cell become a
// function init. It ignores type errors, because the imported namespaces are not available, so each
// use of them causes one.
func (c *Compiler) SyntaxOf(src string) (Syntax, error) {
	parsed := c.newParsedCell(c.emptyEnv(), nil)
	if err := parsed.parseCell(src); err != nil {
		return Syntax{}, err
	}
	// resolveTopVars returns nil only for a conflict with an earlier declaration, and the empty
	// namespace has none. After any other error, the statements of resolved are unchanged.
	resolved, err := parsed.resolveTopVars()
	var extraDecls []ast.Decl
	if err != nil { // the type of a variable needs an imported namespace
		extraDecls, resolved.stmts = splitVariables(resolved.stmts)
	}
	initFunc := cellFuncDecl(resolved.stmts)
	initFunc.Name.Name = "init"
	for _, f := range resolved.runOnce {
		extraDecls = append(extraDecls, f)
	}
	return resolved.after.syntaxWith(append(extraDecls, initFunc)), nil
}

// syntaxWith type-checks the namespace together with further declarations, and ignores errors.
func (e *Env) syntaxWith(extraDecls []ast.Decl) Syntax {
	file := e.compiler.buildFile(e, allBodies, nil)
	file.Decls = slices.Concat(file.Decls, extraDecls)
	pkg, info, _ := e.compiler.typecheck(file)
	return Syntax{File: file, Package: pkg, Info: info}
}

// splitVariables turns the statements that define variables into declarations, and returns the
// others.
func splitVariables(stmts []ast.Stmt) (decls []ast.Decl, others []ast.Stmt) {
	for _, s := range stmts {
		if d, ok := s.(*ast.DeclStmt); ok {
			decls = append(decls, d.Decl)
			continue
		}
		assignment, ok := s.(*ast.AssignStmt)
		if !ok || assignment.Tok != token.DEFINE {
			others = append(others, s)
			continue
		}
		spec := &ast.ValueSpec{Values: assignment.Rhs}
		for _, x := range assignment.Lhs {
			spec.Names = append(spec.Names, &ast.Ident{NamePos: x.Pos(), Name: types.ExprString(x)})
		}
		decls = append(decls, &ast.GenDecl{Tok: token.VAR, Specs: []ast.Spec{spec}})
	}
	return decls, others
}
