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

// A variable that a top-level statement defines, such as x in "x := 1", must outlive the cell. This
// file "hoists" these variables: it finds their names (findTopVars), determines their types and
// declares them as package variables (hoistTopVars), and turns their definitions into assignments.

// findTopVars finds the variables that top-level statements define, and checks their names.
func (pc *parsedCell) findTopVars() error {
	if pc.program == nil { // addProgram has listed the variables of a program
		for _, s := range pc.stmts {
			for _, id := range definedIdents(s) {
				if id.Name == "_" {
					continue
				}
				if pc.topVarIdents[id.Name] == nil {
					pc.topVars = append(pc.topVars, id.Name)
				}
				pc.topVarIdents[id.Name] = id
			}
		}
	}
	for _, name := range pc.topVars {
		if err := pc.checkTopVar(name); err != nil {
			return err
		}
	}
	if pc.program != nil {
		return nil
	}
	return pc.checkNoReturn()
}

// definedIdents returns the names that a statement defines with := or var.
func definedIdents(s ast.Stmt) (idents []*ast.Ident) {
	switch s := unlabeled(s).(type) {
	case *ast.AssignStmt:
		for _, operand := range s.Lhs {
			if id, ok := operand.(*ast.Ident); ok && s.Tok == token.DEFINE {
				idents = append(idents, id)
			}
		}
	case *ast.DeclStmt:
		if decl, ok := s.Decl.(*ast.GenDecl); ok && decl.Tok == token.VAR {
			for _, spec := range decl.Specs {
				idents = append(idents, spec.(*ast.ValueSpec).Names...)
			}
		}
	}
	return idents
}

// unlabeled returns a statement without its labels.
func unlabeled(s ast.Stmt) ast.Stmt {
	if labeled, ok := s.(*ast.LabeledStmt); ok {
		return unlabeled(labeled.Stmt)
	}
	return s
}

// checkNoReturn refuses a return statement outside of function literals.
func (pc *parsedCell) checkNoReturn() error {
	var firstReturn *ast.ReturnStmt
	for _, s := range pc.stmts {
		ast.Inspect(s, func(n ast.Node) bool {
			if r, ok := n.(*ast.ReturnStmt); ok && firstReturn == nil {
				firstReturn = r
			}
			return !isNode[*ast.FuncLit](n)
		})
	}
	if firstReturn != nil {
		return pc.errorAt(firstReturn.Pos(), "return outside a function: to return a value, end the cell with an expression")
	}
	return nil
}

// checkTopVar returns an error if a top-level variable cannot have its name.
func (pc *parsedCell) checkTopVar(name string) error {
	pos := pc.topVarIdents[name].Pos()
	for _, d := range pc.added {
		if slices.Contains(d.names, name) {
			return pc.errorAt(pos, "%s is declared twice in this cell", name)
		}
	}
	if path, ok := pc.imports[name]; ok {
		return pc.errorAt(pos, "%s is the name of the imported package %q: choose another name", name, path)
	}
	if strings.HasPrefix(name, Reserved) {
		return pc.errorAt(pos, "cells cannot declare the name %s: choose another name", name)
	}
	if err := pc.checkPredeclared(name); err != nil {
		return err
	}
	if d := pc.before.Find(name); d != nil && len(d.names) > 1 {
		return pc.errorAt(pos, "%s belongs to the group (%s)", name, d.Key)
	}
	return nil
}

// resolvedCell is a cell in which all top-level variables have become package variables.
type resolvedCell struct {
	parsedCell
	after       *Env            // namespace after the cell
	newVars     []string        // variables of topVars that are new or get another type
	changedVars map[string]bool // names whose type or kind changes because of topVars

	// The following fields are set if the cell declares existing variables again (redeclare.go).
	// The field after then also has variables and rewritten functions that exist only during the
	// run, and the field remaining is the namespace without them.
	remaining    *Env
	redeclared   []*Redeclared
	recaptured   map[string]Recaptured // by the name of the old literal
	capturedUses []*ast.Ident          // uses of old variables in the cell's function literals, in source order
	redirected   bool                  // whether a function uses a variable through a pointer
}

// resolveTopVars is the second pass of the compiler. It makes package variables of the variables
// that top-level statements define.
func (pc *parsedCell) resolveTopVars() (*resolvedCell, error) {
	rc := &resolvedCell{parsedCell: *pc, changedVars: map[string]bool{}}
	rc.after = rc.compiler.newEnv(rc.imports, slices.Concat(rc.kept, rc.added), rc.vars)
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
	fn := cellFuncDecl(bindFinalExpr(rc.stmts, rc.finalExpr))
	file := rc.compiler.buildFile(rc.after, noBodies, nil, fn)
	pkg, info, typeErrs := rc.compiler.typecheck(file)
	typeErrs = dropBindingErrors(typeErrs, rc.finalExpr)
	// The later check of the whole package reports errors in declarations.
	if stmtErrs := hardErrorsIn(fn.Body.List, typeErrs); len(stmtErrs) > 0 {
		return rc.compiler.explainTypeErrors(stmtErrs, info, file)
	}
	if err := cmp.Or(rc.compiler.checkAllowedIn(info, pkg, file), rc.checkRepeatedDefinitions(info), rc.checkBuiltinsInStatements(fn, info)); err != nil {
		return err
	}
	vars, imports := maps.Clone(rc.vars), maps.Clone(rc.imports)
	for _, name := range rc.topVars {
		id := rc.topVarIdents[name]
		obj := info.Defs[id]
		if obj == nil {
			obj = info.Uses[id] // a repeated := only assigns
		}
		if obj == nil || obj.Type() == nil || obj.Type() == types.Typ[types.Invalid] {
			if len(typeErrs) > 0 {
				return rc.compiler.explainTypeErrors(typeErrs, info, file)
			}
			return rc.errorAt(id.Pos(), "cannot determine the type of %s", name)
		}
		expr, err := typeExpr(obj.Type(), pkg, rc.after, imports)
		if err != nil {
			return rc.errorAt(id.Pos(), "%s: %v", name, err)
		}
		rc.addTopVar(vars, name, expr)
	}
	rc.declareVars(imports, vars)
	rc.stmts = definitionsToAssignments(rc.stmts)
	return rc.separateOldVars(packageVarUses(fn, pkg, info))
}

// hardErrorsIn returns the errors in the statements, without the soft ones such as "declared and
// not used", which do not apply to package variables.
func hardErrorsIn(stmts []ast.Stmt, typeErrs []types.Error) (hard []types.Error) {
	for _, e := range typeErrs {
		if !e.Soft && e.Pos >= stmts[0].Pos() && e.Pos <= stmts[len(stmts)-1].End() {
			hard = append(hard, e)
		}
	}
	return hard
}

// addTopVar adds a top-level variable with the type expr to vars and to rc.newVars, unless the
// namespace has it with that type and no declaration of the cell redefines the name. A variable
// that takes the name of an earlier variable or declaration also enters rc.changedVars.
func (rc *resolvedCell) addTopVar(vars map[string]string, name, expr string) {
	oldExpr, wasVar := rc.before.Vars[name]
	if wasVar && oldExpr == expr && !rc.replaced[name] {
		return
	}
	wasDecl := rc.before.Find(name) != nil
	if wasVar || wasDecl {
		rc.changedVars[name] = true
	}
	rc.newVars = append(rc.newVars, name)
	vars[name] = expr
}

// declareVars updates the namespace: it adds the new variables and removes the declarations that
// they replace.
func (rc *resolvedCell) declareVars(imports, vars map[string]string) {
	rc.kept = slices.DeleteFunc(slices.Clone(rc.kept), func(d *Decl) bool { return rc.changedVars[d.Key] })
	rc.imports, rc.vars = imports, vars
	rc.after = rc.compiler.newEnv(imports, slices.Concat(rc.kept, rc.added), vars)
}

// bindFinalExpr assigns the final expression to the blank identifier, because an expression that is
// not a call is no valid statement.
func bindFinalExpr(stmts []ast.Stmt, finalExpr ast.Expr) []ast.Stmt {
	if finalExpr == nil {
		return stmts
	}
	if _, call := ast.Unparen(finalExpr).(*ast.CallExpr); call {
		return stmts
	}
	out := slices.Clone(stmts[:len(stmts)-1])
	return append(out, &ast.AssignStmt{
		Lhs: []ast.Expr{ast.NewIdent("_")}, Tok: token.ASSIGN, TokPos: finalExpr.Pos(), Rhs: []ast.Expr{finalExpr},
	})
}

// dropBindingErrors removes errors that are due to bindFinalExpr. The cell uses its final
// expression as the result, and the user wrote no assignment.
func dropBindingErrors(typeErrs []types.Error, finalExpr ast.Expr) (out []types.Error) {
	for _, e := range typeErrs {
		if finalExpr != nil && e.Pos == finalExpr.Pos() {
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

// toAssignments returns at least one statement. A label stays on the first.
func toAssignments(s ast.Stmt) []ast.Stmt {
	switch stmt := s.(type) {
	case *ast.LabeledStmt:
		inner := toAssignments(stmt.Stmt)
		return append([]ast.Stmt{&ast.LabeledStmt{Label: stmt.Label, Colon: stmt.Colon, Stmt: inner[0]}}, inner[1:]...)
	case *ast.AssignStmt:
		if stmt.Tok == token.DEFINE {
			assign := *stmt
			assign.Tok = token.ASSIGN
			return []ast.Stmt{&assign}
		}
	case *ast.DeclStmt:
		decl, ok := stmt.Decl.(*ast.GenDecl)
		if !ok || decl.Tok != token.VAR {
			return []ast.Stmt{s}
		}
		var out []ast.Stmt
		for _, spec := range decl.Specs {
			out = append(out, gosrc.VarToAssignments(spec.(*ast.ValueSpec))...)
		}
		if len(out) == 0 {
			out = []ast.Stmt{&ast.EmptyStmt{Semicolon: s.Pos()}}
		}
		return out
	}
	return []ast.Stmt{s}
}

// cellFuncDecl returns the function that contains the statements of a cell.
func cellFuncDecl(body []ast.Stmt) *ast.FuncDecl {
	return &ast.FuncDecl{Name: ast.NewIdent(cellFuncName), Type: &ast.FuncType{Params: &ast.FieldList{}}, Body: &ast.BlockStmt{List: body}}
}
