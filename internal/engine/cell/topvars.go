package cell

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// findTopVars finds the variables that top-level statements define. They become package variables.
func (pc *parsedCell) findTopVars() error {
	add := func(id *ast.Ident) {
		if id.Name == "_" {
			return
		}
		if pc.topVarIdents[id.Name] == nil {
			pc.topVars = append(pc.topVars, id.Name)
		}
		pc.topVarIdents[id.Name] = id
	}
	stmts := pc.stmts
	if pc.program != nil { // findTopVars has nothing to search: addProgram has listed the variables
		stmts = nil
	}
	for _, s := range stmts {
		for l, ok := s.(*ast.LabeledStmt); ok; l, ok = s.(*ast.LabeledStmt) {
			s = l.Stmt
		}
		switch s := s.(type) {
		case *ast.AssignStmt:
			if s.Tok != token.DEFINE {
				continue
			}
			for _, l := range s.Lhs {
				if id, ok := l.(*ast.Ident); ok {
					add(id)
				}
			}
		case *ast.DeclStmt:
			g, ok := s.Decl.(*ast.GenDecl)
			if !ok || g.Tok != token.VAR {
				continue
			}
			for _, sp := range g.Specs {
				for _, id := range sp.(*ast.ValueSpec).Names {
					add(id)
				}
			}
		}
	}
	for _, n := range pc.topVars {
		if err := pc.checkTopVar(n); err != nil {
			return err
		}
	}
	if pc.program != nil {
		return nil
	}
	var firstReturn *ast.ReturnStmt
	for _, s := range pc.stmts {
		ast.Inspect(s, func(n ast.Node) bool {
			if r, ok := n.(*ast.ReturnStmt); ok && firstReturn == nil {
				firstReturn = r
			}
			_, lit := n.(*ast.FuncLit)
			return !lit
		})
	}
	if firstReturn != nil {
		return pc.errorAt(firstReturn.Pos(), "return outside a function: to return a value, end the cell with an expression")
	}
	return nil
}

func (pc *parsedCell) checkTopVar(n string) error {
	pos := pc.topVarIdents[n].Pos()
	for _, d := range pc.added {
		if slices.Contains(d.names, n) {
			return pc.errorAt(pos, "%s is declared twice in this cell", n)
		}
	}
	if p, ok := pc.imports[n]; ok {
		return pc.errorAt(pos, "%s is the name of the imported package %q: choose another name", n, p)
	}
	if strings.HasPrefix(n, Reserved) {
		return pc.errorAt(pos, "cells cannot declare the name %s: choose another name", n)
	}
	if err := pc.checkPredeclared(n); err != nil {
		return err
	}
	if d := pc.before.Find(n); d != nil && len(d.names) > 1 {
		return pc.errorAt(pos, "%s belongs to the group (%s)", n, d.Key)
	}
	return nil
}

// resolvedCell is a cell in which all top-level variables have become package variables.
type resolvedCell struct {
	parsedCell
	after       *Env            // namespace after the cell
	newVars     []string        // variables of topVars that are new or get another type
	changedVars map[string]bool // names whose type or kind changes because of topVars

	// If the cell redeclares variables, the field after also has the variables of the unit and the
	// redirected functions, which exist only during the run. The field lasting then is the
	// namespace that remains after the cell.
	lasting      *Env
	redeclared   []*Redeclared
	recaptured   map[string]Recaptured // by the name of the old literal
	capturedUses []*ast.Ident          // uses of old variables in the cell's function literals, in source order
	redirected   bool                  // whether a function uses a variable through a pointer
}

// resolveTopVars is the second pass of the compiler. It makes package variables of the variables
// that top-level statements define.
func (pc *parsedCell) resolveTopVars() (*resolvedCell, error) {
	rc := &resolvedCell{parsedCell: *pc, changedVars: map[string]bool{}}
	rc.after = rc.c.newEnv(rc.imports, slices.Concat(rc.kept, rc.added), rc.vars)
	if err := rc.checkBuiltinsInDecls(); err != nil {
		return nil, err
	}
	switch {
	case rc.program != nil:
		return rc, rc.hoistProgramVars()
	case len(rc.topVars) > 0:
		return rc, rc.hoistTopVars()
	}
	return rc, nil
}

// hoistTopVars determines the types of the top-level variables and adds them to the namespace. To
// find the types, it checks the statements as a function body, in which := is valid. The other
// functions need no bodies for that.
func (rc *resolvedCell) hoistTopVars() error {
	noBody := func(*Decl) bool { return false }
	fn := cellFuncDecl(bindTrailing(rc.stmts, rc.trailing))
	f := rc.c.buildFile(rc.after, noBody, nil, fn)
	pkg, info, list := rc.c.typecheck(f)
	list = dropBindingErrors(list, rc.trailing)
	var typeErrs []types.Error
	for _, e := range list {
		if e.Soft { // such as "declared and not used", which a package variable may be
			continue
		}
		// The later check of the whole package reports errors in declarations.
		if e.Pos >= fn.Body.List[0].Pos() && e.Pos <= fn.Body.List[len(fn.Body.List)-1].End() {
			typeErrs = append(typeErrs, e)
		}
	}
	if len(typeErrs) > 0 {
		return rc.c.checkError(typeErrs, info, f)
	}
	if err := cmp.Or(rc.c.checkAllowedIn(info, pkg, f), rc.checkRepeatedDefinitions(info), rc.checkBuiltinsInStatements(fn, info)); err != nil {
		return err
	}
	vars, imps := maps.Clone(rc.vars), maps.Clone(rc.imports)
	replacedDecls := map[string]bool{}
	for _, n := range rc.topVars {
		obj := info.Defs[rc.topVarIdents[n]]
		if obj == nil {
			obj = info.Uses[rc.topVarIdents[n]] // a repeated := only assigns
		}
		if obj == nil || obj.Type() == nil || obj.Type() == types.Typ[types.Invalid] {
			if len(list) > 0 {
				return rc.c.checkError(list, info, f)
			}
			return rc.errorAt(rc.topVarIdents[n].Pos(), "cannot determine the type of %s", n)
		}
		expr, err := typeExpr(obj.Type(), pkg, rc.after, imps)
		if err != nil {
			return rc.errorAt(rc.topVarIdents[n].Pos(), "%s: %v", n, err)
		}
		if old, ok := rc.before.Vars[n]; ok && old == expr && !rc.replaced[n] { // same type
			continue
		} else if ok {
			rc.changedVars[n] = true
		}
		if rc.before.Find(n) != nil { // the variable replaces a declaration
			rc.changedVars[n], replacedDecls[n] = true, true
		}
		rc.newVars = append(rc.newVars, n)
		vars[n] = expr
	}
	rc.declareVars(replacedDecls, imps, vars)
	rc.stmts = definitionsToAssignments(rc.stmts)
	return rc.separateOldVars(packageVarUses(fn, pkg, info))
}

// declareVars updates the namespace: it adds the new variables and removes the declarations that
// they replace.
func (rc *resolvedCell) declareVars(replacedDecls map[string]bool, imps, vars map[string]string) {
	rc.kept = slices.DeleteFunc(slices.Clone(rc.kept), func(d *Decl) bool { return replacedDecls[d.Key] })
	rc.imports, rc.vars = imps, vars
	rc.after = rc.c.newEnv(imps, slices.Concat(rc.kept, rc.added), vars)
}

// bindTrailing assigns the final expression to the blank identifier, because an expression that is
// not a call is no valid statement.
func bindTrailing(stmts []ast.Stmt, trailing ast.Expr) []ast.Stmt {
	if trailing == nil {
		return stmts
	}
	if _, call := ast.Unparen(trailing).(*ast.CallExpr); call {
		return stmts
	}
	out := slices.Clone(stmts[:len(stmts)-1])
	return append(out, &ast.AssignStmt{
		Lhs: []ast.Expr{ast.NewIdent("_")}, Tok: token.ASSIGN, TokPos: trailing.Pos(), Rhs: []ast.Expr{trailing},
	})
}

// dropBindingErrors removes errors that are due to bindTrailing. The cell uses its final expression
// as the result, and the user wrote no assignment.
func dropBindingErrors(list []types.Error, trailing ast.Expr) (out []types.Error) {
	for _, e := range list {
		if trailing != nil && e.Pos == trailing.Pos() {
			if strings.Contains(e.Msg, "is not used") {
				continue
			}
			e.Msg = strings.Replace(e.Msg, " in assignment to _ identifier", "", 1)
		}
		out = append(out, e)
	}
	return out
}

// definitionsToAssignments turns top-level definitions into assignments to the package variables.
func definitionsToAssignments(stmts []ast.Stmt) []ast.Stmt {
	var out []ast.Stmt
	for _, s := range stmts {
		out = append(out, toAssignments(s)...)
	}
	return out
}

func toAssignments(s ast.Stmt) []ast.Stmt {
	switch x := s.(type) {
	case *ast.LabeledStmt:
		r := toAssignments(x.Stmt)
		return append([]ast.Stmt{&ast.LabeledStmt{Label: x.Label, Colon: x.Colon, Stmt: r[0]}}, r[1:]...)
	case *ast.AssignStmt:
		if x.Tok == token.DEFINE {
			y := *x
			y.Tok = token.ASSIGN
			return []ast.Stmt{&y}
		}
	case *ast.DeclStmt:
		g, ok := x.Decl.(*ast.GenDecl)
		if !ok || g.Tok != token.VAR {
			return []ast.Stmt{s}
		}
		var out []ast.Stmt
		for _, sp := range g.Specs {
			out = append(out, gosrc.VarToAssignments(sp.(*ast.ValueSpec))...)
		}
		if len(out) == 0 {
			out = []ast.Stmt{&ast.EmptyStmt{Semicolon: s.Pos()}}
		}
		return out
	}
	return []ast.Stmt{s}
}

func cellFuncDecl(body []ast.Stmt) *ast.FuncDecl {
	return &ast.FuncDecl{Name: ast.NewIdent(cellFuncName), Type: &ast.FuncType{Params: &ast.FieldList{}}, Body: &ast.BlockStmt{List: body}}
}
