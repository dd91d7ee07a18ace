package cell

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// program is a cell that is a whole program: a file of package main with a func main. Like "go
// run", farm first initializes the package variables in the order of their dependencies, then calls
// the init functions, then main. The variables, types, constants and functions of the program
// become part of the namespace, except for main and the init functions.
type program struct {
	pkg     *types.Package
	info    *types.Info
	vars    []*ast.Ident            // package variables, in source order
	runOnce []*ast.FuncDecl         // init functions, then main
	skipped map[token.Position]bool // declarations that do not become part of the namespace, by line and column
}

// parseProgram type-checks a cell as a Go file if it is a whole program, so that errors are those
// of a Go file. It returns nil for other cells and for cells with syntax errors.
func (pc *parsedCell) parseProgram(src string) (*program, error) {
	if !hasPackageClause(src) {
		return nil, nil
	}
	f, err := parser.ParseFile(pc.c.fset, pc.c.cellFile(), src, parser.SkipObjectResolution)
	if err != nil || f.Name.Name != "main" || !hasMain(f) {
		return nil, nil //nolint:nilerr // splitCell reports syntax errors
	}
	pc.keepSource(f, src)
	for _, is := range f.Imports {
		if _, err := pc.resolveImport(is); err != nil {
			return nil, err
		}
	}
	conf := pc.c.config()
	conf.DisableUnusedImportCheck = false
	p := &program{skipped: map[token.Position]bool{}}
	var list []types.Error
	p.pkg, p.info, list = pc.c.typecheckWith(conf, f)
	if len(list) > 0 {
		return nil, pc.c.checkError(list, p.info, f)
	}
	if err := pc.c.checkAllowedIn(p.info, p.pkg, f); err != nil {
		return nil, err
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			pc.addProgramFunc(p, d)
		case *ast.GenDecl:
			if d.Tok == token.VAR {
				p.addVars(d)
			} else if declaresOnlyBlank(d) {
				p.skip(pc.c, d)
			}
		}
	}
	for id, o := range p.info.Uses {
		if f, ok := o.(*types.Func); ok && o.Parent() == p.pkg.Scope() && f.Name() == "main" {
			return nil, &NotAllowedError{What: "a call of main", Why: "farm calls main itself: move the code to another function", Pos: pc.c.positionText(id.Pos())}
		}
	}
	return p, nil
}

func hasPackageClause(src string) bool {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("cell", -1, len(src)), []byte(src), nil, 0)
	_, t, _ := s.Scan()
	return t == token.PACKAGE
}

func hasMain(f *ast.File) bool {
	return slices.ContainsFunc(f.Decls, func(d ast.Decl) bool {
		fd, ok := d.(*ast.FuncDecl)
		return ok && fd.Recv == nil && fd.Name.Name == "main"
	})
}

// declaresOnlyBlank reports whether a declaration declares only blank types. Such a declaration
// needs no further processing after the type check.
func declaresOnlyBlank(d *ast.GenDecl) bool {
	for _, s := range d.Specs {
		if t, ok := s.(*ast.TypeSpec); !ok || t.Name.Name != "_" {
			return false
		}
	}
	return len(d.Specs) > 0
}

func (p *program) skip(c *Compiler, d ast.Decl) {
	at := c.fset.Position(d.Pos())
	p.skipped[token.Position{Line: at.Line, Column: at.Column}] = true
}

func (pc *parsedCell) addProgramFunc(p *program, d *ast.FuncDecl) {
	switch {
	case d.Name.Name == "_":
		p.skip(pc.c, d)
	case d.Recv == nil && (d.Name.Name == "main" || d.Name.Name == "init"):
		p.skip(pc.c, d)
		x := *d
		// Give the function a unique name, such as "__init7_0" in unit 7, so that the statements
		// can call it.
		x.Name = &ast.Ident{Name: fmt.Sprintf("%s%s%d_%d", Reserved, d.Name.Name, pc.number, len(p.runOnce)), NamePos: d.Name.Pos()}
		if d.Name.Name == "main" {
			p.runOnce = append(p.runOnce, &x)
			return
		}
		at := len(p.runOnce)
		if at > 0 && isMain(p.runOnce[at-1]) {
			at-- // main runs last
		}
		p.runOnce = slices.Insert(p.runOnce, at, &x)
	}
}

// isMain reports whether d is the renamed main function, such as "__main7_1".
func isMain(d *ast.FuncDecl) bool {
	return len(d.Name.Name) > len(Reserved)+4 && d.Name.Name[len(Reserved):len(Reserved)+4] == "main"
}

func (p *program) addVars(d *ast.GenDecl) {
	for _, s := range d.Specs {
		for _, id := range s.(*ast.ValueSpec).Names {
			if id.Name != "_" {
				p.vars = append(p.vars, id)
			}
		}
	}
}

// addProgram adds the declarations of a program. The statements of the cell then initialize the
// program's variables and call its functions.
func (pc *parsedCell) addProgram(p *program, pieces []piece) error {
	pc.program, pc.runOnce = p, p.runOnce
	var decls []piece
	for _, piece := range pieces {
		if piece.kind == declPiece && !p.skipped[token.Position{Line: piece.line, Column: piece.col}] {
			decls = append(decls, piece)
		}
	}
	if err := pc.parseDecls(decls); err != nil {
		return err
	}
	for _, id := range p.vars {
		pc.topVarIdents[id.Name] = id
		pc.topVars = append(pc.topVars, id.Name)
	}
	for _, n := range pc.topVars {
		if _, again := pc.before.Vars[n]; again { // an existing variable starts with its zero value, as in a new process
			o := p.pkg.Scope().Lookup(n)
			text, err := typeExpr(o.Type(), p.pkg, pc.before, maps.Clone(pc.imports))
			if err != nil {
				return pc.errorAt(o.Pos(), "%s: %v", n, err)
			}
			pc.stmts = append(pc.stmts, gosrc.VarToAssignments(&ast.ValueSpec{Names: []*ast.Ident{{Name: n, NamePos: o.Pos()}}, Type: gosrc.MustParseExpr(text, o.Pos())})...)
		}
	}
	for _, in := range p.info.InitOrder {
		if s := initAssignment(in); s != nil {
			pc.stmts = append(pc.stmts, s)
		}
	}
	for _, f := range pc.runOnce {
		pos := f.Name.Pos()
		pc.stmts = append(pc.stmts, &ast.ExprStmt{X: &ast.CallExpr{Fun: &ast.Ident{Name: f.Name.Name, NamePos: pos}, Lparen: pos, Rparen: pos}})
	}
	return nil
}

// initAssignment returns the assignment that initializes package variables, or nil if it has no
// effect.
func initAssignment(in *types.Initializer) ast.Stmt {
	var lhs []ast.Expr
	some := false
	for _, v := range in.Lhs {
		lhs = append(lhs, &ast.Ident{Name: v.Name(), NamePos: v.Pos()})
		some = some || v.Name() != "_"
	}
	if !some && !gosrc.MayHaveEffects(in.Rhs) {
		return nil
	}
	return &ast.AssignStmt{Lhs: lhs, TokPos: in.Lhs[0].Pos(), Tok: token.ASSIGN, Rhs: []ast.Expr{in.Rhs}}
}

// hoistProgramVars makes the package variables of a program variables of the namespace.
func (rc *resolvedCell) hoistProgramVars() error {
	vars, imps := maps.Clone(rc.vars), maps.Clone(rc.imports)
	drop := map[string]bool{} // declarations that a variable replaces
	for _, n := range rc.topVars {
		expr, err := typeExpr(rc.program.pkg.Scope().Lookup(n).Type(), rc.program.pkg, rc.after, imps)
		if err != nil {
			return rc.errorAt(rc.topVarIdents[n].Pos(), "%s: %v", n, err)
		}
		if old, ok := rc.before.Vars[n]; ok && old == expr && !rc.replaced[n] { // same type
			continue
		} else if ok {
			rc.changedVars[n] = true
		}
		if rc.before.Find(n) != nil {
			rc.changedVars[n], drop[n] = true, true
		}
		rc.newVars = append(rc.newVars, n)
		vars[n] = expr
	}
	rc.declareVars(drop, imps, vars)
	return rc.separateOldVars(nil)
}
