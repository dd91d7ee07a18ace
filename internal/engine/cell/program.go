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
	"strings"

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
	f, err := parser.ParseFile(pc.compiler.fset, pc.compiler.cellFile(), src, parser.SkipObjectResolution)
	if err != nil || f.Name.Name != "main" || !hasMain(f) {
		return nil, nil //nolint:nilerr // splitCell reports syntax errors
	}
	pc.keepSource(f, src)
	for _, spec := range f.Imports {
		if _, err := pc.resolveImport(spec); err != nil {
			return nil, err
		}
	}
	conf := pc.compiler.config()
	conf.DisableUnusedImportCheck = false
	prog := &program{skipped: map[token.Position]bool{}}
	var typeErrs []types.Error
	prog.pkg, prog.info, typeErrs = pc.compiler.typecheckWith(conf, f)
	if len(typeErrs) > 0 {
		return nil, pc.compiler.explainTypeErrors(typeErrs, prog.info, f)
	}
	if err := pc.compiler.checkAllowedIn(prog.info, prog.pkg, f); err != nil {
		return nil, err
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			pc.addProgramFunc(prog, d)
		case *ast.GenDecl:
			if d.Tok == token.VAR {
				prog.addVars(d)
			} else if declaresOnlyBlank(d) {
				prog.skip(pc.compiler, d)
			}
		}
	}
	for id, o := range prog.info.Uses {
		if f, ok := o.(*types.Func); ok && o.Parent() == prog.pkg.Scope() && f.Name() == "main" {
			return nil, &NotAllowedError{What: "a call of main", Why: "farm calls main itself: move the code to another function", Pos: pc.compiler.positionText(id.Pos())}
		}
	}
	return prog, nil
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

// skip records that a declaration does not become part of the namespace.
func (p *program) skip(c *Compiler, d ast.Decl) {
	at := c.fset.Position(d.Pos())
	p.skipped[token.Position{Line: at.Line, Column: at.Column}] = true
}

// addProgramFunc handles the functions of a program that the namespace does not keep. It skips
// blank functions, and adds main and the init functions to program.runOnce.
func (pc *parsedCell) addProgramFunc(prog *program, d *ast.FuncDecl) {
	switch {
	case d.Name.Name == "_":
		prog.skip(pc.compiler, d)
	case d.Recv == nil && (d.Name.Name == "main" || d.Name.Name == "init"):
		prog.skip(pc.compiler, d)
		// Give the function a unique name, such as "__init7_0" in unit 7, so that the statements
		// can call it.
		renamed := *d
		renamed.Name = &ast.Ident{Name: fmt.Sprintf("%s%s%d_%d", Reserved, d.Name.Name, pc.number, len(prog.runOnce)), NamePos: d.Name.Pos()}
		if d.Name.Name == "main" {
			prog.runOnce = append(prog.runOnce, &renamed)
			return
		}
		at := len(prog.runOnce)
		if at > 0 && isRenamedMain(prog.runOnce[at-1]) {
			at-- // main runs last
		}
		prog.runOnce = slices.Insert(prog.runOnce, at, &renamed)
	}
}

// isRenamedMain reports whether d is the renamed main function, such as "__main7_1".
func isRenamedMain(d *ast.FuncDecl) bool { return strings.HasPrefix(d.Name.Name, Reserved+"main") }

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
func (pc *parsedCell) addProgram(prog *program, pieces []piece) error {
	pc.program, pc.runOnce = prog, prog.runOnce
	var decls []piece
	for _, piece := range pieces {
		if piece.kind == declPiece && !prog.skipped[token.Position{Line: piece.line, Column: piece.col}] {
			decls = append(decls, piece)
		}
	}
	if err := pc.parseDecls(decls); err != nil {
		return err
	}
	for _, id := range prog.vars {
		pc.topVarIdents[id.Name] = id
		pc.topVars = append(pc.topVars, id.Name)
	}
	for _, name := range pc.topVars {
		if _, exists := pc.before.Vars[name]; exists { // an existing variable starts with its zero value, as in a new process
			obj := prog.pkg.Scope().Lookup(name)
			text, err := typeExpr(obj.Type(), prog.pkg, pc.before, maps.Clone(pc.imports))
			if err != nil {
				return pc.errorAt(obj.Pos(), "%s: %v", name, err)
			}
			spec := &ast.ValueSpec{Names: []*ast.Ident{{Name: name, NamePos: obj.Pos()}}, Type: gosrc.MustParseExpr(text, obj.Pos())}
			pc.stmts = append(pc.stmts, gosrc.VarToAssignments(spec)...)
		}
	}
	for _, initializer := range prog.info.InitOrder {
		if s := initAssignment(initializer); s != nil {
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
func initAssignment(initializer *types.Initializer) ast.Stmt {
	var lhs []ast.Expr
	setsVariable := false
	for _, v := range initializer.Lhs {
		lhs = append(lhs, &ast.Ident{Name: v.Name(), NamePos: v.Pos()})
		setsVariable = setsVariable || v.Name() != "_"
	}
	if !setsVariable && !gosrc.MayHaveEffects(initializer.Rhs) {
		return nil
	}
	return &ast.AssignStmt{Lhs: lhs, TokPos: initializer.Lhs[0].Pos(), Tok: token.ASSIGN, Rhs: []ast.Expr{initializer.Rhs}}
}

// hoistProgramVars makes the package variables of a program variables of the namespace.
func (rc *resolvedCell) hoistProgramVars() error {
	vars, imports := maps.Clone(rc.vars), maps.Clone(rc.imports)
	for _, name := range rc.topVars {
		expr, err := typeExpr(rc.program.pkg.Scope().Lookup(name).Type(), rc.program.pkg, rc.after, imports)
		if err != nil {
			return rc.errorAt(rc.topVarIdents[name].Pos(), "%s: %v", name, err)
		}
		rc.addTopVar(vars, name, expr)
	}
	rc.declareVars(imports, vars)
	return rc.separateOldVars(nil) // a program cannot use the variables of earlier cells
}
