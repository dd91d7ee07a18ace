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
	parsed := c.newParsedCell(c.newEnv(nil, nil, nil), nil)
	if err := parsed.parseCell(src); err != nil {
		return Syntax{}, err
	}
	// rc is usable after an error too, with the statements unchanged.
	rc, err := parsed.resolveTopVars()
	var more []ast.Decl
	if err != nil { // the type of a variable needs an imported namespace
		more, rc.stmts = splitVariables(rc.stmts)
	}
	setup := cellFuncDecl(rc.stmts)
	setup.Name.Name = "init"
	for _, f := range rc.runOnce {
		more = append(more, f)
	}
	return rc.after.syntaxWith(append(more, setup)), nil
}

func (e *Env) syntaxWith(more []ast.Decl) Syntax {
	file := e.compiler.buildFile(e, func(*Decl) bool { return true }, nil)
	file.Decls = slices.Concat(file.Decls, more)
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
